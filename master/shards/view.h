/*
 * A snapshot of this shard's state and of its view of the other shards, for health checks, the
 * status page and metrics. Any thread may take one.
 */
#pragma once

#include "master/shards/map/shards.h"

struct shard_view {
    unsigned name; /* this shard's name; 0 if it has not joined yet */
    bool removed, serves, low_on_space;
    /* True if this shard is not in the shard list, or is leaving and has sent all its keys. It then
     * only redirects clients. Volume servers may already refuse its requests, so its health summary
     * (master/health/health.c) leaves out problems with volumes. */
    bool emptied;
    size_t count;
    size_t unavailable;         /* the number of shards that are down or have a stale index */
    unsigned first_unavailable; /* the name of the first such shard */
    bool sending;               /* true if this master is the leader and still has keys to send */
    /* the number of keys that this move has scanned so far, and how many of them were sent away */
    uint64_t passed, moved;
    uint64_t stalled_ms; /* the time since the last batch, if `sending` is set */
    /* during a move, on the leader: a shard that is not ready to move keys; otherwise 0 */
    unsigned awaited;
    const char *settings;        /* the shared options that this master runs with */
    char wanted[SHARD_SETTINGS]; /* the first shard's options if they differ; otherwise "" */
};

/* Fills *view. Returns false, with *view zeroed, if the store has never had a second shard. */
bool shards_view(struct shards *shards, struct shard_view *view);
