/*
 * This file implements key locks as entries in a hash table. They are not mutexes, because a
 * request holds its lock across many iterations of an event loop, and may release it on another
 * thread. No thread ever waits for a key lock, so there can be no deadlock.
 *
 * Only operations in progress hold locks, a few thousand at most, so the table has a fixed size.
 */
#include "master/index/keylock.h"

#include <assert.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/table.h"

enum { BUCKETS = 4096 };

/* A locked key. Its bucket owns the struct. */
struct held {
    struct held *next;
    bool background; /* The holder is background work, not a client's request. */
    bool wanted;     /* An edit has failed to get this lock. */
    bool is_deleted; /* See keylock_mark_deleted(). */
    size_t len;
    char bytes[];
};

struct keylock {
    uint64_t seed;
    bool (*closed)(const void *arg, const struct key *key); /* May be NULL. */
    const void *closed_arg;
    /* Protects the members below. Locking or releasing a key holds it for a few hundred
     * nanoseconds. */
    pthread_mutex_t lock;
    size_t count;
    struct held *buckets[BUCKETS];
};

struct keylock *keylock_new(void)
{
    struct keylock *locks = xcalloc(1, sizeof *locks);
    locks->seed = hash_seed();
    (void)pthread_mutex_init(&locks->lock, NULL);
    return locks;
}

void keylock_guard(struct keylock *locks, bool (*closed)(const void *arg, const struct key *key),
                   const void *arg)
{
    locks->closed = closed;
    locks->closed_arg = arg;
}

void keylock_free(struct keylock *locks)
{
    if (!locks)
        return;

    for (size_t i = 0; i < BUCKETS; i++)
        for (struct held *held; (held = locks->buckets[i]);) {
            locks->buckets[i] = held->next;
            free(held);
        }

    (void)pthread_mutex_destroy(&locks->lock);
    free(locks);
}

/* Locks the table. Returns the link that points to the key's entry, or the NULL link at the end of
 * its bucket. */
static struct held **lock_and_find(struct keylock *locks, const struct key *key)
{
    struct held **link = &locks->buckets[hash_bytes(locks->seed, key->bytes, key->len) % BUCKETS];
    (void)pthread_mutex_lock(&locks->lock);
    while (*link &&
           !((*link)->len == key->len && memcmp((*link)->bytes, key->bytes, key->len) == 0))
        link = &(*link)->next;
    return link;
}

enum locker { EDIT, NESTED_EDIT, MAINTENANCE, BACKGROUND };

static bool try_lock(struct keylock *locks, const struct key *key, enum locker locker)
{
    bool background = locker == MAINTENANCE || locker == BACKGROUND;
    bool guarded = locker != NESTED_EDIT;
    struct held *held = xmalloc(sizeof *held + key->len);
    *held = (struct held){.background = background, .len = key->len};
    memcpy(held->bytes, key->bytes, key->len);

    struct held **link = lock_and_find(locks, key);
    /* closed() returns true for keys that may no longer be locked. It must be called under the
     * table's lock. Another thread may close a set of keys, and then call keylock_each() to see
     * which of them are still locked. If closed() were called earlier, a key could pass the check
     * first and be locked only after that search. */
    bool taken = !*link && !(guarded && locks->closed && locks->closed(locks->closed_arg, key));
    if (taken) {
        *link = held;
        locks->count++;
    } else if (*link && locker != BACKGROUND) {
        (*link)->wanted = true;
    }
    (void)pthread_mutex_unlock(&locks->lock);

    if (!taken)
        free(held);
    return taken;
}

bool keylock_try(struct keylock *locks, const struct key *key)
{
    return try_lock(locks, key, EDIT);
}

bool keylock_try_background(struct keylock *locks, const struct key *key)
{
    return try_lock(locks, key, BACKGROUND);
}

bool keylock_try_maintenance(struct keylock *locks, const struct key *key)
{
    return try_lock(locks, key, MAINTENANCE);
}

bool keylock_try_nested(struct keylock *locks, const struct key *key)
{
    return try_lock(locks, key, NESTED_EDIT);
}

bool keylock_held_by_client(struct keylock *locks, const struct key *key)
{
    const struct held *held = *lock_and_find(locks, key);
    bool by_client = held && !held->background;
    (void)pthread_mutex_unlock(&locks->lock);
    return by_client;
}

bool keylock_is_contended(struct keylock *locks, const struct key *key)
{
    const struct held *held = *lock_and_find(locks, key);
    bool wanted = held && held->wanted;
    (void)pthread_mutex_unlock(&locks->lock);
    return wanted || (locks->closed && locks->closed(locks->closed_arg, key));
}

void keylock_mark_deleted(struct keylock *locks, const struct key *key)
{
    struct held *held = *lock_and_find(locks, key);
    assert(held);
    held->background = held->is_deleted = true;
    (void)pthread_mutex_unlock(&locks->lock);
}

bool keylock_is_deleted(struct keylock *locks, const struct key *key)
{
    const struct held *held = *lock_and_find(locks, key);
    bool is_deleted = held && held->is_deleted;
    (void)pthread_mutex_unlock(&locks->lock);
    return is_deleted;
}

void keylock_release(struct keylock *locks, const struct key *key)
{
    struct held **link = lock_and_find(locks, key);
    struct held *held = *link;
    if (held) {
        *link = held->next;
        locks->count--;
    }
    (void)pthread_mutex_unlock(&locks->lock);
    free(held);
}

void keylock_each(struct keylock *locks, void (*fn)(void *arg, const char *key, size_t len),
                  void *arg)
{
    SCOPED_LOCK(&locks->lock);
    for (size_t i = 0; i < BUCKETS; i++)
        for (const struct held *held = locks->buckets[i]; held; held = held->next)
            fn(arg, held->bytes, held->len);
}

size_t keylock_count(struct keylock *locks)
{
    SCOPED_LOCK(&locks->lock);
    return locks->count;
}
