/* Keeps each source's waits in a hash table (slow_sources.h). If two sources share a slot, the
 * newer entry replaces the older entry. */
#include "common/gather/slow_sources.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/table.h"
#include "common/format/erasure/gather_plan.h"

enum {
    SLOTS = 1024,
    MEMORY_MS = 30000,
    FACTOR = 4, /* A source is much faster than another if its waits are this many times shorter. */
    LONG_WAIT_MS = 250,
    SHORT_WAIT_MS = LONG_WAIT_MS / FACTOR, /* Any shorter wait is ignored. */
    SLOW_STREAK = 2
};

struct waits {
    uint64_t hash;         /* Of the source's address. */
    uint64_t average_ms;   /* A moving average of the waits. */
    uint64_t last_ms;      /* When the last wait ended. */
    uint64_t last_long_ms; /* When the last long wait ended. */
    unsigned streak;       /* The number of long waits in a row. */
};

struct slow_sources {
    pthread_mutex_t lock;
    struct waits slots[SLOTS];
};

struct slow_sources *slow_sources_new(void)
{
    struct slow_sources *slow = xcalloc(1, sizeof *slow);
    slow->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    return slow;
}

void slow_sources_free(struct slow_sources *slow)
{
    if (slow)
        (void)pthread_mutex_destroy(&slow->lock);
    free(slow);
}

static uint64_t hash_of(const char *address)
{
    return hash_bytes(0, address, strlen(address));
}

static bool is_recent(const struct waits *waits, uint64_t hash, uint64_t now_ms)
{
    return waits->hash == hash && now_ms < waits->last_ms + MEMORY_MS;
}

void slow_sources_note_wait(struct slow_sources *slow, const char *address, uint64_t wait_ms,
                            uint64_t now_ms)
{
    if (wait_ms < SHORT_WAIT_MS)
        return;

    uint64_t hash = hash_of(address);
    struct waits *waits = &slow->slots[hash % SLOTS];
    SCOPED_LOCK(&slow->lock);
    if (!is_recent(waits, hash, now_ms))
        *waits = (struct waits){.hash = hash, .average_ms = wait_ms};
    waits->average_ms = (waits->average_ms + wait_ms) / 2;
    waits->last_ms = now_ms;

    /* Waits that overlap count once, because one delay of a disk affects all of its readers. */
    if (wait_ms >= LONG_WAIT_MS && now_ms >= waits->last_long_ms + LONG_WAIT_MS) {
        waits->last_long_ms = now_ms;
        waits->streak++;
    }
}

void slow_sources_note_response(struct slow_sources *slow, const char *address, uint64_t longest_ms)
{
    uint64_t hash = hash_of(address);
    struct waits *waits = &slow->slots[hash % SLOTS];
    SCOPED_LOCK(&slow->lock);
    if (waits->hash == hash && longest_ms < LONG_WAIT_MS)
        waits->streak = 0;
    if (waits->hash == hash && longest_ms < SHORT_WAIT_MS)
        waits->average_ms /= 2;
}

unsigned slow_sources_find(struct slow_sources *slow, const struct gather_plan *plan,
                           uint64_t now_ms)
{
    uint64_t average_ms[GATHER_SOURCES_MAX] = {};
    unsigned candidates = 0, found = 0;

    (void)pthread_mutex_lock(&slow->lock);
    for (size_t i = 0; i < plan->count; i++) {
        uint64_t hash = hash_of(plan->sources[i].address);
        const struct waits *waits = &slow->slots[hash % SLOTS];
        if (!is_recent(waits, hash, now_ms))
            continue;
        average_ms[i] = waits->average_ms;
        candidates |= (unsigned)(waits->streak >= SLOW_STREAK) << i;
    }
    (void)pthread_mutex_unlock(&slow->lock);

    for (; candidates; candidates &= candidates - 1) {
        size_t source = (size_t)__builtin_ctz(candidates), faster = 0;
        for (size_t i = 0; i < plan->count; i++)
            faster += average_ms[i] * FACTOR <= average_ms[source];

        /* A source is slow if at least K sources are much faster, and fewer than K are not. K
         * equally slow sources indicate a general load, under which the parity fragments seem fast
         * only because they are not being read. */
        if (faster >= plan->manifest.code.data && plan->count - faster < plan->manifest.code.data)
            found |= 1U << source;
    }
    return found;
}
