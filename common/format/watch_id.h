/*
 * How far a watch of several shards has come: "1.120-3.55" is change 120 of shard 1 and change 55
 * of shard 3. Shards with lower names than the last have left, and all their events were told; if
 * that holds for the last one too, it is "4.left". Of those with higher names nothing was told.
 * A plain number is of shard 1. Pure functions, any thread.
 */
#ifndef LARDER_COMMON_WATCH_ID_H
#define LARDER_COMMON_WATCH_ID_H

#include "common/format/shard_map.h"

enum { WATCH_ID_TEXT = 32 * (SHARDS_MAX + 1) };

struct watch_id {
    unsigned last;
    size_t count;
    struct watch_place {
        unsigned shard; /* rising */
        uint64_t seen;
    } places[SHARDS_MAX];
};

bool watch_id_parse(struct watch_id *id, const char *text) MUST_CHECK;
void watch_id_write(const struct watch_id *id, struct buf *out);
/* NULL: it has none of that shard. */
const struct watch_place *watch_id_find(const struct watch_id *id, unsigned shard);

#endif
