/* Keeps the failed attempts in a hash table with linear probing. See attempts.h. */
#include "master/repair/attempts.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/table.h"
#include "common/format/objects/key.h"

enum { SLOTS_MIN = 64, SLOTS_MAX = 1 << 21, PROBE_MS = 1000, PROBE_MAX_MS = 60000 };

/* The probes for one kind of failure. */
struct probes {
    /* When the next probe is due, and the pause that led to that time. */
    uint64_t due_ms, pause_ms;
    bool is_due; /* The current round may still begin a probe. */
    size_t seen; /* The number of waiting attempts that the current round has offered. */
    size_t next; /* The position among those whose turn it is. */
};

struct attempts {
    uint64_t seed;
    pthread_mutex_t lock;  /* Protects the members below. */
    struct attempt *slots; /* A free slot has the ID 0. */
    size_t capacity, count;
    uint32_t successes; /* The number of successful probes. It is part of all fingerprints. */

    /* There is one element for each enum attempt_result before ATTEMPT_PROGRESS, which are the
     * failures. */
    struct probes probes[ATTEMPT_PROGRESS];
};

/* Returns the ID of the key's purge or repair. It is never 0, which marks a free slot. */
static uint64_t id_of(const struct attempts *attempts, const struct key *key,
                      enum attempt_kind kind)
{
    return MAX(hash_bytes(attempts->seed, key->bytes, key->len) + kind, 1);
}

/* Returns the slot that has the ID, or the free slot where it belongs. */
static struct attempt *slot_of(struct attempt *slots, size_t capacity, uint64_t id)
{
    size_t i = id % capacity;
    while (slots[i].id && slots[i].id != id)
        i = (i + 1) % capacity;
    return &slots[i];
}

static struct attempt *find(const struct attempts *attempts, uint64_t id)
{
    struct attempt *slot =
        attempts->count ? slot_of(attempts->slots, attempts->capacity, id) : NULL;
    return slot && slot->id ? slot : NULL;
}

/* Moves the attempts to a new table. With `only_current`, those that the current round has not
 * offered are dropped. */
static void resize(struct attempts *attempts, size_t capacity, bool only_current)
{
    struct attempt *slots = xcalloc(capacity, sizeof *slots);

    attempts->count = 0;
    for (size_t i = 0; i < attempts->capacity; i++) {
        const struct attempt *attempt = &attempts->slots[i];
        if (attempt->id && (attempt->is_current || !only_current)) {
            *slot_of(slots, capacity, attempt->id) = *attempt;
            attempts->count++;
        }
    }

    free(attempts->slots);
    attempts->slots = slots;
    attempts->capacity = capacity;
}

/* Returns the slot for a new ID, or NULL if the table cannot grow. */
static struct attempt *add(struct attempts *attempts, uint64_t id)
{
    if (attempts->count >= attempts->capacity / 4 * 3) {
        if (attempts->capacity >= SLOTS_MAX)
            return NULL;
        resize(attempts, MAX(2 * attempts->capacity, SLOTS_MIN), false);
    }

    attempts->count++;
    return slot_of(attempts->slots, attempts->capacity, id);
}

/* Counts a waiting attempt, and returns true if it becomes the probe of this round. */
static bool takes_turn(struct probes *probes)
{
    bool is_next = probes->seen == probes->next;
    probes->seen++;
    if (!is_next || !probes->is_due)
        return false;

    probes->is_due = false;
    probes->next++;
    return true;
}

bool attempts_begin(struct attempts *attempts, const struct key *key, enum attempt_kind kind,
                    uint64_t fingerprint, struct attempt *attempt)
{
    uint64_t id = id_of(attempts, key, kind);

    SCOPED_LOCK(&attempts->lock);
    *attempt = (struct attempt){.id = id,
                                .fingerprint = (uint32_t)fingerprint + attempts->successes,
                                .successes = (uint8_t)attempts->successes,
                                .is_current = true};

    struct attempt *last = find(attempts, id);
    if (last) {
        last->is_current = true;
        attempt->failures = last->fingerprint == attempt->fingerprint ? last->failures : 0;
        if (attempt->failures == ATTEMPTS_MAX)
            attempt->is_probe = takes_turn(&attempts->probes[last->result]);

        /* Forget the corrupt files if a probe has succeeded since the last attempt. */
        bool is_news = last->successes != attempt->successes;
        attempt->corrupt_files = is_news ? 0 : last->corrupt_files;
    }

    return attempt->failures < ATTEMPTS_MAX || attempt->is_probe;
}

void attempts_end(struct attempts *attempts, struct attempt *attempt, enum attempt_result result,
                  uint64_t now)
{
    bool failed = result != ATTEMPT_PROGRESS;
    attempt->failures = failed ? (uint8_t)MIN(attempt->failures + 1, ATTEMPTS_MAX) : 0;
    attempt->result = (uint8_t)result;

    SCOPED_LOCK(&attempts->lock);

    /* A successful probe changes the fingerprints of all attempts, which ends every wait. */
    attempts->successes += attempt->is_probe && !failed;
    struct attempt *slot = find(attempts, attempt->id);
    if (failed && attempt->failures == ATTEMPTS_MAX) {
        /* The pause starts over for work that has only just begun to wait. */
        struct probes *probes = &attempts->probes[result];
        probes->pause_ms = attempt->is_probe ? MIN(2 * probes->pause_ms, PROBE_MAX_MS) : 0;
        probes->pause_ms = MAX(probes->pause_ms, PROBE_MS);
        probes->due_ms = now + probes->pause_ms;
    }

    if (!slot && failed)
        slot = add(attempts, attempt->id);
    if (slot)
        *slot = *attempt;
}

void attempts_begin_round(struct attempts *attempts, uint64_t now)
{
    SCOPED_LOCK(&attempts->lock);
    for (size_t i = 0; i < ATTEMPT_PROGRESS; i++) {
        attempts->probes[i].is_due = now >= attempts->probes[i].due_ms;
        attempts->probes[i].seen = 0;
    }
}

/* Dropping the keys that were not offered means rebuilding the table. That is done only if they are
 * more than a quarter of its attempts. */
void attempts_end_round(struct attempts *attempts)
{
    size_t current = 0, capacity = SLOTS_MIN;

    SCOPED_LOCK(&attempts->lock);
    for (size_t i = 0; i < ATTEMPT_PROGRESS; i++) {
        struct probes *probes = &attempts->probes[i];
        probes->is_due = false;
        probes->next = probes->next < probes->seen ? probes->next : 0;
    }

    for (size_t i = 0; i < attempts->capacity; i++)
        current += attempts->slots[i].is_current;
    while (capacity / 4 * 3 < current)
        capacity *= 2;
    if (4 * current < 3 * attempts->count)
        resize(attempts, capacity, true);

    for (size_t i = 0; i < attempts->capacity; i++)
        attempts->slots[i].is_current = false;
}

void attempts_retry(struct attempts *attempts, const struct key *key)
{
    SCOPED_LOCK(&attempts->lock);
    struct attempt *last = find(attempts, id_of(attempts, key, ATTEMPT_REPAIR));
    if (last)
        last->failures = 0;
}

void attempts_clear(struct attempts *attempts)
{
    SCOPED_LOCK(&attempts->lock);
    free(attempts->slots);
    attempts->slots = NULL;
    attempts->capacity = attempts->count = 0;
}

struct attempts *attempts_new(void)
{
    struct attempts *attempts = xcalloc(1, sizeof *attempts);
    attempts->seed = hash_seed();
    (void)pthread_mutex_init(&attempts->lock, NULL);
    return attempts;
}

void attempts_free(struct attempts *attempts)
{
    if (!attempts)
        return;

    (void)pthread_mutex_destroy(&attempts->lock);
    free(attempts->slots);
    free(attempts);
}
