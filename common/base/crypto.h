/* SHA-1, SHA-256, SHA-512 and their HMACs, by OpenSSL. Any thread. False or NULL: no memory. */
#ifndef LARDER_COMMON_CRYPTO_H
#define LARDER_COMMON_CRYPTO_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"

enum crypto_kind { CRYPTO_SHA1, CRYPTO_SHA256, CRYPTO_SHA512 };
enum { SHA1_SIZE = 20, SHA256_SIZE = 32, SHA256_HEX = 64, SHA512_SIZE = 64 };

/* `out` has room for the size of that kind; it may be the key. */
bool crypto_digest(enum crypto_kind kind, const void *data, size_t len,
                   unsigned char *out) MUST_CHECK;
bool crypto_hmac(enum crypto_kind kind, const void *key, size_t key_len, const void *data,
                 size_t len, unsigned char *out) MUST_CHECK;

/* A running digest, for one thread at a time. After its end it begins anew. */
struct crypto_hash;
struct crypto_hash *crypto_hash_new(enum crypto_kind kind) MUST_CHECK;
void crypto_hash_add(struct crypto_hash *hash, const void *data, size_t len);
bool crypto_hash_end(struct crypto_hash *hash, unsigned char *out) MUST_CHECK;
void crypto_hash_free(struct crypto_hash *hash); /* NULL is fine */

/* Takes the same time wherever the two differ. */
bool crypto_equal(const void *a, const void *b, size_t len) MUST_CHECK;

/* Lower case, with a NUL. */
void crypto_hex(const unsigned char digest[SHA256_SIZE], char hex[SHA256_HEX + 1]);
/* False where the text is not 64 hex digits. */
bool crypto_unhex(const char *text, unsigned char digest[SHA256_SIZE]) MUST_CHECK;

#endif
