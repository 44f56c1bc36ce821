/*
 * Parses the URL and sizes of a benchmark, and generates its keys and object contents.
 *
 * An object's contents depend on the hash h of its key. Bytes 0 to 7 are h in big-endian order.
 * Every later byte i is sequence[(h + i) % PERIOD], where `sequence` is a fixed block of random
 * bytes. Every part of an object is thus already in memory, so sending and comparing need not
 * generate data.
 *
 * Two objects almost always have different first bytes and start at different positions in the
 * sequence. A block that ends up in the wrong object, or at the wrong offset, is therefore
 * detected.
 */
#include "tools/larder/bench/benchplan.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/quantity.h"
#include "common/base/text.h"
#include "common/format/network/address.h"

enum {
    /* The length of the sequence. Data at the wrong offset goes undetected if it is misplaced by a
     * multiple of this length. The length is therefore a prime (the first above 2^20), so that a
     * few whole blocks never add up to a multiple of it. */
    PERIOD = 1048583,
    WEIGHT_MAX = 1000000
};

/* --- The URL and the keys --- */

/* A trailing slash is not part of `base`, because every key begins with one. */
const char *benchplan_url(struct benchplan *plan, const char *url)
{
    struct address address;
    const char *why = address_parse(&address, url, strlen(url), ADDRESS_PATH);
    if (why)
        return why;
    if (address.authority_len >= BENCHPLAN_HOST)
        return "the host name is too long";

    (void)snprintf(plan->host, sizeof plan->host, "%.*s", address.authority_len, address.text);
    plan->base = address.text + address.authority_len;
    plan->base_len = address.len - address.authority_len;
    return NULL;
}

void benchplan_key(const struct benchplan *plan, uint64_t index, struct buf *out)
{
    /* Pad to ten digits, so that the keys sort in numeric order. */
    buf_addf(out, "%s%010" PRIu64, plan->prefix, index);
    /* A missing key sorts between existing keys, so that the index has to do a real search. */
    if (plan->op == BENCH_MISSING)
        buf_adds(out, "-missing");
}

/* --- Sizes --- */

/* Parses a size that ends at '-', ':', ',' or the end of the text, and advances *text past it.
 * Returns 0 if the size is invalid or above 1 TiB. That limit catches typing errors, and keeps sums
 * of sizes from overflowing. */
static uint64_t parse_bytes(const char **text)
{
    unsigned long long bytes;
    size_t len = strcspn(*text, "-:,");
    const char *error = quantity_parse(QUANTITY_SIZE, *text, len, &bytes);
    *text += len;
    return error || bytes > 1ULL << 40 ? 0 : bytes;
}

/* Parses SIZE[-SIZE][:WEIGHT], and advances *text past it. Returns NULL on success, or an error
 * message. WEIGHT_MAX keeps the sum of the weights below 2^32, as benchsize_of() requires. */
static const char *parse_part(struct benchsize_part *part, const char **text)
{
    const char *why = "a size must be from 1 to 1T, with an optional unit such as K, M or G";

    part->min = part->max = parse_bytes(text);
    part->weight = 1;
    if (**text == '-') {
        (*text)++;
        part->max = parse_bytes(text);
    }
    if (!part->min || !part->max)
        return why;
    if (part->max < part->min)
        return "a range must start with the smaller size";

    if (**text == ':') {
        why = "a weight must be a number from 1 to 1000000";
        (*text)++;
        if (!decimal_next(text, &part->weight) || !part->weight || part->weight > WEIGHT_MAX)
            return why;
    }

    return **text == ',' || **text == '\0' ? NULL : why;
}

const char *benchsize_parse(struct benchsize *size, const char *text)
{
    memset(size, 0, sizeof *size);
    for (; size->count < BENCHSIZE_PARTS; text++) {
        struct benchsize_part *part = &size->parts[size->count++];
        const char *why = parse_part(part, &text);
        size->weights += part->weight;
        if (why || !*text)
            return why;
    }
    return "at most 16 sizes or ranges can be listed";
}

/*
 * The low 32 bits of `random` choose the part, and the high 32 bits choose a number u between 0 and
 * 1. This formula then gives a size whose logarithm is uniformly distributed:
 *
 *   size = min * (max / min)^u
 *
 * The size is clamped, because rounding could take it out of the range.
 */
uint64_t benchsize_of(const struct benchsize *size, uint64_t random)
{
    uint64_t chosen = (random & UINT32_MAX) % size->weights;
    const struct benchsize_part *part = size->parts;
    for (; chosen >= part->weight; part++)
        chosen -= part->weight;
    if (part->min == part->max)
        return part->min;

    double u = (double)(random >> 32) / (double)UINT32_MAX;
    double ratio = (double)part->max / (double)part->min;
    uint64_t bytes = (uint64_t)llround((double)part->min * pow(ratio, u));
    if (bytes < part->min)
        return part->min;
    return bytes > part->max ? part->max : bytes;
}

/* --- Object contents --- */

uint64_t bench_random(uint64_t *state)
{
    uint64_t z = *state += 0x9e3779b97f4a7c15ULL;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9ULL;
    z = (z ^ (z >> 27)) * 0x94d049bb133111ebULL;
    return z ^ (z >> 31);
}

/* The bytes are random, so that disks and file systems cannot compress them. */
void benchplan_fill(struct benchplan *plan)
{
    uint64_t state = plan->seed;
    plan->sequence = xmalloc(PERIOD);

    for (size_t i = 0; i < PERIOD; i += sizeof state) {
        uint64_t word = bench_random(&state);
        size_t available = PERIOD - i;
        memcpy(plan->sequence + i, &word, available < sizeof word ? available : sizeof word);
    }
}

/* The size is derived from the key's hash, so that a later run can compute it for any key, in any
 * order. */
void benchobject_of(const struct benchplan *plan, const void *key, size_t len,
                    struct benchobject *object)
{
    /* The hash is FNV-1a. Its high bits are poorly distributed, so bench_random() mixes the
     * result. */
    const unsigned char *bytes = key;
    uint64_t hash = 0xcbf29ce484222325ULL ^ plan->seed;
    for (size_t i = 0; i < len; i++)
        hash = (hash ^ bytes[i]) * 0x100000001b3ULL;

    object->hash = bench_random(&hash);
    object->size = benchsize_of(&plan->size, object->hash);
    for (size_t i = 0; i < BENCHOBJECT_FRONT; i++)
        object->front[i] = (unsigned char)(object->hash >> (56 - 8 * i));
}

struct iovec benchobject_piece(const struct benchplan *plan, const struct benchobject *object,
                               uint64_t offset, uint64_t end)
{
    const unsigned char *at;
    uint64_t available;
    if (offset < BENCHOBJECT_FRONT) {
        at = object->front + offset;
        available = BENCHOBJECT_FRONT - offset;
    } else {
        size_t start = (size_t)((object->hash + offset) % PERIOD);
        at = plan->sequence + start;
        available = PERIOD - start;
    }

    uint64_t left = end - offset;
    return (struct iovec){(void *)(uintptr_t)at, (size_t)(available < left ? available : left)};
}

bool benchobject_matches(const struct benchplan *plan, const struct benchobject *object,
                         uint64_t offset, const void *data, size_t len)
{
    const unsigned char *at = data;
    for (uint64_t end = offset + len; offset < end;) {
        struct iovec piece = benchobject_piece(plan, object, offset, end);
        if (memcmp(at, piece.iov_base, piece.iov_len) != 0)
            return false;
        at += piece.iov_len;
        offset += piece.iov_len;
    }
    return true;
}

bool benchobject_md5(const struct benchplan *plan, const struct benchobject *object, uint64_t size,
                     char hex[MD5_HEX + 1])
{
    struct md5 *md5 = md5_new();
    if (!md5)
        return false;

    for (uint64_t offset = 0; offset < size;) {
        struct iovec piece = benchobject_piece(plan, object, offset, size);
        offset += piece.iov_len;
        md5_update(md5, piece.iov_base, piece.iov_len);
    }

    enum status st = md5_finish_hex(md5, hex);
    md5_free(md5);
    return st == ST_OK;
}
