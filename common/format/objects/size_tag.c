/* Writes and parses size tags. See size_tag.h. */
#include "common/format/objects/size_tag.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/text.h"

#define PREFIX "\"size="

/* Returns whether `text` can follow the opening quote of a single tag. */
static bool ends_tag(const char *text)
{
    return !strcmp(text + strcspn(text, "\",*"), "\"") && strlen(text) + 1 < META_ETAG;
}

bool size_tag_add(struct buf *match, uint64_t size)
{
    char end[META_ETAG] = "\"";
    if (match->len && strcmp(match->data, "*") != 0) {
        if (match->data[0] != '"' || !ends_tag(match->data + 1))
            return false;
        (void)snprintf(end, sizeof end, ";%s", match->data + 1);
    }

    buf_clear(match);
    buf_addf(match, PREFIX "%" PRIu64 "%s", size, end);
    return true;
}

bool size_tag_split(const char *match, uint64_t *size, char rest[META_ETAG])
{
    if (!match || strncmp(match, PREFIX, strlen(PREFIX)) != 0)
        return false;
    match += strlen(PREFIX);
    if (!decimal_next(&match, size))
        return false;

    bool has_etag = *match == ';' && ends_tag(match + 1);
    if (has_etag)
        (void)snprintf(rest, META_ETAG, "\"%s", match + 1);
    else
        (void)snprintf(rest, META_ETAG, "*");
    return has_etag || !strcmp(match, "\"");
}
