/* This file validates, encodes and decodes tag sets (tags.h). */
#include "common/format/objects/tags.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/network/query.h"
#include "common/format/objects/key.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"

#define LONG_KEY   "a tag's key must have 1 to 128 characters"
#define LONG_VALUE "a tag's value may have at most 256 characters"
#define BAD_CHARACTER                                                                              \
    "a tag may contain only letters and digits in UTF-8, spaces, and the characters + - = . _ : "  \
    "/ @"

/* Sets *units to the text's length in UTF-16. Returns false if the text has a character that S3
 * forbids. All characters beyond ASCII count as letters. */
static bool measure(const char *text, size_t *units)
{
    *units = 0;
    for (size_t left = strlen(text), len; left; text += len, left -= len) {
        unsigned char c = (unsigned char)*text;
        bool allowed = c >= 0x80 || (c >= '0' && c <= '9') ||
                       ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || strchr(" +-=._:/@", c);
        if (!allowed)
            return false;

        len = text_utf8(text, left);
        if (!len)
            return false;
        *units += len == 4 ? 2 : 1;
    }
    return true;
}

const char *tag_refusal(const char *key, const char *value)
{
    size_t key_units, value_units;
    if (!measure(key, &key_units) || !measure(value, &value_units))
        return BAD_CHARACTER;
    if (!key_units || key_units > TAG_KEY_MAX)
        return LONG_KEY;
    if (value_units > TAG_VALUE_MAX)
        return LONG_VALUE;
    return strncmp(key, "aws:", strlen("aws:")) ? NULL : "a tag's key must not start with 'aws:'";
}

/* Decodes part of a query, in which '+' stands for a space. `size` includes the NUL. */
static bool decode(char *to, size_t size, const char *from, size_t len)
{
    size_t done = 0;
    for (size_t at = 0; at < len; done++) {
        size_t step = from[at] == '%' ? 3 : 1;
        if (done + 1 == size || step > len - at)
            return false;
        if (key_decode(to + done, 1, from + at, step) != 1 || !to[done])
            return false;
        if (from[at] == '+')
            to[done] = ' ';
        at += step;
    }
    to[done] = 0;
    return true;
}

static bool decode_tag(struct tag *tag, const struct parameter *pair)
{
    return decode(tag->key, sizeof tag->key, pair->name, pair->name_len) &&
           decode(tag->value, sizeof tag->value, pair->value, pair->value_len);
}

bool tags_next(const char *tags, size_t len, size_t *at, struct tag *tag)
{
    struct parameter pair;
    return query_next(tags, len, at, &pair) && decode_tag(tag, &pair);
}

static void append(struct buf *tags, const char *key, const char *value)
{
    if (tags->len)
        buf_addc(tags, '&');
    key_encode(tags, key, strlen(key));
    buf_addc(tags, '=');
    key_encode(tags, value, strlen(value));
}

const char *tags_add(struct buf *tags, const char *key, const char *value, size_t limit)
{
    const char *why = tag_refusal(key, value);
    SCOPED_BUF merged = {};
    struct tag tag;
    size_t count = 0;
    bool added = false;

    /* Copy the tags, which are sorted by their keys, and insert the new tag at its place. */
    for (size_t at = 0; !why && tags_next(buf_text(tags), tags->len, &at, &tag);) {
        int order = strcmp(key, tag.key);
        if (!order)
            why = "two tags have the same key";
        else if (++count == limit)
            why = "there are too many tags: an object may have 10, and a bucket 50";

        if (order < 0 && !added) {
            append(&merged, key, value);
            added = true;
        }
        append(&merged, tag.key, tag.value);
    }
    if (!added)
        append(&merged, key, value);

    if (why)
        return why;

    buf_assign(tags, &merged);
    return NULL;
}

const char *tags_add_header(struct buf *tags, const char *header)
{
    const char *why = NULL;
    struct parameter pair;
    struct tag tag;
    for (size_t at = 0, len = strlen(header); !why && query_next(header, len, &at, &pair);) {
        if (!decode_tag(&tag, &pair))
            return "x-amz-tagging must be KEY=VALUE&KEY=VALUE, percent-encoded, with keys of up "
                   "to 128 characters and values of up to 256";
        why = tags_add(tags, tag.key, tag.value, TAGS_PER_OBJECT);
    }
    return why;
}

size_t tags_count(const char *lines)
{
    size_t len = 0, count = 0;
    struct parameter pair;
    const char *tags = stored_headers_find(lines, PROPERTY_TAGS, &len);
    for (size_t at = 0; tags && query_next(tags, len, &at, &pair);)
        count++;
    return count;
}

bool tags_have(const char *lines, const char *key, const char *value)
{
    size_t len = 0;
    struct tag tag;
    const char *tags = stored_headers_find(lines, PROPERTY_TAGS, &len);
    for (size_t at = 0; tags && tags_next(tags, len, &at, &tag);)
        if (!strcmp(tag.key, key))
            return !strcmp(tag.value, value);
    return false;
}
