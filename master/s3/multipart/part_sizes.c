/* Parses the part sizes in the STORED_MULTIPART header of an object. See part_sizes.h. */
#include "master/s3/multipart/part_sizes.h"

#include <stdlib.h>
#include <string.h>

#include "common/encryption/cipher_label.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/stored_headers.h"
#include "master/s3/names.h"

struct part_cursor part_cursor_begin(const struct meta *meta)
{
    size_t len;
    char *end;
    const char *text = stored_headers_find(meta->headers, STORED_MULTIPART, &len);
    const char *dash = text ? memchr(text, '-', len) : NULL;
    if (!dash)
        return (struct part_cursor){.runs = ""};

    /* The header has the form "MD5-COUNT UPLOAD_ID RUNS". */
    uint64_t count = strtoull(dash + 1, &end, 10);
    struct part_cursor parts = {.count = count <= PARTS_MAX ? count : 0,
                                .runs = end + strnlen(end, 1 + UPLOAD_ID)};
    if (*parts.runs != ' ' && meta_is_encrypted(meta))
        parts.divided_size = meta_client_size(meta);
    return parts;
}

static bool read_run(struct part_cursor *parts)
{
    /* All parts but the last have the same size, because clients compute offsets from the first. */
    if (parts->divided_size) {
        uint64_t share = (parts->divided_size + parts->count - 1) / parts->count;
        uint64_t rest = parts->divided_size - parts->offset;
        parts->size = share < rest ? share : rest;
        parts->run_remaining = 1;
        return true;
    }

    char *end;
    if (*parts->runs != ' ')
        return false;
    parts->run_remaining = strtoull(parts->runs, &end, 10);
    if (!parts->run_remaining || *end != 'x')
        return false;

    parts->size = strtoull(end + 1, &end, 10);
    parts->runs = end;
    return true;
}

bool part_cursor_seek(struct part_cursor *parts, uint64_t number)
{
    while (parts->number < number && number <= parts->count) {
        parts->offset += parts->size;
        if (!parts->run_remaining && !read_run(parts))
            return false;
        parts->number++;
        parts->run_remaining--;
    }
    return number && parts->number == number;
}
