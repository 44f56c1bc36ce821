/*
 * This file computes CRC32C and CRC-64/NVME. Both are bit-reflected, so they share one loop that
 * processes eight bytes per step. LevelDB contains a CRC32C too, but only as an internal C++
 * function without an installed header.
 */
#include "common/base/hashes/crc.h"

#include <endian.h>
#include <pthread.h>
#include <string.h>
#ifdef __x86_64__
#include <wmmintrin.h>
#endif

enum { CRC32C, CRC64NVME, KINDS };

static const uint64_t polynomials[KINDS] = {
    [CRC32C] = 0x82f63b78,
    [CRC64NVME] = 0x9a6c9329ac4bc9b5,
};

/* tables[kind][n][byte] is the remainder of that byte followed by n zero bytes. */
static uint64_t tables[KINDS][8][256];

static void make_tables(void)
{
    for (int kind = 0; kind < KINDS; kind++)
        for (unsigned byte = 0; byte < 256; byte++) {
            uint64_t crc = byte;
            for (int bit = 0; bit < 64; bit++) {
                crc = crc >> 1 ^ (crc & 1 ? polynomials[kind] : 0);
                tables[kind][bit / 8][byte] = crc;
            }
        }
}

static uint64_t update(int kind, uint64_t crc, const unsigned char *at, size_t len)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, make_tables);
    uint64_t (*t)[256] = tables[kind];

    for (; len >= 8; len -= 8, at += 8) {
        uint64_t w;
        memcpy(&w, at, sizeof w);
        w = le64toh(w) ^ crc;
        crc = t[7][w & 255] ^ t[6][w >> 8 & 255] ^ t[5][w >> 16 & 255] ^ t[4][w >> 24 & 255] ^
              t[3][w >> 32 & 255] ^ t[2][w >> 40 & 255] ^ t[1][w >> 48 & 255] ^ t[0][w >> 56];
    }

    for (; len > 0; len--, at++)
        crc = t[0][(crc ^ *at) & 255] ^ crc >> 8;
    return crc;
}

#ifdef __x86_64__
/* The processor's instruction is several times as fast as the tables, which get the last bytes. */
__attribute__((target("sse4.2"))) static uint64_t update_sse42(uint64_t crc,
                                                               const unsigned char *at, size_t len)
{
    for (; len >= 8; len -= 8, at += 8) {
        uint64_t w;
        memcpy(&w, at, sizeof w);
        crc = __builtin_ia32_crc32di(crc, w);
    }
    return update(CRC32C, crc, at, len);
}

enum { FOLD_LANES = 4, FOLD_BYTES = FOLD_LANES * sizeof(__m128i), FOLD_MIN = 2 * FOLD_BYTES };

/* Shortens the message without changing its remainder: each step multiplies the first 64 bytes by
 * x^512, and adds them to the next 64. The tables get what is left. ISA-L has this CRC only from
 * version 2.31 on. */
__attribute__((target("pclmul"))) static uint64_t fold_crc64(uint64_t crc, const unsigned char *at,
                                                             size_t len)
{
    /* x^511 and x^575 modulo the polynomial. A reflected product gains the missing factor x. */
    const __m128i powers = _mm_set_epi64x(0x62242240ace5045a, 0x0c32cdb31e18a84a);

    __m128i lanes[FOLD_LANES];
    memcpy(lanes, at, FOLD_BYTES);
    lanes[0] ^= _mm_cvtsi64_si128((long long)crc);
    at += FOLD_BYTES;
    len -= FOLD_BYTES;

    for (; len >= FOLD_BYTES; len -= FOLD_BYTES, at += FOLD_BYTES) {
#pragma GCC unroll 4
        for (size_t i = 0; i < FOLD_LANES; i++)
            lanes[i] = _mm_clmulepi64_si128(lanes[i], powers, 0x00) ^
                       _mm_clmulepi64_si128(lanes[i], powers, 0x11) ^
                       _mm_loadu_si128((const void *)(at + i * sizeof(__m128i)));
    }

    crc = update(CRC64NVME, 0, (const unsigned char *)lanes, FOLD_BYTES);
    return update(CRC64NVME, crc, at, len);
}
#endif

uint32_t crc32c_update(uint32_t crc, const void *data, size_t len)
{
#ifdef __x86_64__
    if (__builtin_cpu_supports("sse4.2"))
        return ~(uint32_t)update_sse42(~crc, data, len);
#endif
    return ~(uint32_t)update(CRC32C, ~crc, data, len);
}

uint64_t crc64nvme_update(uint64_t crc, const void *data, size_t len)
{
#ifdef __x86_64__
    if (len >= FOLD_MIN && __builtin_cpu_supports("pclmul"))
        return ~fold_crc64(~crc, data, len);
#endif
    return ~update(CRC64NVME, ~crc, data, len);
}

/* Multiplies two polynomials modulo the CRC's polynomial. In reflected order, the top bit is
 * x^0. */
static uint64_t multiply(int kind, uint64_t top_bit, uint64_t a, uint64_t b)
{
    uint64_t product = 0;
    for (uint64_t bit = top_bit; bit; bit >>= 1) {
        if (a & bit)
            product ^= b;
        b = b >> 1 ^ (b & 1 ? polynomials[kind] : 0);
    }
    return product;
}

/* Appending n bytes multiplies the first CRC by x^(8n), which is computed by repeated squaring. */
static uint64_t combine(int kind, uint64_t top_bit, uint64_t first, uint64_t second, uint64_t len)
{
    for (uint64_t power = top_bit >> 8; len; len >>= 1) {
        if (len & 1)
            first = multiply(kind, top_bit, power, first);
        power = multiply(kind, top_bit, power, power);
    }
    return first ^ second;
}

uint32_t crc32c_combine(uint32_t first, uint32_t second, uint64_t second_len)
{
    return (uint32_t)combine(CRC32C, (uint64_t)1 << 31, first, second, second_len);
}

uint64_t crc64nvme_combine(uint64_t first, uint64_t second, uint64_t second_len)
{
    return combine(CRC64NVME, (uint64_t)1 << 63, first, second, second_len);
}
