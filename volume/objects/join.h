/*
 * A join builds one object from the parts of a multipart upload, which must all be on the same disk
 * as the new object. Both functions block.
 */
#ifndef LARDER_VOLUME_JOIN_H
#define LARDER_VOLUME_JOIN_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct store_op;
struct writing;

struct join {
    const struct store_op *op;
    struct writing *writing; /* The new object. */
    char *chunk;             /* A buffer of `chunk_bytes` for reading the parts. */
    size_t chunk_bytes;
    /* Called after each chunk with the chunk's length. An error aborts the join. */
    enum status (*progress)(void *arg, size_t added);
    /* Called with the path of a part that appears to be corrupt. */
    void (*suspect)(void *arg, const char *path);
    void *arg;
    uint64_t size; /* The total size of the parts, set by join_measure(). */
};

/* Adds up the sizes of the parts without reading them. It takes the same list as join_parts(), and
 * does not use join->writing. */
enum status join_measure(struct join *join, const char *list) MUST_CHECK;

/* Appends the parts in `list`, which has one line "MD5 /aa/bb/NAME" per part. Returns ST_NOT_FOUND
 * if a part is missing, ST_DIGEST if a part has the wrong MD5, or ST_BAD_REQUEST if the list is
 * malformed. */
enum status join_parts(struct join *join, const char *list) MUST_CHECK;

#endif
