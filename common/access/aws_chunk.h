/*
 * A decoder for aws-chunked, the framing that S3 clients use inside a request body to add
 * signatures and trailing checksums. It does no I/O and allocates no memory.
 *
 * Unlike the decoder in http_chunk.h, this one reports signatures and trailers. It also accepts the
 * bare LF and the empty lines that minio-go puts between trailers.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* The state of the decoder. It must be zero at the start of a body. */
struct aws_chunk {
    /* The number of data bytes that come next. The caller consumes them and decrements this. */
    uint64_t left;
    const char *name, *value; /* The strings of the last event, valid until the next call. */
    int state;
    unsigned trailers;
    size_t line_len;
    char line[256];
};

enum aws_chunk_event {
    AWS_CHUNK_MORE,
    /* A chunk has ended, possibly the empty last one. `value` is its signature, or "". */
    AWS_CHUNK_END,
    AWS_CHUNK_TRAILER, /* A trailer has been read into `name` and `value`. */
    AWS_CHUNK_BAD      /* The framing is invalid. All later calls return this too. */
};

/* Processes one byte of framing. Call it only while `left` is 0. */
[[nodiscard]] enum aws_chunk_event aws_chunk_next(struct aws_chunk *chunk, char byte);
/* Returns whether the body may end at this point. */
[[nodiscard]] bool aws_chunk_complete(const struct aws_chunk *chunk);
