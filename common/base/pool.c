/*
 * A list of jobs under one lock, and threads that take from its front. The job is the caller's
 * memory, so submitting fails at the bound only, and finishing never.
 *
 * One thread is woken at a time, and wakes the next where more is queued when it comes: so all that
 * are needed run soon, but while the cores are busy, those that run take several jobs in a row
 * instead of each having a thread woken for it (two context switches a job, a third of a small
 * PUT's cost). Threads begin when the first is needed that is not there.
 *
 * Who may touch a job: its owner until it is submitted, the pool until loop_post(), then its owner
 * again, on the loop's thread. The lock that both sides take in between makes what one has written
 * visible to the other.
 */
#include "common/base/pool.h"

#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>

#include "common/base/thread.h"

enum { IDLE_CHECK_MS = 1000 }; /* an idle thread looks by itself whether there is work */

struct pool {
    pthread_mutex_t lock; /* guards all of it */
    pthread_cond_t work;  /* a job was queued, or the pool ends */
    struct pool_job *first;
    struct pool_job **last; /* where the next is hung */
    size_t queued;
    size_t max_queued;
    unsigned idle;        /* threads that wait for work */
    bool waking;          /* one was woken or started, and has not come yet */
    bool stopping;        /* threads go when the list is empty, not before */
    unsigned threads;     /* that were started */
    unsigned max_threads; /* of them */
    pthread_t thread[];
};

static void *work(void *arg);

/* With the lock held, which the new one waits for. False: there are as many as there may be, or as
 * the system has. */
static bool start_thread(struct pool *pool)
{
    if (pool->stopping || pool->threads == pool->max_threads ||
        !thread_start(&pool->thread[pool->threads], work, pool))
        return false;
    pool->threads++;
    pool->waking = true;
    return true;
}

/* Releases the lock, and wakes or starts a thread if a job is waiting and no thread is on its way.
 * The signal is sent after the unlock, because the woken thread would only block on the lock. */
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
        (void)pthread_cond_signal(&pool->work);
}

/* Not longer than a moment: glibc before 2.41 can lose a signal where others come and go meanwhile
 * (its bug 25847), and with `waking` left set nobody would be woken again. */
static void wait_for_work(struct pool *pool)
{
    const struct timespec until = thread_time(IDLE_CHECK_MS);
    pool->idle++;
    (void)thread_wait(&pool->work, &pool->lock, &until);
    pool->idle--;
    pool->waking = false; /* also where nobody has woken it: at worst one more is woken */
}

/* Waits for a job. NULL where the pool ends and nothing is left: jobs that were taken are always
 * run, because their owners wait for `done`. */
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

/* A thread. Nothing of the job is touched once it is posted: `done` may have freed it by then. */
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
        /* From here on the job is its owner's again. */
        loop_post(job->loop, &job->message);
    }
    return NULL;
}

struct pool *pool_new(unsigned threads, size_t max_queued)
{
    struct pool *pool = calloc(1, sizeof *pool + threads * sizeof pool->thread[0]);
    if (!pool)
        return NULL;
    pool->last = &pool->first;
    pool->max_queued = max_queued;
    pool->max_threads = threads;
    pool->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    if (!thread_condition_init(&pool->work)) {
        free(pool);
        return NULL;
    }
    /* Without one no job would ever run. It may come before this is over. */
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
    (void)pthread_cond_broadcast(&pool->work);
    unsigned threads = pool->threads; /* none is started from now on */
    (void)pthread_mutex_unlock(&pool->lock);
    for (unsigned i = 0; i < threads; i++)
        (void)pthread_join(pool->thread[i], NULL);
    (void)pthread_cond_destroy(&pool->work);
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
    (void)pthread_mutex_lock(&pool->lock);
    size_t queued = pool->queued;
    (void)pthread_mutex_unlock(&pool->lock);
    return queued;
}
