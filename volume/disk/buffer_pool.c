/*
 * Hands out upload buffers up to a memory limit, and caches them for reuse (see buffer_pool.h).
 *
 * Returned buffers are cached on a stack. The most recently returned one is reused first, because
 * it is the most likely to be in the CPU's caches. Unneeded buffers collect at the bottom. Only
 * *standard* buffers, which have `buffer_size` bytes, are cached.
 *
 * Invariant: idle <= count.
 */
#include "volume/disk/buffer_pool.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "volume/disk/huge_pages.h"

struct buffer_pool {
    size_t buffer_size, alignment;
    unsigned max_cached;
    pthread_mutex_t lock; /* guards the members below */
    size_t available;     /* bytes that can still be handed out */
    unsigned used;        /* number of buffers of `buffer_size` that are in use */
    unsigned count;       /* number of buffers in `cached` */
    unsigned idle;        /* the lowest `count` since the last buffer_pool_shrink() */
    void *cached[BUFFER_POOL_CACHE_MAX];
};

struct buffer_pool *buffer_pool_new(size_t buffer_size, size_t alignment, unsigned max_cached,
                                    size_t limit)
{
    struct buffer_pool *pool = xmalloc(sizeof *pool);
    *pool = (struct buffer_pool){
        .buffer_size = buffer_size,
        .alignment = alignment,
        .max_cached = max_cached < BUFFER_POOL_CACHE_MAX ? max_cached : BUFFER_POOL_CACHE_MAX,
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .available = limit};
    return pool;
}

void buffer_pool_free(struct buffer_pool *pool)
{
    if (!pool)
        return;

    for (unsigned i = 0; i < pool->count; i++)
        free(pool->cached[i]);
    (void)pthread_mutex_destroy(&pool->lock);
    free(pool);
}

/* Counts one more buffer as in use. Returns a cached buffer, or NULL if there is none. The caller
 * holds the lock. */
static void *take_cached(struct buffer_pool *pool)
{
    void *buffer = NULL;
    if (pool->count > 0)
        buffer = pool->cached[--pool->count];
    if (pool->idle > pool->count)
        pool->idle = pool->count;
    pool->used++;
    return buffer;
}

static void *new_standard(const struct buffer_pool *pool)
{
    return pool->alignment == HUGE_PAGE ? huge_pages_new(pool->buffer_size)
                                        : aligned_alloc(pool->alignment, pool->buffer_size);
}

void *buffer_pool_take(struct buffer_pool *pool, size_t size)
{
    void *buffer = NULL;
    bool standard = size == pool->buffer_size;

    (void)pthread_mutex_lock(&pool->lock);
    bool fits = size <= pool->available;
    if (fits)
        pool->available -= size;
    if (fits && standard)
        buffer = take_cached(pool);
    (void)pthread_mutex_unlock(&pool->lock);
    if (buffer || !fits)
        return buffer;

    buffer = standard ? new_standard(pool) : malloc(size);
    if (!buffer) {
        SCOPED_LOCK(&pool->lock);
        pool->available += size;
        pool->used -= standard;
    }
    return buffer;
}

void *buffer_pool_take_cached(struct buffer_pool *pool)
{
    void *buffer = NULL;
    SCOPED_LOCK(&pool->lock);
    if (pool->count && pool->buffer_size <= pool->available)
        buffer = take_cached(pool);
    if (buffer)
        pool->available -= pool->buffer_size;
    return buffer;
}

void buffer_pool_return(struct buffer_pool *pool, void *buffer, size_t size)
{
    if (!buffer)
        return;

    bool standard = size == pool->buffer_size;
    (void)pthread_mutex_lock(&pool->lock);
    pool->available += size;
    pool->used -= standard;
    bool cached = standard && pool->used + pool->count < pool->max_cached;
    if (cached)
        pool->cached[pool->count++] = buffer;
    (void)pthread_mutex_unlock(&pool->lock);

    if (!cached)
        free(buffer);
}

/* The buffers are freed after the lock is released, because returning memory to the kernel is
 * slow. */
void buffer_pool_shrink(struct buffer_pool *pool)
{
    void *unused[BUFFER_POOL_CACHE_MAX];

    (void)pthread_mutex_lock(&pool->lock);
    unsigned count = pool->idle;
    pool->count -= count;
    pool->idle = pool->count;
    memcpy(unused, pool->cached, count * sizeof *unused);
    memmove(pool->cached, pool->cached + count, pool->count * sizeof *unused);
    (void)pthread_mutex_unlock(&pool->lock);

    for (unsigned i = 0; i < count; i++)
        free(unused[i]);
}
