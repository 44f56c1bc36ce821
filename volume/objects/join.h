/* Makes one value of others that are on the same disk: the parts of an upload. Blocks. */
#ifndef LARDER_VOLUME_JOIN_H
#define LARDER_VOLUME_JOIN_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct store_at;
struct writing;

struct join {
    const struct store_at *at;
    struct writing *value; /* that is being made there */
    char *chunk;           /* memory to read into */
    size_t chunk_bytes;
    /* After each chunk, with its length; an error ends the join. */
    enum status (*goes_on)(void *arg, size_t added);
    /* Called with the path of a part that appears to be corrupt. */
    void (*suspect)(void *arg, const char *path);
    void *arg;
    uint64_t size; /* set by join_measure() */
};

/* Adds up the sizes of the parts without reading them. It does not use `value`. The list and the
 * errors are those of join_parts(). */
enum status join_measure(struct join *join, const char *list) MUST_CHECK;

/* Adds the parts that the list names, a line "MD5 /aa/bb/NAME" each. ST_NOT_FOUND: one is missing;
 * ST_DIGEST: one has another MD5; ST_BAD_REQUEST: it is no such list. */
enum status join_parts(struct join *join, const char *list) MUST_CHECK;

#endif
