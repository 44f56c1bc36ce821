/*
 * At the start the index is read once, from its first key to its last, beside the readers.
 *
 * All keys go into the key filter, so that LevelDB need not be asked for those that are not there.
 * Keys that are put meanwhile are added by who puts them: what a page's iterator does not show was
 * put later than that, when the key filter was there already. So with the last page it is complete,
 * unless something could not be read.
 *
 * Where all records fit into what may be kept of them they are learnt, so that LevelDB need not be
 * asked for each key a first time. Of a larger index only those that are asked for are kept.
 *
 * A million keys with their records take a second or two of a processor, keys alone a third of
 * that.
 */
#include <pthread.h>
#include <stdatomic.h>

#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/thread.h"
#include "master/index/index_cursor.h"
#include "master/index/index_state.h"

/* Keys are compressed better on the disk, and take about twice as much in memory. */
enum { GROWTH = 2 };

/* What cannot be read here is left to who asks for it, and will be told. */
static void cache_record(struct index *index, const struct index_cursor *cursor, uint64_t time)
{
    struct key name;
    struct record_view view;
    if (key_from_bytes(&name, cursor->key, cursor->key_len) ||
        record_view_decode(&view, cursor->value, cursor->value_len))
        return;
    const struct record_cache_ticket ticket = {
        .time = time, .stamp = index->stamp(index->stamp_arg, &name, &view)};
    record_cache_keep(index->record_cache, &name, &view, &ticket);
}

static void *warm(void *arg)
{
    struct index *index = arg;
    struct index_cursor cursor;
    unsigned keys = 0;
    uint64_t time = 0;
    uint64_t began = loop_now_ms();
    index_cursor_begin(&cursor, index, "/", 1, NULL);
    while (!index->stop_warming) {
        /* As of before the page: what changes from then on is refused. */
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
    /* What could not be read may have hidden keys. */
    bool all = !index_cursor_end(&cursor) && !index->stop_warming;
    if (all && index->key_filter)
        key_filter_complete(index->key_filter);
    log_event(LOG_DEBUG, "index", "event=warmed keys=%u all=%d records=%d milliseconds=%llu", keys,
              all, index->fills_cache, (unsigned long long)(loop_now_ms() - began));
    index->is_reading = false;
    return NULL;
}

bool index_warming(struct index *index)
{
    return index->is_reading;
}

/* Where no thread is to be had readers are slower at first, and nothing else. */
void index_warm(struct index *index,
                uint64_t (*stamp)(void *arg, const struct key *key, const struct record_view *view),
                void *arg)
{
    /* Of several masters one may be getting another database just now. */
    (void)pthread_rwlock_rdlock(&index->db_lock);
    uint64_t size = index->db ? ldb_size(index->db, "/", "0") : 0; /* '0' is behind '/' */
    (void)pthread_rwlock_unlock(&index->db_lock);
    index->fills_cache = index->record_cache && size <= index->options.record_cache_bytes / GROWTH;
    if (!index->fills_cache && !index->key_filter)
        return;
    index->stamp = stamp;
    index->stamp_arg = arg;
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
