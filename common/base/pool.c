/*
 * This file implements the thread pool as a queue of jobs under one mutex. Callers provide the
 * memory for their jobs, so submitting fails only if the queue is full, and completing a job cannot
 * fail.
 *
 * Only one thread is woken at a time. When that thread takes a job, it wakes the next thread if
 * more jobs are waiting. If all cores are busy, the woken thread has to wait for a core. No other
 * thread is woken meanwhile, so the running threads take several jobs in a row. That avoids two
 * context switches per job, which would make up a third of the cost of a small PUT. A new thread is
 * started only if none is idle.
 *
 * A job belongs to the pool from its submission until loop_post(), and to the caller before and
 * after that. Both handovers go through a mutex, which makes each side's writes visible to the
 * other.
 */
#include "common/base/pool.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/thread.h"

struct pool {
    /* Posted once for each thread that is to wake up. A condition variable would need a timeout,
     * because glibc before 2.41 can lose its signal (glibc bug 25847). */
    sem_t work;
    pthread_mutex_t lock; /* Protects the members below. */
    struct pool_job *first;
    struct pool_job **last; /* The link at which the next job is appended. */
    size_t queued;
    size_t max_queued;
    unsigned idle;    /* The number of threads that are waiting for work. */
    bool waking;      /* A thread has been woken or started, but is not running yet. */
    bool stopping;    /* Threads exit as soon as the queue is empty. */
    unsigned threads; /* The number of threads that have been started. */
    unsigned max_threads;
    pthread_t thread[];
};

static void *work(void *arg);

/* Starts another thread. The caller holds the lock. Returns false if the pool is stopping or has
 * all of its threads, or if the system cannot create one. */
static bool start_thread(struct pool *pool)
{
    if (pool->stopping || pool->threads == pool->max_threads)
        return false;
    if (!thread_start(&pool->thread[pool->threads], work, pool))
        return false;

    pool->threads++;
    pool->waking = true;
    return true;
}

/* Releases the lock, and wakes or starts a thread if a job is waiting and `waking` is not set. The
 * semaphore is posted after the unlock, because the woken thread would otherwise block on the lock
 * at once. */
static void unlock_and_wake(struct pool *pool)
{
    bool needed = pool->first && !pool->waking;
    bool wake = needed && pool->idle > 0;
    if (wake)
        pool->waking = true;
    else if (needed)
        (void)start_thread(pool);
    (void)pthread_mutex_unlock(&pool->lock);
    if (wake)
        (void)sem_post(&pool->work);
}

/* Waits until this thread is woken. The caller holds the lock, which is released meanwhile. */
static void wait_for_work(struct pool *pool)
{
    pool->idle++;
    (void)pthread_mutex_unlock(&pool->lock);
    while (sem_wait(&pool->work) && errno == EINTR)
        continue;
    (void)pthread_mutex_lock(&pool->lock);
    pool->idle--;
    pool->waking = false;
}

/* Waits for a job and removes it from the queue. Returns NULL if the pool is stopping and the queue
 * is empty. Queued jobs always run, because their callers are waiting for `done`. */
static struct pool_job *next_job(struct pool *pool)
{
    (void)pthread_mutex_lock(&pool->lock);
    while (!pool->first && !pool->stopping)
        wait_for_work(pool);

    struct pool_job *job = pool->first;
    if (job) {
        pool->first = job->next;
        if (!pool->first)
            pool->last = &pool->first;
        pool->queued--;
    }
    unlock_and_wake(pool);
    return job;
}

/* The main function of each thread. `done` is read before the job runs, because a job without
 * `done` may free itself in `run`. */
static void *work(void *arg)
{
    struct pool *pool = arg;
    struct pool_job *job;
    (void)pthread_mutex_lock(&pool->lock);
    pool->waking = false;
    (void)pthread_mutex_unlock(&pool->lock);

    while ((job = next_job(pool))) {
        void (*done)(void *arg) = job->done;
        job->run(job->arg);
        if (!done)
            continue;

        job->message.fn = done;
        job->message.arg = job->arg;
        /* The job must not be accessed after this call, because `done` may free it. */
        loop_post(job->loop, &job->message);
    }
    return NULL;
}

struct pool *pool_new(unsigned threads, size_t max_queued)
{
    struct pool *pool = xcalloc(1, sizeof *pool + threads * sizeof pool->thread[0]);
    pool->last = &pool->first;
    pool->max_queued = max_queued;
    pool->max_threads = threads;
    pool->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    if (sem_init(&pool->work, 0, 0)) {
        free(pool);
        return NULL;
    }

    /* Start the first thread now, so that jobs can run even if no more threads can be created
     * later. */
    (void)pthread_mutex_lock(&pool->lock);
    bool started = start_thread(pool);
    (void)pthread_mutex_unlock(&pool->lock);
    if (started)
        return pool;

    pool_free(pool);
    return NULL;
}

void pool_free(struct pool *pool)
{
    if (!pool)
        return;

    (void)pthread_mutex_lock(&pool->lock);
    pool->stopping = true;
    unsigned threads = pool->threads; /* No thread is started once `stopping` is set. */
    (void)pthread_mutex_unlock(&pool->lock);

    for (unsigned i = 0; i < threads; i++)
        (void)sem_post(&pool->work);
    for (unsigned i = 0; i < threads; i++)
        (void)pthread_join(pool->thread[i], NULL);

    (void)sem_destroy(&pool->work);
    (void)pthread_mutex_destroy(&pool->lock);
    free(pool);
}

static bool enqueue(struct pool *pool, struct pool_job *job, size_t limit)
{
    (void)pthread_mutex_lock(&pool->lock);
    bool accepted = pool->queued < limit;
    if (accepted) {
        job->next = NULL;
        *pool->last = job;
        pool->last = &job->next;
        pool->queued++;
    }
    unlock_and_wake(pool);
    return accepted;
}

bool pool_submit(struct pool *pool, struct pool_job *job)
{
    return enqueue(pool, job, pool->max_queued);
}

void pool_continue(struct pool *pool, struct pool_job *job)
{
    (void)enqueue(pool, job, SIZE_MAX);
}

size_t pool_queued(struct pool *pool)
{
    SCOPED_LOCK(&pool->lock);
    return pool->queued;
}
