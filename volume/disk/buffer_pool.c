/*
 * The last that came back is the next to leave: it is the one that the processor's caches still
 * have. What nobody needs is at the other end.
 *
 * Invariant: where any are kept, used + count <= most.
 */
#include "volume/disk/buffer_pool.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

struct buffer_pool {
    size_t bytes, alignment;
    unsigned most;
    pthread_mutex_t lock; /* guards what follows */
    size_t room;          /* bytes that may still be taken */
    unsigned used;        /* pieces of `bytes` taken, and not given back yet */
    unsigned count;
    unsigned idle; /* the least that `count` was since the last look */
    void *kept[BUFFER_POOL_MOST];
};

struct buffer_pool *buffer_pool_new(size_t bytes, size_t alignment, unsigned most, size_t room)
{
    struct buffer_pool *pool = malloc(sizeof *pool);
    if (pool)
        *pool = (struct buffer_pool){.bytes = bytes,
                                     .alignment = alignment,
                                     .most = most < BUFFER_POOL_MOST ? most : BUFFER_POOL_MOST,
                                     .lock = PTHREAD_MUTEX_INITIALIZER,
                                     .room = room};
    return pool;
}

void buffer_pool_free(struct buffer_pool *pool)
{
    if (!pool)
        return;
    for (unsigned i = 0; i < pool->count; i++)
        free(pool->kept[i]);
    (void)pthread_mutex_destroy(&pool->lock);
    free(pool);
}

/* With the lock held. */
static void *take_kept(struct buffer_pool *pool)
{
    void *piece = pool->count > 0 ? pool->kept[--pool->count] : NULL;
    if (pool->idle > pool->count)
        pool->idle = pool->count;
    pool->used++;
    return piece;
}

void *buffer_pool_take(struct buffer_pool *pool, size_t size)
{
    void *piece = NULL;
    bool whole = size == pool->bytes;
    (void)pthread_mutex_lock(&pool->lock);
    bool fits = size <= pool->room;
    if (fits)
        pool->room -= size;
    if (fits && whole)
        piece = take_kept(pool);
    (void)pthread_mutex_unlock(&pool->lock);
    if (piece || !fits)
        return piece;
    piece = whole ? aligned_alloc(pool->alignment, size) : malloc(size);
    if (!piece) {
        (void)pthread_mutex_lock(&pool->lock);
        pool->room += size;
        pool->used -= whole;
        (void)pthread_mutex_unlock(&pool->lock);
    }
    return piece;
}

void buffer_pool_give(struct buffer_pool *pool, void *piece, size_t size)
{
    if (!piece)
        return;
    bool whole = size == pool->bytes;
    (void)pthread_mutex_lock(&pool->lock);
    pool->room += size;
    pool->used -= whole;
    bool kept = whole && pool->used + pool->count < pool->most;
    if (kept)
        pool->kept[pool->count++] = piece;
    (void)pthread_mutex_unlock(&pool->lock);
    if (!kept)
        free(piece);
}

/* The buffers are freed after the lock is released, because returning memory to the kernel is slow.
 */
void buffer_pool_shrink(struct buffer_pool *pool)
{
    void *unused[BUFFER_POOL_MOST];
    (void)pthread_mutex_lock(&pool->lock);
    unsigned count = pool->idle;
    pool->count -= count;
    pool->idle = pool->count;
    memcpy(unused, pool->kept, count * sizeof *unused);
    memmove(pool->kept, pool->kept + count, pool->count * sizeof *unused);
    (void)pthread_mutex_unlock(&pool->lock);
    for (unsigned i = 0; i < count; i++)
        free(unused[i]);
}
