/*
 * This file ranks the volumes for a key. With equal weights, it must give the same results as
 * minikeyvalue's key2volume, so that a minikeyvalue master can find objects on larder's volumes.
 * tests/unit/common/format/common_placement.c has test vectors.
 */
#include "common/format/placement/placement.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/hashes/md5.h"
#include "common/format/network/address.h"
#include "common/format/objects/version.h"

enum { LOG_BITS = 26 }; /* The number of binary places in the result of negative_log(). */

/* A volume's rating, and its index in the caller's list. */
struct scored {
    struct placement_rating rating;
    size_t volume;
};

static uint32_t read_be32(const unsigned char *bytes)
{
    return (uint32_t)bytes[0] << 24 | (uint32_t)bytes[1] << 16 | (uint32_t)bytes[2] << 8 | bytes[3];
}

/* Returns -log2(number / 2^32) as a fixed-point number below 2^32. It uses only integers, so that
 * all machines agree, and it never rises as `number` rises. Squaring the mantissa doubles its
 * logarithm, which reveals the next binary place. */
static uint64_t negative_log(uint32_t number)
{
    unsigned zeros = (unsigned)__builtin_clz(number | 1);
    uint64_t mantissa = (uint64_t)(number | 1) << zeros; /* From 1 to 2, with 31 binary places. */
    uint64_t fraction = 0;
    for (unsigned i = 0; i < LOG_BITS; i++) {
        mantissa = mantissa * mantissa >> 31;
        uint64_t bit = mantissa >> 32;
        mantissa >>= bit;
        fraction = fraction << 1 | bit;
    }
    return ((uint64_t)(zeros + 1) << LOG_BITS) - fraction;
}

/* Computes a volume's score and cost for a key. The cost is exponentially distributed, with the
 * weight as its rate. The chance of having the lowest cost is therefore proportional to the weight.
 * Among equal weights, a higher score never has a higher cost, so the order is that of the
 * scores. */
static enum status rate(struct placement_rating *rating, const struct key *key, const char *name,
                        size_t len, uint64_t weight)
{
    struct version_parts object; /* A version stays in place when it moves to a version key. */
    (void)version_key_split(key->bytes, key->len, &object);
    enum status st = md5_pair(object.key, object.len, name, len, rating->score);
    rating->cost = weight && !st ? (negative_log(read_be32(rating->score)) << 32) / weight : 0;
    return st;
}

/* Returns a negative number if `a` ranks higher than `b`, and a positive one if it ranks lower. */
static int compare_ratings(const struct placement_rating *a, const struct placement_rating *b)
{
    if (a->cost != b->cost)
        return a->cost < b->cost ? -1 : 1;
    return memcmp(b->score, a->score, MD5_SIZE);
}

/* Sorts by rank. Equal ratings keep their order, as in minikeyvalue's stable sort. */
static int compare(const void *a, const void *b)
{
    const struct scored *x = a;
    const struct scored *y = b;
    int order = compare_ratings(&x->rating, &y->rating);
    if (order)
        return order;
    return x->volume < y->volume ? -1 : x->volume > y->volume;
}

/* Chooses a disk from the last four bytes of the score. The ranking depends on the first bytes, so
 * the two choices are independent. */
static unsigned subvolume_of(const unsigned char *score, unsigned subvolumes)
{
    return read_be32(score + 12) % subvolumes;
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

static void set_location_name(struct location *location, const char *volume,
                              const unsigned char *score, unsigned subvolumes)
{
    size_t len = strnlen(volume, VOLUME_NAME_MAX);
    char *end = mempcpy(location->name, volume, len);
    *end = 0;
    if (subvolumes > 1)
        write_subvolume(end, subvolume_of(score, subvolumes));
}

enum status placement_rank(const struct key *key, const char *const *volumes, size_t count,
                           unsigned subvolumes, struct location *locations)
{
    return placement_rank_weighted(key, volumes, NULL, count, subvolumes, locations);
}

/* The whole list is sorted, although only the first few volumes get replicas, because callers skip
 * volumes that are down. */
enum status placement_rank_weighted(const struct key *key, const char *const *volumes,
                                    const uint64_t *weights, size_t count, unsigned subvolumes,
                                    struct location *locations)
{
    struct scored *list = xmalloc(count * sizeof *list);
    enum status st = ST_OK;
    for (size_t i = 0; i < count && !st; i++) {
        list[i].volume = i;
        st = rate(&list[i].rating, key, volumes[i], strlen(volumes[i]), weights ? weights[i] : 0);
    }

    if (!st) {
        qsort(list, count, sizeof *list, compare);
        for (size_t i = 0; i < count; i++) {
            locations[i].volume = list[i].volume;
            set_location_name(&locations[i], volumes[list[i].volume], list[i].rating.score,
                              subvolumes);
        }
    }

    free(list);
    return st;
}

/* Returns the position of the lowest-ranking entry in the zones that have the most entries. */
static size_t find_surplus(const struct placement_best *best)
{
    size_t surplus = 0, most = 0;
    for (size_t i = 0; i < best->count; i++) {
        size_t before = 0;
        for (size_t j = 0; j < i; j++)
            before += best->list[j].volume.zone == best->list[i].volume.zone;
        if (before >= most) {
            most = before;
            surplus = i;
        }
    }
    return surplus;
}

/* This is an insertion sort. Equal ratings keep the order in which they were offered, as in
 * placement_rank(). An entry that is dropped cannot be needed again, because each later volume only
 * adds to the competition. */
enum status placement_offer(struct placement_best *best, const struct key *key,
                            const struct placement_volume *volume)
{
    struct placement_rating rating;
    enum status st = rate(&rating, key, volume->name, volume->len, volume->weight);
    if (st)
        return st;

    size_t at = best->count++;
    for (; at && compare_ratings(&rating, &best->list[at - 1].rating) < 0; at--)
        best->list[at] = best->list[at - 1];
    best->list[at].rating = rating;
    best->list[at].volume = *volume;

    if (best->count > best->limit) {
        at = find_surplus(best);
        best->count--;
        for (; at < best->count; at++)
            best->list[at] = best->list[at + 1];
    }
    return ST_OK;
}

bool placement_matches(const struct placement_best *best, size_t i, unsigned subvolumes,
                       const char *location)
{
    const struct placement_volume *volume = &best->list[i].volume;
    char subvolume[16] = "";
    if (subvolumes > 1)
        write_subvolume(subvolume, subvolume_of(best->list[i].rating.score, subvolumes));
    return strncmp(location, volume->name, volume->len) == 0 &&
           strcmp(location + volume->len, subvolume) == 0;
}

enum status placement_volume_name(const char *text, size_t len, char name[VOLUME_NAME_MAX + 1])
{
    return address_volume_name(text, len, name) ? ST_BAD_REQUEST : ST_OK;
}
