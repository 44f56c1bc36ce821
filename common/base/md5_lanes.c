/*
 * This file implements MD5 (RFC 1321) on vectors, in which each element belongs to another text.
 * Each step of MD5 depends on the one before, so a single digest leaves most of a processor idle.
 * OpenSSL has no interface for several digests. The compiler maps the vectors to whatever the
 * target has.
 */
#include "common/base/md5_lanes.h"

#include <assert.h>
#include <endian.h>
#include <stdint.h>
#include <string.h>

enum { BLOCK = 64, WORDS = BLOCK / 4, STEPS = 64, LENGTH_BYTES = 8 };

typedef uint32_t vector __attribute__((vector_size(MD5_LANES * sizeof(uint32_t))));

/* Element i is the integer part of 2^32 * |sin(i + 1)|. */
static const uint32_t sines[STEPS] = {
    0xd76aa478, 0xe8c7b756, 0x242070db, 0xc1bdceee, 0xf57c0faf, 0x4787c62a, 0xa8304613, 0xfd469501,
    0x698098d8, 0x8b44f7af, 0xffff5bb1, 0x895cd7be, 0x6b901122, 0xfd987193, 0xa679438e, 0x49b40821,
    0xf61e2562, 0xc040b340, 0x265e5a51, 0xe9b6c7aa, 0xd62f105d, 0x02441453, 0xd8a1e681, 0xe7d3fbc8,
    0x21e1cde6, 0xc33707d6, 0xf4d50d87, 0x455a14ed, 0xa9e3e905, 0xfcefa3f8, 0x676f02d9, 0x8d2a4c8a,
    0xfffa3942, 0x8771f681, 0x6d9d6122, 0xfde5380c, 0xa4beea44, 0x4bdecfa9, 0xf6bb4b60, 0xbebfbc70,
    0x289b7ec6, 0xeaa127fa, 0xd4ef3085, 0x04881d05, 0xd9d4d039, 0xe6db99e5, 0x1fa27cf8, 0xc4ac5665,
    0xf4292244, 0x432aff97, 0xab9423a7, 0xfc93a039, 0x655b59c3, 0x8f0ccc92, 0xffeff47d, 0x85845dd1,
    0x6fa87e4f, 0xfe2ce6e0, 0xa3014314, 0x4e0811a1, 0xf7537e82, 0xbd3af235, 0x2ad7d2bb, 0xeb86d391};

/* The four rounds of 16 steps. Step i adds the word (first + stride * i) % 16 of the block. */
static const struct {
    unsigned first, stride, rotations[4];
} rounds[] = {{0, 1, {7, 12, 17, 22}},
              {1, 5, {5, 9, 14, 20}},
              {5, 3, {4, 11, 16, 23}},
              {0, 7, {6, 10, 15, 21}}};

static void digest_block(vector state[4], const vector words[WORDS])
{
    vector a = state[0], b = state[1], c = state[2], d = state[3];
#pragma GCC unroll 64 /* This turns the tables into constants. */
    for (unsigned i = 0; i < STEPS; i++) {
        unsigned round = i / WORDS, rotation = rounds[round].rotations[i % 4];
        vector sum = a + sines[i] + words[(rounds[round].first + rounds[round].stride * i) % WORDS];
        if (round == 0)
            sum += d ^ (b & (c ^ d));
        else if (round == 1)
            sum += c ^ (d & (b ^ c));
        else if (round == 2)
            sum += b ^ c ^ d;
        else
            sum += c ^ (b | ~d);
        a = d;
        d = c;
        c = b;
        b += sum << rotation | sum >> (32 - rotation);
    }
    state[0] += a;
    state[1] += b;
    state[2] += c;
    state[3] += d;
}

/* A text is followed by the byte 0x80, by zeros, and by its length in bits, which ends a block. */
static size_t padded_size(size_t len)
{
    return (len + 1 + LENGTH_BYTES + BLOCK - 1) / BLOCK * BLOCK;
}

/* Copies the part of `bytes` that lies in the block. `at` and `block_at` are offsets in the text.
 */
static void copy_overlap(char *block, size_t block_at, const void *bytes, size_t at, size_t len)
{
    size_t from = at > block_at ? at : block_at;
    size_t to = at + len < block_at + BLOCK ? at + len : block_at + BLOCK;
    if (from < to)
        memcpy(block + (from - block_at), (const char *)bytes + (from - at), to - from);
}

static void fill_block(char block[BLOCK], size_t at, const char *prefix, size_t len,
                       const struct md5_lane *lane)
{
    size_t total = len + lane->len;
    uint64_t bits = htole64((uint64_t)total * 8);
    copy_overlap(block, at, prefix, 0, len);
    copy_overlap(block, at, lane->suffix, len, lane->len);
    if (total >= at && total < at + BLOCK)
        block[total - at] = (char)0x80;
    if (at + BLOCK == padded_size(total))
        memcpy(block + BLOCK - LENGTH_BYTES, &bits, LENGTH_BYTES);
}

void md5_lanes(const char *prefix, size_t len, struct md5_lane *lanes, size_t count)
{
    const vector zero = {0};
    vector state[] = {zero + 0x67452301, zero + 0xefcdab89, zero + 0x98badcfe, zero + 0x10325476};
    assert(count <= MD5_LANES);
    for (size_t at = 0, finished = 0; finished < count; at += BLOCK) {
        uint32_t blocks[MD5_LANES][WORDS] = {{0}};
        vector words[WORDS];
        for (size_t i = 0; i < count; i++)
            fill_block((char *)blocks[i], at, prefix, len, &lanes[i]);
        for (size_t word = 0; word < WORDS; word++)
            for (size_t i = 0; i < MD5_LANES; i++)
                words[word][i] = le32toh(blocks[i][word]);
        digest_block(state, words);
        /* A lane with a shorter text finishes earlier, and its later state is ignored. */
        for (size_t i = 0; i < count; i++) {
            if (at + BLOCK != padded_size(len + lanes[i].len))
                continue;
            const uint32_t digest[] = {htole32(state[0][i]), htole32(state[1][i]),
                                       htole32(state[2][i]), htole32(state[3][i])};
            memcpy(lanes[i].digest, digest, MD5_SIZE);
            finished++;
        }
    }
}
