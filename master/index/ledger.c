/* Keeps the usage of each bucket that has a quota (ledger.h), in an array that is sorted by the
 * buckets' names. */
#include "master/index/ledger.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/objects/version.h"

struct ledger {
    pthread_mutex_t lock; /* Protects `list`, and is held to change `count`. */
    struct usage *list;
    _Atomic size_t count;
    atomic_bool uncounted; /* See ledger_take_uncounted(). */
};

bool ledger_is_part(const char *key, size_t len)
{
    return text_begins_with(key, len, KEY_PARTS "/");
}

bool ledger_bucket_of(const char *key, size_t len, char bucket[KEY_BUCKET_MAX + 1])
{
    /* A part or a version counts for the bucket of its object. Sidecars and all other internal keys
     * count for no bucket. */
    struct version_parts object = {.key = key, .len = len};
    if (ledger_is_part(key, len)) {
        object.key += strlen(KEY_PARTS);
        object.len -= strlen(KEY_PARTS);
    } else if (key_is_admin(key, len) &&
               (!version_key_split(key, len, &object) || object.id.kind == VERSION_SIDECAR)) {
        return false;
    }

    const char *name = object.key + 1;
    const char *slash = object.len > 1 ? memchr(name, '/', object.len - 1) : NULL;
    if (!slash || slash - name > KEY_BUCKET_MAX)
        return false;
    *(char *)mempcpy(bucket, name, (size_t)(slash - name)) = 0;
    return true;
}

struct ledger *ledger_new(void)
{
    struct ledger *ledger = xcalloc(1, sizeof *ledger);
    (void)pthread_mutex_init(&ledger->lock, NULL);
    return ledger;
}

void ledger_free(struct ledger *ledger)
{
    if (!ledger)
        return;
    (void)pthread_mutex_destroy(&ledger->lock);
    free(ledger->list);
    free(ledger);
}

/* Returns the position of the first entry whose name is not less than `bucket`. */
static size_t position_of(const struct ledger *ledger, const char *bucket)
{
    size_t low = 0, high = ledger->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (strcmp(ledger->list[middle].bucket, bucket) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct usage *find(const struct ledger *ledger, const char *bucket)
{
    size_t at = position_of(ledger, bucket);
    return at < ledger->count && !strcmp(ledger->list[at].bucket, bucket) ? &ledger->list[at]
                                                                          : NULL;
}

/* Locks the ledger, and returns the bucket's entry or NULL. */
static struct usage *lock_entry(struct ledger *ledger, const char *bucket)
{
    (void)pthread_mutex_lock(&ledger->lock);
    return find(ledger, bucket);
}

static void unlock(struct ledger *ledger)
{
    (void)pthread_mutex_unlock(&ledger->lock);
}

void ledger_set_buckets(struct ledger *ledger, const char *const *names, size_t count)
{
    struct usage *list = xcalloc(count + 1, sizeof *list);

    (void)pthread_mutex_lock(&ledger->lock);
    for (size_t i = 0; i < count; i++) {
        const struct usage *old = find(ledger, names[i]);
        list[i] = old ? *old : (struct usage){.added_ms = loop_now_ms()};
        (void)snprintf(list[i].bucket, sizeof list[i].bucket, "%s", names[i]);
        if (!old)
            ledger->uncounted = true;
    }

    free(ledger->list);
    ledger->list = list;
    ledger->count = count;
    unlock(ledger);
}

bool ledger_is_empty(const struct ledger *ledger)
{
    return !ledger || !ledger->count;
}

bool ledger_take_uncounted(struct ledger *ledger)
{
    return atomic_exchange(&ledger->uncounted, false);
}

bool ledger_get(struct ledger *ledger, const char *bucket, struct usage *usage)
{
    const struct usage *entry = lock_entry(ledger, bucket);
    if (entry)
        *usage = *entry;
    unlock(ledger);
    return entry != NULL;
}

bool ledger_next(struct ledger *ledger, struct usage *usage)
{
    const struct usage *same = lock_entry(ledger, usage->bucket);
    size_t at = position_of(ledger, usage->bucket) + (same != NULL);
    bool found = at < ledger->count;
    if (found)
        *usage = ledger->list[at];
    unlock(ledger);
    return found;
}

static bool has_space(const struct usage *entry, uint64_t bytes, uint64_t limit)
{
    uint64_t taken = usage_size(entry->here.all) + entry->elsewhere + entry->reserved;
    return entry->state == USAGE_KNOWN && taken <= limit && bytes <= limit - taken;
}

bool ledger_reserve(struct ledger *ledger, const char *bucket, uint64_t bytes, uint64_t limit,
                    struct reservation *held)
{
    struct usage *entry = lock_entry(ledger, bucket);
    bool reserved = entry && has_space(entry, bytes, limit);
    if (reserved) {
        entry->reserved += bytes;
        *held = (struct reservation){bytes, entry->added_ms};
    }
    unlock(ledger);
    return reserved;
}

void ledger_release(struct ledger *ledger, const char *bucket, struct reservation *held)
{
    struct usage *entry = lock_entry(ledger, bucket);
    if (entry && entry->added_ms == held->added_ms && entry->reserved >= held->bytes)
        entry->reserved -= held->bytes;
    unlock(ledger);
    *held = (struct reservation){};
}

void ledger_begin_count(struct ledger *ledger, const char *bucket)
{
    struct usage *entry = lock_entry(ledger, bucket);
    if (entry) {
        entry->state = USAGE_COUNTING;
        entry->here = (struct usage_bytes){};
    }
    unlock(ledger);
}

static void add(struct usage *entry, struct usage_bytes change)
{
    entry->here.all += change.all;
    entry->here.parts += change.parts;
}

void ledger_end_count(struct ledger *ledger, const char *bucket, const struct usage_bytes *found)
{
    struct usage *entry = lock_entry(ledger, bucket);
    if (entry && entry->state == USAGE_COUNTING && found) {
        add(entry, *found);
        entry->state = USAGE_KNOWN;
    } else if (entry) {
        entry->state = USAGE_UNCOUNTED;
        ledger->uncounted = true;
    }
    unlock(ledger);
}

void ledger_add(struct ledger *ledger, const char *bucket, struct usage_bytes change)
{
    struct usage *entry = lock_entry(ledger, bucket);
    if (entry)
        add(entry, change);
    unlock(ledger);
}

void ledger_set_elsewhere(struct ledger *ledger, const char *bucket, uint64_t bytes)
{
    struct usage *entry = lock_entry(ledger, bucket);
    if (entry)
        entry->elsewhere = bytes;
    unlock(ledger);
}

void ledger_note_refusal(struct ledger *ledger, const char *bucket)
{
    struct usage *entry = lock_entry(ledger, bucket);
    if (entry)
        entry->refusals++;
    unlock(ledger);
}

void ledger_forget(struct ledger *ledger)
{
    if (ledger_is_empty(ledger))
        return;

    (void)pthread_mutex_lock(&ledger->lock);
    for (size_t i = 0; i < ledger->count; i++)
        ledger->list[i].state = USAGE_UNCOUNTED;
    ledger->uncounted = true;
    unlock(ledger);
}
