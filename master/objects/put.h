/* A value that is to be stored, whoever brings it: the `put` of an edit_submit. */
#ifndef LARDER_MASTER_PUT_H
#define LARDER_MASTER_PUT_H

#include <stdbool.h>

#include "common/base/md5.h"

struct buf;
struct http_head;
struct http_source;
struct key;
struct record;
struct stored;

struct put_operation {
    struct http_source *source; /* NULL: the value is empty */
    const char *type;           /* NULL: none */
    const char *fields;         /* lines that are kept with it (stored_headers.h), or NULL */
    /* If not NULL, returns the lines that replace `fields` when the source has ended. The volumes
     * get them only with a small value, which is not sent before that. Gets the order's `arg`. */
    const char *(*last_headers)(void *arg);
    /* May append more of them at the source's end, for the index alone; gets the order's `arg`. */
    void (*note)(void *arg, struct buf *lines);
    char md5[MD5_HEX + 1]; /* that it must have, or "" */
    bool overwrite;
    /* What it is a copy of, or NULL. A copy onto itself must not undo a change that it has waited
     * for: ST_CONFLICT. */
    const struct stored *original;
    const struct key *beside; /* it goes to the places of this key; NULL: to those of its own */
    /* Where volumes are to join it, and the source only tells its length: the list of the parts
     * (replicate.h), and a record with the places that have all of them. */
    const char *parts;
    const struct record *parts_at;
};

/* Appends the headers of a native PUT that are stored with the object, except for its type.
 * Returns ST_METADATA_TOO_LARGE or ST_NO_MEMORY on failure. */
enum status put_read_headers(struct buf *lines, const struct http_head *head) MUST_CHECK;

#endif
