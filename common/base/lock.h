/*
 * These macros take a lock, and release it when the enclosing block ends. A function's result is
 * computed before that:
 *
 *   SCOPED_LOCK(&pool->lock);
 *   return pool->queued;
 */
#pragma once

#include <pthread.h>

#define SCOPED_LOCK(mutex)        LOCK_IN_SCOPE(mutex, mutex_acquire, mutex_release, __LINE__)
#define SCOPED_READ_LOCK(rwlock)  LOCK_IN_SCOPE(rwlock, rwlock_share, rwlock_release, __LINE__)
#define SCOPED_WRITE_LOCK(rwlock) LOCK_IN_SCOPE(rwlock, rwlock_acquire, rwlock_release, __LINE__)

/* --- Private to the macros --- */

#define LOCK_IN_SCOPE(lock, acquire, release, line)                                                \
    [[gnu::cleanup(release), maybe_unused]] typeof(acquire(lock)) LOCK_NAME(line) = acquire(lock)
#define LOCK_NAME(line) lock_of_line_##line

static inline pthread_mutex_t *mutex_acquire(pthread_mutex_t *mutex)
{
    (void)pthread_mutex_lock(mutex);
    return mutex;
}

static inline void mutex_release(pthread_mutex_t **mutex)
{
    (void)pthread_mutex_unlock(*mutex);
}

static inline pthread_rwlock_t *rwlock_share(pthread_rwlock_t *rwlock)
{
    (void)pthread_rwlock_rdlock(rwlock);
    return rwlock;
}

static inline pthread_rwlock_t *rwlock_acquire(pthread_rwlock_t *rwlock)
{
    (void)pthread_rwlock_wrlock(rwlock);
    return rwlock;
}

static inline void rwlock_release(pthread_rwlock_t **rwlock)
{
    (void)pthread_rwlock_unlock(*rwlock);
}
