/*
 * Implements worker threads with a bounded queue, and a rate limiter for them.
 *
 * The queue is a ring buffer under one lock. A new item wakes one worker, and a free slot one
 * producer, because waking all workers would cost more than a small item does.
 *
 * The thread that creates the workers also creates and destroys their states, before they start and
 * after they exit. The begin() and end() callbacks therefore need no locks.
 */
#include "tools/larder/terminal/workers.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "tools/larder/terminal/interrupt.h"

/* Enough items to keep the workers busy while the producer fetches the next page of a key
 * listing. */
enum { QUEUE_SIZE = 64 };

struct worker {
    struct workers *workers;
    pthread_t thread;
    void *state; /* The result of begin(). */
};

struct workers {
    struct workers_callbacks work;
    unsigned prepared;    /* The number of workers that have a state. */
    unsigned started;     /* The number of workers that have a thread. */
    pthread_mutex_t lock; /* Protects the queue and `closed`. */
    pthread_cond_t has_item, has_slot;
    void *queue[QUEUE_SIZE];
    size_t first, count;
    bool closed; /* Set when no more items will be added. */
    struct worker list[];
};

/* Waits for the next item. Returns NULL once the queue is closed and empty. Items are processed
 * even after the queue is closed, because only the workers free them. */
static void *next_item(struct workers *workers)
{
    void *item = NULL;
    SCOPED_LOCK(&workers->lock);
    while (workers->count == 0 && !workers->closed)
        (void)pthread_cond_wait(&workers->has_item, &workers->lock);
    if (workers->count) {
        item = workers->queue[workers->first];
        workers->first = (workers->first + 1) % QUEUE_SIZE;
        workers->count--;
        (void)pthread_cond_signal(&workers->has_slot);
    }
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

/* It is enough if one thread starts. begin() must succeed for every worker, however, because its
 * failure indicates a problem that the user has to fix. */
struct workers *workers_new(unsigned threads, const struct workers_callbacks *work)
{
    struct workers *workers = xcalloc(1, sizeof *workers + threads * sizeof(struct worker));
    workers->work = *work;
    (void)pthread_mutex_init(&workers->lock, NULL);
    (void)pthread_cond_init(&workers->has_item, NULL);
    (void)pthread_cond_init(&workers->has_slot, NULL);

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

void workers_submit(struct workers *workers, void *item)
{
    SCOPED_LOCK(&workers->lock);
    while (workers->count == QUEUE_SIZE)
        (void)pthread_cond_wait(&workers->has_slot, &workers->lock);
    workers->queue[(workers->first + workers->count) % QUEUE_SIZE] = item;
    workers->count++;
    (void)pthread_cond_signal(&workers->has_item);
}

void workers_submit_copy(struct workers *workers, const void *item, size_t size)
{
    void *copy = xmalloc(size);
    memcpy(copy, item, size);
    workers_submit(workers, copy);
}

/* workers_new() also calls this to clean up after a failure, when there are states but no
 * threads. */
void workers_finish(struct workers *workers)
{
    if (!workers)
        return;

    (void)pthread_mutex_lock(&workers->lock);
    workers->closed = true;
    (void)pthread_cond_broadcast(&workers->has_item);
    (void)pthread_mutex_unlock(&workers->lock);

    for (unsigned i = 0; i < workers->started; i++)
        (void)pthread_join(workers->list[i].thread, NULL);
    for (unsigned i = 0; i < workers->prepared; i++)
        workers->work.end(workers->list[i].state);

    (void)pthread_cond_destroy(&workers->has_item);
    (void)pthread_cond_destroy(&workers->has_slot);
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
    struct throttle *throttle = xcalloc(1, sizeof *throttle);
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

    SCOPED_LOCK(&throttle->lock);
    /* Idle time is not saved up for a later burst. */
    if (throttle->due_ms < (double)now_ms)
        throttle->due_ms = (double)now_ms;
    throttle->due_ms += (double)bytes / throttle->rate;
    double wait = throttle->due_ms - (double)now_ms;
    return wait < 1e15 ? (uint64_t)wait : (uint64_t)1e15;
}

void throttle_moved(struct throttle *throttle, uint64_t bytes)
{
    uint64_t wait = throttle_wait_ms(throttle, bytes, loop_now_ms());
    /* Very short sleeps are imprecise, so the delay accumulates until it reaches 5 ms. */
    if (wait >= 5)
        interrupt_sleep(wait);
}
