/*
 * This file validates keys, converts them to and from percent-encoding (RFC 3986, section 2.1), and
 * looks up query parameters.
 *
 * As in minikeyvalue, the key is the decoded path, so "%2F" and "/" are equivalent. A decoded key
 * must never be decoded again. Otherwise, "%2541" would mean "A" in one part of the code and "%41"
 * in another.
 */
#include "common/format/objects/key.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/network/query.h"

bool key_is_internal(const char *bytes, size_t len)
{
    return len >= strlen(KEY_INTERNAL) && memcmp(bytes, KEY_INTERNAL, strlen(KEY_INTERNAL)) == 0;
}

/* Returns true if the key is short enough. Up to KEY_CAPACITY, the bucket does not count toward
 * KEY_MAX, and internal keys are exempt. */
static bool fits(const char *bytes, size_t len)
{
    if (len <= KEY_MAX || len > KEY_CAPACITY)
        return len <= KEY_MAX;
    const char *slash = memchr(bytes + 1, '/', KEY_BUCKET_MAX + 1);
    return key_is_internal(bytes, len) || (slash && bytes + len - (slash + 1) <= KEY_MAX);
}

/* This function defines what a valid key is. NUL is not allowed, because keys are used as C
 * strings. The leading '/' separates keys from the index's internal entries, which start with
 * '!'. */
enum status key_from_bytes(struct key *key, const void *bytes, size_t len)
{
    if (!fits(bytes, len))
        return ST_URI_TOO_LONG;
    if (len < KEY_MIN || *(const char *)bytes != '/' || memchr(bytes, 0, len))
        return ST_BAD_REQUEST;

    memcpy(key->bytes, bytes, len);
    key->bytes[len] = 0;
    key->len = len;
    return ST_OK;
}

/* Decodes percent escapes, and stores at most `max` bytes. Returns the full decoded length, which
 * may exceed `max`, or -1 if an escape is malformed. */
static long decode(char *to, size_t max, const char *from, size_t len)
{
    /* Most paths have no escape. `to` may be the same as `from`. */
    if (len && len <= max && !memchr(from, '%', len)) {
        memmove(to, from, len);
        return (long)len;
    }

    size_t n = 0;
    for (size_t i = 0; i < len; i++, n++) {
        unsigned char c = (unsigned char)from[i];
        if (c == '%') {
            if (len - i < 3 || !hex_decode(&c, from + i + 1, 1))
                return -1;
            i += 2;
        }
        if (n < max)
            to[n] = (char)c;
    }
    return (long)n;
}

long key_decode(char *to, size_t max, const char *from, size_t len)
{
    long n = decode(to, max, from, len);
    return n > (long)max ? -1 : n;
}

bool key_decode_in_place(char *text)
{
    long len = key_decode(text, strlen(text), text, strlen(text));
    if (len >= 0)
        text[len] = '\0';
    return len >= 0 && strlen(text) == (size_t)len;
}

enum status key_from_path(struct key *key, const char *path, size_t len)
{
    char bytes[KEY_CAPACITY];
    long n = decode(bytes, sizeof bytes, path, len);
    return n < 0 ? ST_BAD_REQUEST : key_from_bytes(key, bytes, (size_t)n);
}

/* In ASCII, '-', '.' and '/' immediately precede the digits. */
static bool is_unreserved_or_slash(unsigned char c)
{
    return (c >= '-' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || c == '_' ||
           c == '~';
}

/* RFC 3986, section 6.2.2.1, recommends upper-case hex digits. */
void key_encode(struct buf *out, const void *bytes, size_t len)
{
    static const char hex[] = "0123456789ABCDEF";
    const unsigned char *from = bytes;
    for (size_t i = 0; i < len;) {
        size_t first = i;
        while (i < len && is_unreserved_or_slash(from[i]))
            i++;
        buf_add(out, from + first, i - first);
        for (; i < len && !is_unreserved_or_slash(from[i]); i++)
            buf_add(out, (char[]){'%', hex[from[i] >> 4], hex[from[i] & 15]}, 3);
    }
}

/* Finds the first parameter with this name, without decoding it. Returns false if there is none. */
static bool find_parameter(const char *query, size_t len, const char *name, struct parameter *found)
{
    size_t name_len = strlen(name);
    for (size_t at = 0; query_next(query, len, &at, found);)
        if (found->name_len == name_len && memcmp(found->name, name, name_len) == 0)
            return true;
    return false;
}

/* A value that is too long is an error, because a truncated key would name a different object. */
long key_query(const char *query, size_t len, const char *name, char *to, size_t max)
{
    char spaced[4 * KEY_MAX]; /* Large enough for a key in which every byte is escaped. */
    struct parameter found;
    if (!find_parameter(query, len, name, &found))
        return -1;
    if (max == 0 || found.value_len > sizeof spaced)
        return -2;

    /* '+' means a space in a query, but not in a path. */
    for (size_t i = 0; i < found.value_len; i++)
        spaced[i] = found.value[i] == '+' ? ' ' : found.value[i];

    long n = key_decode(to, max - 1, spaced, found.value_len);
    if (n < 0)
        return -2;
    to[n] = 0;
    return n;
}

bool key_query_has(const char *query, size_t len, const char *name)
{
    struct parameter found;
    return find_parameter(query, len, name, &found);
}
