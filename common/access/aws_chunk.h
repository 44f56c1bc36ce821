/*
 * Decoder of aws-chunked, the framing within a body. Unlike http_chunk.h it tells of signatures and
 * trailers, and allows the bare LF and the empty lines that minio-go puts between trailers. Pure.
 */
#ifndef LARDER_COMMON_AWS_CHUNK_H
#define LARDER_COMMON_AWS_CHUNK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"

/* All zero at the first byte of a body. */
struct aws_chunk {
    uint64_t left; /* bytes of the value that come next: the caller takes them, and counts down */
    const char *name, *value; /* of the last event, until the next call */
    int state;
    unsigned trailers;
    size_t line_len;
    char line[256];
};

enum aws_chunk_event {
    AWS_CHUNK_MORE,
    AWS_CHUNK_OVER,    /* a chunk, also the empty last one; `value` is its signature, or "" */
    AWS_CHUNK_TRAILER, /* `name` and `value` */
    AWS_CHUNK_BAD      /* and so for all further bytes */
};

/* Takes a byte of the framing: only while `left` is 0. */
enum aws_chunk_event aws_chunk_next(struct aws_chunk *chunk, char byte) MUST_CHECK;
/* Whether the body may end here. */
bool aws_chunk_complete(const struct aws_chunk *chunk) MUST_CHECK;

#endif
