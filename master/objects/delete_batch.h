/*
 * Runs a list of deletes of one key. Each is an ordinary edit with its own checks, commits and
 * result. Deletes of noncurrent versions run at the same time, so they share index writes and syncs
 * as deletes of different keys do.
 */
#pragma once

#include "common/base/loop.h"
#include "master/objects/edit.h"

/* One delete. It must start as zero. */
struct batch_item {
    struct edit_operation op;     /* The batch sets its `result`, `done` and `arg`. */
    struct version_seen seen;     /* `op.seen` may point to this. */
    struct version_result result; /* What the delete did. */
    /* The remaining members are private. */
    struct delete_batch *batch;
    bool ended;
};

/* The caller owns this struct, and sets the members up to `arg`. The others must start as zero. */
struct delete_batch {
    struct worker *worker;
    const struct key *key; /* NULL if it is not valid, so that `submit` refuses every item. */
    struct batch_item *items;
    size_t count; /* At least 1. */
    /* Starts an edit of the key with delete_flow, as edit_submit() or edit_submit_eager() does. It
     * may instead refuse the item with an error, and then must not call `op->done`. */
    enum status (*submit)(void *arg, const struct edit_operation *op);
    /* Receives the result of each item, in any order. */
    void (*each)(void *arg, const struct batch_item *item, enum status st, const char *why);
    void (*done)(void *arg); /* Is called once, at the end. It may free the batch. */
    void *arg;
    size_t next, end;    /* The items of the present round that may not have ended yet. */
    size_t sharing;      /* The number of edits that use the holder's lock. */
    struct edit *holder; /* The edit that holds the key's lock for the others, or NULL. */
    struct loop_timer *pause;
    struct loop_message message;
};

/* Starts the deletes, and may call `done` before it returns. */
void delete_batch_start_eager(struct delete_batch *batch);
