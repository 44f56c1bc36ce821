/*
 * This file applies changes to the persistent facts about volumes, one at a time. If two changes
 * read, modified and committed the facts concurrently, the second would undo the first. So each
 * change is decided only after the previous one has been committed.
 *
 * registry_submit() queues a change. start_change() calls its decide() function and commits the
 * result. registry_committed() updates the table, starts the next change and calls `done`. If
 * decide() fails, registry_refused() calls `done` instead.
 *
 * Changes come from any event loop, and each starts on the loop on which the previous one ended.
 * The lock protects only the queue, and is never held during a callback.
 */
#include "master/volumes/registry.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/lock.h"

struct registry {
    struct index *index;
    struct volumes *volumes;
    pthread_mutex_t lock; /* Protects the members below. */
    /* The queue of waiting changes, which belong to their callers. */
    struct registry_change *first;
    struct registry_change **end;
    bool busy; /* A change is being decided or committed. */
};

static void registry_committed(void *arg, enum status st);
static void registry_refused(void *arg);

struct registry *registry_new(struct index *index, struct volumes *volumes)
{
    struct registry *registry = xcalloc(1, sizeof *registry);
    registry->index = index;
    registry->volumes = volumes;
    registry->end = &registry->first;
    (void)pthread_mutex_init(&registry->lock, NULL);
    return registry;
}

void registry_free(struct registry *registry)
{
    if (!registry)
        return;
    (void)pthread_mutex_destroy(&registry->lock);
    free(registry);
}

void registry_change_free(struct registry_change *change)
{
    index_change_free(&change->change);
}

/* Decides the change and submits its commit. Returns an error if nothing was submitted. */
static enum status start_change(struct registry *registry, struct registry_change *change)
{
    SCOPED_BUF json = {};
    uint64_t term = index_reading_term(registry->index); /* The term in which the facts are read. */
    bool known = volumes_facts(registry->volumes, change->name, &change->facts);
    enum status st = change->decide(change->arg, known, &change->facts);
    if (st)
        return st;

    volumes_describe(&json, change->name, &change->facts);

    index_change_begin(&change->change, change->loop, registry_committed, change);
    change->change.term = term;
    index_change_volume(&change->change, change->name, buf_text(&json));
    index_commit(registry->index, &change->change);
    return ST_OK;
}

/* Removes and returns the first waiting change. If there is none, marks the registry as idle and
 * returns NULL. */
static struct registry_change *next_change(struct registry *registry)
{
    SCOPED_LOCK(&registry->lock);
    struct registry_change *change = registry->first;
    if (change) {
        registry->first = change->next;
        if (!registry->first)
            registry->end = &registry->first;
    }
    registry->busy = change != NULL;
    return change;
}

/* Starts waiting changes until one has been submitted to the index. Each rejected change is
 * completed on its own event loop. */
static void run_queue(struct registry *registry)
{
    struct registry_change *change;
    while ((change = next_change(registry))) {
        enum status st = start_change(registry, change);
        if (!st)
            return; /* Another thread may have freed the change already. */

        change->st = st;
        change->message = (struct loop_message){.fn = registry_refused, .arg = change};
        loop_post(change->loop, &change->message);
    }
}

/* If the registry is idle, the change is decided at once, on the calling thread. */
void registry_submit(struct registry *registry, struct registry_change *change)
{
    change->registry = registry;
    change->next = NULL;

    (void)pthread_mutex_lock(&registry->lock);
    bool waits = registry->busy;
    *registry->end = change;
    registry->end = &change->next;
    registry->busy = true;
    (void)pthread_mutex_unlock(&registry->lock);

    if (!waits)
        run_queue(registry);
}

static void registry_committed(void *arg, enum status st)
{
    struct registry_change *change = arg;
    struct registry *registry = change->registry;
    if (!st)
        volumes_set(registry->volumes, change->name, &change->facts);
    run_queue(registry);
    change->done(change->arg, st);
}

/* Completes a rejected change on its own event loop. */
static void registry_refused(void *arg)
{
    struct registry_change *change = arg;
    change->done(change->arg, change->st);
}
