/* Parses and formats watch IDs. watch_id.h describes the format. */
#include "common/format/watch_id.h"

#include <inttypes.h>
#include <limits.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"

bool watch_id_parse(struct watch_id *id, const char *text)
{
    /* A plain number is a position in shard 1. */
    if (!strchr(text, '.')) {
        id->count = id->last = id->positions[0].shard = 1;
        return decimal_parse(text, &id->positions[0].seen);
    }

    id->count = id->last = 0;
    do {
        uint64_t shard, seen;
        if (!decimal_next(&text, &shard) || shard <= id->last || shard > UINT_MAX || *text != '.')
            return false;
        text++;
        id->last = (unsigned)shard;
        if (!strcmp(text, "left"))
            return true;

        if (id->count == SHARDS_MAX || !decimal_next(&text, &seen))
            return false;
        id->positions[id->count++] = (struct watch_position){id->last, seen};
    } while (*text++ == '-');

    /* The loop has stepped past the last character, which must be the NUL. */
    return !text[-1];
}

void watch_id_write(const struct watch_id *id, struct buf *out)
{
    for (size_t i = 0; i < id->count; i++)
        buf_addf(out, "%s%u.%" PRIu64, i ? "-" : "", id->positions[i].shard, id->positions[i].seen);
    if (!watch_id_find(id, id->last))
        buf_addf(out, "%s%u.left", id->count ? "-" : "", id->last);
}

const struct watch_position *watch_id_find(const struct watch_id *id, unsigned shard)
{
    for (size_t i = 0; i < id->count; i++)
        if (id->positions[i].shard == shard)
            return &id->positions[i];
    return NULL;
}
