/*
 * The request handlers with which shards exchange heartbeats and keys, and with which shards are
 * added and removed.
 */
#pragma once

#include "master/shards/map/shards.h"

struct buf;
struct http_request;

enum { SHARDS_BODY_MAX = 2 * 1024 * 1024 };

/* Handles GET /admin/shards, which returns this master's description of itself (struct
 * shard_report). */
void shards_show(struct worker *worker, struct http_request *req);

/* These input_body() callbacks handle PUT or POST /admin/shards (including ?join and ?remove) and
 * /admin/take. */
void shards_posted(struct worker *worker, struct http_request *req, enum status st,
                   const struct buf *body, int what);
void shards_receive_batch(struct worker *worker, struct http_request *req, enum status st,
                          const struct buf *body, int what);

/* Returns the name of a shard whose copy of the volume list is outdated, or 0 if there is none.
 * Shards that are down count only if `all` is true. Call this only on the first shard
 * (shard_map_first()), because it compares the copies with this shard's own list. */
unsigned shards_with_old_volumes(struct shards *shards, bool all);

/* Returns a shard, possibly this one, that is not ready to move keys. Returns 0 if all are
 * ready. */
unsigned shards_awaited(struct shards *shards);

/*
 * Starts the recovery of this shard if its index is stale, for example because it was restored from
 * a backup (see enum shard_state). It gives the shard a new incarnation number, so that the other
 * shards accept this index in place of the previous one.
 *
 * Calls `done` once, after the state SHARD_SEEKING has been committed.
 *
 * The shard then learns from the other shards' heartbeats how far any move of keys has got. The
 * caller does not need to start that step.
 */
void shards_seek(struct worker *worker, void (*done)(void *arg, enum status st), void *arg);
