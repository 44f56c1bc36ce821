/*
 * Serves a watch that covers all shards.
 *
 * Each shard keeps its recent changes in a ring buffer (changes.h), and serves them at
 * /admin/events as rows (merge.h). There are two requests:
 *
 * - ?range returns a single row. Its key is the shard's number as ten digits. Its value is "OLDEST
 *   NEWEST", the range of sequence numbers in the ring.
 * - ?prefix=P&since=N returns the shard's feed, an endless stream of rows. The key of a row is the
 *   sequence number that the feed has reached. The value is either empty or an event in the format
 *   for clients, without its ID and closing brace. A row with no value at all means that the shard
 *   has handed over all its keys, and that no more events will follow.
 *
 * Whenever a batch of keys moves between shards, both shards insert a row called a marker into
 * their feeds. At the destination shard, the marker's key has " SOURCE NUMBER" after the sequence
 * number. The events after that marker are held back until the events of shard SOURCE up to NUMBER
 * have been delivered. This keeps the events of each key in order.
 */
#pragma once

#include "common/format/watch_id.h"

struct http_request;
struct worker;

enum { WATCH_PIECE = 64 * 1024, WATCH_HEARTBEAT_MS = 15000 };

/* Returns whether the client may still receive events. Otherwise, the watch ends. */
typedef bool watch_check(struct worker *worker, struct http_request *req);

/* Takes over a watch. The caller must already have counted it as an open watch, with
 * changes_admit(). `since` says how far the client has read the changes of each shard (watch_id.h),
 * or is NULL to start now. `begun` is true if the response headers have been sent. `prefix` and
 * `since` are copied. */
void merged_watch_start(struct worker *worker, struct http_request *req, const struct buf *prefix,
                        const struct watch_id *since, bool begun, watch_check *is_permitted);

/* Serves GET /admin/events?range. */
void merged_watch_range(struct worker *worker, struct http_request *req);
