/*
 * The request handlers with which shards exchange heartbeats and keys, and with which shards are
 * added and removed.
 */
#ifndef LARDER_MASTER_MEMBERS_H
#define LARDER_MASTER_MEMBERS_H

#include "master/shards/map/shards.h"

struct buf;
struct http_request;

enum { SHARDS_BODY_MAX = 2 * 1024 * 1024 };

/* Handles GET /admin/shards, which returns this master's report. */
void shards_show(struct worker *worker, struct http_request *req);

/* These input_body() callbacks handle PUT or POST /admin/shards (including ?join and ?remove) and
 * /admin/take. */
void shards_posted(struct worker *worker, struct http_request *req, enum status st,
                   const struct buf *body, int what);
void shards_receive_batch(struct worker *worker, struct http_request *req, enum status st,
                          const struct buf *body, int what);

/* Returns a shard whose volume list is outdated, or 0 if there is none. Shards that are down count
 * only if `all` is true. Call this only on the first shard. */
unsigned shards_with_old_volumes(struct shards *shards, bool all);

/* Returns a shard, possibly this one, that is not ready to move keys. Returns 0 if all are
 * ready. */
unsigned shards_awaited(struct shards *shards);

/* Gives a stale index a new incarnation, so that it replaces the shard's previous index (see enum
 * shard_state). Calls `done` once, after SHARD_SEEKING has been committed. Heartbeats then recover
 * the positions automatically. If memory runs out, `done` is called at once. */
void shards_seek(struct worker *worker, void (*done)(void *arg, enum status st), void *arg);

#endif
