/*
 * A strict decoder for the chunked transfer coding (RFC 9112, section 7.1). Lines must end with
 * CRLF. A size has at most 16 hex digits and is below 2^63. The decoder skips up to 256 bytes of
 * extensions per chunk, and up to 8 KiB of trailers. It does no I/O and allocates no memory.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* The state of the decoder. The caller stores it between calls, and may read only `has_digest`. */
struct http_chunk {
    int state;       /* One of the states in http_chunk.c. */
    uint64_t left;   /* The bytes of the current chunk that are still to come. */
    unsigned digits; /* The digits of the size that have been read. */
    unsigned extra;  /* The bytes of extensions or trailers that have been read. */
    char name[6];    /* The last bytes of a trailer's name, in lower case. */
    bool has_digest; /* A trailer such as Content-Digest was discarded. */
};

enum http_chunk_result {
    HTTP_CHUNK_MORE, /* All of the input was framing, and more input is needed. */
    HTTP_CHUNK_DATA, /* *data and *data_len describe bytes of the body. */
    HTTP_CHUNK_END,  /* The body is complete. */
    HTTP_CHUNK_BAD   /* The framing is invalid, so the connection must be closed. */
};

/* Prepares the decoder for the first byte of a body. */
void http_chunk_init(struct http_chunk *chunk);

/*
 * Decodes the framing at the start of `bytes`, and stores its length in *used. The caller must drop
 * those bytes before the next call.
 *
 * After HTTP_CHUNK_DATA, *data points to the data that follows the framing. The caller may consume
 * all or part of it. It reports the amount with http_chunk_consume() and drops those bytes too; the
 * next call returns the rest again.
 *
 * After HTTP_CHUNK_END, the remaining bytes belong to the next request. After HTTP_CHUNK_BAD, every
 * further call returns HTTP_CHUNK_BAD.
 */
[[nodiscard]] enum http_chunk_result http_chunk_next(struct http_chunk *chunk, const char *bytes,
                                                     size_t len, size_t *used, const char **data,
                                                     size_t *data_len);
/* Records that the caller has consumed `len` bytes of data. `len` must not exceed the *data_len
 * from the last call of http_chunk_next(). */
void http_chunk_consume(struct http_chunk *chunk, size_t len);
