/*
 * These functions compute MD5 with OpenSSL. larder uses MD5 to place keys, to detect corruption and
 * for ETags, but not for security. They therefore bypass OpenSSL's FIPS configuration, which would
 * disable MD5.
 *
 * If OpenSSL fails, these functions log the reason and return an error. The caller must then not
 * use the digest.
 */
#pragma once

#include <stddef.h>

#include "common/base/status.h"

enum { MD5_SIZE = 16, MD5_HEX = 32 };
#define MD5_OF_EMPTY "d41d8cd98f00b204e9800998ecf8427e"

struct md5;

/* Starts an incremental digest, which one thread at a time may use. Returns NULL on failure. */
[[nodiscard]] struct md5 *md5_new(void);
/* Accepts NULL. */
void md5_free(struct md5 *md5);
/* If an update fails, md5_finish() returns the error. */
void md5_update(struct md5 *md5, const void *data, size_t len);
/* Returns ST_OK or ST_INTERNAL. Afterwards, only md5_free() may be called. */
[[nodiscard]] enum status md5_finish(struct md5 *md5, unsigned char digest[MD5_SIZE]);
/* Works like md5_finish(), followed by md5_hex() if that succeeds. */
[[nodiscard]] enum status md5_finish_hex(struct md5 *md5, char hex[MD5_HEX + 1]);

/* Computes the digest of `a` followed by `b`, which may be NULL if b_len is 0. Returns ST_OK or
 * ST_INTERNAL. */
[[nodiscard]] enum status md5_pair(const void *a, size_t a_len, const void *b, size_t b_len,
                                   unsigned char digest[MD5_SIZE]);

/* Writes 32 lower-case hex digits and a NUL. */
void md5_hex(const unsigned char digest[MD5_SIZE], char hex[MD5_HEX + 1]);
/* Converts a digest from a client, either 32 hex digits in any case or base64 (RFC 1864), to
 * lower-case hex. Returns 0, or -1 if the text has neither form. */
[[nodiscard]] int md5_parse(const char *text, char hex[MD5_HEX + 1]);
