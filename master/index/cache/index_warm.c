/*
 * This file warms up the index. At startup, a background thread reads every key once, while the
 * master is already serving requests.
 *
 * Each key is added to the key filter. Keys that are written during the scan are added by the
 * thread that writes them. The filter is therefore complete at the end of the scan, unless part of
 * the index could not be read. The scan ends early if there are too many keys for the filter.
 *
 * If all records fit in the record cache, they are added to it too. For a larger index, records are
 * cached only when they are requested.
 *
 * A million keys take one or two seconds of CPU time with their records, and a third of that
 * without.
 */
#include <pthread.h>

#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/thread.h"
#include "master/index/index_cursor.h"
#include "master/index/index_state.h"

/* A record takes about twice as much space in the cache as in the compressed tables. */
enum { GROWTH = 2 };

/* Adds the cursor's record to the cache. An invalid record is skipped, and is reported when a
 * request reads it. */
static void cache_record(struct index *index, const struct index_cursor *cursor, uint64_t time)
{
    struct key name;
    struct record_view view;
    if (key_from_bytes(&name, cursor->key, cursor->key_len) ||
        record_view_decode(&view, cursor->value, cursor->value_len))
        return;

    const struct record_cache_ticket ticket = {.time = time,
                                               .memo = index->memo(index->memo_arg, &name, &view)};
    record_cache_put(index->record_cache, &name, &view, &ticket);
}

/* A history key that has only work left may still have files. An edit must be able to find such a
 * key, so the filter includes it. Returns false after a read error. */
static bool add_history_work(struct index *index)
{
    static const char prefix[] = INDEX_WORK KEY_HISTORY;
    struct index_cursor cursor;
    index_cursor_begin(&cursor, index, prefix, strlen(prefix), NULL);
    while (!index->stop_warming && index_cursor_next(&cursor))
        key_filter_add(index->key_filter, cursor.key + strlen(INDEX_WORK),
                       cursor.key_len - strlen(INDEX_WORK));
    return !index_cursor_end(&cursor) && !index->stop_warming;
}

static void *warm(void *arg)
{
    struct index *index = arg;
    struct index_cursor cursor;
    unsigned keys = 0;
    uint64_t time = 0;
    uint64_t began = loop_now_ms();

    index_cursor_begin(&cursor, index, "/", 1, NULL);
    while (!index->stop_warming &&
           (index->fills_cache || !key_filter_is_disabled(index->key_filter))) {
        /* Read the cache's logical clock before the cursor reads its next page. The cache can then
         * reject any record of that page that has changed in the meantime. */
        if (index->fills_cache && index_cursor_reads(&cursor))
            time = record_cache_now(index->record_cache);
        if (!index_cursor_next(&cursor))
            break;

        if (index->key_filter)
            key_filter_add(index->key_filter, cursor.key, cursor.key_len);
        if (index->fills_cache)
            cache_record(index, &cursor, time);
        keys++;
    }

    /* After a read error, the filter may lack some keys. */
    bool all = !index_cursor_end(&cursor) && !index->stop_warming;
    if (all && index->key_filter && !key_filter_is_disabled(index->key_filter)) {
        if (add_history_work(index))
            key_filter_complete(index->key_filter);
    }

    log_event(LOG_DEBUG, "index", "event=warmed keys=%u all=%d records=%d milliseconds=%llu", keys,
              all, index->fills_cache, (unsigned long long)(loop_now_ms() - began));
    index->is_reading = false;
    return NULL;
}

bool index_warming(struct index *index)
{
    return index->is_reading;
}

/* If the thread cannot be started, the only effect is that reads are slower. */
void index_warm(struct index *index,
                uint64_t (*memo)(void *arg, const struct key *key, const struct record_view *view),
                void *arg)
{
    /* In a cluster, the database may be in the middle of being replaced. */
    (void)pthread_rwlock_rdlock(&index->db_lock);
    /* All keys of objects start with '/', and '0' is the next character. */
    uint64_t size = index->db ? ldb_size(index->db, "/", "0") : 0;
    (void)pthread_rwlock_unlock(&index->db_lock);

    index->fills_cache = index->record_cache && size <= index->options.record_cache_bytes / GROWTH;
    if (!index->fills_cache && !index->key_filter)
        return;

    index->memo = memo;
    index->memo_arg = arg;
    index->is_reading = true;
    index->warmer_started = thread_start(&index->warmer, warm, index);
    if (!index->warmer_started)
        index->is_reading = false;
}

void index_warm_stop(struct index *index)
{
    index->stop_warming = true;
    if (index->warmer_started)
        (void)pthread_join(index->warmer, NULL);
    index->warmer_started = false;
}
