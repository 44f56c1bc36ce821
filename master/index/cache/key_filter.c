/*
 * This file implements a blocked Bloom filter (Putze, Sanders and Singler, "Cache-, Hash- and
 * Space-Efficient Bloom Filters", 2007). A block is one 64-byte cache line. Each key maps to one
 * block, and to one bit in each of the block's eight words. A lookup therefore costs one CPU cache
 * miss, compared with about a dozen in LevelDB.
 *
 * The filter has two parts, so that it needs no estimate of the number of keys. Keys go to a small
 * part, a quarter of the memory, until that is full, and then to the large part. The kernel does
 * not allocate the large part's pages before then.
 *
 * Bits are set atomically and never cleared, so no lock is needed. A writer sets a key's bits
 * before it writes the key, so any thread that has learned of the write also sees the bits.
 */
#include "master/index/cache/key_filter.h"

#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/log.h"
#include "common/base/table.h"
#include "common/format/objects/version.h"

enum { WORDS = 8 }; /* The number of words in a block. */

/* A part is full when this many sixteenths of its bits are set. The small part then lets 0.5% of
 * the missing keys pass. The large part lets 60% pass, which is hardly worth the lookup. */
enum { SMALL_FULL = 8, LARGE_FULL = 15 };

enum state { KEY_FILTER_FILLING, KEY_FILTER_COMPLETE, KEY_FILTER_DISABLED };

struct block {
    _Atomic uint64_t words[WORDS];
};

struct part {
    struct block *blocks;
    uint64_t count;
    _Atomic uint64_t bits_set;
};

struct key_filter {
    uint64_t seed; /* Random, so that clients cannot choose keys that collide. */
    _Atomic enum state state;
    _Atomic bool grown; /* New keys go to `large`. */
    struct part small, large;
};

static size_t mapped_bytes(const struct key_filter *key_filter)
{
    return (key_filter->small.count + key_filter->large.count) * sizeof(struct block);
}

struct key_filter *key_filter_new(size_t bytes)
{
    struct key_filter *key_filter = xcalloc(1, sizeof *key_filter);

    uint64_t blocks = bytes / sizeof(struct block);
    key_filter->small.count = blocks / 4 + 1;
    key_filter->large.count = blocks - blocks / 4 + 1;
    key_filter->seed = hash_seed();

    key_filter->small.blocks = pages_map(mapped_bytes(key_filter));
    if (!key_filter->small.blocks) {
        free(key_filter);
        return NULL;
    }
    key_filter->large.blocks = key_filter->small.blocks + key_filter->small.count;
    return key_filter;
}

void key_filter_free(struct key_filter *key_filter)
{
    if (!key_filter)
        return;
    pages_unmap(key_filter->small.blocks, mapped_bytes(key_filter));
    free(key_filter);
}

/* Returns the key's block. The multiplication scales the upper half of the hash to the number of
 * blocks. */
static struct block *block_of(const struct part *part, uint64_t hash)
{
    return &part->blocks[(hash >> 32) * part->count >> 32];
}

/* Returns eight 6-bit numbers, which select one bit in each word. They are derived from the lower
 * half of the hash, because the upper half selects the block. */
static uint64_t choice_of(uint64_t hash)
{
    return (hash & UINT32_MAX) * 0x9e3779b97f4a7c15 >> 16;
}

static uint64_t bit_of(uint64_t choice, unsigned word)
{
    return UINT64_C(1) << (choice >> 6 * word & 63);
}

static bool part_lacks(const struct part *part, uint64_t hash)
{
    const struct block *block = block_of(part, hash);
    uint64_t choice = choice_of(hash);
    uint64_t missing = 0;
    for (unsigned i = 0; i < WORDS; i++)
        missing |=
            bit_of(choice, i) & ~atomic_load_explicit(&block->words[i], memory_order_acquire);
    return missing != 0;
}

/* Sets the key's bits. Returns how many sixteenths of the part's bits are set afterwards. */
static uint64_t part_add(struct part *part, uint64_t hash)
{
    struct block *block = block_of(part, hash);
    uint64_t choice = choice_of(hash);
    uint64_t added = 0;
    for (unsigned i = 0; i < WORDS; i++) {
        uint64_t bit = bit_of(choice, i);
        added += !(atomic_load_explicit(&block->words[i], memory_order_relaxed) & bit);
        (void)atomic_fetch_or_explicit(&block->words[i], bit, memory_order_release);
    }

    uint64_t set = atomic_fetch_add_explicit(&part->bits_set, added, memory_order_relaxed) + added;
    return 16 * set / (part->count * WORDS * 64);
}

/* Adds a key to the small part until that is full, and then to the large part. The filter is
 * disabled once the large part is full too. */
static void add(struct key_filter *key_filter, const char *key, size_t len)
{
    if (key_filter_is_disabled(key_filter))
        return;

    uint64_t hash = hash_bytes(key_filter->seed, key, len);
    if (!key_filter->grown) {
        if (part_add(&key_filter->small, hash) >= SMALL_FULL)
            key_filter->grown = true;
        return;
    }

    if (!part_lacks(&key_filter->small, hash))
        return;
    if (part_add(&key_filter->large, hash) < LARGE_FULL)
        return;

    enum state previous = atomic_exchange(&key_filter->state, KEY_FILTER_DISABLED);
    if (previous != KEY_FILTER_DISABLED)
        log_event(LOG_INFO, "index",
                  "event=key-filter-full advice=\"requests for missing keys take a little longer "
                  "without the key filter; a larger --cache makes it hold more keys\"");
}

/* A history key is also added without its tail, which records that its object has a history. */
void key_filter_add(struct key_filter *key_filter, const char *key, size_t len)
{
    struct version_parts parts;
    add(key_filter, key, len);
    if (version_key_split(key, len, &parts))
        add(key_filter, key, strlen(KEY_HISTORY) + parts.len);
}

void key_filter_complete(struct key_filter *key_filter)
{
    enum state filling = KEY_FILTER_FILLING;
    (void)atomic_compare_exchange_strong(&key_filter->state, &filling, KEY_FILTER_COMPLETE);
}

void key_filter_disable(struct key_filter *key_filter)
{
    atomic_store(&key_filter->state, KEY_FILTER_DISABLED);
}

bool key_filter_is_disabled(const struct key_filter *key_filter)
{
    return atomic_load(&key_filter->state) == KEY_FILTER_DISABLED;
}

bool key_filter_lacks(const struct key_filter *key_filter, const char *key, size_t len)
{
    if (atomic_load_explicit(&key_filter->state, memory_order_acquire) != KEY_FILTER_COMPLETE)
        return false;

    uint64_t hash = hash_bytes(key_filter->seed, key, len);
    return part_lacks(&key_filter->small, hash) &&
           (!key_filter->grown || part_lacks(&key_filter->large, hash));
}

bool key_filter_lacks_history(const struct key_filter *key_filter, const struct key *key)
{
    char bytes[sizeof KEY_HISTORY + KEY_CAPACITY];
    memcpy(mempcpy(bytes, KEY_HISTORY, strlen(KEY_HISTORY)), key->bytes, key->len);
    return key_filter_lacks(key_filter, bytes, strlen(KEY_HISTORY) + key->len);
}
