/*
 * Walks over the index from its first key to its last, and starts work on selected keys. The
 * janitor, the sweep, the audit and the census all use it.
 *
 * Keys are read in pages on the thread pool. The selected keys are then started on one event loop,
 * a limited number at a time. Call all functions on that loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/pool.h"
#include "common/base/status.h"
#include "common/format/objects/key.h"
#include "master/index/index_cursor.h"

struct loop_timer;
struct worker;

/* The results of the `select` callback. */
enum {
    KEY_WALK_SKIP, /* Skip the key. */
    /* The key's record is corrupt. The walk starts no work on it, but looks it up so that the index
     * reports the corruption. */
    KEY_WALK_CORRUPT,
    /* This and higher values select the key, and are passed to `begin` as the reason. */
    KEY_WALK_FIRST
};

struct key_walk {
    /* The caller sets the following members before key_walk_init(). */
    struct worker *worker;
    const char *prefix;      /* "/" to walk over all keys, or INDEX_WORK "/" for those with work. */
    const struct buf *start; /* The entry at which a walk starts. NULL or empty means the first. */
    /* Decides what to do with the entry at the cursor. It runs on the thread pool, for one entry at
     * a time, possibly while the loop works on earlier keys. If it is NULL, all keys are
     * selected. */
    unsigned (*select)(void *arg, const struct index_cursor *at);
    /* If not NULL, this is called on the thread pool after each page has been read. `last` is then
     * true if no page follows. */
    void (*page_ended)(void *arg);
    /* Starts work on a key, or returns false if it skips the key. If it returns true,
     * key_walk_done() must be called later, when the work has ended. */
    bool (*begin)(void *arg, const struct key *key, unsigned reason);
    /* Called when the walk has finished or was stopped, and no key is in progress. The status is an
     * error if some keys could not be read. */
    void (*ended)(void *arg, enum status st);
    void *arg;
    /* The caller may change the following members at any time. */
    size_t concurrency;    /* The maximum number of keys in progress. */
    unsigned pause_factor; /* The pause after each page, as a multiple of its reading time. */

    /* The caller may read the remaining members, but must not change them. */
    struct loop_timer *timer; /* Ends a pause. */
    struct pool_job job;
    struct index_cursor cursor;
    struct key_walk_key *page;
    size_t count, next; /* The number of keys in `page`, and the index of the next one to start. */
    size_t in_progress;
    /* `running` is true from key_walk_start() until just before `ended` is called, and `reading`
     * while the thread pool reads a page. `last` means that no page follows, and `stopped` that
     * key_walk_stop() was called. */
    bool running, reading, last, stopped;
    uint64_t page_ms;    /* The time spent reading the last page. */
    uint64_t reading_ms; /* The time spent reading all pages of this walk. */
};

void key_walk_init(struct key_walk *walk);
void key_walk_free(struct key_walk *walk);

/* Starts a walk. No walk may be in progress. */
void key_walk_start(struct key_walk *walk);
void key_walk_done(struct key_walk *walk);
/* Starts as many keys as the limit allows, without waiting for the current pause to end. `arg` is
 * the walk. Call it after raising `concurrency` or shortening a pause. */
void key_walk_advance(void *arg);
/* Ends the walk early. No more keys are started, and `ended` is called when those in progress have
 * finished. */
void key_walk_stop(struct key_walk *walk);
