/*
 * This file removes deleted entries from the ranges of the index in which they slow down scans.
 *
 * LevelDB keeps a marker for each deleted entry until a compaction happens to reach it, and only
 * further writes cause compactions. An iterator has to step over these markers one by one, even if
 * it only needs to find out that its prefix has ended. A million of them take a quarter of a
 * second.
 *
 * LevelDB does not say how many markers it has skipped, so a cursor reports the range of any page
 * that was slow to read. A background thread reads that page again, and measures the CPU time,
 * which a slow disk or a busy machine does not increase. If that is high too, it compacts the
 * range.
 */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/log.h"
#include "common/base/thread.h"
#include "master/index/index_state.h"

enum {
    RANGES_MAX = 8,   /* Further reports are dropped. The next slow scan repeats them. */
    PAUSE_FACTOR = 9, /* The thread works for at most a tenth of the time. */
    PAUSE_MIN_MS = 100,
    BUSY_CHANGES = 20, /* The index is busy if it has more changes than this in PAUSE_MIN_MS. */
    /* The pause after a compaction that did not help, or was not possible. LevelDB cannot be made
     * to compact its deepest level. */
    FUTILE_PAUSE_MS = 60 * 1000,
    IDLE_MS = 3600 * 1000,
    SPARE_BYTES = 64 << 20 /* A compaction writes its new tables before it deletes the old ones. */
};

/* A page of `entries` entries that started at `from`. */
struct range {
    struct buf from;
    unsigned entries;
};

struct compactor {
    struct index *index;
    struct thread thread; /* Its lock protects the members below. */
    struct range ranges[RANGES_MAX];
    size_t count;
    bool idle; /* The thread is waiting for a report. */
};

static uint64_t thread_cpu_ms(void)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* Reads the page, and returns true if that took too much CPU time. Sets `to` to the last key that
 * was reached, or to a key beyond all others. The caller must hold db_lock. */
static bool is_slow(struct ldb *db, const struct range *range, struct buf *to)
{
    uint64_t began = thread_cpu_ms();
    struct ldb_iter *iter = ldb_iter_new(db);
    if (!iter)
        return false;
    ldb_iter_seek(iter, buf_text(&range->from), range->from.len);
    for (unsigned n = 1; n < range->entries && ldb_iter_valid(iter); n++)
        ldb_iter_next(iter);
    size_t len = 1;
    const char *key = ldb_iter_valid(iter) ? ldb_iter_key(iter, &len) : "\xff";
    buf_clear(to);
    buf_add(to, key, len);
    /* A compaction that meets a corrupt block makes all further writes fail. */
    bool readable = !ldb_iter_status(iter);
    ldb_iter_free(iter);
    return readable && buf_ok(to) && thread_cpu_ms() - began >= INDEX_SLOW_PAGE_MS;
}

/* While a snapshot needs the deleted entries, a compaction would only move them to the deepest
 * level, where they would stay. */
static bool may_compact(struct index *index)
{
    (void)pthread_mutex_lock(&index->snapshots_lock);
    bool has_snapshots = index->snapshots != NULL;
    (void)pthread_mutex_unlock(&index->snapshots_lock);
    return !has_snapshots && !index->write_failed && index_has_spare(index, SPARE_BYTES);
}

/* Returns false if the range is still slow afterwards. */
static bool compact_if_slow(struct index *index, const struct range *range)
{
    struct buf to = BUF_INIT;
    uint64_t began = loop_now_ms();
    (void)pthread_mutex_lock(&index->compact_lock);
    (void)pthread_rwlock_rdlock(&index->db_lock);
    bool slow = index->db && is_slow(index->db, range, &to);
    if (slow && may_compact(index)) {
        ldb_compact(index->db, &range->from, &to);
        slow = is_slow(index->db, range, &to);
        log_event(LOG_DEBUG, "index", "event=compacted helped=%d milliseconds=%llu", !slow,
                  (unsigned long long)(loop_now_ms() - began));
    }
    (void)pthread_rwlock_unlock(&index->db_lock);
    (void)pthread_mutex_unlock(&index->compact_lock);
    buf_free(&to);
    return !slow;
}

/* Takes the oldest report. Returns false if there is none. */
static bool take_range(struct compactor *compactor, struct range *range)
{
    (void)pthread_mutex_lock(&compactor->thread.lock);
    bool found = compactor->count > 0;
    compactor->idle = !found;
    if (found) {
        *range = compactor->ranges[0];
        compactor->count--;
        for (size_t i = 0; i < compactor->count; i++)
            compactor->ranges[i] = compactor->ranges[i + 1];
    }
    (void)pthread_mutex_unlock(&compactor->thread.lock);
    return found;
}

/* Every write adds and deletes an entry under INDEX_WORK. In a busy index, a compaction of that
 * range would slow down the writes, and its effect would not last. */
static bool is_refilling(struct compactor *compactor, const struct range *range)
{
    if (strncmp(buf_text(&range->from), INDEX_WORK, strlen(INDEX_WORK)) != 0)
        return false;
    uint64_t before = index_sequence(compactor->index);
    return thread_pause(&compactor->thread, PAUSE_MIN_MS) ||
           index_sequence(compactor->index) - before > BUSY_CHANGES;
}

static void *run(void *arg)
{
    struct compactor *compactor = arg;
    uint64_t pause_ms;
    do {
        struct range range;
        uint64_t began = loop_now_ms();
        pause_ms = IDLE_MS;
        if (take_range(compactor, &range)) {
            bool futile =
                !is_refilling(compactor, &range) && !compact_if_slow(compactor->index, &range);
            pause_ms =
                PAUSE_FACTOR * (loop_now_ms() - began) + (futile ? FUTILE_PAUSE_MS : PAUSE_MIN_MS);
            buf_free(&range.from);
        }
    } while (!thread_pause(&compactor->thread, (unsigned)pause_ms));
    return NULL;
}

void index_note_slow_page(struct index *index, const struct buf *from, unsigned entries)
{
    struct compactor *compactor = index->compactor;
    if (!compactor)
        return;
    (void)pthread_mutex_lock(&compactor->thread.lock);
    bool is_new = compactor->count < RANGES_MAX;
    for (size_t i = 0; is_new && i < compactor->count; i++) {
        const struct buf *known = &compactor->ranges[i].from;
        is_new = key_order(buf_text(known), known->len, buf_text(from), from->len) != 0;
    }
    if (is_new) {
        struct range *range = &compactor->ranges[compactor->count];
        *range = (struct range){.entries = entries};
        buf_add(&range->from, buf_text(from), from->len);
        compactor->count += buf_ok(&range->from);
    }
    bool wake = compactor->idle;
    compactor->idle = false;
    (void)pthread_mutex_unlock(&compactor->thread.lock);
    if (wake)
        thread_wake(&compactor->thread);
}

struct compactor *index_compactor_new(struct index *index)
{
    struct compactor *compactor = calloc(1, sizeof *compactor);
    if (!compactor)
        return NULL;
    compactor->index = index;
    if (thread_spawn(&compactor->thread, run, compactor))
        return compactor;
    free(compactor);
    return NULL;
}

void index_compactor_stop(struct compactor *compactor)
{
    thread_stop(&compactor->thread);
}

void index_compactor_free(struct compactor *compactor)
{
    if (!compactor)
        return;
    thread_stop(&compactor->thread);
    thread_release(&compactor->thread);
    for (size_t i = 0; i < compactor->count; i++)
        buf_free(&compactor->ranges[i].from);
    free(compactor);
}
