/*
 * This file compacts the ranges of the index in which most keys have been deleted. LevelDB keeps a
 * deleted entry until later writes happen to compact its table, and scans must step over it.
 *
 * One in SAMPLE_RATE of the deleted keys is remembered as a *sample*. When enough samples have
 * gathered and the deletions pause, a thread takes these steps:
 *
 * 1. It drops the samples whose keys exist. An upload of a new key removes the record at first.
 * 2. It moves the deletions from LevelDB's log into a table.
 * 3. It divides the sorted samples into overlapping *windows*, each of which spans a few thousand
 *    deleted keys.
 * 4. It has LevelDB compact each window that consists mostly of deleted entries.
 *
 * The writes are thus in proportion to the deletions, and scattered deletions in a large index
 * cause no compaction. Samples are kept only in memory. Scans skip long runs of deleted entries
 * that are left (common/format/leveldb/ldb_gaps.h).
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/table.h"
#include "common/base/thread.h"
#include "master/index/index_state.h"

enum {
    SAMPLE_RATE = 256,
    SAMPLES_MIN = 32,
    SAMPLES_URGENT = 1024, /* With this many, the thread does not wait for a pause. */
    SAMPLES_MAX = 8192,
    WINDOW = 16, /* The number of samples in a window. */
    /* A window that takes more space in the tables has many live keys between the deleted ones. */
    WINDOW_BYTES_MAX = WINDOW * SAMPLE_RATE * 2048,
    ENTRY_OVERHEAD = 16,     /* What a table needs for an entry, besides its key and value. */
    SIZE_ERROR = 16 * 1024,  /* ldb_size() counts complete blocks, on each level. */
    SPARE_BYTES = 128 << 20, /* A compaction writes its new tables before it removes the old. */
    IDLE_MS = 3600 * 1000,
    QUIET_MS = 2000, /* Deletions have paused if this time passes without a new sample. */
    URGE_MS = 50,
    URGES_MAX = 200 /* A window that has not shrunk by then is left as it is. */
};

struct samples {
    char *keys[SAMPLES_MAX];
    size_t count;
};

struct index_compactor {
    struct index *index;
    struct thread thread;
    struct samples noted; /* Protected by thread.lock. */
    struct samples taken; /* Only the thread uses these. */
};

static void free_samples(struct samples *samples)
{
    while (samples->count)
        free(samples->keys[--samples->count]);
}

/* --- Collecting samples --- */

/* The hash selects the samples, so a key counts once, however often its record is removed. */
void index_compactor_note(struct index_compactor *compactor, const char *key, size_t len)
{
    struct samples *noted = &compactor->noted;
    if (hash_bytes(0, key, len) % SAMPLE_RATE)
        return;

    (void)pthread_mutex_lock(&compactor->thread.lock);
    if (noted->count < SAMPLES_MAX)
        noted->keys[noted->count++] = xstrndup(key, len);
    (void)pthread_mutex_unlock(&compactor->thread.lock);
    thread_wake(&compactor->thread);
}

/* Moves the noted samples to `taken`, as far as they fit. Returns false if there were none. */
static bool take_samples(struct index_compactor *compactor)
{
    struct samples *noted = &compactor->noted, *taken = &compactor->taken;
    SCOPED_LOCK(&compactor->thread.lock);
    bool found = noted->count > 0;
    while (noted->count && taken->count < SAMPLES_MAX)
        taken->keys[taken->count++] = noted->keys[--noted->count];
    return found;
}

static int compare_keys(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Sorts the samples, and drops duplicates and keys that exist. */
static void keep_deleted(struct index *index, struct samples *samples)
{
    SCOPED_BUF value = {};
    size_t kept = 0;
    qsort((void *)samples->keys, samples->count, sizeof *samples->keys, compare_keys);
    for (size_t i = 0; i < samples->count; i++) {
        char *key = samples->keys[i];
        buf_clear(&value);
        bool is_duplicate = kept && strcmp(samples->keys[kept - 1], key) == 0;
        if (!is_duplicate && index_get_text(index, key, &value) == ST_NOT_FOUND)
            samples->keys[kept++] = key;
        else
            free(key);
    }

    samples->count = kept;
}

/* --- Compacting --- */

/* Returns true if a range takes more space in the tables than its live entries would take without
 * compression. More than half of the range then consists of deleted entries. */
static bool is_mostly_deleted(struct ldb *db, const char *from, const char *to)
{
    uint64_t size = ldb_size(db, from, to), live = SIZE_ERROR;
    if (size <= live || size > WINDOW_BYTES_MAX)
        return false;

    struct ldb_iter *iter = ldb_iter_new(db);

    for (ldb_iter_seek(iter, from, strlen(from)); live < size && ldb_iter_valid(iter);
         ldb_iter_next(iter)) {
        size_t key_len, value_len;
        const char *key = ldb_iter_key(iter, &key_len);
        if (key_order(key, key_len, to, strlen(to)) >= 0)
            break;
        (void)ldb_iter_value(iter, &value_len);
        live += key_len + value_len + ENTRY_OVERHEAD;
    }

    bool readable = !ldb_iter_status(iter);
    ldb_iter_free(iter);
    return readable && live < size;
}

/* Urges LevelDB to compact the entries under `prefix` that belong to a window. Returns false if
 * that is not needed, or not possible. */
static bool urge_window(struct index *index, const char *prefix, char *const keys[WINDOW])
{
    SCOPED_BUF from = {}, to = {}, missing = {};
    buf_addf(&from, "%s%s", prefix, keys[0]);
    buf_addf(&to, "%s%s", prefix, keys[WINDOW - 1]);
    if (!index_has_spare(index, SPARE_BYTES))
        return false;

    SCOPED_READ_LOCK(&index->db_lock);
    bool needed = index->db && is_mostly_deleted(index->db, buf_text(&from), buf_text(&to));

    /* ldb_urge_compaction() needs a key that was never stored, so a NUL is appended to each. */
    for (size_t i = 0; needed && i < WINDOW; i++) {
        buf_clear(&missing);
        buf_addf(&missing, "%s%s", prefix, keys[i]);
        buf_addc(&missing, '\0');
        ldb_urge_compaction(index->db, buf_text(&missing), missing.len);
    }
    return needed;
}

/* Waits for `ms`, even if a new sample arrives. Returns true if the thread should stop. */
static bool rest(struct thread *thread, unsigned ms)
{
    const struct timespec until = thread_deadline(ms);
    SCOPED_LOCK(&thread->lock);
    while (!thread->stopping && thread_wait(&thread->changed, &thread->lock, &until))
        continue;
    return thread->stopping;
}

/* Compacts the entries under `prefix`, window by window. Each window overlaps half of the previous
 * one, and the last is moved back so that it ends with the last sample. */
static void compact_windows(struct index_compactor *compactor, const char *prefix)
{
    const struct samples *samples = &compactor->taken;
    size_t last = samples->count - WINDOW;
    for (size_t at = 0; at < last + WINDOW / 2 && !thread_is_stopping(&compactor->thread);
         at += WINDOW / 2) {
        char *const *keys = &samples->keys[at < last ? at : last];
        for (int i = 0; i < URGES_MAX; i++) {
            if (!urge_window(compactor->index, prefix, keys))
                break;
            if (rest(&compactor->thread, URGE_MS))
                return;
        }
    }
}

static void compact(struct index_compactor *compactor)
{
    struct index *index = compactor->index;
    keep_deleted(index, &compactor->taken);
    if (compactor->taken.count < SAMPLES_MIN)
        return;

    (void)pthread_rwlock_rdlock(&index->db_lock);
    if (index->db && index_has_spare(index, SPARE_BYTES))
        (void)ldb_flush(index->db);
    (void)pthread_rwlock_unlock(&index->db_lock);

    compact_windows(compactor, INDEX_META);
    compact_windows(compactor, INDEX_WORK);
    compact_windows(compactor, "");
    free_samples(&compactor->taken);
}

/* --- The thread --- */

/* Returns whether any snapshot exists. A compaction is then postponed, because it would keep the
 * entries that a snapshot can see. */
static bool has_snapshots(struct index *index)
{
    SCOPED_LOCK(&index->snapshots_lock);
    return index->snapshots != NULL;
}

static void *run(void *arg)
{
    struct index_compactor *compactor = arg;
    const struct samples *taken = &compactor->taken;
    for (;;) {
        bool stopping;
        if (taken->count < SAMPLES_MIN)
            stopping = thread_pause(&compactor->thread, IDLE_MS);
        else
            stopping = rest(&compactor->thread, QUIET_MS);
        if (stopping)
            return NULL;

        bool paused = !take_samples(compactor);
        size_t needed = paused ? SAMPLES_MIN : SAMPLES_URGENT;
        if (taken->count >= needed && !has_snapshots(compactor->index))
            compact(compactor);
    }
}

struct index_compactor *index_compactor_start(struct index *index)
{
    struct index_compactor *compactor = xcalloc(1, sizeof *compactor);
    compactor->index = index;
    if (thread_spawn(&compactor->thread, run, compactor))
        return compactor;
    free(compactor);
    return NULL;
}

void index_compactor_stop(struct index_compactor *compactor)
{
    thread_stop(&compactor->thread);
}

void index_compactor_free(struct index_compactor *compactor)
{
    if (!compactor)
        return;

    thread_stop(&compactor->thread);
    thread_release(&compactor->thread);
    free_samples(&compactor->noted);
    free_samples(&compactor->taken);
    free(compactor);
}
