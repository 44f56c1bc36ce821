/*
 * The verified cache remembers which objects were recently compared with their MD5, so that they
 * can be sent without being verified again. An entry for a large object (checksums.h) means only
 * that its checksum file belongs to it. Its blocks are still verified on every read.
 *
 * An entry is identified by the file's device, inode, size and ctime. Any change to the data or
 * attributes updates the ctime, so a changed file simply stops matching its entry. Entries expire
 * after a minute, because a disk can lose data without changing the ctime. The cache has a fixed
 * size, and an evicted object is just verified again.
 *
 * All functions may be called on any thread, and wait only for other threads' lookups. `now_ms` is
 * the current value of loop_now_ms().
 *
 * Before Linux 6.13, the ctime advances in steps of about 4 ms. If another program changes a small
 * object within 4 ms of its PUT, the file can look unchanged, and reads do not verify it for a
 * minute.
 */
#pragma once

#include <stdint.h>

#include "volume/objects/store.h"

/* The number of entries, and their lifetime in milliseconds. */
enum { VERIFIED_CACHE_ENTRIES = 64 * 1024, VERIFIED_CACHE_MS = 60 * 1000 };

struct verified_cache;

/* Creates a cache, which takes about 10 MiB. */
[[nodiscard]] struct verified_cache *verified_cache_new(void);
void verified_cache_free(struct verified_cache *cache);

/* Records that the file matches its MD5. `object` has the file's current attributes and headers,
 * or is NULL if the caller does not have them. Does nothing if file->inode is 0. */
void verified_cache_add(struct verified_cache *cache, const struct verified_file *file,
                        const struct store_object *object, uint64_t now_ms);
/* Returns true if the file, in its current state, was verified recently. */
[[nodiscard]] bool verified_cache_has(struct verified_cache *cache,
                                      const struct verified_file *file, uint64_t now_ms);
/* Returns true if the cache has both the file and its attributes. In that case it fills in the MD5,
 * size, Content-Type and stored headers, which are all that a response needs. The other attributes
 * are not cached. */
[[nodiscard]] bool verified_cache_attributes(struct verified_cache *cache,
                                             const struct verified_file *file,
                                             struct store_object *object);
/* Adds the attributes to an entry that was created without them. This does not extend the entry's
 * lifetime. */
void verified_cache_describe(struct verified_cache *cache, const struct verified_file *file,
                             const struct store_object *object);
/* Removes the file's entry. Call this when the file's data has left the page cache, because the
 * data will then be read from the disk again and must be verified again. */
void verified_cache_remove(struct verified_cache *cache, const struct verified_file *file);
