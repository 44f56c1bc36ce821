/*
 * Implements the verified cache (verified_cache.h) as a set-associative table, like a CPU cache. A
 * file's device and inode select one set of WAYS entries, and a new entry replaces the one in that
 * set that expires first. The table never grows, and a lookup reads only one set. The sets are
 * spread over LOCKS mutexes, so threads rarely contend.
 */
#include "volume/objects/verified_cache.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"

/* An object is cached without its attributes if its Content-Type and other stored headers do not
 * fit in TEXT_SIZE bytes. That is enough for a common type and the CRC that AWS's SDKs send. */
enum { WAYS = 8, SETS = VERIFIED_CACHE_ENTRIES / WAYS, LOCKS = 64, TEXT_SIZE = 86 };

struct entry {
    struct verified_file file;
    uint64_t expires;    /* The expiry time (loop_now_ms()), or 0 if the entry is empty. */
    bool has_attributes; /* True if `md5` and `text` are valid. */
    char md5[MD5_HEX + 1];
    char text[TEXT_SIZE]; /* The Content-Type and then the headers, each ended by a NUL. */
};

struct verified_cache {
    pthread_mutex_t locks[LOCKS]; /* Set i is guarded by locks[i % LOCKS]. */
    struct entry sets[SETS][WAYS];
};

struct verified_cache *verified_cache_new(void)
{
    struct verified_cache *cache = xcalloc(1, sizeof *cache);
    for (unsigned i = 0; i < LOCKS; i++)
        (void)pthread_mutex_init(&cache->locks[i], NULL);
    return cache;
}

void verified_cache_free(struct verified_cache *cache)
{
    for (unsigned i = 0; cache && i < LOCKS; i++)
        (void)pthread_mutex_destroy(&cache->locks[i]);
    free(cache);
}

/* Returns the number of the file's set. Inode numbers tend to be consecutive, so Knuth's
 * multiplicative hash (2^64 / phi) is used to spread them. */
static unsigned set_of(const struct verified_file *file)
{
    uint64_t mixed = (file->inode ^ file->device << 40) * 0x9e3779b97f4a7c15U;
    return (unsigned)(mixed >> 32) % SETS;
}

/* Locks the file's set, and returns the entry with the same device and inode, even if it is
 * outdated. If there is none, returns NULL and sets *victim to the entry to replace. The caller
 * must call unlock() in either case. */
static struct entry *lock_and_find(struct verified_cache *cache, const struct verified_file *file,
                                   struct entry **victim)
{
    unsigned number = set_of(file);
    struct entry *set = cache->sets[number];
    (void)pthread_mutex_lock(&cache->locks[number % LOCKS]);

    *victim = set;
    for (struct entry *entry = set; entry < set + WAYS; entry++) {
        if (entry->file.inode == file->inode && entry->file.device == file->device)
            return entry;
        if (entry->expires < (*victim)->expires)
            *victim = entry;
    }
    return NULL;
}

/* Like lock_and_find(), but returns NULL if the entry has expired or the file has changed. */
static struct entry *lock_and_find_valid(struct verified_cache *cache,
                                         const struct verified_file *file, uint64_t now_ms)
{
    struct entry *victim;
    struct entry *entry = lock_and_find(cache, file, &victim);
    bool good = entry && entry->expires > now_ms && entry->file.size == file->size &&
                entry->file.changed_ns == file->changed_ns;
    return good ? entry : NULL;
}

static void unlock(struct verified_cache *cache, const struct verified_file *file)
{
    (void)pthread_mutex_unlock(&cache->locks[set_of(file) % LOCKS]);
}

/* Stores the attributes that a response needs, if they fit in the entry. */
static void set_attributes(struct entry *entry, const struct store_object *object)
{
    const struct store_attributes *attributes = &object->attributes;
    size_t type = strlen(attributes->type) + 1, headers = strlen(object->headers) + 1;
    if (attributes->malformed || type + headers > TEXT_SIZE)
        return;

    memcpy(entry->md5, attributes->md5, sizeof entry->md5);
    memcpy(mempcpy(entry->text, attributes->type, type), object->headers, headers);
    entry->has_attributes = true;
}

void verified_cache_add(struct verified_cache *cache, const struct verified_file *file,
                        const struct store_object *object, uint64_t now_ms)
{
    struct entry *victim;
    if (file->inode == 0)
        return;

    struct entry *entry = lock_and_find(cache, file, &victim);
    entry = entry ? entry : victim;
    *entry = (struct entry){.file = *file, .expires = now_ms + VERIFIED_CACHE_MS};
    if (object)
        set_attributes(entry, object);
    unlock(cache, file);
}

bool verified_cache_has(struct verified_cache *cache, const struct verified_file *file,
                        uint64_t now_ms)
{
    bool has = lock_and_find_valid(cache, file, now_ms) != NULL;
    unlock(cache, file);
    return has;
}

bool verified_cache_attributes(struct verified_cache *cache, const struct verified_file *file,
                               struct store_object *object)
{
    struct store_attributes *attributes = &object->attributes;
    const struct entry *entry = lock_and_find_valid(cache, file, loop_now_ms());
    bool has_attributes = entry && entry->has_attributes;
    if (has_attributes) {
        memcpy(attributes->md5, entry->md5, sizeof entry->md5);
        size_t type = strlen(entry->text) + 1;
        memcpy(attributes->type, entry->text, type);
        memcpy(object->headers, entry->text + type, strlen(entry->text + type) + 1);

        attributes->size = file->size;
        attributes->has_size = true;
        attributes->created = 0;
        attributes->unlinked = attributes->malformed = false;
    }
    unlock(cache, file);
    return has_attributes;
}

void verified_cache_describe(struct verified_cache *cache, const struct verified_file *file,
                             const struct store_object *object)
{
    struct entry *entry = lock_and_find_valid(cache, file, loop_now_ms());
    if (entry && !entry->has_attributes)
        set_attributes(entry, object);
    unlock(cache, file);
}

void verified_cache_remove(struct verified_cache *cache, const struct verified_file *file)
{
    struct entry *victim;
    struct entry *entry = lock_and_find(cache, file, &victim);
    if (entry)
        *entry = (struct entry){.expires = 0};
    unlock(cache, file);
}
