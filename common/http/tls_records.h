/*
 * Moves many TLS records with one system call. A record has at most 16 KiB, and OpenSSL spends one
 * send() or two read()s on each. Those calls cost more than the encryption.
 */
#pragma once

#include <stddef.h>

struct ssl_st;

/* Announces that at least `len` more bytes will be written before a response is awaited. Their
 * records are then sent in batches. The write of the last record completes only when all are sent,
 * so the caller needs no flush. If memory runs out, the records are sent one by one. */
void tls_records_expect(struct ssl_st *ssl, size_t len);

/* Decrypts the `len` bytes in `received` into `to`, which needs space for `len` bytes and one more
 * record. OpenSSL keeps the start of an incomplete record. Returns the number of decrypted bytes,
 * and sets `*error` to SSL_ERROR_WANT_READ, or to the SSL_get_error() that has ended the
 * connection.
 *
 * The handshake must be complete. After the first call, `ssl` never reads from its socket again. */
size_t tls_records_decrypt(struct ssl_st *ssl, const char *received, size_t len, char *to,
                           size_t size, int *error);
