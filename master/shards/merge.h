/*
 * Scans all shards as if they were a single index, even while keys are moving between them.
 *
 * Each shard receives a request for PATH&own&rows&start=KEY&limit=N. It waits until its index is up
 * to date (see shards_submit()), and then responds with rows in key order. A row is a key and a
 * value, encoded as an operation of entry.h. The last row has no value. Its key is the start of the
 * shard's next page, or is empty if the shard has no more rows.
 *
 * These paths return rows:
 *
 * - /PREFIX?list and /PREFIX?unlinked return each key with an empty value.
 * - /admin/keys returns each key with its record.
 * - /admin/catalog?prefix=&delimiter=&tail= returns each key with "SIZE TIME MD5,ETAG", or with "/"
 *   for a folder. `tail` is the number of bytes at the end of each key to ignore when matching the
 *   prefix and delimiter, such as an upload ID. &names returns only the keys, and &hidden includes
 *   internal keys.
 * - /admin/versions?prefix=&delimiter= does the same for versions and delete markers. A row's key
 *   is the object's key, the byte 0x01, the inverted generation in hex, and "v", "d", "n" or "0" (a
 *   null version). Its value starts with "+" if the shard has no newer version of the object.
 */
#pragma once

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/format/entry.h"
#include "master/shards/map/shards.h"

/* The content type of a response that consists of rows. */
#define MERGE_ROWS "application/octet-stream"

/* The caller owns this struct, and fills in the members from `worker` to `arg`. It must not touch
 * the struct between merge_start() and `done`. */
struct merge {
    struct worker *worker;
    struct buf path; /* The path and query to request from each shard. Freed before `done`. */
    const struct buf *start; /* The key at which to start, or NULL for the first key. */
    uint64_t expected;       /* The number of rows that `add_row` is expected to accept. */
    /* Queries destination shards before source shards. A listing of keys must leave this false,
     * because it could otherwise miss a key that is moving. */
    bool destinations_first;
    /* Called on the thread pool, once for each key in ascending order, until it returns false. */
    bool (*add_row)(void *arg, const struct entry_op *row);
    /* Called once at the end. `why` is an error message for the client, or NULL. */
    void (*done)(void *arg, enum status st, const char *why);
    void *arg;
    /* Results from the shard map of the last round: the highest shard number ever assigned, and the
     * shard that is leaving, or 0. */
    unsigned last, leaving;
    struct loop_message message;
};

/* Starts the scan. The struct may be reused or freed once `done` is called. */
void merge_start(struct merge *merge);

/* Appends "&NAME=BYTES" to a path, percent-encoded. BYTES is cut to one byte more than the longest
 * possible key, which does not change how it compares with any key. */
void merge_add_key(struct buf *path, const char *name, const struct buf *bytes);

/* Appends the last row of a response. `next` is the start of the next page, or empty. */
static inline void merge_end_rows(struct buf *rows, const struct buf *next)
{
    entry_add_op(rows, "", buf_text(next), next->len, NULL, 0);
}
