/*
 * A block digest identifies the content of an object, and is many times cheaper to compute than an
 * MD5. It is the XXH3-128 hash of the object's block checksums. Each of those is the XXH3-64 hash
 * of one block, in big-endian order. The last block may be short.
 *
 * The digest detects accidental corruption. It offers no protection against deliberate changes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Files up to this size have no block checksums, and are verified by their MD5 only. */
enum { CHECKSUMS_ABOVE = 1024 * 1024 };

enum {
    BLOCK_DIGEST_BLOCK = 32 * 1024, /* The number of object bytes per checksum. */
    BLOCK_DIGEST_SUM = 8,           /* The size of one block's checksum. */
    BLOCK_DIGEST_HEX = 32           /* The length of a digest in hexadecimal. */
};

struct block_digest;

/* Starts a digest. */
[[nodiscard]] struct block_digest *block_digest_new(void);
/* Frees the digest. Accepts NULL. */
void block_digest_free(struct block_digest *digest);

/* Makes the functions below call `each` with the checksum of every block that they complete. */
void block_digest_observe(struct block_digest *digest,
                          void (*each)(void *arg, const char sum[BLOCK_DIGEST_SUM]), void *arg);

/* Adds the next bytes of the object, in pieces of any size. */
void block_digest_add(struct block_digest *digest, const void *data, size_t len);
/* Adds a full block whose checksum is already known. All earlier blocks must be full too. */
void block_digest_add_sum(struct block_digest *digest, const char sum[BLOCK_DIGEST_SUM]);
/* Ends the last block and writes the digest in lower case. Nothing may be added afterwards, but the
 * call may be repeated. */
void block_digest_finish(struct block_digest *digest, char hex[BLOCK_DIGEST_HEX + 1]);

/* These functions hash one buffer with XXH3. With a seed of 0, the first gives a block's
 * checksum. */
void block_digest_hash64(const void *data, size_t len, uint64_t seed, char sum[BLOCK_DIGEST_SUM]);
void block_digest_hash128(const void *data, size_t len, char hex[BLOCK_DIGEST_HEX + 1]);
