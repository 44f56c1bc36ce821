/*
 * A pool of memory for the chunks of uploads. All functions may be called on any thread.
 *
 * The pool limits the total memory in use. A client can fill a chunk as slowly as it likes, so
 * without a limit, many slow clients could exhaust the machine's memory.
 *
 * The pool also caches the buffers of large uploads for reuse. New pages from the kernel must be
 * faulted in and cleared, which would take a sixth of the CPU time of a 1 MiB PUT.
 */
#pragma once

#include <stddef.h>

struct buffer_pool;

/*
 * Creates a pool that hands out at most `limit` bytes at a time.
 *
 * Only buffers of `buffer_size` bytes are aligned and cached. That size must be a multiple of
 * `alignment`, which must be a power of two. With an alignment of HUGE_PAGE, they are huge pages.
 *
 * A returned buffer is cached only if the cached buffers and those in use together number fewer
 * than `max_cached`, which is capped at BUFFER_POOL_CACHE_MAX. When many slow clients hold buffers,
 * the cache therefore empties, and further clients get new buffers. That saves memory, because a
 * new buffer takes memory only as it is filled, whereas a reused one, or a huge page, is fully
 * resident.
 */
enum { BUFFER_POOL_CACHE_MAX = 64 };
[[nodiscard]] struct buffer_pool *buffer_pool_new(size_t buffer_size, size_t alignment,
                                                  unsigned max_cached, size_t limit);
/* Frees the pool. All buffers must have been returned. NULL is allowed. */
void buffer_pool_free(struct buffer_pool *pool);

/* Returns an uninitialized buffer of `size` bytes, which the caller releases with
 * buffer_pool_return(). Returns NULL, without waiting, if the limit is reached or memory runs
 * out. */
[[nodiscard]] void *buffer_pool_take(struct buffer_pool *pool, size_t size);
/* Works like buffer_pool_take() for a buffer of `buffer_size` bytes, but only if one is cached. */
[[nodiscard]] void *buffer_pool_take_cached(struct buffer_pool *pool);
/* Releases a buffer. `size` must be the size that was requested. NULL is allowed. */
void buffer_pool_return(struct buffer_pool *pool, void *buffer, size_t size);

/* Frees the cached buffers that have not been needed since the previous call. Call it
 * periodically. */
void buffer_pool_shrink(struct buffer_pool *pool);
