/*
 * A watch of all shards. Each is asked at /admin/events, and answers in rows (merge.h):
 *   ?range            one, with its name in ten digits, and "OLDEST NEWEST" of its ring
 *   ?prefix=&since=   its feed, without an end. The key of a row is the number that it has come to,
 *                     and the text of a mark, if it is one; the value is an event as clients get
 *                     it, without its id and its closing brace, or empty. Without a value: the
 * shard has given all its keys away, and no event follows
 *
 * A taker's mark is " GIVER NUMBER": what follows is later than the giver's events up to there.
 */
#ifndef LARDER_MASTER_MERGED_WATCH_H
#define LARDER_MASTER_MERGED_WATCH_H

#include "common/format/watch_id.h"

struct http_request;
struct worker;

enum { WATCH_PIECE = 64 * 1024, WATCH_HEARTBEAT_MS = 15000 };

/* Takes a watch over that changes_admit() has counted; with `begun` its answer has. `since` NULL:
 * from now on. Prefix and id are copied. */
void follow_start(struct worker *worker, struct http_request *req, const struct buf *prefix,
                  const struct watch_id *since, bool begun);

/* GET /admin/events?range. */
void follow_range(struct worker *worker, struct http_request *req);

#endif
