/*
 * This file implements a blocked Bloom filter (Putze, Sanders and Singler, "Cache-, Hash- and
 * Space-Efficient Bloom Filters", 2007). A block is one 64-byte cache line. Each key maps to one
 * block, and to one bit in each of the block's eight words. A lookup therefore costs one CPU cache
 * miss, compared with about a dozen in LevelDB.
 *
 * Bits are set atomically and never cleared, so no lock is needed. A writer sets a key's bits
 * before it writes the key, so any thread that has learned of the write also sees the bits.
 */
#include "master/index/key_filter.h"

#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/table.h"
#include "common/format/version.h"

enum { WORDS = 8 }; /* The number of words in a block. */

enum state { KEY_FILTER_FILLING, KEY_FILTER_COMPLETE, KEY_FILTER_DISABLED };

struct block {
    _Atomic uint64_t words[WORDS];
};

struct key_filter {
    struct block *blocks;
    uint64_t count;
    uint64_t seed; /* Random, so that clients cannot choose keys that collide. */
    _Atomic enum state state;
};

struct key_filter *key_filter_new(size_t bytes)
{
    struct key_filter *key_filter = calloc(1, sizeof *key_filter);
    if (!key_filter)
        return NULL;
    key_filter->count = bytes / sizeof(struct block) + 1;
    key_filter->seed = hash_seed();
    key_filter->blocks = pages_map(key_filter->count * sizeof(struct block));
    if (key_filter->blocks)
        return key_filter;
    free(key_filter);
    return NULL;
}

void key_filter_free(struct key_filter *key_filter)
{
    if (!key_filter)
        return;
    pages_unmap(key_filter->blocks, key_filter->count * sizeof(struct block));
    free(key_filter);
}

static struct block *block_of(const struct key_filter *key_filter, uint64_t hash)
{
    return &key_filter->blocks[(hash >> 32) * key_filter->count >> 32];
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

static void add(struct key_filter *key_filter, const char *key, size_t len)
{
    uint64_t hash = hash_bytes(key_filter->seed, key, len);
    struct block *block = block_of(key_filter, hash);
    uint64_t choice = choice_of(hash);
    for (unsigned i = 0; i < WORDS; i++)
        (void)atomic_fetch_or_explicit(&block->words[i], bit_of(choice, i), memory_order_release);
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

bool key_filter_lacks(const struct key_filter *key_filter, const char *key, size_t len)
{
    if (atomic_load_explicit(&key_filter->state, memory_order_acquire) != KEY_FILTER_COMPLETE)
        return false;
    uint64_t hash = hash_bytes(key_filter->seed, key, len);
    const struct block *block = block_of(key_filter, hash);
    uint64_t choice = choice_of(hash);
    uint64_t missing = 0;
    for (unsigned i = 0; i < WORDS; i++)
        missing |=
            bit_of(choice, i) & ~atomic_load_explicit(&block->words[i], memory_order_acquire);
    return missing != 0;
}

bool key_filter_lacks_history(const struct key_filter *key_filter, const struct key *key)
{
    char bytes[sizeof KEY_HISTORY + KEY_CAPACITY];
    memcpy(mempcpy(bytes, KEY_HISTORY, strlen(KEY_HISTORY)), key->bytes, key->len);
    return key_filter_lacks(key_filter, bytes, strlen(KEY_HISTORY) + key->len);
}
