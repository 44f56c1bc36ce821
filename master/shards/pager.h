/*
 * Reads one page of a listing, either from the local index or from all shards.
 *
 * In a store without shards, and for a request that is limited to the local shard, the page is
 * read from the index on the thread pool. Otherwise it is merged from all shards (merge.h).
 *
 * A second shard may join during a local read, and keys may then move away before they are read.
 * In that case the local result is discarded, and the page is merged instead.
 */
#pragma once

#include "common/base/pool.h"
#include "master/shards/merge.h"

/* The caller owns this struct, and fills in the members from `merge` to `prepare_merge`. */
struct pager {
    /* Describes the merge. Its `worker`, `done` and `arg` are also used for a local read. */
    struct merge merge;
    bool local;         /* Lists only the keys of the local shard. */
    bool incomplete_ok; /* Reads the index even if it may lack keys, as the recovery tools must. */
    /* Reads the page from the local index. Runs on the thread pool. */
    enum status (*read)(void *arg);
    /* Discards the result of `read`, if any, and writes the path and query to request from each
     * shard. */
    void (*prepare_merge)(void *arg, struct buf *path);

    struct pool_job job;
    enum status st; /* The result of `read`. */
    bool merged;    /* True if the page comes from a merge. */
};

/* Reads the page, and calls `merge.done` once. */
void pager_start(struct pager *pager);
/* Starts a merge and returns true if the page must come from all shards. Otherwise returns false
 * and does nothing. */
[[nodiscard]] bool pager_merge(struct pager *pager);
/* Returns the job for a local read. A caller can submit it directly, which skips the checks that
 * shards_submit() makes on the index. */
struct pool_job *pager_job(struct pager *pager);
