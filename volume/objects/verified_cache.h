/*
 * Values that were verified lately, and may be sent without being read first.
 *
 * A value is known by its file: device, inode, size, and ctime, which every change of its bytes or
 * attributes moves. So an entry never has to be taken back; it is found no more. It expires after a
 * minute, because a disk may lose what it had without a change of the file. The table is of fixed
 * size and forgets: what is not in it is verified again, which does no harm.
 *
 * Any thread. Nothing here blocks for longer than another's look-up.
 */
#ifndef LARDER_VOLUME_VERIFIED_CACHE_H
#define LARDER_VOLUME_VERIFIED_CACHE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "volume/objects/store.h"

/* Entries, and how long they hold (milliseconds). */
enum { VERIFIED_CACHE_ENTRIES = 64 * 1024, VERIFIED_CACHE_MS = 60 * 1000 };

struct verified_cache;

/* About 7 MiB, from now on and for good. NULL: no memory. */
struct verified_cache *verified_cache_new(void) MUST_CHECK;
void verified_cache_free(struct verified_cache *cache);

/* The value was found to be what its MD5 says. No-op for no file. `attributes` are those that it
 * has in this state; NULL: they are not at hand. */
void verified_cache_add(struct verified_cache *cache, const struct verified_file *file,
                        const struct store_attributes *attributes, uint64_t now_ms);
bool verified_cache_has(struct verified_cache *cache, const struct verified_file *file,
                        uint64_t now_ms) MUST_CHECK;
/* True where it is there, and so are its attributes: sets what an answer needs of them, MD5, size
 * and Content-Type. The others are as if there were none. */
bool verified_cache_attributes(struct verified_cache *cache, const struct verified_file *file,
                               struct store_attributes *attributes) MUST_CHECK;
/* Adds the attributes to an entry that was made without; it does not hold for longer by that. */
void verified_cache_describe(struct verified_cache *cache, const struct verified_file *file,
                             const struct store_attributes *attributes);
/* It has to be verified again: its bytes have left the page cache. */
void verified_cache_remove(struct verified_cache *cache, const struct verified_file *file);

#endif
