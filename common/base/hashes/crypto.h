/*
 * These functions compute SHA-1, SHA-256, SHA-512 and their HMACs with OpenSSL. They may be called
 * from any thread. They return false or NULL if OpenSSL fails, which normally means that its
 * configuration does not offer the algorithm.
 */
#pragma once

#include <stddef.h>

enum crypto_kind { CRYPTO_SHA1, CRYPTO_SHA256, CRYPTO_SHA512 };
enum { SHA1_SIZE = 20, SHA256_SIZE = 32, SHA256_HEX = 64, SHA512_SIZE = 64 };

/* These functions write a digest or an HMAC to `out`, which must have space for the digest size of
 * `kind`. `out` may be the same buffer as `key`. */
[[nodiscard]] bool crypto_digest(enum crypto_kind kind, const void *data, size_t len,
                                 unsigned char *out);
[[nodiscard]] bool crypto_hmac(enum crypto_kind kind, const void *key, size_t key_len,
                               const void *data, size_t len, unsigned char *out);

/* An incremental digest, which one thread at a time may use. crypto_hash_end() writes the digest
 * and resets the state, so that another digest can be started. */
struct crypto_hash;
[[nodiscard]] struct crypto_hash *crypto_hash_new(enum crypto_kind kind);
void crypto_hash_add(struct crypto_hash *hash, const void *data, size_t len);
[[nodiscard]] bool crypto_hash_end(struct crypto_hash *hash, unsigned char *out);
void crypto_hash_free(struct crypto_hash *hash); /* Accepts NULL. */

/* Compares in constant time, so that the timing does not reveal which byte differs. */
[[nodiscard]] bool crypto_equal(const void *a, const void *b, size_t len);

/* Writes the digest as lower-case hex digits, followed by a NUL. */
void crypto_hex(const unsigned char digest[SHA256_SIZE], char hex[SHA256_HEX + 1]);
/* Parses a digest. Returns false unless the text consists of exactly 64 hex digits. */
[[nodiscard]] bool crypto_unhex(const char *text, unsigned char digest[SHA256_SIZE]);
