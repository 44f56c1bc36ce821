/* What shards ask of each other, and operators of them. */
#ifndef LARDER_MASTER_MEMBERS_H
#define LARDER_MASTER_MEMBERS_H

#include "master/shards/map/shards.h"

struct buf;
struct http_request;

enum { SHARDS_BODY_MAX = 2 * 1024 * 1024 };

/* GET /admin/shards. */
void shards_show(struct worker *worker, struct http_request *req);

/* PUT or POST /admin/shards (also with ?join or ?remove) and /admin/take, for input_body(). */
void shards_posted(struct worker *worker, struct http_request *req, enum status st,
                   const struct buf *body, int what);
void shards_take(struct worker *worker, struct http_request *req, enum status st,
                 const struct buf *body, int what);

/* At the first shard: one that does not know the volumes as they are now; 0: all do. Those that
 * are down count only with `all`. */
unsigned shards_unaware(struct shards *shards, bool all);

/* A shard for which moves wait, perhaps this one; 0: none. */
unsigned shards_awaited(struct shards *shards);

/* A restored index that is astray takes the place of whichever its shard had: see enum
 * shard_standing. `done` is called once, with SHARD_SEEKING committed; the rest follows by itself.
 */
void shards_seek(struct worker *worker, void (*done)(void *arg, enum status st), void *arg);

#endif
