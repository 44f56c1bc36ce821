/*
 * Reads and writes the stored header that holds an object's S3 checksum. stored_checksum.h
 * describes its format.
 */
#include "common/access/stored_checksum.h"

#include <stdio.h>
#include <string.h>

#include "common/format/objects/stored_headers.h"

static size_t word_length(const char *text)
{
    return strcspn(text, " \n");
}

static struct stored_checksum in_old_format(const char *lines)
{
    struct stored_checksum saved = {.parts = ""};
    for (enum checksum_algorithm i = CHECKSUM_CRC32; i < CHECKSUM_ALGORITHMS; i++) {
        size_t len;
        const char *text = stored_headers_find(lines, checksum_header(i), &len);
        if (text && checksum_parse(&saved.value, i, text, len))
            saved.type = CHECKSUM_FULL_OBJECT;
    }
    return saved;
}

struct stored_checksum stored_checksum_of(const char *lines)
{
    size_t len;
    const char *at = stored_headers_find(lines, STORED_CHECKSUM, &len);
    if (!at)
        return in_old_format(lines);

    struct stored_checksum saved = {.value.algorithm = checksum_named(at, word_length(at)),
                                    .parts = ""};
    at += word_length(at);
    if (*at++ != ' ')
        return saved;

    len = word_length(at);
    if (checksum_parse(&saved.value, saved.value.algorithm, at, len)) {
        saved.type = saved.value.parts ? CHECKSUM_COMPOSITE : CHECKSUM_FULL_OBJECT;
        saved.parts = at + len;
    } else {
        saved.type = checksum_type_named(at, len);
    }
    return saved;
}

bool stored_checksum_next_part(struct stored_checksum *saved, struct checksum_value *part)
{
    if (*saved->parts != ' ')
        return false;
    const char *at = saved->parts + 1;
    saved->parts = at + word_length(at);
    return checksum_parse(part, saved->value.algorithm, at, word_length(at));
}

bool stored_checksum_is_line(const char *name)
{
    return !strcmp(name, STORED_CHECKSUM) ||
           !strncmp(name, CHECKSUM_HEADERS, strlen(CHECKSUM_HEADERS));
}

void stored_checksum_add(struct buf *lines, const struct checksum_value *value, const char *parts)
{
    char text[STORED_HEADERS_MAX], formatted[CHECKSUM_TEXT];
    if (!value->base64[0])
        return;

    int len = snprintf(text, sizeof text, "%s %s", checksum_name(value->algorithm),
                       checksum_format(value, formatted));

    /* Store the checksums of the parts too, if they fit. */
    if (parts && (size_t)len + strlen(parts) < sizeof text) {
        memcpy(text + len, parts, strlen(parts) + 1);
        if (!stored_headers_add(lines, STORED_CHECKSUM, text))
            return;
        text[len] = 0;
    }
    (void)stored_headers_add(lines, STORED_CHECKSUM, text);
}

void stored_checksum_add_to_index(struct buf *lines, const struct checksum_value *value)
{
    char formatted[CHECKSUM_TEXT];
    size_t len;
    if (value->base64[0] && !stored_headers_find(buf_text(lines), STORED_CHECKSUM, &len))
        buf_addf(lines, STORED_CHECKSUM ": %s %s\n", checksum_name(value->algorithm),
                 checksum_format(value, formatted));
}

enum status stored_checksum_add_choice(struct buf *lines, enum checksum_algorithm algorithm,
                                       enum checksum_type type)
{
    char text[32];
    (void)snprintf(text, sizeof text, "%s%s%s", checksum_name(algorithm), type ? " " : "",
                   type ? checksum_type_name(type) : "");
    if (!algorithm)
        return ST_OK;
    return stored_headers_add(lines, STORED_CHECKSUM, text);
}
