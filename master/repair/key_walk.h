/*
 * Goes through the index from its first key to its last, and has some of the keys worked on: a page
 * is read on the pool, its keys are begun on one loop, a few at a time. What the janitor, the
 * sweep, the audit and the census have in common.
 */
#ifndef LARDER_MASTER_KEY_WALK_H
#define LARDER_MASTER_KEY_WALK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/pool.h"
#include "common/base/status.h"
#include "common/format/key.h"
#include "master/index/index_cursor.h"

struct loop_timer;
struct worker;

/* What a walk is to do for the key where the cursor is, as its owner judges. */
enum {
    KEY_WALK_PASS,    /* nothing */
    KEY_WALK_DAMAGED, /* nothing, as nobody understands its record: the index notes it */
    KEY_WALK_FIRST    /* from here on: the owner's reasons to begin it */
};

struct key_walk {
    /* The owner's, set before key_walk_init(): */
    struct worker *worker;
    const char *prefix; /* of the index' entries: "/": all keys; INDEX_WORK: those with work */
    /* On the pool, while nothing else of the walk happens there; on the loop others may run. */
    unsigned (*judge)(void *arg, const struct index_cursor *at);
    /* Begins a key; its end is told by key_walk_done(), not before this has returned. False: it
     * could not be begun. */
    bool (*begin)(void *arg, const struct key *key, unsigned reason);
    /* All keys were seen and are done, or it was stopped. Not ST_OK: some could not be read. */
    void (*ended)(void *arg, enum status st);
    void *arg;
    /* The owner's at any time, on the loop: */
    size_t at_once;    /* keys under way */
    uint64_t pause_ms; /* after each key */
    unsigned rest;     /* after each page, in times of what reading it took */

    /* Its own: */
    struct loop_timer *timer; /* ends a pause */
    struct pool_job job;
    struct index_cursor cursor;
    struct key_walk_key *page;
    size_t count, next; /* in the page */
    size_t under_way;
    bool running, reading, last, stopped;
    uint64_t page_ms;    /* what reading the last page took, */
    uint64_t reading_ms; /* and all of them in this walk */
};

/* False: no memory; key_walk_free() all the same. */
bool key_walk_init(struct key_walk *walk) MUST_CHECK;
void key_walk_free(struct key_walk *walk);

/* From the first key on; not while one runs. */
void key_walk_start(struct key_walk *walk);
void key_walk_done(struct key_walk *walk);
/* More may be under way, or the pause has become shorter. */
void key_walk_hurry(void *arg);
/* Ends it early: begins no more, and what is under way comes to its end. */
void key_walk_stop(struct key_walk *walk);

#endif
