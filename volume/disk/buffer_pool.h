/*
 * Memory for the chunks of values that arrive. There is so much for all of them together: a client
 * fills a chunk as slowly as he likes, and many would else have all memory there is.
 *
 * What large values used is kept for the next ones: pages that are fresh from the kernel must be
 * faulted in and cleared, one by one, which was a sixth of all the CPU that PUTs of 1 MiB took. Any
 * thread.
 */
#ifndef LARDER_VOLUME_BUFFER_POOL_H
#define LARDER_VOLUME_BUFFER_POOL_H

#include <stddef.h>

#include "common/base/attr.h"

struct buffer_pool;

/* `room` bytes may be in use. Pieces of `bytes`, which is a multiple of `alignment`, a power of
 * two, are kept, but none while `most` of them (BUFFER_POOL_MOST at most) are kept or in use: then
 * all get fresh ones. For all pages of one that was used are there, so slow clients, who take many
 * and fill none, would hold more memory with those. NULL: no memory. */
enum { BUFFER_POOL_MOST = 64 };
struct buffer_pool *buffer_pool_new(size_t buffer_size, size_t alignment, unsigned max_cached,
                                    size_t limit) MUST_CHECK;
/* With all that has been given back. NULL is fine. */
void buffer_pool_free(struct buffer_pool *pool);

/* `size` bytes with anything in them, for buffer_pool_give(). NULL: too much is in use, or there is
 * no memory. Does not wait. */
void *buffer_pool_take(struct buffer_pool *pool, size_t size) MUST_CHECK;
/* With the size that was asked for. NULL is fine. */
void buffer_pool_give(struct buffer_pool *pool, void *buffer, size_t size);

/* Frees what nobody has needed since the last call: to be called now and then. */
void buffer_pool_shrink(struct buffer_pool *pool);

#endif
