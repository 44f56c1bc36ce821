/* Starts threads with all signals blocked, and pauses, wakes and stops background threads. */
#include "common/base/thread.h"

#include <signal.h>
#include <time.h>

#include "common/base/lock.h"

bool thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg)
{
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    bool started = pthread_create(thread, NULL, run, arg) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return started;
}

void thread_condition_init(pthread_cond_t *condition)
{
    pthread_condattr_t attributes;
    (void)pthread_condattr_init(&attributes);
    (void)pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    (void)pthread_cond_init(condition, &attributes);
    (void)pthread_condattr_destroy(&attributes);
}

bool thread_wait(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *until)
{
    return pthread_cond_timedwait(condition, lock, until) == 0;
}

struct timespec thread_deadline(unsigned ms)
{
    struct timespec time;
    (void)clock_gettime(CLOCK_MONOTONIC, &time);
    long ns = time.tv_nsec + (long)(ms % 1000) * 1000000;
    time.tv_sec += ms / 1000 + ns / 1000000000;
    time.tv_nsec = ns % 1000000000;
    return time;
}

bool thread_spawn(struct thread *thread, void *(*run)(void *arg), void *arg)
{
    thread->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    thread_condition_init(&thread->changed);
    if (thread_start(&thread->id, run, arg))
        return true;
    thread_release(thread);
    return false;
}

void thread_stop(struct thread *thread)
{
    (void)pthread_mutex_lock(&thread->lock);
    thread->stopping = true;
    (void)pthread_cond_signal(&thread->changed);
    (void)pthread_mutex_unlock(&thread->lock);

    if (!thread->joined)
        (void)pthread_join(thread->id, NULL);
    thread->joined = true;
}

bool thread_is_stopping(struct thread *thread)
{
    SCOPED_LOCK(&thread->lock);
    return thread->stopping;
}

bool thread_pause(struct thread *thread, unsigned ms)
{
    const struct timespec until = thread_deadline(ms);
    SCOPED_LOCK(&thread->lock);
    while (!thread->stopping && !thread->woken &&
           thread_wait(&thread->changed, &thread->lock, &until))
        continue;
    thread->woken = false;
    return thread->stopping;
}

void thread_wake(struct thread *thread)
{
    SCOPED_LOCK(&thread->lock);
    thread->woken = true;
    (void)pthread_cond_signal(&thread->changed);
}

void thread_release(struct thread *thread)
{
    (void)pthread_cond_destroy(&thread->changed);
    (void)pthread_mutex_destroy(&thread->lock);
}
