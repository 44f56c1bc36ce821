/*
 * This file ranks the volumes for a key. It must give exactly the same results as minikeyvalue's
 * key2volume, so that a minikeyvalue master can find objects on larder's volumes.
 * tests/unit/common_placement.c has test vectors.
 */
#include "common/format/placement.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/md5.h"
#include "common/format/address.h"

/* A volume's score, MD5(key + name), and its index in the caller's list. */
struct scored {
    unsigned char score[MD5_SIZE];
    size_t volume;
};

/* Sorts by descending score. Equal scores keep their order, as in minikeyvalue's stable sort. */
static int compare(const void *a, const void *b)
{
    const struct scored *x = a;
    const struct scored *y = b;
    int order = memcmp(y->score, x->score, MD5_SIZE);
    if (order)
        return order;
    return x->volume < y->volume ? -1 : x->volume > y->volume;
}

/* Chooses a disk from the last four bytes of the score. The ranking depends on the first bytes, so
 * the two choices are independent. */
static unsigned subvolume_of(const unsigned char *score, unsigned subvolumes)
{
    uint32_t low = (uint32_t)score[12] << 24 | (uint32_t)score[13] << 16 |
                   (uint32_t)score[14] << 8 | (uint32_t)score[15];
    return low % subvolumes;
}

/* Writes "/svXX" and a NUL to `to`, which must have space for 16 bytes. It avoids snprintf(),
 * because every GET calls it several times. */
static void write_subvolume(char *to, unsigned number)
{
    static const char digits[] = "0123456789ABCDEF";
    unsigned width = 2;
    while (width < 8 && number >> (4 * width))
        width++;
    to = mempcpy(to, "/sv", 3);
    while (width--)
        *to++ = digits[number >> (4 * width) & 15];
    *to = 0;
}

static void place_name(struct place *place, const char *volume, const unsigned char *score,
                       unsigned subvolumes)
{
    size_t len = strnlen(volume, VOLUME_NAME_MAX);
    char *end = mempcpy(place->name, volume, len);
    *end = 0;
    if (subvolumes > 1)
        write_subvolume(end, subvolume_of(score, subvolumes));
}

/* The whole list is sorted, although only the first few volumes get replicas, because callers skip
 * volumes that are down. */
enum status placement_rank(const struct key *key, const char *const *volumes, size_t count,
                           unsigned subvolumes, struct place *places)
{
    if (count == 0)
        return ST_OK;
    struct scored *list = malloc(count * sizeof *list);
    if (!list)
        return ST_NO_MEMORY;
    enum status st = ST_OK;
    for (size_t i = 0; i < count && !st; i++) {
        list[i].volume = i;
        st = md5_pair(key->bytes, key->len, volumes[i], strlen(volumes[i]), list[i].score);
    }
    if (!st) {
        qsort(list, count, sizeof *list, compare);
        for (size_t i = 0; i < count; i++) {
            places[i].volume = list[i].volume;
            place_name(&places[i], volumes[list[i].volume], list[i].score, subvolumes);
        }
    }
    free(list);
    return st;
}

/* This is an insertion sort. Equal scores keep the order in which they were offered, as in
 * placement_rank(). */
enum status placement_offer(struct placement_best *best, const struct key *key, const char *volume,
                            size_t len)
{
    unsigned char score[MD5_SIZE];
    enum status st = md5_pair(key->bytes, key->len, volume, len, score);
    if (st)
        return st;
    size_t at = best->count;
    while (at && memcmp(score, best->list[at - 1].score, MD5_SIZE) > 0)
        at--;
    if (at == best->limit)
        return ST_OK;
    if (best->count < best->limit)
        best->count++;
    memmove(&best->list[at + 1], &best->list[at], (best->count - at - 1) * sizeof best->list[0]);
    memcpy(best->list[at].score, score, MD5_SIZE);
    best->list[at].volume = volume;
    best->list[at].len = len;
    return ST_OK;
}

bool placement_matches(const struct placement_best *best, size_t i, unsigned subvolumes,
                       const char *place)
{
    char subvolume[16] = "";
    if (subvolumes > 1)
        write_subvolume(subvolume, subvolume_of(best->list[i].score, subvolumes));
    return strncmp(place, best->list[i].volume, best->list[i].len) == 0 &&
           strcmp(place + best->list[i].len, subvolume) == 0;
}

enum status placement_volume_name(const char *text, size_t len, char name[VOLUME_NAME_MAX + 1])
{
    const char *why = address_volume_name(text, len, name);
    return !why ? ST_OK : why == address_no_memory ? ST_NO_MEMORY : ST_BAD_REQUEST;
}
