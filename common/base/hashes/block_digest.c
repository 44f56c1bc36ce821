/* Computes block digests with xxHash: an XXH3 checksum of each block, and a digest of those
 * checksums. */
#include "common/base/hashes/block_digest.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "common/base/alloc.h"

/* Without optimization, or with a sanitizer, the library is many times faster than our own copy. */
#if defined(__x86_64__) && defined(__OPTIMIZE__) && !defined(__SANITIZE_ADDRESS__) &&              \
    !defined(__SANITIZE_THREAD__)
#define WITH_AVX2
__attribute__((target("avx2"))) static uint64_t hash64_avx2(const void *data, size_t len,
                                                            uint64_t seed);
#endif

struct block_digest {
    XXH3_state_t *block; /* The hash state of the incomplete block. */
    XXH3_state_t *sums;  /* The hash state of the checksums so far. */
    size_t filled;       /* The number of bytes in the incomplete block. */
    void (*each)(void *arg, const char sum[BLOCK_DIGEST_SUM]);
    void *arg;
};

struct block_digest *block_digest_new(void)
{
    struct block_digest *digest = xcalloc(1, sizeof *digest);
    digest->block = allocated(XXH3_createState());
    digest->sums = allocated(XXH3_createState());
    (void)XXH3_64bits_reset(digest->block);
    (void)XXH3_128bits_reset(digest->sums);
    return digest;
}

void block_digest_free(struct block_digest *digest)
{
    if (!digest)
        return;
    (void)XXH3_freeState(digest->block);
    (void)XXH3_freeState(digest->sums);
    free(digest);
}

void block_digest_observe(struct block_digest *digest,
                          void (*each)(void *arg, const char sum[BLOCK_DIGEST_SUM]), void *arg)
{
    digest->each = each;
    digest->arg = arg;
}

void block_digest_add_sum(struct block_digest *digest, const char sum[BLOCK_DIGEST_SUM])
{
    (void)XXH3_128bits_update(digest->sums, sum, BLOCK_DIGEST_SUM);
    if (digest->each)
        digest->each(digest->arg, sum);
}

static void end_block(struct block_digest *digest)
{
    XXH64_canonical_t sum;
    XXH64_canonicalFromHash(&sum, XXH3_64bits_digest(digest->block));
    (void)XXH3_64bits_reset(digest->block);
    digest->filled = 0;
    block_digest_add_sum(digest, (const char *)sum.digest);
}

void block_digest_add(struct block_digest *digest, const void *data, size_t len)
{
    const char *next = data;
    while (len > 0) {
        size_t missing = BLOCK_DIGEST_BLOCK - digest->filled;
        size_t piece = len < missing ? len : missing;
        if (piece == BLOCK_DIGEST_BLOCK) {
            char sum[BLOCK_DIGEST_SUM];
            block_digest_hash64(next, piece, 0, sum);
            block_digest_add_sum(digest, sum);
        } else {
            (void)XXH3_64bits_update(digest->block, next, piece);
            digest->filled += piece;
        }

        next += piece;
        len -= piece;
        if (digest->filled == BLOCK_DIGEST_BLOCK)
            end_block(digest);
    }
}

static void format(XXH128_hash_t hash, char hex[BLOCK_DIGEST_HEX + 1])
{
    (void)snprintf(hex, BLOCK_DIGEST_HEX + 1, "%016" PRIx64 "%016" PRIx64, hash.high64, hash.low64);
}

void block_digest_finish(struct block_digest *digest, char hex[BLOCK_DIGEST_HEX + 1])
{
    if (digest->filled)
        end_block(digest);
    format(XXH3_128bits_digest(digest->sums), hex);
}

static uint64_t hash64(const void *data, size_t len, uint64_t seed)
{
#ifdef WITH_AVX2
    if (__builtin_cpu_supports("avx2"))
        return hash64_avx2(data, len, seed);
#endif
    return XXH3_64bits_withSeed(data, len, seed);
}

void block_digest_hash64(const void *data, size_t len, uint64_t seed, char sum[BLOCK_DIGEST_SUM])
{
    XXH64_canonical_t bytes;
    XXH64_canonicalFromHash(&bytes, hash64(data, len, seed));
    memcpy(sum, &bytes, BLOCK_DIGEST_SUM);
}

void block_digest_hash128(const void *data, size_t len, char hex[BLOCK_DIGEST_HEX + 1])
{
    format(XXH3_128bits(data, len), hex);
}

/*
 * The rest of this file compiles the implementation in xxHash's header for AVX2. It must come last,
 * because XXH_INLINE_ALL redirects all later calls of the library.
 *
 * Do not use the library's dispatcher instead. It prefers AVX-512, which is hardly faster here, and
 * slows a Skylake Xeon's whole core down by a quarter, including MD5, TLS and the kernel.
 */
#ifdef WITH_AVX2
#include <immintrin.h>

#ifdef __clang__
#pragma clang attribute push(__attribute__((target("avx2"))), apply_to = function)
#else
#pragma GCC target("avx2")
#endif

#define XXH_INLINE_ALL
#define XXH_VECTOR XXH_AVX2
#include <xxhash.h>

static uint64_t hash64_avx2(const void *data, size_t len, uint64_t seed)
{
    uint64_t hash = XXH3_64bits_withSeed(data, len, seed);
    _mm256_zeroupper(); /* GCC omits this here, which would slow down later SSE code. */
    return hash;
}

#ifdef __clang__
#pragma clang attribute pop
#endif
#endif
