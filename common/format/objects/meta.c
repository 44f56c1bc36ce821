/* This file encodes and decodes an object's metadata (meta.h), and computes its ETag. */
#include "common/format/objects/meta.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/objects/stored_headers.h"

enum { MD5_DIGITS = 8 }; /* Enough digits to distinguish a version from the previous one. */

void meta_encode(struct buf *out, const struct meta *meta, uint64_t generation, const char *md5)
{
    buf_addf(out, "I1 %" PRIu64 " %" PRIu64 " %" PRIu64 " %.*s\n", generation, meta->stored_size,
             meta->time_ms, MD5_DIGITS, md5);
    buf_adds(out, meta->headers);
}

void meta_add_type(struct buf *headers, const char *type)
{
    if (type && type[0] && strlen(type) <= META_TYPE_MAX && strcmp(type, META_TYPE_DEFAULT) != 0)
        buf_addf(headers, "Content-Type: %s\n", type);
}

/* Reads a decimal number and the space after it. */
static bool read_number(const char **at, uint64_t *number)
{
    return decimal_next(at, number) && *(*at)++ == ' ';
}

bool meta_decode(struct meta *meta, const char *text, uint64_t generation, const char *md5)
{
    uint64_t stored_generation;
    size_t digits = strnlen(md5, MD5_DIGITS);
    if (strncmp(text, "I1 ", 3) != 0)
        return false;
    text += 3;
    if (!read_number(&text, &stored_generation) || stored_generation != generation ||
        !read_number(&text, &meta->stored_size) || !read_number(&text, &meta->time_ms) ||
        strncmp(text, md5, digits) != 0 || text[digits] != '\n')
        return false;

    meta->headers = text + digits + 1;
    return true;
}

int64_t meta_size(const char *text, size_t len)
{
    char start[48] = ""; /* The format's name and two numbers fit, with their spaces. */
    const char *at = start + 3;
    uint64_t generation, size;
    memcpy(start, text, len < sizeof start ? len : sizeof start - 1);
    bool valid = !strncmp(start, "I1 ", 3) && read_number(&at, &generation) &&
                 read_number(&at, &size) && size <= INT64_MAX;
    return valid ? (int64_t)size : 0;
}

/* S3 clients assume that an ETag without a '-' is the MD5 of the content, and may verify it. Every
 * ETag that is not that MD5 therefore contains a '-'. */
void meta_etag(const struct meta *meta, const char *md5, char etag[META_ETAG])
{
    size_t len;
    const char *multipart_tag = stored_headers_find(meta->headers, STORED_MULTIPART, &len);
    const char *tag = multipart_tag ? multipart_tag : md5;
    len = strspn(tag, "0123456789abcdef-");

    /* Without a usable MD5 or multipart ETag, the time and the size make up the ETag. */
    if (len && len <= META_ETAG - sizeof "\"\"")
        memcpy(mempcpy(mempcpy(etag, "\"", 1), tag, len), "\"", 2);
    else
        (void)snprintf(etag, META_ETAG, "\"%016" PRIx64 "%016" PRIx64 "-1\"", meta->time_ms,
                       meta->stored_size);
}
