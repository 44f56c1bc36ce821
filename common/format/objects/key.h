/*
 * A key is the name of an object. It is a string of at least two bytes that starts with '/' and
 * contains no NUL. KEY_MAX limits its length.
 *
 * In a request, the key is the percent-encoded path of the URI. It is decoded exactly once and
 * never normalized, so "//", "." and ".." have no special meaning. All functions here are
 * thread-safe.
 */
#pragma once

#include <stddef.h>
#include <string.h>

#include "common/base/status.h"

enum {
    KEY_MIN = 2,
    /* The maximum length in bytes. As in S3, a leading "/BUCKET/" does not count. */
    KEY_MAX = 1024,
    KEY_BUCKET_MAX = 63,
    /* The maximum total length of any key in bytes. It exceeds KEY_MAX to leave space for
     * "/BUCKET/", and for internal keys (KEY_INTERNAL), which may contain a client's key. */
    KEY_CAPACITY = 1152
};

/* Paths with this prefix are reserved for the admin routes, so clients cannot use them as keys. */
#define KEY_ADMIN "/admin/"
static inline bool key_is_admin(const char *bytes, size_t len)
{
    return len >= strlen(KEY_ADMIN) && memcmp(bytes, KEY_ADMIN, strlen(KEY_ADMIN)) == 0;
}

/* Internal keys, which represent buckets and multipart uploads, have this prefix. They are stored
 * like other keys, but clients can neither see nor change them. */
#define KEY_INTERNAL "/admin/s3/"
#define KEY_UPLOADS  KEY_INTERNAL "u" /* The prefix of the keys of open multipart uploads. */
#define KEY_PARTS    KEY_INTERNAL "p" /* The prefix of the keys of their parts. */
[[nodiscard]] bool key_is_internal(const char *bytes, size_t len);

/* Compares two byte strings in the order of the index. The result has the same meaning as that of
 * memcmp(). */
static inline int key_order(const char *a, size_t a_len, const char *b, size_t b_len)
{
    int order = memcmp(a, b, a_len < b_len ? a_len : b_len);
    return order ? order : (a_len > b_len) - (a_len < b_len);
}

struct buf;

struct key {
    size_t len;
    char bytes[KEY_CAPACITY + 1]; /* The key, followed by a NUL. */
};

/* Decodes the path of a request, without its query, into a key. Returns ST_URI_TOO_LONG if the key
 * is too long. Returns ST_BAD_REQUEST if an escape is malformed or the key is otherwise invalid. */
[[nodiscard]] enum status key_from_path(struct key *key, const char *path, size_t len);

/* Makes a key from bytes that are not encoded. It returns the same errors as key_from_path(). */
[[nodiscard]] enum status key_from_bytes(struct key *key, const void *bytes, size_t len);

/* Appends the bytes in percent-encoded form. Everything except '/' and the unreserved characters of
 * RFC 3986 becomes %XX, so the result contains no CR, LF, space or quote. */
void key_encode(struct buf *out, const void *bytes, size_t len);

/* Decodes percent escapes into `to`, and returns the decoded length. The result is not
 * NUL-terminated and may contain NULs. Returns -1 if an escape is malformed or the result is longer
 * than `max`. */
[[nodiscard]] long key_decode(char *to, size_t max, const char *from, size_t len);
/* Decodes a string. Returns false if an escape is malformed or stands for a NUL. */
[[nodiscard]] bool key_decode_in_place(char *text);

/*
 * Decodes the value of the first query parameter called `name` into `to`, adds a NUL, and returns
 * the value's length. A '+' becomes a space, and a parameter without '=' has an empty value.
 * Parameter names are compared without decoding.
 *
 * Returns -1 if the parameter is absent. Returns -2 if an escape is malformed, if the value and its
 * NUL do not fit in `max` bytes, or if the encoded value is longer than 4 KiB.
 */
[[nodiscard]] long key_query(const char *query, size_t len, const char *name, char *to, size_t max);
/* Returns whether the query has the parameter, even if its value is missing or malformed. */
[[nodiscard]] bool key_query_has(const char *query, size_t len, const char *name);
