/*
 * Provides a barrier that waits until all changes that the event loops have already decided on are
 * visible in the index.
 */
#pragma once

#include "common/base/status.h"
#include "master/context.h"
#include "master/index/index.h"

/* The caller owns this struct. It must be zeroed before its first use, and must stay valid until
 * the callback runs. */
struct flush_loops {
    struct loop_visit visit;
    struct index_change change; /* An empty change that marks a position in the commit queue. */
};

/*
 * Waits for every callback that has already started, on any event loop, and then for the changes
 * that those callbacks submitted to become visible in the index. Then calls `settled` once, on
 * `home`.
 *
 * For example, suppose that the caller has just changed the state of a volume, and that a request
 * reads that state and commits within one callback. Then either the request has seen the new state,
 * or its commit is visible when `settled` runs.
 *
 * If the status is not ST_OK, the index could not be written and nothing is guaranteed.
 */
void flush_loops_start(struct flush_loops *flush, struct master *master, struct loop *home,
                       void (*settled)(void *arg, enum status st), void *arg);
/* Frees the barrier's memory. Must not be called while a flush is in progress. */
void flush_loops_free(struct flush_loops *flush);
