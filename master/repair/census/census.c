/*
 * Runs the census, which counts keys and replicas in the background. See census.h.
 *
 * census_tick() decides when to count, and begin_count() starts a walk over all keys (key_walk.h).
 * The walk calls count_key() for each key, and count_finished() publishes the result.
 *
 * Until there is a complete count, the walk runs at full speed. After that, it pauses after each
 * page for many times as long as the page took, so that clients are not slowed down. An index that
 * has not changed is not counted again.
 *
 * If a volume fails or returns, both the last count and the one in progress are updated from their
 * sets of replica locations (replica_sets.h). The census starts over only if that is not possible,
 * if a count lacks under-replicated keys that were written since, or if a shard joins or leaves.
 */
#include "master/repair/census/census.h"

#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/idle.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/format/erasure/form.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "common/protocol/reports/store_status.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/index_version.h"
#include "master/repair/census/folder_totals.h"
#include "master/repair/census/replica_sets.h"
#include "master/repair/erasure/conversion_need.h"
#include "master/repair/key_walk.h"
#include "master/shards/map/shards.h"
#include "master/timed_job.h"
#include "master/volumes/volumes.h"

enum {
    /* The pause after a page, as a multiple of its reading time. This uses 2% of a core. */
    PAUSE_FACTOR = 49,
    /* The factor to use instead while the last count is known to be out of date. */
    PAUSE_FACTOR_FAST = 4,
    CHECK_MS = 1000, /* The interval of census_tick(). */
    /* The interval while some replicas are bad, so that repairs show up promptly. */
    CHECK_SOON_MS = 250,
    /* The minimum pause between counts. The pause is also at least as long as the last count
     * took. */
    INTERVAL_MIN_MS = 2000,
    /* An index with fewer records than this can be counted in a fraction of a second. */
    SMALL_INDEX = 100000,
    SETS_BYTES = 16 << 20 /* This is enough for 599,000 sets of three replicas. */
};

/* The parts of the shard map that affect the census. `given` is the number of keys that this shard
 * has sent in the current move. Both members are 0 if the store has no shards. */
struct sharding {
    /* The version of the shard list, or the previous version while keys are moving. */
    uint64_t list;
    uint64_t given;
};

/* The counts of one walk, with what is needed to keep them up to date. While a job on the thread
 * pool works on a tally, the event loop must not use it. */
struct tally {
    struct census_count counts[KEY_KINDS];
    struct replica_sets *sets; /* NULL if there is no tally. */
    uint64_t reach;            /* The volumes_version() to which the counts apply. */
    uint64_t state;            /* The census_index_version() when the walk began. */
    bool lost;                 /* The counts could not be updated. */
};

/* The circumstances in which a count began. */
struct count_start {
    uint64_t ms;       /* From loop_now_ms(). */
    uint64_t state;    /* census_index_version() */
    uint64_t list;     /* sharding.list */
    uint64_t findings; /* The number of calls to census_invalidate(). */
};

struct census {
    struct timed_job timed;
    uint64_t next_ms;          /* The earliest time for the next count, from loop_now_ms(). */
    uint64_t volumes_ms;       /* When a change to the volumes was last noticed. */
    bool failed;               /* The last count ended with an error. */
    _Atomic bool hurried;      /* Set by census_hurry(). */
    _Atomic uint64_t findings; /* The number of calls to census_invalidate(). */

    /* The count in progress. */
    struct key_walk walk;
    struct tally tally;
    struct folder_totals *new_totals;
    bool rechecked; /* This count has called index_recheck_suspects(). */
    /* A cursor over the metadata entries. It follows the walk, and is open while the walk runs. */
    struct index_cursor metas;
    struct index_cursor work; /* A cursor over the work entries, used like `metas`. */
    struct buf seek_key;      /* A scratch buffer for seek_entry(). */

    /* The tally of the last complete count. It moves to `updating` while `update` runs. */
    struct tally last, updating;
    struct pool_job update;

    /* The lock is held to change the remaining members, and to read them on other threads. */
    pthread_mutex_t lock;
    struct count_start latest;               /* The start of the latest count. */
    struct census_count progress[KEY_KINDS]; /* Its counts, as of the last page. */
    bool progress_lost;                      /* Its tally is lost. */
    struct count_start reported;             /* The start of the last complete count. */
    struct census_report report;             /* Its result. `age_ms` is not used. */
    uint64_t report_reach;                   /* The volumes_version() to which that applies. */
    struct folder_totals *totals;            /* Its totals, or NULL. */
};

uint64_t census_index_version(struct index *index)
{
    return index_version(index);
}

/* Returns a number that changes whenever the volumes do in a way that affects the counts. */
static uint64_t volumes_version(struct volumes *volumes)
{
    return volumes_reach_fingerprint(volumes) ^ redundancy_fingerprint(volumes);
}

static struct sharding sharding_of(struct shards *shards)
{
    if (!shards_active(shards))
        return (struct sharding){};

    const struct shard_map *map = shards_hold(shards);
    struct sharding now = {map->number - shard_map_is_moving(map), map->moved};
    shards_release(shards);
    return now;
}

static void tally_free(struct tally *tally)
{
    replica_sets_free(tally->sets);
    *tally = (struct tally){};
}

/* --- on the thread pool --- */

/* Moves `cursor` to the entry under `prefix` that belongs to the same key as `entry`. Returns false
 * if there is no such entry. */
static bool seek_entry(struct census *census, struct index_cursor *cursor, const char *prefix,
                       const struct index_cursor *entry)
{
    struct buf *key = &census->seek_key;
    buf_clear(key);
    buf_adds(key, prefix);
    buf_add(key, entry->key, entry->key_len);

    return index_cursor_seek(cursor, key) && cursor->key_len == key->len &&
           memcmp(cursor->key, key->data, key->len) == 0;
}

/* Reads the key's metadata, which includes its size. Returns false if the index has none for this
 * version. */
static bool read_meta(struct census *census, const struct index_cursor *entry,
                      const struct record_view *view, struct meta *meta)
{
    return seek_entry(census, &census->metas, INDEX_META, entry) &&
           meta_decode(meta, census->metas.value, view->generation, view->md5);
}

/* Counts the codes of the key's fragments, and whether it awaits conversion. `meta` is NULL if the
 * index has none. */
static void count_coding(const struct census *census, struct census_count *count,
                         const struct index_cursor *entry, const struct record_view *view,
                         const struct meta *meta)
{
    const struct config *config = census->timed.worker->master->config;
    for (size_t i = 0; i < view->location_count; i++)
        count->codes |= code_set_of(view->labels[i].code);
    if (config->converts && conversion_wants_view(config, entry->key, entry->key_len, view, meta)) {
        count->awaiting++;
        count->awaiting_bytes += meta ? meta->stored_size : 0;
    }
}

/* Returns a record that has only the key's work, and is empty if there is none. The caller frees
 * it. */
static struct record read_work(struct census *census, const struct index_cursor *entry)
{
    struct record work = {};
    if (seek_entry(census, &census->work, INDEX_WORK, entry))
        (void)record_decode(&work, NULL, 0, census->work.value, census->work.value_len);
    return work;
}

/* Counts an unlinked key. If it has fragments, it may survive fewer failures than any visible key
 * does, so it also counts among the internal keys, as a noncurrent version does. */
static void count_unlinked(struct census *census, struct census_count *count,
                           const struct index_cursor *entry, const struct record_view *view,
                           const struct record *work)
{
    struct meta meta;
    count->unlinked++;
    if (!form_has_fragments(view->labels, view->location_count))
        return;

    replica_sets_add(census->tally.sets, view, work, KEYS_INTERNAL, census->tally.counts);
    bool sized = read_meta(census, entry, view, &meta);
    count_coding(census, count, entry, view, sized ? &meta : NULL);
}

static void count_live(struct census *census, enum key_kind kind, const struct index_cursor *entry,
                       const struct record_view *view, const struct record *work)
{
    struct census_count *count = &census->tally.counts[kind];
    struct meta meta;
    replica_sets_add(census->tally.sets, view, work, kind, census->tally.counts);
    bool queued = work->suspect || work->under_replicated;

    bool sized = read_meta(census, entry, view, &meta);
    count_coding(census, count, entry, view, sized ? &meta : NULL);

    /* A bad replica is not being repaired if its key is not queued for the janitor. The janitor
     * also cannot replace a corrupt replica of an object that will never have an MD5. */
    bool is_unverifiable = !view->md5[0] && !work->md5_pending;
    count->reported += (record_bad_bits(work) && !queued) || (work->bad.corrupt && is_unverifiable);
    count->sized += sized;
    count->bytes += sized ? meta.stored_size : 0;
    folder_totals_add(census->new_totals, entry->key, entry->key_len, view, sized ? &meta : NULL);
}

/* Counts a key whose loss an operator has acknowledged. The object stays in its folder's totals, as
 * it does in listings. */
static void count_acknowledged(struct census *census, const struct index_cursor *entry,
                               const struct record_view *view)
{
    struct meta meta;
    census->tally.counts[KEYS_OF_CLIENTS].acknowledged++;
    if (view->state != KEY_LIVE)
        return;

    bool sized = read_meta(census, entry, view, &meta);
    folder_totals_add(census->new_totals, entry->key, entry->key_len, view, sized ? &meta : NULL);
}

/* Counts the key at the cursor. It selects no key for the walk, because all the work is done
 * here. */
static unsigned count_key(void *arg, const struct index_cursor *entry)
{
    struct census *census = arg;
    struct record_view view;

    /* This call blocks, so it is made here on the thread pool, once per count. */
    if (!census->rechecked)
        index_recheck_suspects(census->timed.worker->master->index);
    census->rechecked = true;

    if (record_view_decode(&view, entry->value, entry->value_len))
        return KEY_WALK_CORRUPT;
    enum key_kind kind =
        key_is_internal(entry->key, entry->key_len) ? KEYS_INTERNAL : KEYS_OF_CLIENTS;
    SCOPED_RECORD work = read_work(census, entry);
    if (work.loss_acknowledged)
        count_acknowledged(census, entry, &view);
    else if (view.state == KEY_LIVE)
        count_live(census, kind, entry, &view, &work);
    else
        count_unlinked(census, &census->tally.counts[kind], entry, &view, &work);
    return KEY_WALK_SKIP;
}

/* Returns the fewest available replicas that any key in the tally has, but at most `wanted`. */
static unsigned fewest_replicas(const struct tally *tally, unsigned wanted)
{
    unsigned fewest = 0;
    while (fewest < wanted && !tally->counts[KEYS_OF_CLIENTS].replicas[fewest] &&
           !tally->counts[KEYS_INTERNAL].replicas[fewest])
        fewest++;
    return fewest;
}

/* Returns true if the tally may lack the weakest keys. That is so if the index has changed since
 * the walk began, and a key that waits for repair has fewer replicas than any key in the tally.
 * Keys that were written while a volume was down do not regain a replica when it returns. */
static bool lacks_weaker_keys(const struct tally *tally, const struct master *master)
{
    unsigned fewest = fewest_replicas(tally, master->config->replicas);
    struct index_cursor cursor;
    bool found = false;
    if (tally->state == census_index_version(master->index))
        return false;

    index_cursor_begin(&cursor, master->index, INDEX_WORK "/", strlen(INDEX_WORK "/"), NULL);
    while (!found && index_cursor_next(&cursor)) {
        SCOPED_RECORD work = {};
        found = record_decode(&work, NULL, 0, cursor.value, cursor.value_len) == ST_OK &&
                work.under_replicated && !work.loss_acknowledged && work.replicas_left < fewest;
    }
    return index_cursor_end(&cursor) != ST_OK || found;
}

/* Brings the tally up to date if the volumes have changed, or marks it as lost if that is not
 * possible. */
static void update_tally(struct tally *tally, const struct master *master)
{
    uint64_t reach = volumes_version(master->volumes);
    if (reach != tally->reach && !tally->lost) {
        bool updated = replica_sets_update(tally->sets, tally->counts);
        tally->lost = !updated || lacks_weaker_keys(tally, master);
    }
    tally->reach = reach;
}

static void page_counted(void *arg)
{
    struct census *census = arg;
    update_tally(&census->tally, census->timed.worker->master);
    if (census->walk.last)
        folder_totals_finish(census->new_totals);

    SCOPED_LOCK(&census->lock);
    memcpy(census->progress, census->tally.counts, sizeof census->progress);
    census->progress_lost = census->tally.lost;
}

static void update_last(void *arg)
{
    struct census *census = arg;
    update_tally(&census->updating, census->timed.worker->master);
}

/* --- on the event loop --- */

static void copy_totals(struct census_report *report)
{
    report->keys = report->count.keys;
    report->sized = report->count.sized;
    report->bytes = report->count.bytes;
    report->exact = report->complete && report->sized == report->keys;
}

/* Makes `tally` the last complete count, and empties it. The caller must hold the lock. */
static void report_tally(struct census *census, struct tally *tally)
{
    census->last = *tally;
    *tally = (struct tally){};
    census->report.count = census->last.counts[KEYS_OF_CLIENTS];
    census->report.internal = census->last.counts[KEYS_INTERNAL];
    census->report.complete = true;
    census->report_reach = census->last.reach;
    copy_totals(&census->report);
}

/* Gives up the last count, so that the next tick begins a new one unless one is running. */
static void withdraw_report(struct census *census)
{
    tally_free(&census->last);
    census->next_ms = 0;
    SCOPED_LOCK(&census->lock);
    census->report.complete = false;
}

static void begin_count(struct census *census, uint64_t reach, uint64_t list)
{
    const struct master *master = census->timed.worker->master;
    census->tally = (struct tally){
        .sets = replica_sets_new(master->volumes, master->config->replicas, SETS_BYTES),
        .reach = reach,
        .state = census_index_version(master->index)};
    census->new_totals = folder_totals_new();

    census->rechecked = false;
    (void)pthread_mutex_lock(&census->lock);
    census->latest = (struct count_start){.ms = loop_now_ms(),
                                          .state = census->tally.state,
                                          .list = list,
                                          .findings = atomic_load(&census->findings)};
    memset(census->progress, 0, sizeof census->progress);
    census->progress_lost = false;
    (void)pthread_mutex_unlock(&census->lock);

    index_cursor_begin(&census->metas, master->index, INDEX_META, strlen(INDEX_META), NULL);
    index_cursor_begin(&census->work, master->index, INDEX_WORK, strlen(INDEX_WORK), NULL);
    key_walk_start(&census->walk);
}

/* Makes the count that has just ended the reported one. Afterwards, `new_totals` holds the previous
 * totals, which the caller frees. */
static void publish_count(struct census *census)
{
    const struct master *master = census->timed.worker->master;
    struct folder_totals *previous = census->totals;

    /* Stop hurrying if no key is under-replicated, or if their number has stopped changing. */
    uint64_t given = sharding_of(master->shards).given;
    uint64_t below = census_below(&census->tally.counts[KEYS_OF_CLIENTS], master->config->replicas);
    if (!below || below == census_below(&census->report.count, master->config->replicas))
        atomic_store(&census->hurried, false);

    tally_free(&census->last);
    (void)pthread_mutex_lock(&census->lock);
    report_tally(census, &census->tally);
    census->report.moved = given;
    census->reported = census->latest;
    census->totals = census->new_totals;
    (void)pthread_mutex_unlock(&census->lock);
    census->new_totals = previous;
}

/* Publishes the count. If some records could not be read, keeps the previous report instead. A
 * later tick then counts again. */
static void count_finished(void *arg, enum status st)
{
    struct census *census = arg;
    uint64_t now = loop_now_ms();
    uint64_t took = now - census->latest.ms;
    (void)index_cursor_end(&census->metas); /* On error, the affected sizes count as unknown. */
    (void)index_cursor_end(&census->work);

    if (!census->walk.stopped && !census->tally.lost) {
        census->next_ms = now + (took > INTERVAL_MIN_MS ? took : INTERVAL_MIN_MS);
        census->failed = st != ST_OK;
        if (!census->failed)
            publish_count(census);
    }

    tally_free(&census->tally);
    folder_totals_free(census->new_totals);
    census->new_totals = NULL;
}

/* Publishes the updated tally, or withdraws the report if the update has failed. The result is not
 * needed if a newer count has finished, or the report was withdrawn in the meantime. */
static void last_updated(void *arg)
{
    struct census *census = arg;
    bool needed = census->report.complete && !census->last.sets;
    if (needed && census->updating.lost) {
        withdraw_report(census);
    } else if (needed) {
        SCOPED_LOCK(&census->lock);
        report_tally(census, &census->updating);
    }
    tally_free(&census->updating);
}

static uint64_t records_in(const struct census_report *report)
{
    return report->count.keys + report->count.unlinked + report->internal.keys;
}

/* Applies a change of the volumes to the last count. That count lacks the keys that were written
 * since, so a small index that has `changed` is counted again instead. */
static void follow_volumes(struct census *census, bool changed)
{
    census->volumes_ms = loop_now_ms();
    if (changed && records_in(&census->report) < SMALL_INDEX) {
        withdraw_report(census);
        return;
    }

    census->updating = census->last;
    census->update = (struct pool_job){.run = update_last,
                                       .done = last_updated,
                                       .arg = census,
                                       .loop = census->timed.worker->loop};
    if (pool_submit(census->timed.worker->master->pool, &census->update))
        census->last = (struct tally){};
    else
        census->updating = (struct tally){};
}

/* Returns true if the count in progress has become useless, because its tally is lost or the shard
 * list has changed. */
static bool must_start_over(struct census *census, uint64_t list)
{
    SCOPED_LOCK(&census->lock);
    return census->progress_lost || list != census->latest.list;
}

/* Returns the walk's pause factor. The walk runs at full speed until there is a complete count,
 * unless the last one has failed. It does so too after a count of an empty index, which says
 * nothing about the checkpoint that a follower fetches next. */
static unsigned choose_pause(struct census *census, bool outdated)
{
    if (!census->failed && (!census->report.complete || !records_in(&census->report)))
        return 0;
    return outdated || atomic_load(&census->hurried) ? PAUSE_FACTOR_FAST : PAUSE_FACTOR;
}

/* Returns true if replicas may have been repaired since the last count. Only the leader is told of
 * each repair by census_invalidate(), so a follower takes any change to the index for one. */
static bool may_miss_repairs(const struct census *census, uint64_t state)
{
    return !master_may_write(census->timed.worker->master) && state != census->reported.state &&
           (census_awaits_repair(&census->report.count) ||
            census_awaits_repair(&census->report.internal));
}

static void census_tick(void *arg)
{
    struct census *census = arg;
    const struct master *master = census->timed.worker->master;
    uint64_t reach = volumes_version(master->volumes);
    uint64_t list = sharding_of(master->shards).list;
    uint64_t state = census_index_version(master->index);
    bool changed = census->reported.state != state;

    if (census->report.complete && list != census->reported.list)
        withdraw_report(census);
    if (census->last.sets && census->last.reach != reach && !census->updating.sets)
        follow_volumes(census, changed);
    if (census->walk.running && must_start_over(census, list))
        key_walk_stop(&census->walk);

    /* An outdated count is repeated without waiting for `next_ms`. It is outdated after
     * census_invalidate(), if it may miss repairs, or if both the index and the volumes have
     * changed since it began. Keys that were written around the time of a failure are the likeliest
     * to lack a replica. */
    bool outdated = census->reported.findings != atomic_load(&census->findings) ||
                    (changed && !census->failed && census->reported.ms < census->volumes_ms) ||
                    (!census->failed && may_miss_repairs(census, state));
    bool due = (changed || !census->report.complete) && loop_now_ms() >= census->next_ms;
    census->walk.pause_factor = choose_pause(census, outdated);

    if (!census->walk.running && (outdated || due) && !index_warming(master->index))
        begin_count(census, reach, list);
    else if (!census->walk.pause_factor)
        key_walk_advance(&census->walk);
    loop_timer_set(census->timed.timer,
                   census->report.count.doubtful ? CHECK_SOON_MS : idle_delay_ms(CHECK_MS));
}

struct census *census_new(struct worker *worker)
{
    struct census *census = timed_job_new(sizeof *census, worker, census_tick, CHECK_MS);
    census->walk = (struct key_walk){.worker = worker,
                                     .prefix = "/",
                                     .select = count_key,
                                     .page_ended = page_counted,
                                     .ended = count_finished,
                                     .arg = census};
    key_walk_init(&census->walk);
    (void)pthread_mutex_init(&census->lock, NULL);
    return census;
}

void census_stop(void *job)
{
    struct census *census = job;
    timed_job_stop(census);
    key_walk_stop(&census->walk);
}

bool census_idle(const void *job)
{
    const struct census *census = job;
    return !census->walk.running && !census->updating.sets;
}

void census_free(void *job)
{
    struct census *census = job;
    if (!census)
        return;

    if (census->walk.running) {
        (void)index_cursor_end(&census->metas);
        (void)index_cursor_end(&census->work);
    }

    tally_free(&census->tally);
    tally_free(&census->last);
    tally_free(&census->updating);
    folder_totals_free(census->new_totals);
    folder_totals_free(census->totals);
    buf_free(&census->seek_key);
    key_walk_free(&census->walk);
    (void)pthread_mutex_destroy(&census->lock);
    timed_job_free(census);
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

/* Returns true if the last count found no under-replicated key, but the count in progress has. */
static bool finds_new_shortage(const struct census *census)
{
    unsigned wanted = census->timed.worker->master->config->replicas;
    return census->latest.state != census->reported.state &&
           !census_below(&census->report.count, wanted) &&
           census_below(&census->progress[KEYS_OF_CLIENTS], wanted);
}

/* If there is no complete count, reports the keys that have been counted so far. */
void census_get_report(struct census *census, struct census_report *report)
{
    uint64_t state = census_index_version(census->timed.worker->master->index);
    uint64_t list = sharding_of(census->timed.worker->master->shards).list;
    uint64_t reach = volumes_version(census->timed.worker->master->volumes);

    SCOPED_LOCK(&census->lock);
    *report = census->report;
    report->complete &= list == census->reported.list;
    uint64_t began_ms = report->complete ? census->reported.ms : census->latest.ms;
    if (!report->complete) {
        report->count = census->progress[KEYS_OF_CLIENTS];
        report->internal = census->progress[KEYS_INTERNAL];
    }

    /* Keep the totals of the last complete count, unless the count in progress has seen more
     * keys. */
    if (report->keys < report->count.keys)
        copy_totals(report);

    /* census.h lists the cases in which a report is not complete. */
    report->complete &= reach == census->report_reach &&
                        census->reported.findings == atomic_load(&census->findings) &&
                        !may_miss_repairs(census, state) &&
                        !(atomic_load(&census->hurried) && finds_new_shortage(census));
    bool same = report->complete && state == census->reported.state;
    report->age_ms = same || !began_ms ? 0 : loop_now_ms() - began_ms;
}

void census_get_totals(struct census *census, struct totals_page *page)
{
    uint64_t state = census_index_version(census->timed.worker->master->index);
    uint64_t list = sharding_of(census->timed.worker->master->shards).list;
    SCOPED_LOCK(&census->lock);
    if (census->totals && list == census->reported.list) {
        folder_totals_read(census->totals, page);
        page->current = page->complete && state == census->reported.state;
        page->age_ms = state == census->reported.state ? 0 : loop_now_ms() - census->reported.ms;
    }
}

uint64_t census_below(const struct census_count *count, unsigned wanted)
{
    uint64_t below = count->coded_below;
    for (unsigned i = 0; i < wanted && i < CENSUS_REPLICAS; i++)
        below += count->replicas[i];
    return below;
}

/* Element N of the array "copies" counts the keys with N available replicas. Trailing zeros after
 * element `wanted` are left out. */
void census_fill_status(const struct census_report *report, unsigned wanted,
                        struct store_status *status)
{
    const struct census_count *count = &report->count;
    struct status_census *census = &status->census;
    *census = (struct status_census){
        .keys = report->keys,
        .unlinked = count->unlinked,
        .whole = report->complete,
        .counted = count->keys,
        .age_seconds = report->age_ms / 1000,
        .wanted = wanted,
        .below = census_below(count, wanted),
        .own = report->internal.keys,
        .own_below = census_below(&report->internal, wanted),
        .unreadable = count->replicas[0] + report->internal.replicas[0],
        .acknowledged = count->acknowledged,
        .doubtful = count->doubtful,
        .own_doubtful = report->internal.doubtful,
        .reported = count->reported,
        .own_reported = report->internal.reported,
        .coded = count->coded,
        .coded_below = count->coded_below,
        .own_coded = report->internal.coded,
        .own_coded_below = report->internal.coded_below,
    };

    unsigned last = CENSUS_REPLICAS;
    while (last > wanted && !count->replicas[last])
        last--;
    census->copies = wire_allocate(&status->memory, last + 1, sizeof *census->copies);
    for (unsigned i = 0; i <= last; i++)
        census->copies[census->copy_count++] = count->replicas[i];
}
