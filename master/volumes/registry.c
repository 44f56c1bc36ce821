/*
 * The path of a change: registry_submit → take_turn (decided, handed to the index) →
 * registry_committed (the table has it; the next one's turn) → done. One that is refused goes from
 * take_turn to registry_refused.
 *
 * The trap that shaped it: read the facts, change them, commit them, for two requests at once, and
 * the second writes back what the first has changed. So there is one change in the index's hands at
 * a time (`busy`), and it is decided only when its turn has come.
 *
 * Threads: changes come from any loop, and a turn runs on whichever loop the one before ended on;
 * hence decide() may run on any thread. The lock is over the queue alone, and held for none of the
 * calls.
 */
#include "master/volumes/registry.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/buf.h"

struct registry {
    struct index *index;
    struct volumes *volumes;
    pthread_mutex_t lock;          /* for what is below */
    struct registry_change *first; /* wait for their turn; each is its owner's memory */
    struct registry_change **end;
    bool busy; /* one is in the index's hands */
};

static void registry_committed(void *arg, enum status st);
static void registry_refused(void *arg);

struct registry *registry_new(struct index *index, struct volumes *volumes)
{
    struct registry *registry = calloc(1, sizeof *registry);
    if (!registry)
        return NULL;
    registry->index = index;
    registry->volumes = volumes;
    registry->end = &registry->first;
    if (pthread_mutex_init(&registry->lock, NULL)) {
        free(registry);
        return NULL;
    }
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

/* The facts that it shall have, in the hands of the index. */
static enum status start_change(struct registry *registry, struct registry_change *change)
{
    struct buf json = BUF_INIT;
    uint64_t term = index_reading_term(registry->index); /* of the facts that it goes by */
    bool known = volumes_facts(registry->volumes, change->name, &change->facts);
    enum status st = change->decide(change->arg, known, &change->facts);
    if (st)
        return st;
    volumes_describe(&json, change->name, &change->facts);
    if (buf_ok(&json)) { /* half of it would stand in the index from now on */
        index_change_begin(&change->change, change->loop, registry_committed, change);
        change->change.term = term;
        index_change_volume(&change->change, change->name, buf_text(&json));
        index_commit(registry->index, &change->change);
    } else {
        st = ST_NO_MEMORY;
    }
    buf_free(&json);
    return st;
}

/* The first that waits; NULL: none, and the next that comes has its turn at once. */
static struct registry_change *next_change(struct registry *registry)
{
    (void)pthread_mutex_lock(&registry->lock);
    struct registry_change *change = registry->first;
    if (change) {
        registry->first = change->next;
        if (!registry->first)
            registry->end = &registry->first;
    }
    registry->busy = change != NULL;
    (void)pthread_mutex_unlock(&registry->lock);
    return change;
}

/* Until one is in the index's hands. Those that are refused are told so on their own loops. */
static void run_queue(struct registry *registry)
{
    struct registry_change *change;
    while ((change = next_change(registry))) {
        enum status st = start_change(registry, change);
        if (!st)
            return; /* the change may be gone already */
        change->st = st;
        change->message = (struct loop_message){.fn = registry_refused, .arg = change};
        loop_post(change->loop, &change->message);
    }
}

/* Whoever finds the registry at rest takes the turn at once, on this loop. */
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
    if (!st) /* where memory is short, from the next start on */
        st = volumes_set(registry->volumes, change->name, &change->facts);
    run_queue(registry);
    change->done(change->arg, st);
}

/* On the loop of the change, as `done` is to be. */
static void registry_refused(void *arg)
{
    struct registry_change *change = arg;
    change->done(change->arg, change->st);
}
