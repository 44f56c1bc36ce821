/*
 * A hash table of the keys that are held. A lock of a key is an entry, not a mutex: flows hold it
 * over many turns of a loop, and may let it go on another thread than they took it on. So nobody
 * can wait for it, and there is nothing that could be locked in a wrong order.
 *
 * What is held at a time are requests under way, thousands at most; so the table does not grow.
 */
#include "master/index/keylock.h"

#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/table.h"

enum { BUCKETS = 4096 };

/* One key that is held; owned by its bucket. */
struct held {
    struct held *next;
    bool background; /* no client waits for it to end */
    size_t len;
    char bytes[];
};

struct keylock {
    uint64_t seed;
    bool (*closed)(const void *arg, const struct key *key); /* NULL: never */
    const void *closed_arg;
    pthread_mutex_t lock; /* over all below; held for some hundred nanoseconds a write */
    size_t count;
    struct held *buckets[BUCKETS];
};

struct keylock *keylock_new(void)
{
    struct keylock *locks = calloc(1, sizeof *locks);
    if (!locks)
        return NULL;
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

/* Takes the lock of the table. Where the key's entry hangs, or would be hung. */
static struct held **lock_and_find(struct keylock *locks, const struct key *key)
{
    struct held **link = &locks->buckets[hash_bytes(locks->seed, key->bytes, key->len) % BUCKETS];
    (void)pthread_mutex_lock(&locks->lock);
    while (*link &&
           !((*link)->len == key->len && memcmp((*link)->bytes, key->bytes, key->len) == 0))
        link = &(*link)->next;
    return link;
}

static bool try_lock(struct keylock *locks, const struct key *key, bool background)
{
    struct held *held = malloc(sizeof *held + key->len);
    if (!held)
        return false;
    *held = (struct held){.background = background, .len = key->len};
    memcpy(held->bytes, key->bytes, key->len);
    struct held **link = lock_and_find(locks, key);
    /* Asked in here: whoever closes it and then counts the locks sees all that got through. */
    bool taken = !*link && !(locks->closed && locks->closed(locks->closed_arg, key));
    if (taken) {
        *link = held;
        locks->count++;
    }
    (void)pthread_mutex_unlock(&locks->lock);
    if (!taken)
        free(held);
    return taken;
}

bool keylock_try(struct keylock *locks, const struct key *key)
{
    return try_lock(locks, key, false);
}

bool keylock_try_quietly(struct keylock *locks, const struct key *key)
{
    return try_lock(locks, key, true);
}

bool keylock_is_quiet(struct keylock *locks, const struct key *key)
{
    const struct held *held = *lock_and_find(locks, key);
    bool background = held && held->background;
    (void)pthread_mutex_unlock(&locks->lock);
    return background;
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
    (void)pthread_mutex_lock(&locks->lock);
    for (size_t i = 0; i < BUCKETS; i++)
        for (const struct held *held = locks->buckets[i]; held; held = held->next)
            fn(arg, held->bytes, held->len);
    (void)pthread_mutex_unlock(&locks->lock);
}

size_t keylock_count(struct keylock *locks)
{
    (void)pthread_mutex_lock(&locks->lock);
    size_t count = locks->count;
    (void)pthread_mutex_unlock(&locks->lock);
    return count;
}
