/*
 * A hash table of sets of WAYS entries, as a processor's cache: a file can only be in the set that
 * its device and inode choose, and a new entry takes the place of the one that expires first. So
 * nothing ever grows or is moved, and a look-up reads a few lines of memory. A few locks, each
 * for every LOCKS-th set, so that loops and pool seldom meet.
 */
#include "volume/objects/verified_cache.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/loop.h"

/* A value with a longer Content-Type, or with header fields that are kept, is known without its
 * attributes. */
enum { WAYS = 8, SETS = VERIFIED_CACHE_ENTRIES / WAYS, LOCKS = 64, TYPE = 38 };

struct entry {
    struct verified_file file;
    uint64_t until; /* loop_now_ms(); 0: empty */
    bool described; /* what follows is known */
    char md5[MD5_HEX + 1];
    char type[TYPE];
};

struct verified_cache {
    pthread_mutex_t locks[LOCKS]; /* of set i: i % LOCKS */
    struct entry sets[SETS][WAYS];
};

struct verified_cache *verified_cache_new(void)
{
    struct verified_cache *trusted = calloc(1, sizeof *trusted);
    for (unsigned i = 0; trusted && i < LOCKS; i++)
        (void)pthread_mutex_init(&trusted->locks[i], NULL);
    return trusted;
}

void verified_cache_free(struct verified_cache *trusted)
{
    for (unsigned i = 0; trusted && i < LOCKS; i++)
        (void)pthread_mutex_destroy(&trusted->locks[i]);
    free(trusted);
}

/* Inodes come in rows, and devices are few: a multiplication spreads them (Knuth's, 2^64 / phi). */
static unsigned set_of(const struct verified_file *file)
{
    uint64_t mixed = (file->inode ^ file->device << 40) * 0x9e3779b97f4a7c15U;
    return (unsigned)(mixed >> 32) % SETS;
}

/* Locks the file's set, until leave(). The entry of the file, in whatever state; where there is
 * none *first is the one whose place it may take. */
static struct entry *enter(struct verified_cache *trusted, const struct verified_file *file,
                           struct entry **first)
{
    unsigned number = set_of(file);
    struct entry *set = trusted->sets[number];
    (void)pthread_mutex_lock(&trusted->locks[number % LOCKS]);
    *first = set;
    for (struct entry *entry = set; entry < set + WAYS; entry++) {
        if (entry->file.inode == file->inode && entry->file.device == file->device)
            return entry;
        if (entry->until < (*first)->until)
            *first = entry;
    }
    return NULL;
}

/* The same, but only where the entry is of the file in this very state, and holds still. */
static struct entry *enter_good(struct verified_cache *trusted, const struct verified_file *file,
                                uint64_t now_ms)
{
    struct entry *first;
    struct entry *entry = enter(trusted, file, &first);
    bool good = entry && entry->until > now_ms && entry->file.size == file->size &&
                entry->file.changed_ns == file->changed_ns;
    return good ? entry : NULL;
}

static void leave(struct verified_cache *trusted, const struct verified_file *file)
{
    (void)pthread_mutex_unlock(&trusted->locks[set_of(file) % LOCKS]);
}

/* What an answer needs of them, where it fits. */
static void describe(struct entry *entry, const struct store_attributes *attributes)
{
    if (!attributes || attributes->broken || attributes->has_fields ||
        strlen(attributes->type) >= TYPE)
        return;
    memcpy(entry->md5, attributes->md5, sizeof entry->md5);
    memcpy(entry->type, attributes->type, TYPE);
    entry->described = true;
}

void verified_cache_add(struct verified_cache *trusted, const struct verified_file *file,
                        const struct store_attributes *attributes, uint64_t now_ms)
{
    struct entry *first;
    if (file->inode == 0)
        return;
    struct entry *entry = enter(trusted, file, &first);
    entry = entry ? entry : first;
    *entry = (struct entry){.file = *file, .until = now_ms + VERIFIED_CACHE_MS};
    describe(entry, attributes);
    leave(trusted, file);
}

bool verified_cache_has(struct verified_cache *trusted, const struct verified_file *file,
                        uint64_t now_ms)
{
    bool has = enter_good(trusted, file, now_ms) != NULL;
    leave(trusted, file);
    return has;
}

bool verified_cache_attributes(struct verified_cache *trusted, const struct verified_file *file,
                               struct store_attributes *attributes)
{
    const struct entry *entry = enter_good(trusted, file, loop_now_ms());
    bool described = entry && entry->described;
    if (described) {
        memcpy(attributes->md5, entry->md5, sizeof entry->md5);
        memcpy(attributes->type, entry->type, TYPE);
        attributes->size = file->size;
        attributes->has_size = true;
        attributes->created = 0;
        attributes->unlinked = attributes->has_fields = attributes->broken = false;
    }
    leave(trusted, file);
    return described;
}

void verified_cache_describe(struct verified_cache *trusted, const struct verified_file *file,
                             const struct store_attributes *attributes)
{
    struct entry *entry = enter_good(trusted, file, loop_now_ms());
    if (entry && !entry->described)
        describe(entry, attributes);
    leave(trusted, file);
}

void verified_cache_remove(struct verified_cache *trusted, const struct verified_file *file)
{
    struct entry *first;
    struct entry *entry = enter(trusted, file, &first);
    if (entry)
        *entry = (struct entry){.until = 0};
    leave(trusted, file);
}
