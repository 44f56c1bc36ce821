/*
 * Walks over the index, and starts work on selected keys. See key_walk.h.
 *
 * read_page() collects a page of keys on the thread pool, and key_walk_advance() starts them on the
 * event loop. The next page is read as soon as the last key of the current page has been started,
 * so a large object that takes minutes to copy does not delay the other keys.
 */
#include "master/repair/key_walk.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/format/objects/record.h"
#include "master/context.h"
#include "master/index/index.h"

enum {
    PAGE_KEYS = 256, /* The maximum number of selected keys in a page. */
    /* The maximum number of entries read per page, which takes a few milliseconds. */
    SCAN_MAX = 8192,
    POOL_FULL_MS = 200 /* The delay before retrying if the thread pool's queue is full. */
};

struct key_walk_key {
    struct key key;
    unsigned reason;
};

void key_walk_init(struct key_walk *walk)
{
    walk->page = xcalloc(PAGE_KEYS, sizeof *walk->page);
    walk->timer = loop_timer_new(walk->worker->loop, key_walk_advance, walk);
}

void key_walk_free(struct key_walk *walk)
{
    if (walk->running)
        (void)index_cursor_end(&walk->cursor);
    loop_timer_free(walk->timer);
    free(walk->page);
}

/* --- on the thread pool --- */

static void select_key(struct key_walk *walk)
{
    const struct index_cursor *entry = &walk->cursor;
    size_t skip = strlen(walk->prefix) - 1; /* The final '/' of the prefix is part of the key. */
    struct key_walk_key *slot = &walk->page[walk->count];
    unsigned reason = walk->select ? walk->select(walk->arg, entry) : KEY_WALK_FIRST;
    if (reason == KEY_WALK_SKIP ||
        key_from_bytes(&slot->key, entry->key + skip, entry->key_len - skip))
        return;

    if (reason == KEY_WALK_CORRUPT) {
        SCOPED_RECORD rec = {};
        (void)index_get_all(walk->worker->master->index, &slot->key, &rec);
        return;
    }

    slot->reason = reason;
    walk->count++;
}

static void read_page(void *arg)
{
    struct key_walk *walk = arg;
    uint64_t began = loop_now_ms();
    for (size_t scanned = 0; !walk->last && walk->count < PAGE_KEYS && scanned < SCAN_MAX;
         scanned++) {
        walk->last = !index_cursor_next(&walk->cursor);
        if (!walk->last)
            select_key(walk);
    }

    if (walk->page_ended)
        walk->page_ended(walk->arg);
    walk->page_ms = loop_now_ms() - began;
}

/* --- on the event loop --- */

static void page_read(void *arg)
{
    struct key_walk *walk = arg;
    walk->reading = false;
    walk->reading_ms += walk->page_ms;
    if (walk->pause_factor && !walk->stopped)
        loop_timer_set(walk->timer, walk->pause_factor * walk->page_ms + 1);
    else
        key_walk_advance(walk);
}

static void next_page(struct key_walk *walk)
{
    walk->count = walk->next = 0;
    walk->job = (struct pool_job){
        .run = read_page, .done = page_read, .arg = walk, .loop = walk->worker->loop};
    walk->reading = pool_submit(walk->worker->master->pool, &walk->job);
    if (!walk->reading)
        loop_timer_set(walk->timer, POOL_FULL_MS);
}

/* Runs whenever a page has been read, a key has finished or a pause has ended. */
void key_walk_advance(void *arg)
{
    struct key_walk *walk = arg;
    if (walk->reading || !walk->running)
        return;

    while (!walk->stopped && walk->next < walk->count && walk->in_progress < walk->concurrency) {
        const struct key_walk_key *key = &walk->page[walk->next++];
        bool begun = walk->begin(walk->arg, &key->key, key->reason);
        walk->in_progress += begun;
    }
    if (!walk->stopped && walk->next < walk->count)
        return;

    if (!walk->stopped && !walk->last) {
        next_page(walk);
    } else if (walk->in_progress == 0) {
        walk->running = false;
        loop_timer_clear(walk->timer);
        enum status st = index_cursor_end(&walk->cursor);
        walk->ended(walk->arg, st);
    }
}

void key_walk_start(struct key_walk *walk)
{
    index_cursor_begin(&walk->cursor, walk->worker->master->index, walk->prefix,
                       strlen(walk->prefix), walk->start);
    walk->running = true;
    walk->last = walk->stopped = false;
    walk->reading_ms = 0;
    next_page(walk);
}

void key_walk_done(struct key_walk *walk)
{
    walk->in_progress--;
    key_walk_advance(walk);
}

void key_walk_stop(struct key_walk *walk)
{
    walk->stopped = true;
    key_walk_advance(walk);
}
