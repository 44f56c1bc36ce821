/*
 * A join builds one object from the parts of a multipart upload, which must all be on the same disk
 * as the new object. The parts are only read. Both functions block.
 *
 * The list of parts has one line "MD5 /aa/bb/NAME" per part. Both functions return ST_NOT_FOUND if
 * a part is missing, ST_DIGEST if a part has another MD5 or is corrupt, and ST_BAD_REQUEST if the
 * list is malformed.
 */
#ifndef LARDER_VOLUME_JOIN_H
#define LARDER_VOLUME_JOIN_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/md5.h"
#include "common/base/status.h"

struct local_copy;
struct store_op;

struct join {
    const struct store_op *op; /* Names the new object. */
    const struct local_copy *copy;
    const char *list;
    /* These members are set by join_measure(). */
    uint64_t size; /* The total size of the parts. */
    size_t parts;
    char md5[MD5_HEX + 1]; /* The MD5 of the last part. */
};

/* Counts the parts and adds up their sizes, without reading them. It does not use
 * join->copy->writing. */
enum status join_measure(struct join *join) MUST_CHECK;

/* Appends the parts to the new object. */
enum status join_parts(struct join *join) MUST_CHECK;

#endif
