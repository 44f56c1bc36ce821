/*
 * A thread pool runs work that may block, such as disk I/O, on behalf of event loops. Its queue has
 * a limited length. Jobs start in the order of submission, but may finish in any order.
 */
#pragma once

#include <stddef.h>

#include "common/base/loop.h"

struct pool;

/* A job for the pool. The caller provides the struct. After submitting it, the caller must not
 * touch it until `done` is called or, if `done` is NULL, until `run` is called. */
struct pool_job {
    void (*run)(void *arg);  /* Runs on a thread of the pool, and may block. */
    void (*done)(void *arg); /* Runs on `loop` after `run` has returned. It may be NULL. */
    void *arg;
    struct loop *loop;           /* Unused if `done` is NULL. */
    struct loop_message message; /* Private to the pool. */
    struct pool_job *next;       /* Private to the pool. */
};

/* Creates a pool of up to `threads` threads (at least 1), which are started on demand and have all
 * signals blocked. At most `max_queued` jobs may wait, in addition to the running ones. Returns
 * NULL if the first thread cannot be started. */
[[nodiscard]] struct pool *pool_new(unsigned threads, size_t max_queued);

/* Waits for all jobs to run, and frees the pool. No job may be submitted meanwhile. The `done`
 * callbacks are posted but may not have run yet, so free the pool before the loops. Accepts
 * NULL. */
void pool_free(struct pool *pool);

/* Queues a job, from any thread. Returns false if the queue is full, in which case the caller still
 * owns the job and should report ST_BUSY. */
[[nodiscard]] bool pool_submit(struct pool *pool, struct pool_job *job);

/* Queues a job even if the queue is full, from any thread. Use it for the next step of work that
 * was already admitted, so that such work can always finish. The code that admits the work must
 * limit its amount. */
void pool_continue(struct pool *pool, struct pool_job *job);

/* Returns the number of waiting jobs. Any thread may call it. */
size_t pool_queued(struct pool *pool);
