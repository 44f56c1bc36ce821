/* A value that is to be stored, whoever brings it: the `put` of an edit_submit. */
#ifndef LARDER_MASTER_PUT_H
#define LARDER_MASTER_PUT_H

#include <stdbool.h>

#include "common/base/md5.h"

struct buf;
struct checksum_value;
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
    bool skip_md5; /* The record gets no MD5. S3 never sets this, because its ETags are MD5s. */
    bool
        unverified; /* The source does not verify its bytes, so it never rejects them at its end. */
    /* An error that the caller has found in its input, or ST_OK. The PUT fails with this status
     * once the key is locked, so a redirect, a conflict or an unavailable store is reported first.
     */
    enum status refusal;
    /* What it is a copy of, or NULL. A copy onto itself must not undo a change that it has waited
     * for: ST_CONFLICT. */
    const struct stored *original;
    const struct key *beside; /* it goes to the places of this key; NULL: to those of its own */
    /* Where volumes are to join it, and the source only tells its length: the list of the parts
     * (replicate.h), and a record with the places that have all of them. */
    const char *parts;
    const struct record *parts_at;
};

/* Gives the order the type and the kept fields of a stored value; they point into `text`.
 * The value's checksum is replaced by `checksum`, which may be NULL. */
enum status copy_object_headers(struct put_operation *put, const struct stored *of,
                                const struct checksum_value *checksum, struct buf *text) MUST_CHECK;

#endif
