/*
 * The record cache keeps the records of recently read keys in memory, so that a GET need not read
 * LevelDB or parse a record. Its size is fixed. Missing keys are not cached, because the key filter
 * (key_filter.h) handles them. If an object's metadata has been read too, and is not unusually
 * long, it is kept with the record.
 *
 * The cache never returns an outdated record, provided that a writer follows these steps:
 *
 * 1. Call record_cache_changing() for each key whose record or metadata will change. This evicts
 *    the key and keeps it from being cached.
 * 2. Change the index.
 * 3. Call record_cache_changed(), and only then report the change to clients.
 *
 * During the change, all readers therefore use the index. Each reader carries a ticket that records
 * when its read began. If that was before step 3, the cache refuses to store what it read.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/format/objects/key.h"
#include "common/format/objects/record.h"

struct buf;
struct meta;
struct record_cache;

/* State that a reader carries from record_cache_find() to record_cache_put(). */
struct record_cache_ticket {
    uint64_t time; /* The value of record_cache_now() before the index was read. */
    /* A value to cache with the record, or 0. A GET uses it to remember whether the key's replicas
     * are on the right volumes, which is costly to compute; see volumes_lookup(). */
    uint64_t memo;
    bool found; /* The key was found in the cache. */
};

/* Creates a cache of the given size, but at least 2 MiB. Returns NULL if out of memory. */
[[nodiscard]] struct record_cache *record_cache_new(size_t bytes);
/* Frees the cache, which may be NULL. */
void record_cache_free(struct record_cache *record_cache);

/* Looks up a key. On a hit, fills `view`, whose strings live as long as the cache, and returns
 * true. Always fills `ticket`. Thread-safe. */
[[nodiscard]] bool record_cache_find(struct record_cache *record_cache, const struct key *key,
                                     struct record_view *view, struct record_cache_ticket *ticket);

/* Works like record_cache_find(), but returns true only if it has also filled `meta`, which points
 * into `text`. ticket->found says whether `view` has been filled. */
[[nodiscard]] bool record_cache_find_object(struct record_cache *record_cache,
                                            const struct key *key, struct record_view *view,
                                            struct buf *text, struct meta *meta,
                                            struct record_cache_ticket *ticket);

/* Returns whether the key's record is cached, and its metadata too if `with_meta` is set. This
 * counts as neither a hit nor a miss. Thread-safe. */
[[nodiscard]] bool record_cache_has(struct record_cache *record_cache, const struct key *key,
                                    bool with_meta);

/* Returns the logical time for a ticket. This is for callers that read many records from the index
 * at once. Thread-safe. */
[[nodiscard]] uint64_t record_cache_now(const struct record_cache *record_cache);

/* Caches a record that was read from the index after ticket->time, together with ticket->memo. If
 * the key is already cached, only updates its memo. Does nothing if the key may have changed since
 * that time. Thread-safe. */
void record_cache_put(struct record_cache *record_cache, const struct key *key,
                      const struct record_view *view, const struct record_cache_ticket *ticket);

/* Works like record_cache_put(), but also caches the metadata, unless it is NULL or too long. */
void record_cache_put_object(struct record_cache *record_cache, const struct key *key,
                             const struct record_view *view, const struct meta *meta,
                             const struct record_cache_ticket *ticket);

/* These functions are steps 1 and 3 above. Only one thread at a time may use them.
 * record_cache_changed() ends the changes of all keys that were announced since its last call. */
void record_cache_changing(struct record_cache *record_cache, const char *key, size_t len);
void record_cache_changed(struct record_cache *record_cache);
/* Empties the cache and invalidates all tickets. When the database is reopened or replaced, call
 * this before readers can see the new one. Thread-safe. */
void record_cache_clear(struct record_cache *record_cache);

/* Reports the numbers of hits, misses and cached keys. Thread-safe. */
void record_cache_counters(struct record_cache *record_cache, uint64_t *hits, uint64_t *misses,
                           uint64_t *keys);
