/*
 * Keys: opaque bytes, 2 to 1024 of them, the first a '/', no NUL. On the wire they are the path of
 * a URI, percent-encoded; they are decoded exactly once, and never normalized ('//', '.', '..' are
 * bytes like any other). Pure functions, any thread.
 */
#ifndef LARDER_COMMON_KEY_H
#define LARDER_COMMON_KEY_H

#include <stdbool.h>
#include <stddef.h>
#include <string.h>

#include "common/base/attr.h"
#include "common/base/status.h"

enum {
    KEY_MIN = 2,
    KEY_MAX = 1024, /* or so many behind a first part, "/BUCKET/", as S3 counts */
    KEY_BUCKET_MAX = 63,
    KEY_CAPACITY = 1152 /* of any key: the store's own have a client's in them */
};

/* Paths with this prefix are reserved for the admin routes, so clients cannot use them as keys. */
#define KEY_ADMIN "/admin/"
static inline bool key_is_admin(const char *bytes, size_t len)
{
    return len >= strlen(KEY_ADMIN) && memcmp(bytes, KEY_ADMIN, strlen(KEY_ADMIN)) == 0;
}

/* The store's own keys begin so: buckets and uploads. They are kept as all others are, and clients
 * neither see nor change them. */
#define KEY_INTERNAL "/admin/s3/"
#define KEY_UPLOADS  KEY_INTERNAL "u" /* the marks of open uploads */
bool key_is_internal(const char *bytes, size_t len) MUST_CHECK;

/* The order of the index, of any bytes: below, at or above 0, as with memcmp(). */
static inline int key_order(const char *a, size_t a_len, const char *b, size_t b_len)
{
    int order = memcmp(a, b, a_len < b_len ? a_len : b_len);
    return order ? order : (a_len > b_len) - (a_len < b_len);
}

struct buf;

struct key {
    size_t len;
    char bytes[KEY_CAPACITY +
               1]; /* a NUL follows the last byte, for the convenience of logs and tests */
};

/* Decodes the path of a request target (without '?query'). ST_BAD_REQUEST for a broken escape, a
 * NUL, a missing leading '/' or fewer than 2 bytes; ST_URI_TOO_LONG beyond KEY_MAX. */
enum status key_from_path(struct key *key, const char *path, size_t len) MUST_CHECK;

/* Takes raw bytes; the same errors. */
enum status key_from_bytes(struct key *key, const void *bytes, size_t len) MUST_CHECK;

/* Appends `len` bytes percent-encoded as in a path: unreserved characters (RFC 3986) and '/' stay,
 * all else becomes %XX. So no CR, LF, space or quote gets through. */
void key_encode(struct buf *out, const void *bytes, size_t len);

/* Decodes percent escapes (and nothing else) of at most `max` bytes into `to`, without a NUL behind
 * them; the number of bytes, or -1 for a broken escape or where they do not fit. NULs are let
 * through, so the caller goes by the number. */
long key_decode(char *to, size_t max, const char *from, size_t len) MUST_CHECK;

/* One parameter of a query string, percent-decoded ('+' is a space). The number of bytes put into
 * `to` (NUL-terminated, cut never: -2 where it does not fit in `max` with its NUL, or is longer
 * than 4 KiB as sent), -1 where the parameter is not there, -2 for a broken escape. A parameter
 * without '=' has length 0; of several the first counts. `name` is compared as sent: nobody escapes
 * a name. */
long key_query(const char *query, size_t len, const char *name, char *to, size_t max) MUST_CHECK;
/* Whether the parameter is there, whatever its value: without one, or with a broken one, too. */
bool key_query_has(const char *query, size_t len, const char *name) MUST_CHECK;

#endif
