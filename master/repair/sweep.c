/*
 * Runs the sweep, which flags the keys that need repair. See sweep.h.
 *
 * sweep_tick() starts a walk over all keys (key_walk.h). needs_repair() selects keys, begin_key()
 * flags them, and swept() ends the sweep.
 *
 * A key that stays locked is put on a short list and retried after the sweep, so that it does not
 * delay the others. If that list is full, the sweep fails and is repeated.
 *
 * Two races must be avoided:
 *
 * - A volume may be lost during a sweep, after some of its keys have been passed. Every loss raises
 *   the loss count, volumes_loss_count(). The sweep reads that count before it starts, and records
 *   only that value as done, so a later loss causes another sweep.
 * - A write may choose its replicas before a volume is lost, and commit after the sweep has passed
 *   its key. The key would then never be flagged. Before it starts the walk, the sweep therefore
 *   waits for the commits that are already in progress (flush_loops.h). A PUT that commits later
 *   flags its own key (put_publish.c).
 */
#include "master/repair/sweep.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/objects/record.h"
#include "common/protocol/reports/store_status.h"
#include "master/config.h"
#include "master/context.h"
#include "master/repair/flag.h"
#include "master/repair/flush_loops.h"
#include "master/repair/janitor.h"
#include "master/repair/key_walk.h"
#include "master/replicas/fragment_layout.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volumes.h"

enum {
    CONCURRENCY = 128, /* The number of keys that are flagged at once. Their commits share syncs. */
    LOCKED_MAX = 256,  /* The maximum length of the list of locked keys. */
    RETRY_MS = 1000,   /* The initial delay before a failed sweep is repeated. */
    RETRY_MAX_MS = 60000 /* The limit to which the retry delay grows. */
};

/* The reasons for flagging a key. FEW means that it has too few replicas, or one that no longer
 * counts (volumes_keeps()), or too many in one zone. IN_DOUBT means that it has a replica on a
 * replaced disk (volumes_in_doubt()). */
enum { FEW = KEY_WALK_FIRST, IN_DOUBT };

/* A flag that is being set, or is waiting to be retried. */
struct pending_flag {
    struct sweep *sweep;
    struct key key;
    enum flag_reason reason;
    struct pending_flag *next; /* The next entry in sweep->locked. */
};

struct sweep {
    struct worker *worker;
    struct flush_loops flush;
    struct key_walk walk;
    bool stopped;
    bool failed;              /* A key could not be flagged, or sweep_invalidate() was called. */
    bool was_demanded;        /* The current sweep was started by sweep_request(). */
    size_t wanted;            /* The number of replicas that a key should have. */
    uint64_t loss_count;      /* volumes_loss_count() when the current sweep began. */
    uint64_t list;            /* settled_list() when the current sweep began. */
    uint64_t loss_count_done; /* The `loss_count` of the last successful sweep. */
    uint64_t retry_at_ms;     /* The earliest time to repeat a failed sweep, from loop_now_ms(). */
    uint64_t pause_ms;        /* The delay that follows the next failure. */
    struct pending_flag *locked; /* The keys to retry because they were locked. */
    size_t locked_count;
    bool retrying; /* A key from `locked` is being retried. */
    /* `demanded` is set by sweep_request(), and `running` is set during a sweep. At least one of
     * them stays true from that call until the requested sweep has ended. */
    _Atomic bool demanded, running;
    _Atomic uint64_t scanned, flagged; /* Key counts for the current or last sweep. */
    _Atomic uint64_t finished_ms; /* The wall-clock time at which the last sweep ended, or 0. */
};

/* Returns true if the key's files need repair. For a replicated key, that is so if it has too few
 * replicas that count, has one that no longer counts, or could span more zones. */
static bool lacks_files(const struct sweep *sweep, const struct index_cursor *entry,
                        const struct record_view *view)
{
    const struct master *master = sweep->worker->master;
    struct key key;
    if (form_has_fragments(view->labels, view->location_count))
        return fragments_need_repair(master->volumes, FILES_OF(view));

    size_t kept = 0;
    for (size_t i = 0; i < view->location_count; i++)
        kept += volumes_keeps(master->volumes, view->locations[i]);
    if (kept < view->location_count || kept < sweep->wanted)
        return true;

    return key_from_bytes(&key, entry->key, entry->key_len) == ST_OK &&
           volumes_spreading(master->volumes, &key, view->locations, view->location_count,
                             master->config->replicas);
}

/* Selects a key if it has too few replicas, has one that no longer counts or may be missing, or has
 * too many in one zone. Runs on the thread pool. */
static unsigned needs_repair(void *arg, const struct index_cursor *entry)
{
    struct sweep *sweep = arg;
    struct record_view view;
    bool doubt = false;
    atomic_fetch_add(&sweep->scanned, 1);
    if (record_view_decode(&view, entry->value, entry->value_len))
        return KEY_WALK_CORRUPT;

    for (size_t i = 0; i < view.location_count && !doubt; i++)
        doubt = volumes_in_doubt(sweep->worker->master->volumes, view.locations[i], 0);
    if (!doubt && !lacks_files(sweep, entry, &view))
        return KEY_WALK_SKIP;

    atomic_fetch_add(&sweep->flagged, 1);
    return doubt ? IN_DOUBT : FEW;
}

/* --- flags --- */

/* Frees a flag. If it has `failed`, the sweep must be repeated. A retry runs after its sweep has
 * ended, so its failure requests a new one. */
static void drop_pending(struct pending_flag *pending, bool failed)
{
    struct sweep *sweep = pending->sweep;
    sweep->failed = sweep->failed || failed;
    if (failed && sweep->retrying)
        sweep_request(sweep);
    free(pending);
}

static void flagged(void *arg, enum status st)
{
    struct pending_flag *pending = arg;
    struct sweep *sweep = pending->sweep;
    if (st == ST_BUSY && sweep->locked_count < LOCKED_MAX) {
        pending->next = sweep->locked;
        sweep->locked = pending;
        sweep->locked_count++;
    } else {
        /* ST_WRONG_SHARD is not a failure. The key has moved to another shard, which runs its own
         * sweep. */
        drop_pending(pending, st && st != ST_WRONG_SHARD);
    }

    if (!sweep->retrying)
        key_walk_done(&sweep->walk);
    sweep->retrying = false;
}

/* Starts flagging the key, and takes ownership of `pending`. */
static void flag_key(struct pending_flag *pending)
{
    flag_start(pending->sweep->worker, &pending->key, pending->reason, flagged, pending);
}

static bool begin_key(void *arg, const struct key *key, unsigned reason)
{
    struct sweep *sweep = arg;
    struct pending_flag *pending = xmalloc(sizeof *pending);
    *pending =
        (struct pending_flag){.sweep = sweep,
                              .key = *key,
                              .reason = reason == FEW ? FLAG_UNDER_REPLICATED : FLAG_SUSPECT};
    flag_key(pending);
    return true;
}

/* Retries one of the locked keys. This happens once per tick while no sweep is running. */
static void retry_locked(struct sweep *sweep)
{
    struct pending_flag *pending = sweep->locked;
    if (!pending || sweep->retrying)
        return;

    sweep->locked = pending->next;
    sweep->locked_count--;

    sweep->retrying = true;
    flag_key(pending);
}

static void forget_locked(struct sweep *sweep)
{
    while (sweep->locked) {
        struct pending_flag *pending = sweep->locked;
        sweep->locked = pending->next;
        free(pending);
    }
    sweep->locked_count = 0;
}

/* --- running a sweep --- */

/* Ends the sweep, and wakes the janitor to repair the flagged keys. A failed sweep is repeated from
 * the beginning. That is cheap, because a key that is already flagged is only read, not written
 * again. */
static void swept(void *arg, enum status st)
{
    struct sweep *sweep = arg;
    if (st || sweep->failed || sweep->stopped) {
        if (sweep->was_demanded)
            atomic_store(&sweep->demanded, true); /* The request is still outstanding. */
        sweep->retry_at_ms = loop_now_ms() + sweep->pause_ms;
        sweep->pause_ms = 2 * sweep->pause_ms < RETRY_MAX_MS ? 2 * sweep->pause_ms : RETRY_MAX_MS;
    } else {
        sweep->loss_count_done = sweep->loss_count;
        sweep->pause_ms = RETRY_MS;
    }

    atomic_store(&sweep->running, false);
    atomic_store(&sweep->finished_ms, loop_wall_ms());
    janitor_wake(sweep->worker->master->janitor);
    log_event(LOG_INFO, "sweep",
              "event=finished keys=%" PRIu64 " flagged=%" PRIu64 " status=\"%s\"",
              atomic_load(&sweep->scanned), atomic_load(&sweep->flagged), status_text(st));
}

/* Starts the walk, unless the flush failed. A failed flush means that the index cannot be written,
 * so no key could be flagged either. */
static void flushed(void *arg, enum status st)
{
    struct sweep *sweep = arg;
    if (st || sweep->stopped)
        swept(sweep, st);
    else
        key_walk_start(&sweep->walk);
}

#define MOVING UINT64_MAX

/* Returns the number of the shard map, 0 if there are no shards, or MOVING while keys are
 * moving. */
static uint64_t settled_list(struct shards *shards)
{
    if (!shards_active(shards))
        return 0;
    const struct shard_map *map = shards_hold(shards);
    uint64_t list = shard_map_is_moving(map) ? MOVING : map->number;
    shards_release(shards);
    return list;
}

static void begin_sweep(struct sweep *sweep, uint64_t loss_count)
{
    size_t keeping = volumes_keeping(sweep->worker->master->volumes);
    size_t replicas = sweep->worker->master->config->replicas;
    /* With fewer volumes than --replicas, a key can have only one replica per volume. */
    sweep->wanted = keeping < replicas ? keeping : replicas;
    sweep->loss_count = loss_count;
    sweep->list = settled_list(sweep->worker->master->shards);
    sweep->failed = false;
    forget_locked(sweep); /* The new sweep will find these keys again. */

    atomic_store(&sweep->running, true);
    sweep->was_demanded = atomic_exchange(&sweep->demanded, false);
    atomic_store(&sweep->scanned, 0);
    atomic_store(&sweep->flagged, 0);
    flush_loops_start(&sweep->flush, sweep->worker->master, sweep->worker->loop, flushed, sweep);
}

/* After a disk was replaced, calls volumes_swept() once every key on that disk has been flagged. If
 * keys moved between shards during the sweep, it may have missed some. In that case, this function
 * waits until the move has ended, and then requests another sweep instead. */
static void report_end(struct sweep *sweep)
{
    struct master *master = sweep->worker->master;
    uint64_t list = settled_list(master->shards);
    if (sweep->locked || sweep->retrying || list == MOVING || !volumes_await_sweep(master->volumes))
        return;

    if (list == sweep->list)
        volumes_swept(master->volumes, sweep->loss_count_done);
    else
        sweep_request(sweep);
}

void sweep_tick(struct sweep *sweep)
{
    uint64_t loss_count = volumes_loss_count(sweep->worker->master->volumes);
    if (sweep->stopped || atomic_load(&sweep->running))
        return;

    if (loss_count == sweep->loss_count_done && !atomic_load(&sweep->demanded)) {
        report_end(sweep);
        retry_locked(sweep);
    } else if (loop_now_ms() >= sweep->retry_at_ms && !sweep->retrying) {
        begin_sweep(sweep, loss_count);
    }
}

/* A sweep in progress may also have missed the other master's writes, so it is marked as failed. */
void sweep_invalidate(struct sweep *sweep)
{
    sweep->loss_count_done = VOLUMES_FIRST_LOSS_COUNT;
    sweep->failed = true;
}

void sweep_request(struct sweep *sweep)
{
    atomic_store(&sweep->demanded, true);
}

uint64_t sweep_loss_count_done(const struct sweep *sweep)
{
    return sweep->loss_count_done;
}

struct sweep *sweep_new(struct worker *worker)
{
    struct sweep *sweep = xcalloc(1, sizeof *sweep);
    sweep->worker = worker;
    sweep->walk = (struct key_walk){.worker = worker,
                                    .prefix = "/",
                                    .select = needs_repair,
                                    .begin = begin_key,
                                    .ended = swept,
                                    .arg = sweep,
                                    .concurrency = CONCURRENCY};
    sweep->pause_ms = RETRY_MS;

    /* No sweep is due until the loss count rises. A volume that was lost before the master started
     * raises it again after --down-after. A drained or removed volume raises it at every start,
     * because nothing records whether its sweep completed. */
    sweep->loss_count_done = VOLUMES_FIRST_LOSS_COUNT;

    key_walk_init(&sweep->walk);
    return sweep;
}

void sweep_stop(struct sweep *sweep)
{
    sweep->stopped = true;
    key_walk_stop(&sweep->walk);
}

bool sweep_idle(const struct sweep *sweep)
{
    return !atomic_load(&sweep->running) && !sweep->retrying;
}

void sweep_free(struct sweep *sweep)
{
    if (!sweep)
        return;
    forget_locked(sweep);
    flush_loops_free(&sweep->flush);
    key_walk_free(&sweep->walk);
    free(sweep);
}

void sweep_fill_status(struct sweep *sweep, struct status_sweep *status)
{
    status->running = atomic_load(&sweep->demanded) || atomic_load(&sweep->running) ||
                      volumes_await_sweep(sweep->worker->master->volumes);
    status->keys = atomic_load(&sweep->scanned);
    status->flagged = atomic_load(&sweep->flagged);
    status->finished = atomic_load(&sweep->finished_ms);
}
