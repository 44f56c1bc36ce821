/*
 * A watch is a request that streams changes to a client, one event per change; see larder-api(7),
 * 'Watching for changes'. A watch ID records the watch's position in each shard, which is the
 * number of the last change that the client has seen there. A client sends the ID back to resume
 * the watch.
 *
 * For example, "1.120-3.55" means that the client has seen shard 1 up to change 120, and shard 3 up
 * to change 55. Shards appear in ascending order. A shard that the ID does not mention is treated
 * as follows:
 *
 * - If its number is lower than the last shard number in the ID, the shard has left the store, and
 *   all its events have been delivered.
 * - If its number is higher, none of its events have been delivered.
 *
 * If the shard with the highest number has left, omitting it would mean that none of its events
 * have been delivered. So the ID then ends in an item such as "4.left".
 *
 * An ID that is just a number, such as "120", is short for "1.120".
 *
 * These functions keep no state, and may be called from any thread.
 */
#pragma once

#include "common/format/placement/shard_map.h"

enum { WATCH_ID_TEXT = 32 * (SHARDS_MAX + 1) };

struct watch_id {
    unsigned last; /* The highest shard number in the ID. */
    size_t count;
    struct watch_position {
        unsigned shard; /* The shard's number. Positions are sorted by it. */
        uint64_t seen;
    } positions[SHARDS_MAX];
};

/* Returns false if the text is not a valid ID. */
[[nodiscard]] bool watch_id_parse(struct watch_id *id, const char *text);
void watch_id_write(const struct watch_id *id, struct buf *out);
/* Returns the position of the given shard, or NULL if the ID has none. */
const struct watch_position *watch_id_find(const struct watch_id *id, unsigned shard);
