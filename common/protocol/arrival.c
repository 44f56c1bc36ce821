/* Writes the announcement of recovered files, and decides whether to accept them (arrival.h). */
#include "common/protocol/arrival.h"

#include <string.h>

#include "common/format/network/url.h"
#include "common/format/objects/meta.h"

void arrival_write(struct buf *url, const struct arrival *arrival)
{
    char code[CODE_TEXT];
    url_put_text(url, "arrival", arrival->location);
    url_put_uint(url, "generation", arrival->generation);
    if (arrival->code.data)
        url_put_text(url, "code", code_text(arrival->code, code));
    url_put_uint(url, "files", arrival->files);
    url_put_text(url, "md5", arrival->md5);
    url_put_uint(url, "size", arrival->size);
    url_put_uint(url, "time", arrival->time_ms);
}

bool arrival_is_valid(const struct arrival *arrival)
{
    /* Fragments have the bits 1 to K+M, and a replica has bit 0. */
    uint64_t possible = arrival->code.data ? (2U << code_fragments(arrival->code)) - 2 : 1;
    return arrival->files && !(arrival->files & ~possible);
}

bool arrival_matches(const struct arrival *arrival, const struct record *rec,
                     const struct meta *meta)
{
    if ((rec->state != KEY_LIVE && rec->state != KEY_UNLINKED) ||
        rec->generation != arrival->generation)
        return false;

    if (rec->md5[0])
        return strcmp(rec->md5, arrival->md5) == 0;
    if (meta && meta->stored_size != arrival->size)
        return false;

    /* Only generation 0 is used again after a deletion, so its time must identify the object. */
    return rec->generation || (meta && meta->time_ms == arrival->time_ms);
}
