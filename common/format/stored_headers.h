/*
 * The header fields of a PUT that stay with the value, besides its Content-Type: a volume keeps
 * them as lines "Name: value\n", gives them back with the value, and they go wherever it is copied.
 */
#ifndef LARDER_COMMON_STORED_HEADERS_H
#define LARDER_COMMON_STORED_HEADERS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/buf.h"
#include "common/base/status.h"

#define STORED_USER_PREFIX "x-amz-meta-"   /* and whatever follows: S3's metadata */
#define STORED_MULTIPART   "Larder-Joined" /* "ETAG UPLOAD SIZES", of a value that came in parts */
#define STORED_CHECKSUM    "Larder-Checksum" /* an S3 checksum: see common/access/stored_checksum.h \
                                              */

enum {
    STORED_HTTP = 5,        /* fields of HTTP's own, */
    STORED_HTTP_MAX = 2048, /* and the bytes of their lines; ST_METADATA_TOO_LARGE's text says it */
    STORED_HEADERS = 72,    /* lines of all kinds, */
    STORED_HEADERS_MAX = 3328 /* and their bytes: ext4 has 4 KiB for all attributes of a file */
};

extern const char *const stored_headers[STORED_HTTP]; /* their names */

/* By a name, in any case of letters. */
bool stored_headers_has(const char *name);
bool stored_headers_is_user_metadata(const char *name);
/* Whether larder writes this line itself, so that it must never be taken from a client. */
bool stored_headers_is_internal(const char *name);

/* Appends the line of a field; nothing for one that is not kept, or where `value` is NULL.
 * ST_METADATA_TOO_LARGE: it is beyond a limit, and left out. Memory that is short is the buffer's
 * to tell. */
enum status stored_headers_add(struct buf *lines, const char *name, const char *value);
/* The same for http_call_each_header(). A plain server may send more than is kept. */
void stored_headers_collect(void *lines, const char *name, const char *value);

/* The value of the first line with that name, and its length; NULL without one. */
const char *stored_headers_find(const char *lines, const char *name, size_t *len);
/* Takes the next line apart, in place, and moves on. False at the end. */
bool stored_headers_next(char **lines, const char **name, const char **value);

#endif
