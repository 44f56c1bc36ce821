/*
 * Implements the census, which counts keys and replicas in the background. See census.h.
 *
 * census_tick() decides when to count, and begin_count() starts a walk over all keys (key_walk.h).
 * The walk calls count_key() for each key, and count_finished() publishes the result.
 *
 * After each page of the index, the walk pauses for many times as long as the page took, so that
 * clients are not slowed down. An index that has not changed is not counted again. If a volume or
 * shard appears or disappears, the count is out of date and starts over.
 */
#include "master/repair/census.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/format/meta.h"
#include "common/format/record.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/repair/key_walk.h"
#include "master/repair/replica_counts.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volumes.h"

enum {
    /* The pause after a page, as a multiple of its reading time. This uses 2% of a core. */
    PAUSE_FACTOR = 49,
    /* The factor to use instead after a change to the shard list, census_invalidate() or
     * census_hurry(). */
    PAUSE_FACTOR_FAST = 4,
    CHECK_MS = 1000, /* The interval of census_tick(). */
    /* The interval while some replicas are bad, so that repairs show up promptly. */
    CHECK_SOON_MS = 250,
    /* The minimum pause between counts. The pause is also at least as long as the last count
     * took. */
    INTERVAL_MIN_MS = 2000
};

/* The parts of the shard map that affect the census. `given` is the number of keys that this shard
 * has sent in the current move. Both members are 0 if the store has no shards. */
struct sharding {
    /* The version of the shard list, or the previous version while keys are moving. */
    uint64_t list;
    uint64_t given;
};

struct census {
    struct worker *worker;
    struct loop_timer *timer;
    struct key_walk walk;
    bool rechecked; /* This count has called index_recheck_suspects(). */
    /* A cursor over the metadata entries. It follows the walk, and is open while the walk runs. */
    struct index_cursor metas;
    struct index_cursor work; /* A cursor over the work entries, used like `metas`. */
    struct buf seek_key;      /* A scratch buffer for seek_entry(). */
    _Atomic bool hurried;     /* Set by census_hurry(). */
    uint64_t reach;           /* volumes_version() when the latest count began. */
    uint64_t state;           /* index_version() when the latest count began. */
    /* When the latest count began, and the earliest time for the next one, from loop_now_ms(). */
    uint64_t began_ms, next_ms;
    pthread_mutex_t lock; /* Held to change `reach`, `list`, the counts and the report. */
    uint64_t list;        /* sharding.list when the latest count began. */
    struct census_count now, internal_now;
    struct census_report report;      /* The last complete count. Its `age_ms` is not used. */
    uint64_t report_ms, report_state; /* `began_ms` and `state` of the count in `report`. */
    _Atomic uint64_t findings;        /* The number of calls to census_invalidate(). */
    /* The value of `findings` at the start of the latest count, and of the count in `report`. */
    uint64_t findings_now, findings_reported;
};

/* Moves `cursor` to the entry under `prefix` that belongs to the same key as `entry`. Returns false
 * if there is no such entry. */
static bool seek_entry(struct census *census, struct index_cursor *cursor, const char *prefix,
                       const struct index_cursor *entry)
{
    struct buf *key = &census->seek_key;
    buf_clear(key);
    buf_adds(key, prefix);
    buf_add(key, entry->key, entry->key_len);
    return buf_ok(key) && index_cursor_seek(cursor, key) && cursor->key_len == key->len &&
           memcmp(cursor->key, key->data, key->len) == 0;
}

/* Adds a live key to `count`. */
static void count_live(struct census *census, struct census_count *count,
                       const struct index_cursor *entry, const struct record_view *view)
{
    struct volumes *volumes = census->worker->master->volumes;
    struct record work = {0};
    struct meta meta;
    if (seek_entry(census, &census->work, INDEX_WORK, entry))
        (void)!record_decode(&work, NULL, 0, census->work.value, census->work.value_len);
    struct replica_counts replicas =
        count_replicas(volumes, view->places, view->place_count, &work);
    struct redundancy found =
        redundancy_of_replicas(volumes, view->places, view->place_count, &replicas);
    bool crowded = volumes_lack_zones(volumes, view->places, view->place_count,
                                      census->worker->master->config->replicas);
    bool queued = work.suspect || work.under_replicated;
    bool sized = seek_entry(census, &census->metas, INDEX_META, entry) &&
                 meta_decode(&meta, census->metas.value, view->generation, view->md5);
    (void)pthread_mutex_lock(&census->lock);
    count->weakest = count->keys ? redundancy_min(count->weakest, found) : found;
    count->keys++;
    count->crowded += crowded;
    count->doubtful += replicas.intact < replicas.reachable;
    /* A bad replica is not being repaired if its key is not queued for the janitor. The janitor
     * also cannot replace a corrupt replica of an object that has no MD5. */
    count->reported += (record_bad_bits(&work) && !queued) || (work.bad.corrupt && !view->md5[0]);
    count->sized += sized;
    count->bytes += sized ? meta.size : 0;
    count->replicas[replicas.intact < CENSUS_REPLICAS ? replicas.intact : CENSUS_REPLICAS]++;
    (void)pthread_mutex_unlock(&census->lock);
    record_free(&work);
}

/* Adds one key to the count. Runs on the thread pool. */
static unsigned count_key(void *arg, const struct index_cursor *entry)
{
    struct census *census = arg;
    struct record_view view;
    /* This call blocks, so it is made here on the thread pool, once per count. */
    if (!census->rechecked)
        index_recheck_suspects(census->worker->master->index);
    census->rechecked = true;
    if (record_view_decode(&view, entry->value, entry->value_len))
        return KEY_WALK_CORRUPT;
    struct census_count *count =
        key_is_internal(entry->key, entry->key_len) ? &census->internal_now : &census->now;
    if (view.state == KEY_LIVE) {
        count_live(census, count, entry, &view);
    } else {
        (void)pthread_mutex_lock(&census->lock);
        count->unlinked++;
        (void)pthread_mutex_unlock(&census->lock);
    }
    return KEY_WALK_SKIP;
}

/* Returns a number that changes whenever the index does. It is the sum of two counters. The
 * sequence number increases before a commit becomes visible, and the number of changes increases
 * afterwards. If a count begins in the middle of a commit, the sum therefore changes once more, and
 * the count is recognized as outdated. */
static uint64_t index_version(struct index *index)
{
    uint64_t changes, writes;
    index_counters(index, &changes, &writes);
    return index_sequence(index) + changes;
}

/* Returns a number that changes whenever the volumes do in a way that affects the counts. */
static uint64_t volumes_version(struct volumes *volumes)
{
    return volumes_reach_stamp(volumes) ^ redundancy_stamp(volumes);
}

static struct sharding sharding_of(struct shards *shards)
{
    if (!shards_active(shards))
        return (struct sharding){0};
    const struct shard_map *map = shards_hold(shards);
    struct sharding now = {map->number - shard_map_is_moving(map), map->moved};
    shards_release(shards);
    return now;
}

static void begin_count(struct census *census, uint64_t reach, uint64_t list)
{
    struct index *index = census->worker->master->index;
    bool moved = reach != census->reach || list != census->list;
    census->walk.pause_factor =
        list != census->list && census->began_ms ? PAUSE_FACTOR_FAST : PAUSE_FACTOR;
    census->began_ms = loop_now_ms();
    census->rechecked = false;
    census->findings_now = atomic_load(&census->findings);
    census->state = index_version(index);
    (void)pthread_mutex_lock(&census->lock);
    census->reach = reach;
    census->list = list;
    census->now = census->internal_now = (struct census_count){0};
    census->report.complete = census->report.complete && !moved;
    if (!census->report.complete)
        census->report_ms = census->began_ms;
    (void)pthread_mutex_unlock(&census->lock);
    index_cursor_begin(&census->metas, index, INDEX_META, strlen(INDEX_META), NULL);
    index_cursor_begin(&census->work, index, INDEX_WORK, strlen(INDEX_WORK), NULL);
    key_walk_start(&census->walk);
}

static void copy_totals(struct census_report *report)
{
    report->keys = report->count.keys;
    report->sized = report->count.sized;
    report->bytes = report->count.bytes;
    report->exact = report->complete && report->sized == report->keys;
}

/* Publishes the count. If some records could not be read, or memory ran out for the work entries,
 * keeps the previous report instead. A later tick then counts again. */
static void count_finished(void *arg, enum status st)
{
    struct census *census = arg;
    uint64_t now = loop_now_ms();
    uint64_t took = now - census->began_ms;
    (void)!index_cursor_end(&census->metas); /* On error, the affected sizes count as unknown. */
    enum status work = index_cursor_end(&census->work);
    if (census->walk.stopped)
        return;
    census->next_ms = now + (took > INTERVAL_MIN_MS ? took : INTERVAL_MIN_MS);
    if (st || work == ST_NO_MEMORY)
        return;
    uint64_t given = sharding_of(census->worker->master->shards).given;
    (void)pthread_mutex_lock(&census->lock);
    unsigned wanted = census->worker->master->config->replicas;
    uint64_t below = census_below(&census->now, wanted);
    if (!below || below == census_below(&census->report.count, wanted))
        atomic_store(&census->hurried, false);
    census->report.moved = given;
    census->report.count = census->now;
    census->report.internal = census->internal_now;
    census->report.complete = true;
    copy_totals(&census->report);
    census->report_ms = census->began_ms;
    census->report_state = census->state;
    census->findings_reported = census->findings_now;
    (void)pthread_mutex_unlock(&census->lock);
}

static void census_tick(void *arg)
{
    struct census *census = arg;
    const struct master *master = census->worker->master;
    uint64_t reach = volumes_version(master->volumes);
    uint64_t list = sharding_of(master->shards).list;
    bool moved = reach != census->reach || list != census->list;
    bool changed = !census->report.complete || census->report_state != index_version(master->index);
    bool outdated = census->findings_reported != atomic_load(&census->findings);
    if (moved)
        key_walk_stop(&census->walk);
    if (!census->walk.running && !index_warming(master->index) &&
        (moved || outdated || (changed && loop_now_ms() >= census->next_ms)))
        begin_count(census, reach, list);
    if (outdated || atomic_load(&census->hurried))
        census->walk.pause_factor = PAUSE_FACTOR_FAST;
    loop_timer_set(census->timer, census->report.count.doubtful ? CHECK_SOON_MS : CHECK_MS);
}

struct census *census_new(struct worker *worker)
{
    struct census *census = calloc(1, sizeof *census);
    if (!census)
        return NULL;
    census->worker = worker;
    census->walk = (struct key_walk){.worker = worker,
                                     .prefix = "/",
                                     .select = count_key,
                                     .ended = count_finished,
                                     .arg = census,
                                     .pause_factor = PAUSE_FACTOR};
    census->timer = loop_timer_new(worker->loop, census_tick, census);
    (void)pthread_mutex_init(&census->lock, NULL);
    if (!key_walk_init(&census->walk) || !census->timer) {
        census_free(census);
        return NULL;
    }
    loop_timer_set(census->timer, CHECK_MS);
    return census;
}

void census_stop(void *job)
{
    struct census *census = job;
    loop_timer_clear(census->timer);
    key_walk_stop(&census->walk);
}

bool census_idle(const void *job)
{
    const struct census *census = job;
    return !census->walk.running;
}

void census_free(void *job)
{
    struct census *census = job;
    if (!census)
        return;
    loop_timer_free(census->timer);
    if (census->walk.running) {
        (void)!index_cursor_end(&census->metas);
        (void)!index_cursor_end(&census->work);
    }
    buf_free(&census->seek_key);
    key_walk_free(&census->walk);
    (void)pthread_mutex_destroy(&census->lock);
    free(census);
}

/* --- reports --- */

void census_invalidate(struct census *census)
{
    if (census)
        atomic_fetch_add(&census->findings, 1);
}

void census_hurry(struct census *census)
{
    atomic_store(&census->hurried, true);
}

/* If there is no complete, current count, reports the keys that have been counted so far. */
void census_get_report(struct census *census, struct census_report *report)
{
    uint64_t state = index_version(census->worker->master->index);
    uint64_t list = sharding_of(census->worker->master->shards).list;
    uint64_t reach = volumes_version(census->worker->master->volumes);
    (void)pthread_mutex_lock(&census->lock);
    *report = census->report;
    report->complete &= list == census->list && reach == census->reach;
    if (!report->complete) {
        report->count = census->now;
        report->internal = census->internal_now;
    }
    if (report->keys < report->count.keys)
        copy_totals(report);
    report->complete &= census->findings_reported == atomic_load(&census->findings);
    bool same = report->complete && state == census->report_state;
    report->age_ms = same || !census->report_ms ? 0 : loop_now_ms() - census->report_ms;
    (void)pthread_mutex_unlock(&census->lock);
}

uint64_t census_below(const struct census_count *count, unsigned wanted)
{
    uint64_t below = 0;
    for (unsigned i = 0; i < wanted && i < CENSUS_REPLICAS; i++)
        below += count->replicas[i];
    return below;
}

/* Element N of the array "copies" counts the keys with N available replicas. Trailing zeros after
 * element `wanted` are left out. */
void census_json(const struct census_report *report, unsigned wanted, struct buf *out)
{
    const struct census_count *count = &report->count;
    json_open_object(out, "census");
    json_put_uint(out, "keys", report->keys);
    json_put_uint(out, "unlinked", count->unlinked);
    json_put_bool(out, "whole", report->complete);
    json_put_uint(out, "counted", count->keys);
    json_put_uint(out, "age_seconds", report->age_ms / 1000);
    json_put_uint(out, "wanted", wanted);
    json_put_uint(out, "below", census_below(count, wanted));
    json_put_uint(out, "own", report->internal.keys);
    json_put_uint(out, "own_below", census_below(&report->internal, wanted));
    json_put_uint(out, "doubtful", count->doubtful);
    json_put_uint(out, "own_doubtful", report->internal.doubtful);
    json_put_uint(out, "reported", count->reported);
    json_put_uint(out, "own_reported", report->internal.reported);
    json_open_array(out, "copies");
    unsigned last = CENSUS_REPLICAS;
    while (last > wanted && !count->replicas[last])
        last--;
    for (unsigned i = 0; i <= last; i++)
        json_put_uint(out, NULL, count->replicas[i]);
    json_close_array(out);
    json_close_object(out);
    json_break(out);
}
