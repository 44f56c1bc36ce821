/* The values below a prefix with their sizes and times, by pages of GET /PREFIX?list&sizes. */
#ifndef LARDER_TOOLS_OBJECT_LIST_H
#define LARDER_TOOLS_OBJECT_LIST_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/md5.h"
#include "common/format/key.h"

/* The caller sets the first four, and zeroes the rest. */
struct values {
    struct client *client;    /* may be used for other requests meanwhile */
    const struct buf *prefix; /* "/" at least */
    bool quiet;               /* failures are not said */
    bool patient;             /* a master that is busy is asked again */
    struct json *page;
    size_t at;
};

struct listed {
    struct key key;
    uint64_t size, time_ms;
    char md5[MD5_HEX + 1]; /* "": not known */
};

/* In the order of keys; ST_NOT_FOUND after the last. For all else but ST_OK it has said why. */
enum status values_next(struct values *list, struct listed *object) MUST_CHECK;
void values_free(struct values *list);

enum values_found { VALUES_FOUND, VALUES_ABSENT, VALUES_UNKNOWN };

/* One key, by one request, of which *st is the result. Says nothing. */
enum values_found values_find(struct client *client, const struct key *key, struct listed *object,
                              enum status *st) MUST_CHECK;

#endif
