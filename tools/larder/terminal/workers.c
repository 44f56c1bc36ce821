/*
 * A ring of items under one lock. Both sides wait on the same condition, whoever gives for room and
 * the members for items, so every change is broadcast: a signal could wake the wrong side.
 *
 * Who may touch what: an item is the giver's until workers_give() returns, then the workers'. A
 * member's state is made and ended by the thread that makes the workers, before and after the
 * member's own thread runs: so neither begin() nor end() need locks.
 */
#include "tools/larder/terminal/workers.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/loop.h"
#include "tools/larder/terminal/interrupt.h"

enum { QUEUE_SIZE = 64 }; /* items; enough that no thread waits for the giver's next page */

struct worker {
    struct workers *workers;
    pthread_t thread;
    void *state; /* what begin() made */
};

struct workers {
    struct workers_work work;
    unsigned prepared;    /* members that have a state */
    unsigned started;     /* and a thread */
    pthread_mutex_t lock; /* over all below */
    pthread_cond_t changed;
    void *queue[QUEUE_SIZE];
    size_t first, count;
    bool closed; /* there will be no more items */
    struct worker list[];
};

/* Waits for an item. NULL at the end: closed, and nothing left; items that were given are always
 * worked off, since nobody else would free them. */
static void *next_item(struct workers *workers)
{
    void *item = NULL;
    (void)pthread_mutex_lock(&workers->lock);
    while (workers->count == 0 && !workers->closed)
        (void)pthread_cond_wait(&workers->changed, &workers->lock);
    if (workers->count) {
        item = workers->queue[workers->first];
        workers->first = (workers->first + 1) % QUEUE_SIZE;
        workers->count--;
        (void)pthread_cond_broadcast(&workers->changed);
    }
    (void)pthread_mutex_unlock(&workers->lock);
    return item;
}

static void *worker_run(void *arg)
{
    struct worker *worker = arg;
    void *item;
    while ((item = next_item(worker->workers)))
        worker->workers->work.work(worker->state, item);
    return NULL;
}

/* Fewer threads than wanted are no failure, none at all is; but all must have their state, since
 * what one cannot get (memory, a connection) is the operator's business. */
struct workers *workers_new(unsigned threads, const struct workers_work *work)
{
    struct workers *workers = calloc(1, sizeof *workers + threads * sizeof(struct worker));
    if (!workers)
        return NULL;
    workers->work = *work;
    (void)pthread_mutex_init(&workers->lock, NULL);
    (void)pthread_cond_init(&workers->changed, NULL);
    while (workers->prepared < threads) {
        struct worker *worker = &workers->list[workers->prepared];
        worker->workers = workers;
        worker->state = work->begin(work->arg);
        if (!worker->state)
            break;
        workers->prepared++;
    }
    while (workers->prepared == threads && workers->started < threads) {
        struct worker *worker = &workers->list[workers->started];
        if (pthread_create(&worker->thread, NULL, worker_run, worker))
            break;
        workers->started++;
    }
    if (workers->started)
        return workers;
    workers_finish(workers);
    return NULL;
}

void workers_give(struct workers *workers, void *item)
{
    (void)pthread_mutex_lock(&workers->lock);
    while (workers->count == QUEUE_SIZE)
        (void)pthread_cond_wait(&workers->changed, &workers->lock);
    workers->queue[(workers->first + workers->count++) % QUEUE_SIZE] = item;
    (void)pthread_cond_broadcast(&workers->changed);
    (void)pthread_mutex_unlock(&workers->lock);
}

enum status workers_give_copy(struct workers *workers, const void *item, size_t size)
{
    void *copy = malloc(size);
    if (!copy)
        return ST_NO_MEMORY;
    memcpy(copy, item, size);
    workers_give(workers, copy);
    return ST_OK;
}

/* Also what undoes workers of which not all could be made: then there are no threads, and states
 * only. */
void workers_finish(struct workers *workers)
{
    if (!workers)
        return;
    (void)pthread_mutex_lock(&workers->lock);
    workers->closed = true;
    (void)pthread_cond_broadcast(&workers->changed);
    (void)pthread_mutex_unlock(&workers->lock);
    for (unsigned i = 0; i < workers->started; i++)
        (void)pthread_join(workers->list[i].thread, NULL);
    for (unsigned i = 0; i < workers->prepared; i++)
        workers->work.end(workers->list[i].state);
    (void)pthread_cond_destroy(&workers->changed);
    (void)pthread_mutex_destroy(&workers->lock);
    free(workers);
}

/* Each transfer postpones `due_ms` by the time that it should have taken at the given rate, and its
 * thread sleeps until then. With more threads, each sleeps longer, so the total stays at the rate.
 * The lock is never held while sleeping. */
struct throttle {
    double rate;          /* Bytes per millisecond, or 0 for no limit. */
    pthread_mutex_t lock; /* Protects `due_ms`. */
    double due_ms;        /* When the transfers so far would have finished at that rate. */
};

struct throttle *throttle_new(unsigned long long rate)
{
    struct throttle *throttle = calloc(1, sizeof *throttle);
    if (!throttle)
        return NULL;
    throttle->rate = (double)rate / 1000;
    (void)pthread_mutex_init(&throttle->lock, NULL);
    return throttle;
}

void throttle_free(struct throttle *throttle)
{
    if (!throttle)
        return;
    (void)pthread_mutex_destroy(&throttle->lock);
    free(throttle);
}

uint64_t throttle_wait_ms(struct throttle *throttle, uint64_t bytes, uint64_t now_ms)
{
    if (throttle->rate <= 0)
        return 0;
    (void)pthread_mutex_lock(&throttle->lock);
    /* Idle time is not saved up for a later burst. */
    if (throttle->due_ms < (double)now_ms)
        throttle->due_ms = (double)now_ms;
    throttle->due_ms += (double)bytes / throttle->rate;
    double wait = throttle->due_ms - (double)now_ms;
    (void)pthread_mutex_unlock(&throttle->lock);
    return wait < 1e15 ? (uint64_t)wait : (uint64_t)1e15;
}

void throttle_moved(struct throttle *throttle, uint64_t bytes)
{
    uint64_t wait = throttle_wait_ms(throttle, bytes, loop_now_ms());
    /* Less than a sleep can be told apart adds up in the debt. */
    if (wait >= 5)
        interrupt_sleep(wait);
}
