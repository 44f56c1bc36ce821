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

#define KEPT_USERS    "x-amz-meta-"     /* and whatever follows: S3's metadata */
#define KEPT_JOINED   "Larder-Joined"   /* "ETAG UPLOAD SIZES", of a value that came in parts */
#define KEPT_CHECKSUM "Larder-Checksum" /* an S3 checksum: see common/access/stored_checksum.h */

enum {
    KEPT_HTTP = 5,         /* fields of HTTP's own, */
    KEPT_HTTP_MAX = 2048,  /* and the bytes of their lines; ST_FIELDS_TOO_LARGE's text says it */
    KEPT_FIELDS = 72,      /* lines of all kinds, */
    KEPT_FIELDS_MAX = 3328 /* and their bytes: ext4 has 4 KiB for all attributes of a file */
};

extern const char *const kept_fields[KEPT_HTTP]; /* their names */

/* By a name, in any case of letters. */
bool kept_fields_has(const char *name);
bool kept_fields_is_users(const char *name);
/* Whether larder writes this line itself, so that it must never be taken from a client. */
bool kept_fields_is_internal(const char *name);

/* Appends the line of a field; nothing for one that is not kept, or where `value` is NULL.
 * ST_FIELDS_TOO_LARGE: it is beyond a limit, and left out. Memory that is short is the buffer's to
 * tell. */
enum status kept_fields_add(struct buf *lines, const char *name, const char *value);
/* The same for http_call_each_field(). A plain server may send more than is kept. */
void kept_fields_collect(void *lines, const char *name, const char *value);

/* The value of the first line with that name, and its length; NULL without one. */
const char *kept_fields_find(const char *lines, const char *name, size_t *len);
/* Takes the next line apart, in place, and moves on. False at the end. */
bool kept_fields_next(char **lines, const char **name, const char **value);

#endif
