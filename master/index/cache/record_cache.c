/*
 * This file implements the record cache (record_cache.h). The cache is divided into shards, which
 * are unrelated to the shards of a store. Each shard is a hash table with its own lock, which is
 * held only to search for or copy one small entry.
 *
 * Eviction uses the CLOCK algorithm, adapted to entries of variable size. A shard's entries are
 * stored back to back, with one gap, and a new entry goes at the start of the gap. If the gap is
 * too small, it is extended over the entries that follow it. Such an entry is evicted, unless it
 * was used since the gap last passed; in that case it is moved to before the gap. The gap thus
 * cycles through the shard's memory. There is no allocation and no fragmentation.
 *
 * Replica locations are interned (intern.h). A 17-byte key with three replicas takes 64 bytes,
 * compared with more than 112 in LevelDB's block cache. Metadata adds 17 bytes and its headers.
 *
 * A logical clock advances with each change, and each shard records the time of its last change. A
 * record that was read before that time is not cached. There are many shards, so that one write
 * affects few readers.
 */
#include "master/index/cache/record_cache.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/lock.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/name.h"
#include "master/index/cache/intern.h"

enum {
    SHARDS = 1024, /* Must be a power of two. */
    UNIT = 8,      /* The alignment of entries. */
    /* The most entries moved for one insertion, which takes about 10 microseconds. */
    MOVES_MAX = 100,
    BYTES_MIN = 2 * 1024 * 1024,
    /* Metadata is cached only if the whole entry then takes at most this many bytes, and at most a
     * quarter of its shard. S3 allows 2 KiB of user metadata. */
    ENTRY_MAX = 4096
};

/* Entries are addressed by 32-bit handles, which limits the size of a shard. */
static const size_t BYTES_MAX = (size_t)UINT32_MAX * SHARDS;

/* The layout of entry.bits. NAMING is the mask for the enum naming. */
enum {
    NAMING = 7,
    UNLINKED = 8, /* The record is KEY_UNLINKED. The only other state with a version is KEY_LIVE. */
    HAS_MD5 = 16,
    HAS_GENERATION = 32,
    USED = 64, /* The entry was read since the gap last passed it. */
    GONE = 128 /* The entry was removed, but its bytes have not been reclaimed. */
};

struct entry {
    uint64_t memo; /* See struct record_cache_ticket. */
    uint32_t next; /* The handle of the next entry in the bucket. */
    uint32_t hash; /* The upper half of the key's hash. */
    uint16_t size; /* The size of the entire entry, in bytes. */
    uint16_t key_len;
    uint8_t location_count : 7;
    bool has_meta : 1;
    uint8_t bits;
    unsigned char dirs[2]; /* The result of name_dirs() for the key. */
    /* The key, the generation and MD5 if present, and the interned locations. With `has_meta`, the
     * size, the time and the NUL-terminated headers follow. */
    char bytes[];
};

/* A buffer in which an entry is built before it is inserted. */
union draft {
    struct entry entry;
    char bytes[ENTRY_MAX];
};

/* The size of the largest entry without metadata. */
enum {
    RECORD_MAX = sizeof(struct entry) + KEY_CAPACITY + sizeof(uint64_t) + MD5_SIZE +
                 RECORD_REPLICAS_MAX * sizeof(uint16_t) + UNIT
};

static_assert(BYTES_MIN / SHARDS - BYTES_MIN / SHARDS / 8 >= RECORD_MAX &&
                  sizeof(union draft) >= RECORD_MAX,
              "the smallest shard and a draft must have space for any record");
static_assert(RECORD_REPLICAS_MAX < 1 << 7, "entry.location_count has seven bits");

struct shard {
    pthread_mutex_t lock; /* Protects all members except next_changing. */
    char *memory;         /* The entries. The size is shard_bytes. */
    uint32_t *buckets;    /* The handle of the first entry in each bucket. */
    size_t gap, gap_end;  /* The offsets at which the gap starts and ends. */
    /* The end of the entries after the gap. If there are none, this and gap_end equal
     * shard_bytes. */
    size_t end;
    bool changing;    /* A change to one of the shard's keys is in progress. */
    uint64_t changed; /* The logical time of the last change. */
    uint64_t hits, misses, keys;
    struct shard *next_changing; /* Used only by the thread that changes the index. */
};

struct record_cache {
    size_t shard_bytes;  /* The space for entries in each shard. */
    size_t bucket_count; /* The number of buckets per shard, a power of two. */
    uint64_t seed;       /* Random, so that clients cannot choose keys that collide. */
    _Atomic uint64_t clock;
    struct intern *locations;
    char *memory; /* The entries of all shards, followed by their buckets. */
    struct shard *changing;
    struct shard shards[SHARDS];
};

/* The result of looking up a key. The key's shard is locked. */
struct lookup {
    struct shard *shard;
    uint32_t hash;
    uint32_t *link; /* Points to the entry's handle, or to the 0 that ends the bucket. */
};

/* --- A shard's memory. These functions run with the shard locked. --- */

/* Returns the entry for a handle. A handle is offset / UNIT + 1, so that 0 can mean none. */
static struct entry *entry_of(const struct shard *shard, uint32_t handle)
{
    return (struct entry *)(void *)(shard->memory + (size_t)(handle - 1) * UNIT);
}

/* Returns the link that holds the handle of the key's entry, or the 0 that ends its bucket. */
static uint32_t *find(const struct record_cache *cache, const struct shard *shard, uint32_t hash,
                      const char *key, size_t len)
{
    uint32_t *link = &shard->buckets[hash & (cache->bucket_count - 1)];
    while (*link) {
        struct entry *entry = entry_of(shard, *link);
        if (entry->hash == hash && entry->key_len == len && memcmp(entry->bytes, key, len) == 0)
            break;
        link = &entry->next;
    }
    return link;
}

static struct lookup lock_and_find(struct record_cache *cache, const char *key, size_t len)
{
    /* One half of the hash selects the shard, and the other half the bucket. */
    uint64_t hash = hash_bytes(cache->seed, key, len);
    struct lookup lookup = {.shard = &cache->shards[hash % SHARDS], .hash = (uint32_t)(hash >> 32)};
    (void)pthread_mutex_lock(&lookup.shard->lock);
    lookup.link = find(cache, lookup.shard, lookup.hash, key, len);
    return lookup;
}

/* Removes an entry from its bucket. Its bytes are reclaimed when the gap reaches them. */
static void drop(struct shard *shard, uint32_t *link)
{
    struct entry *entry = entry_of(shard, *link);
    *link = entry->next;
    entry->bits |= GONE;
    shard->keys--;
}

/* Evicts the first entry after the gap, or moves it to before the gap. Returns true if the entry
 * was moved. */
static bool advance_gap(const struct record_cache *cache, struct shard *shard, bool may_move)
{
    struct entry *entry = (struct entry *)(void *)(shard->memory + shard->gap_end);
    size_t size = entry->size;
    bool present = !(entry->bits & GONE);
    bool moves = present && may_move && entry->bits & USED;
    uint32_t *link = present ? find(cache, shard, entry->hash, entry->bytes, entry->key_len) : NULL;

    if (moves) {
        entry->bits &= (uint8_t)~USED;
        *link = (uint32_t)(shard->gap / UNIT) + 1;
        memmove(shard->memory + shard->gap, entry, size);
        shard->gap += size;
    } else if (present) {
        drop(shard, link);
    }

    shard->gap_end += size;
    if (shard->gap_end == shard->end) /* The rest of the shard is free. */
        shard->gap_end = shard->end = cache->shard_bytes;
    return moves;
}

/* Widens the gap until the draft fits, and stores the draft at the start of the gap. */
static void insert(const struct record_cache *cache, const struct lookup *lookup,
                   union draft *draft)
{
    struct shard *shard = lookup->shard;
    unsigned moves = 0;
    while (shard->gap_end - shard->gap < draft->entry.size) {
        if (shard->gap_end == cache->shard_bytes) { /* Wrap around to the start. */
            shard->end = shard->gap;
            shard->gap = shard->gap_end = 0;
        }
        moves += advance_gap(cache, shard, moves < MOVES_MAX);
    }

    uint32_t *bucket = &shard->buckets[lookup->hash & (cache->bucket_count - 1)];
    draft->entry.hash = lookup->hash;
    draft->entry.next = *bucket;
    *bucket = (uint32_t)(shard->gap / UNIT) + 1;
    memcpy(shard->memory + shard->gap, draft, draft->entry.size);
    shard->gap += draft->entry.size;
    shard->keys++;
}

/* --- Encoding entries --- */

/* Appends the metadata at `at`, unless the entry would become too large (see ENTRY_MAX). Returns
 * the end of the entry. */
static char *write_meta(const struct record_cache *cache, union draft *draft, char *at,
                        const struct meta *meta)
{
    size_t max = cache->shard_bytes / 4 < ENTRY_MAX ? cache->shard_bytes / 4 : ENTRY_MAX;
    size_t headers = strlen(meta->headers) + 1;
    if ((size_t)(at - draft->bytes) + sizeof meta->stored_size + sizeof meta->time_ms + headers >
        max)
        return at;

    draft->entry.has_meta = true;
    at = mempcpy(at, &meta->stored_size, sizeof meta->stored_size);
    at = mempcpy(at, &meta->time_ms, sizeof meta->time_ms);
    return mempcpy(at, meta->headers, headers);
}

/* Builds an entry. Returns false if a location cannot be interned or name_dirs() fails. */
static bool write_entry(const struct record_cache *cache, union draft *draft, const struct key *key,
                        const struct record_view *view, const struct meta *meta, uint64_t memo)
{
    struct entry *entry = &draft->entry;
    *entry = (struct entry){
        .memo = memo,
        .key_len = (uint16_t)key->len,
        .bits = (uint8_t)((int)view->naming | (view->state == KEY_UNLINKED ? UNLINKED : 0) |
                          (view->md5[0] ? HAS_MD5 : 0) | (view->generation ? HAS_GENERATION : 0)),
        .location_count = view->location_count & 0x7f};
    if (view->has_dirs)
        memcpy(entry->dirs, view->dirs, sizeof entry->dirs);
    else if (name_dirs(key, entry->dirs))
        return false;

    char *at = mempcpy(draft->bytes + offsetof(struct entry, bytes), key->bytes, key->len);
    if (view->generation)
        at = mempcpy(at, &view->generation, sizeof view->generation);
    for (const char *hex = view->md5; *hex; hex += 2)
        *at++ = (char)((unsigned)hex_value(hex[0]) << 4 | (unsigned)hex_value(hex[1]));

    for (size_t i = 0; i < view->location_count; i++) {
        uint16_t number = intern_number(cache->locations, view->locations[i]);
        if (!number)
            return false;
        at = mempcpy(at, &number, sizeof number);
    }

    if (meta)
        at = write_meta(cache, draft, at, meta);
    entry->size = (uint16_t)(((size_t)(at - draft->bytes) + UNIT - 1) / UNIT * UNIT);
    return true;
}

/* Fills in `view` from an entry. Returns the position of the metadata, or NULL if there is none. */
static const char *read_entry(const struct entry *entry, const struct intern *locations,
                              struct record_view *view)
{
    const char *at = entry->bytes + entry->key_len;
    view->state = entry->bits & UNLINKED ? KEY_UNLINKED : KEY_LIVE;
    view->naming = (enum naming)(entry->bits & NAMING);
    view->has_dirs = true;
    memcpy(view->dirs, entry->dirs, sizeof view->dirs);

    view->generation = 0;
    view->md5[0] = 0;
    if (entry->bits & HAS_GENERATION) {
        memcpy(&view->generation, at, sizeof view->generation);
        at += sizeof view->generation;
    }
    if (entry->bits & HAS_MD5) {
        md5_hex((const unsigned char *)at, view->md5);
        at += MD5_SIZE;
    }

    view->location_count = entry->location_count;
    for (size_t i = 0; i < entry->location_count; i++) {
        uint16_t number;
        memcpy(&number, at + i * sizeof number, sizeof number);
        view->locations[i] = intern_text(locations, number);
        view->labels[i] = REPLICA_LABEL;
    }
    return entry->has_meta ? at + entry->location_count * sizeof(uint16_t) : NULL;
}

/* Reads the metadata at `at`, and copies its headers to `text`. */
static void read_meta(const char *at, struct buf *text, struct meta *meta)
{
    memcpy(&meta->stored_size, at, sizeof meta->stored_size);
    at += sizeof meta->stored_size;
    memcpy(&meta->time_ms, at, sizeof meta->time_ms);
    buf_clear(text);
    buf_adds(text, at + sizeof meta->time_ms);
    meta->headers = buf_text(text);
}

/* --- Lookups and insertions --- */

uint64_t record_cache_now(const struct record_cache *cache)
{
    return atomic_load(&cache->clock);
}

bool record_cache_find_object(struct record_cache *cache, const struct key *key,
                              struct record_view *view, struct buf *text, struct meta *meta,
                              struct record_cache_ticket *ticket)
{
    bool has_meta = false;
    *ticket = (struct record_cache_ticket){.time = record_cache_now(cache)};

    struct lookup lookup = lock_and_find(cache, key->bytes, key->len);
    if (*lookup.link) {
        struct entry *entry = entry_of(lookup.shard, *lookup.link);
        entry->bits |= USED;
        ticket->found = true;
        ticket->memo = entry->memo;
        const char *at = read_entry(entry, cache->locations, view);
        has_meta = meta && at;
        if (has_meta)
            read_meta(at, text, meta);
        lookup.shard->hits++;
    } else {
        lookup.shard->misses++;
    }
    (void)pthread_mutex_unlock(&lookup.shard->lock);
    return has_meta;
}

bool record_cache_find(struct record_cache *cache, const struct key *key, struct record_view *view,
                       struct record_cache_ticket *ticket)
{
    bool has_meta = record_cache_find_object(cache, key, view, NULL, NULL, ticket);
    return has_meta || ticket->found;
}

bool record_cache_has(struct record_cache *cache, const struct key *key, bool with_meta)
{
    struct lookup lookup = lock_and_find(cache, key->bytes, key->len);
    bool has = *lookup.link && (!with_meta || entry_of(lookup.shard, *lookup.link)->has_meta);
    (void)pthread_mutex_unlock(&lookup.shard->lock);
    return has;
}

void record_cache_put_object(struct record_cache *cache, const struct key *key,
                             const struct record_view *view, const struct meta *meta,
                             const struct record_cache_ticket *ticket)
{
    union draft draft;
    /* A coded object is large, so reading its record from LevelDB adds little to a download. */
    if (form_has_fragments(view->labels, view->location_count))
        return;
    if (!write_entry(cache, &draft, key, view, meta, ticket->memo))
        return;

    struct lookup lookup = lock_and_find(cache, key->bytes, key->len);
    if (!lookup.shard->changing && lookup.shard->changed <= ticket->time) {
        struct entry *old = *lookup.link ? entry_of(lookup.shard, *lookup.link) : NULL;

        /* An existing entry is replaced only if the new one adds the metadata. */
        if (old && (old->has_meta || !draft.entry.has_meta)) {
            old->memo = ticket->memo;
        } else {
            if (old)
                drop(lookup.shard, lookup.link);
            insert(cache, &lookup, &draft);
        }
    }
    (void)pthread_mutex_unlock(&lookup.shard->lock);
}

void record_cache_put(struct record_cache *cache, const struct key *key,
                      const struct record_view *view, const struct record_cache_ticket *ticket)
{
    record_cache_put_object(cache, key, view, NULL, ticket);
}

/* --- Invalidation --- */

/* Records the time of a change. The caller must hold the shard's lock, so that the shard's time
 * never goes backwards. */
static void note_change(struct record_cache *cache, struct shard *shard)
{
    shard->changed = atomic_fetch_add(&cache->clock, 1) + 1;
}

void record_cache_changing(struct record_cache *cache, const char *key, size_t len)
{
    struct lookup lookup = lock_and_find(cache, key, len);
    if (!lookup.shard->changing) {
        lookup.shard->changing = true;
        lookup.shard->next_changing = cache->changing;
        cache->changing = lookup.shard;
    }
    if (*lookup.link)
        drop(lookup.shard, lookup.link);
    (void)pthread_mutex_unlock(&lookup.shard->lock);
}

void record_cache_changed(struct record_cache *cache)
{
    for (struct shard *shard; (shard = cache->changing);) {
        cache->changing = shard->next_changing;
        SCOPED_LOCK(&shard->lock);
        shard->changing = false;
        note_change(cache, shard);
    }
}

/* Removes all entries. The caller must hold the shard's lock. */
static void empty(const struct record_cache *cache, struct shard *shard)
{
    if (shard->keys) /* Avoid touching pages that the kernel has not allocated yet. */
        memset(shard->buckets, 0, cache->bucket_count * sizeof *shard->buckets);
    shard->gap = shard->keys = 0;
    shard->gap_end = shard->end = cache->shard_bytes;
}

/* A shard that has a change in progress keeps its `changing` flag. */
void record_cache_clear(struct record_cache *cache)
{
    for (size_t i = 0; i < SHARDS; i++) {
        struct shard *shard = &cache->shards[i];
        SCOPED_LOCK(&shard->lock);
        empty(cache, shard);
        note_change(cache, shard);
    }
}

void record_cache_counters(struct record_cache *cache, uint64_t *hits, uint64_t *misses,
                           uint64_t *keys)
{
    *hits = *misses = *keys = 0;
    for (size_t i = 0; i < SHARDS; i++) {
        struct shard *shard = &cache->shards[i];
        SCOPED_LOCK(&shard->lock);
        *hits += shard->hits;
        *misses += shard->misses;
        *keys += shard->keys;
    }
}

/* --- Creating and freeing --- */

static size_t memory_size(const struct record_cache *cache)
{
    return SHARDS * (cache->shard_bytes + cache->bucket_count * sizeof(uint32_t));
}

/* The buckets take at most an eighth of the memory, and the entries take the rest. */
struct record_cache *record_cache_new(size_t bytes)
{
    struct record_cache *cache = xcalloc(1, sizeof *cache);

    if (bytes < BYTES_MIN)
        bytes = BYTES_MIN;
    if (bytes > BYTES_MAX)
        bytes = BYTES_MAX;
    size_t each = bytes / SHARDS;
    cache->bucket_count = 1;
    while (2 * cache->bucket_count * sizeof(uint32_t) <= each / 8)
        cache->bucket_count *= 2;
    cache->shard_bytes = (each - cache->bucket_count * sizeof(uint32_t)) / UNIT * UNIT;

    cache->seed = hash_seed();
    cache->memory = pages_map(memory_size(cache));
    cache->locations = intern_new();

    for (size_t i = 0; i < SHARDS; i++) {
        struct shard *shard = &cache->shards[i];
        (void)pthread_mutex_init(&shard->lock, NULL);
        shard->memory = cache->memory + i * cache->shard_bytes;
        shard->buckets = (uint32_t *)(void *)(cache->memory + SHARDS * cache->shard_bytes) +
                         i * cache->bucket_count;
        empty(cache, shard);
    }

    if (!cache->memory) {
        record_cache_free(cache);
        return NULL;
    }
    return cache;
}

void record_cache_free(struct record_cache *cache)
{
    if (!cache)
        return;

    for (size_t i = 0; i < SHARDS; i++)
        (void)pthread_mutex_destroy(&cache->shards[i].lock);
    pages_unmap(cache->memory, memory_size(cache));
    intern_free(cache->locations);
    free(cache);
}
