/*
 * A scan of all shards as of one index, also while keys move.
 *
 * Each is asked for PATH&own&rows&start=KEY&limit=N, passes shards_settle(), and answers with rows:
 * operations of entry.h in the order of their keys, and a last one without a value, whose key is
 * where it would go on, or empty.
 */
#ifndef LARDER_MASTER_MERGE_H
#define LARDER_MASTER_MERGE_H

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/format/entry.h"
#include "master/shards/map/shards.h"

#define MERGE_ROWS "application/octet-stream"

/* The caller's; untouched by it from merge_start() to `done`. */
struct merge {
    struct worker *worker;
    struct buf path; /* The path and query to request from each shard. Freed before `done`. */
    const struct buf *start; /* NULL: the beginning */
    uint64_t expected;       /* rows that `take` will want */
    bool takers_first;       /* else those who give keys are asked first, and no key is missed */
    /* On the pool, once for each key, until it returns false. */
    bool (*take)(void *arg, const struct entry_op *row);
    /* Once; with an error perhaps before merge_start() returns. `why` is for people, or NULL. */
    void (*done)(void *arg, enum status st, const char *why);
    void *arg;
    unsigned last, leaves; /* are set: of the map by which the shards were asked */
    struct loop_message message;
};

/* `path` has a query; it is taken over, and empty afterwards. */
void merge_start(struct merge *merge);

/* Appends &NAME=BYTES to a path, without what no key is long enough to tell apart. */
void merge_add_key(struct buf *path, const char *name, const struct buf *bytes);

static inline void merge_end_rows(struct buf *rows, const struct buf *next)
{
    entry_add_op(rows, "", buf_text(next), next->len, NULL, 0);
}

#endif
