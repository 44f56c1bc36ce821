/*
 * The path: sweep_tick → settled → (needs_repair → begin_key → flagged) for each key (key_walk.h) →
 * swept.
 *
 * A key that somebody else has locked for long is put on a short list. It is tried again after the
 * sweep, since waiting for it would hold up the others; where the list is full the sweep counts as
 * failed, and is begun anew.
 *
 * What must not happen: a reason for a sweep comes while one runs, and is taken for done with it.
 * So the loss_count of the volumes is read before the sweep begins, and counts as done only at its
 * end. Nor may it overtake a write: one that judged its copies by the volumes of before, and whose
 * record comes to a part of the index that was looked through already, would keep a copy that does
 * not count, without a flag. So what was decided before the loss_count was read is waited for
 * (flush_loops.h).
 */
#include "master/repair/sweep.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/record.h"
#include "master/config.h"
#include "master/context.h"
#include "master/repair/flag.h"
#include "master/repair/flush_loops.h"
#include "master/repair/janitor.h"
#include "master/repair/key_walk.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volumes.h"

enum {
    CONCURRENCY = 128,   /* flags under way: they share the syncs of the index */
    LOCKED_MAX = 256,    /* keys on the list of those that were locked */
    RETRY_MS = 1000,     /* until a failed sweep is begun anew, */
    RETRY_MAX_MS = 60000 /* growing while it fails */
};

/* Why a key is flagged. */
enum { FEW = KEY_WALK_FIRST, IN_DOUBT };

/* The flag of one key. */
struct pending_flag {
    struct sweep *sweep;
    struct key key;
    enum flag_reason reason;
    struct pending_flag *next; /* in sweep->locked */
};

struct sweep {
    struct worker *worker;
    struct flush_loops flush;
    struct key_walk walk;
    bool stopped;
    bool failed;         /* a key that may need the flag did not get it, or it is all to be done
                            again */
    bool was_demanded;   /* this sweep */
    size_t wanted;       /* copies that a key should have on volumes that count */
    uint64_t loss_count; /* of the volumes, when this sweep began */
    uint64_t list;       /* settled_list(), when this sweep began */
    uint64_t loss_count_done;    /* of the last that came to its end */
    uint64_t retry_at_ms;        /* of loop_now_ms(): none before then; after one that failed */
    uint64_t pause_ms;           /* the next, where it fails again */
    struct pending_flag *locked; /* keys to try again */
    size_t locked_count;
    bool retrying;                     /* one of them, between two sweeps */
    _Atomic bool demanded, running;    /* who demands one never sees both false before its end */
    _Atomic uint64_t scanned, flagged; /* keys in this sweep, or the last */
    _Atomic uint64_t finished_ms;      /* wall clock of the last end, 0: none yet */
};

/* Copies that do not count are to be moved; and there are to be as many as can be. On the pool. */
static unsigned needs_repair(void *arg, const struct index_cursor *entry)
{
    struct sweep *sweep = arg;
    struct record_view view;
    size_t kept = 0;
    bool doubt = false;
    atomic_fetch_add(&sweep->scanned, 1);
    if (record_view_decode(&view, entry->value, entry->value_len))
        return KEY_WALK_DAMAGED;
    for (size_t i = 0; i < view.place_count; i++) {
        kept += volumes_keeps(sweep->worker->master->volumes, view.places[i]);
        doubt = doubt || volumes_in_doubt(sweep->worker->master->volumes, view.places[i], 0);
    }
    if (!doubt && kept == view.place_count && kept >= sweep->wanted)
        return KEY_WALK_PASS;
    atomic_fetch_add(&sweep->flagged, 1);
    return doubt ? IN_DOUBT : FEW;
}

/* --- flags --- */

static void drop_pending(struct pending_flag *pending, bool failed)
{
    struct sweep *sweep = pending->sweep;
    sweep->failed = sweep->failed || failed;
    if (failed && sweep->retrying)
        sweep_demand(sweep);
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
        drop_pending(pending, st && st != ST_WRONG_SHARD); /* who has taken the key sweeps, too */
    }
    if (!sweep->retrying)
        key_walk_done(&sweep->walk);
    sweep->retrying = false;
}

/* Takes the mark. False: no memory for the flag. */
static bool flag_key(struct pending_flag *pending)
{
    bool started =
        flag_start(pending->sweep->worker, &pending->key, pending->reason, flagged, pending);
    if (!started)
        drop_pending(pending, true);
    return started;
}

static bool begin_key(void *arg, const struct key *key, unsigned reason)
{
    struct sweep *sweep = arg;
    struct pending_flag *pending = malloc(sizeof *pending);
    if (!pending) {
        sweep->failed = true;
        return false;
    }
    *pending = (struct pending_flag){
        .sweep = sweep, .key = *key, .reason = reason == FEW ? FLAG_FEW : FLAG_SUSPECT};
    return flag_key(pending);
}

/* One at a tick, between two sweeps. */
static void retry_locked(struct sweep *sweep)
{
    struct pending_flag *pending = sweep->locked;
    if (!pending || sweep->retrying)
        return;
    sweep->locked = pending->next;
    sweep->locked_count--;
    sweep->retrying = true;
    sweep->retrying = flag_key(pending);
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

/* --- a sweep --- */

/* What failed is repeated from the beginning: a flag that is there already costs a read. The
 * wake-up, so that the janitor does not wait out its pause with what was found. */
static void swept(void *arg, enum status st)
{
    struct sweep *sweep = arg;
    if (st || sweep->failed || sweep->stopped) {
        if (sweep->was_demanded)
            atomic_store(&sweep->demanded, true); /* who waits for its end waits on */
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

/* An index that cannot be written takes no flags either. */
static void flushed(void *arg, enum status st)
{
    struct sweep *sweep = arg;
    if (st || sweep->stopped)
        swept(sweep, st);
    else
        key_walk_start(&sweep->walk);
}

#define MOVING UINT64_MAX

/* Returns the number of the list of shards, 0 without shards, or MOVING while keys move. */
static uint64_t settled_list(struct shards *shards)
{
    if (!shards_active(shards))
        return 0;
    const struct shard_map *map = shards_hold(shards);
    uint64_t list = shard_map_moves(map) ? MOVING : map->number;
    shards_release(shards);
    return list;
}

static void begin_sweep(struct sweep *sweep, uint64_t loss_count)
{
    size_t keeping = volumes_keeping(sweep->worker->master->volumes);
    size_t replicas = sweep->worker->master->config->replicas;
    /* With fewer volumes than replicas no key can have them all: nothing to be done about it. */
    sweep->wanted = keeping < replicas ? keeping : replicas;
    sweep->loss_count = loss_count;
    sweep->list = settled_list(sweep->worker->master->shards);
    sweep->failed = false;
    forget_locked(sweep); /* it comes to them */
    atomic_store(&sweep->running, true);
    sweep->was_demanded = atomic_exchange(&sweep->demanded, false);
    atomic_store(&sweep->scanned, 0);
    atomic_store(&sweep->flagged, 0);
    flush_loops_start(&sweep->flush, sweep->worker->master, sweep->worker->loop, flushed, sweep);
}

/* Tells the volume table once every key on a replaced disk has its flag. Keys that moved between
 * shards meanwhile may have been missed, so in that case the index is swept again after the move.
 */
static void report_end(struct sweep *sweep)
{
    struct master *master = sweep->worker->master;
    uint64_t list = settled_list(master->shards);
    if (sweep->locked || sweep->retrying || list == MOVING || !volumes_await_sweep(master->volumes))
        return;
    if (list == sweep->list)
        volumes_swept(master->volumes, sweep->loss_count_done);
    else
        sweep_demand(sweep);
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

/* Nor does one that runs say anything of what that master has placed. */
void sweep_forget(struct sweep *sweep)
{
    sweep->loss_count_done = VOLUMES_FIRST_LOSS_COUNT;
    sweep->failed = true;
}

void sweep_demand(struct sweep *sweep)
{
    atomic_store(&sweep->demanded, true);
}

struct sweep *sweep_new(struct worker *worker)
{
    struct sweep *sweep = calloc(1, sizeof *sweep);
    if (!sweep)
        return NULL;
    sweep->worker = worker;
    sweep->walk = (struct key_walk){.worker = worker,
                                    .prefix = "/",
                                    .judge = needs_repair,
                                    .begin = begin_key,
                                    .ended = swept,
                                    .arg = sweep,
                                    .at_once = CONCURRENCY};
    sweep->pause_ms = RETRY_MS;
    /* Volumes that were lost before the start are lost again after --down-after. Where one is
     * drained or was removed, nobody knows whether the sweep for it came to its end. */
    sweep->loss_count_done = VOLUMES_FIRST_LOSS_COUNT;
    if (!key_walk_init(&sweep->walk)) {
        sweep_free(sweep);
        return NULL;
    }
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

void sweep_json(struct sweep *sweep, struct buf *out)
{
    bool running = atomic_load(&sweep->demanded) || atomic_load(&sweep->running) ||
                   volumes_await_sweep(sweep->worker->master->volumes);
    buf_addf(out,
             "\"sweep\":{\"running\":%s,\"keys\":%" PRIu64 ",\"flagged\":%" PRIu64
             ",\"finished\":%" PRIu64 "},\n",
             running ? "true" : "false", atomic_load(&sweep->scanned), atomic_load(&sweep->flagged),
             atomic_load(&sweep->finished_ms));
}
