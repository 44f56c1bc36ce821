/*
 * The janitor schedules the background work on keys. See janitor.h. The work for one key is done by
 * repair_key.c.
 *
 * The queue is the set of work entries in the index. A round processes the whole queue:
 *
 * 1. begin_round() starts a walk over the queue (key_walk.h).
 * 2. classify_key() decides what each key needs, and begin_key() starts that work.
 * 3. end_pass() schedules the next round. The pause grows while rounds make no progress. It ends
 *    early if janitor_wake() is called or a volume appears or disappears.
 *
 * Every round offers every key, but work that keeps failing sends no further requests until
 * something changes (attempts.h).
 *
 * A round with repairs makes several passes over the queue, so that the most urgent keys come
 * first. The first pass handles keys with at most one replica left, the next pass those with two,
 * and so on. The last pass handles all remaining keys. repair_pace.h sets the pace of such a round.
 *
 * Repairing a large disk takes days. watch_long_round() therefore lets sweeps and audits start
 * during a round, keeps the length of the queue up to date, and replaces the round once a sweep has
 * flagged the keys of another loss. It also replaces a round that only removes garbage once repairs
 * are due.
 */
#include "master/repair/janitor.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/idle.h"
#include "common/base/loop.h"
#include "common/format/objects/record.h"
#include "common/http/http_batch_format.h"
#include "common/protocol/reports/store_status.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/repair/attempts.h"
#include "master/repair/audit/audit.h"
#include "master/repair/key_walk.h"
#include "master/repair/large_uploads.h"
#include "master/repair/late_md5.h"
#include "master/repair/queue_count.h"
#include "master/repair/repair_key.h"
#include "master/repair/repair_pace.h"
#include "master/repair/sweep.h"
#include "master/volumes/volumes.h"

enum {
    CONCURRENCY = 32,      /* Keys in progress at a time, per event loop. */
    CONCURRENCY_MAX = 128, /* The limit on keys in progress for all loops together. */
    CONCURRENCY_BUSY = 4,  /* The limit for removing garbage while clients are busy. */
    PER_VOLUME = 8,        /* Each volume justifies this many repairs, even above the limit. */
    /* This many repairs of small objects use up the whole limit. */
    SMALL_MAX = REPAIR_PACE_WINDOW_MAX,
    BUSY_RATE = 40, /* Clients count as busy at this many requests per second. */

    PAUSE_MS = 500,        /* The normal pause between rounds. */
    PAUSE_MAX_MS = 4000,   /* The limit to which the pause grows while rounds make no progress. */
    PAUSE_MIN_MS = 10,     /* The pause while there is more to do. */
    REPAIR_MS = 1000,      /* The initial delay before failed repairs are retried. */
    REPAIR_MAX_MS = 15000, /* The limit to which the retry delay grows. */
    /* The pause after a round that did nothing, as a multiple of its reading time. */
    IDLE_SCAN_FACTOR = 19,

    LONG_ROUND_MS = 5000, /* Sweeps and audits wait at most this long for a round to end. */
    WATCH_MS = 250,       /* The interval of watch_tick(). */
    /* Garbage can be removed this long after a volume comes back; see volumes_settled(). */
    SETTLED_MS = 3100,
    NEW_LEADER_MS = 10000, /* How long a new leader waits before its first round. */

    /* A pending MD5 is computed once clients have sent no request for MD5_QUIET_MS, or once it has
     * been pending for MD5_DELAY_MAX_MS. During large uploads, the limit is MD5_YIELD_MAX_MS. */
    MD5_QUIET_MS = 1000,
    MD5_DELAY_MAX_MS = 15000,
    MD5_YIELD_MAX_MS = 10 * 60 * 1000,
};

/* What a key needs: only removal of its garbage, repair as well, or only its MD5. REPAIR_SMALL is
 * the repair of an object that fits in a batch. RECHECK is the repair of an acknowledged loss,
 * which succeeds only if files have returned. The last value is for a key that needs its MD5 and a
 * repair. */
enum { CLEAR = KEY_WALK_FIRST, REPAIR, REPAIR_SMALL, RECHECK, HASH, HASH_AND_REPAIR };

/* The numbers of keys on which work succeeded and failed. */
struct outcomes {
    uint64_t done, failed;
};

struct round {
    uint64_t began_ms, reading_ms;     /* When it began, and the time spent reading the queue. */
    uint64_t settled;                  /* Keys that have no work left. */
    struct outcomes cleared, repaired; /* The results for CLEAR keys and for REPAIR keys. */
    bool repairs;                      /* If false, this round only removes garbage. */
    bool repairing;                    /* The round has started a repair. */
    uint64_t swept;                    /* sweep_loss_count_done() when the round began. */
    bool outdated; /* The round is being cut short, because more urgent keys may be waiting. */
    bool repairs_reported; /* Also repair the replicas that `larder verify` has reported. */
    uint64_t unrepairable; /* Keys for which place_replicas_is_hopeless() was true. */
    uint64_t wall_ms;      /* The wall-clock time that decides which garbage is due. */
    unsigned md5_delay_ms; /* The age at which a pending MD5 is due. */
    unsigned first, pass;  /* The first and the current pass; see pass_of(). */
    /* The thread pool updates the remaining members while it reads a page. */
    uint64_t keys;      /* Keys with work, including garbage that is not due yet. */
    uint64_t to_repair; /* Keys that need repair. */
    uint64_t reported;  /* Keys that need repair only because of `repairs_reported`. */
    uint64_t oldest_ms; /* The earliest time at which any of the keys came to need repair, or 0. */
};

/* A repair that is in progress. */
struct timed_repair {
    struct janitor *janitor;
    uint64_t began_ms;
    bool small;      /* The reason was REPAIR_SMALL. */
    bool is_counted; /* The key is in the round's `to_repair`. */
};

struct janitor {
    struct worker *worker;
    struct loop_timer *timer; /* Starts the next round. */
    struct loop_timer *watch; /* Runs watch_tick(). */
    struct loop_message wakeup;
    _Atomic bool woken; /* `wakeup` has been posted and not yet delivered. */
    struct key_walk walk;
    struct round round;   /* The current or last round. */
    bool pausing;         /* No round is in progress. */
    bool round_requested; /* Another round was requested after this one began. */
    bool stopped;
    bool busy;           /* Clients sent BUSY_RATE or more requests at the last watch_tick(). */
    uint64_t pause_ms;   /* The pause between rounds, which grows while they make no progress. */
    uint64_t soonest_ms; /* The earliest time for a requested round, from loop_now_ms(). */
    uint64_t repair_pause_ms; /* The delay before failed repairs are retried. */
    uint64_t repair_due_ms;   /* Rounds that begin before this time only remove garbage. */
    uint64_t checked_ms;      /* for idle_may_skip() */
    uint64_t progress_ms;     /* When a repair last made progress, or 0. */
    size_t next_worker;       /* A counter for assigning keys to the event loops in rotation. */
    size_t small_repairs;     /* The repairs of small objects that are in progress. */
    struct repair_pace pace;
    struct attempts *attempts;
    struct queue_count count;
    struct index_change probe; /* An empty change that tests whether the index is writable again. */
    bool probing;
    struct sweep *sweep;
    struct audit *audit;
    uint64_t tick_ms;         /* The time of the last watch_tick(). */
    uint64_t requests;        /* master_requests() at the last watch_tick(). */
    uint64_t quiet_ticks;     /* The number of ticks since `requests` last changed. */
    uint64_t loss_count;      /* volumes_loss_count() at the last watch_tick(). */
    size_t writable;          /* The number of writable volumes at the last watch_tick(). */
    uint64_t settled_at_ms;   /* When to run an extra round after the volumes changed, or 0. */
    uint64_t leader_since_ms; /* When this master was first seen to be the leader, or 0. */
    /* Statistics that any thread may read. They are not updated together. `waiting` is the number
     * of keys that have work, `repairs` of those that need repair, and `unrepairable` of those that
     * cannot get it. `settled`, `repaired` and `rounds` are totals since the start. */
    _Atomic uint64_t waiting, settled, repairs, repaired, unrepairable, oldest_ms, rounds;
    _Atomic bool repairs_reported; /* The next round repairs reported replicas. */
    _Atomic bool retries_all;      /* The next round forgets the failed attempts. */
};

/* --- reading the queue, on the thread pool --- */

/* Returns the number of the pass that handles a key. Pass N handles the under-replicated keys that
 * have N replicas left, or fragments with the same margin. All other keys belong to the last pass,
 * whose number is --replicas. A round starts at pass `round.first`, which also handles the keys of
 * any earlier pass. */
static unsigned pass_of(const struct janitor *janitor, const struct record *work)
{
    unsigned last = janitor->worker->master->config->replicas;
    unsigned pass =
        work->under_replicated && work->replicas_left < last ? work->replicas_left : last;
    return pass > janitor->round.first ? pass : janitor->round.first;
}

/* Returns true if the key's MD5 is pending, and has been for the round's delay. An object may be a
 * little younger than the round. If it seems much younger, the clock has gone backwards, and the
 * MD5 is due. */
static bool is_md5_due(const struct round *round, const struct record *work)
{
    int64_t age_ms = (int64_t)(round->wall_ms - work->md5_pending);
    return work->md5_pending && (age_ms >= round->md5_delay_ms || age_ms < -MD5_DELAY_MAX_MS);
}

/* Returns true if the object of a work entry is known to fit in a batch. */
static bool is_small(struct index *index, const struct index_cursor *entry)
{
    size_t skip = strlen(INDEX_WORK);
    struct key key;
    SCOPED_RECORD rec = {};
    SCOPED_BUF text = {};
    struct meta meta;
    return !key_from_bytes(&key, entry->key + skip, entry->key_len - skip) &&
           !index_get_all(index, &key, &rec) && !index_get_meta(index, &key, &rec, &text, &meta) &&
           meta.stored_size <= HTTP_BATCH_OBJECT_MAX;
}

/* Returns what the key needs in this pass. Every pass reads all keys, so a key is added to the
 * round's counts only in the pass that handles it. It is counted even if its work is not due
 * yet. */
static unsigned classify_key(void *arg, const struct index_cursor *entry)
{
    struct janitor *janitor = arg;
    struct round *round = &janitor->round;
    SCOPED_RECORD work = {};
    if (record_decode(&work, NULL, 0, entry->value, entry->value_len))
        return KEY_WALK_CORRUPT;

    unsigned reason = KEY_WALK_SKIP;
    bool is_in_pass = pass_of(janitor, &work) == round->pass;
    if (is_in_pass && work.loss_acknowledged) { /* No count includes it, so that nobody waits. */
        if (round->repairs)
            reason = RECHECK;
    } else if (is_in_pass) {
        bool needs_repair = work.under_replicated || work.suspect;
        if (!needs_repair && record_bad_bits(&work) && round->repairs_reported) {
            needs_repair = true;
            round->reported++;
        }

        /* A bad replica that `larder verify` has reported does not count as work until an operator
         * requests a repair. */
        round->keys += needs_repair || work.garbage.count || work.md5_pending ||
                       record_has_due(&work, round->wall_ms);
        round->to_repair += needs_repair;
        if (needs_repair && work.since && (!round->oldest_ms || work.since < round->oldest_ms))
            round->oldest_ms = work.since;

        if (needs_repair && round->repairs && work.md5_pending)
            reason = HASH_AND_REPAIR;
        else if (needs_repair && round->repairs)
            reason = is_small(janitor->worker->master->index, entry) ? REPAIR_SMALL : REPAIR;
        else if (is_md5_due(round, &work))
            reason = HASH;
        else if (record_has_due(&work, round->wall_ms))
            reason = CLEAR;
    }

    return reason;
}

/* --- working on keys, on the event loop --- */

/* Returns the number of keys in progress that the event loops can handle. */
static size_t loop_slots(const struct janitor *janitor)
{
    return MIN(CONCURRENCY * janitor->worker->master->worker_count, CONCURRENCY_MAX);
}

/* Sets how many keys may be in progress. Until the round starts a repair, that depends only on
 * whether clients are busy. Afterwards, the pace (repair_pace.h) and the slots both limit it.
 *
 * A large object takes a whole slot, because it needs buffers and a thread. A small one takes only
 * a fraction, so that SMALL_MAX of them fill all slots. Their requests are batched, and get cheaper
 * the more of them are in progress. */
static void set_concurrency(struct janitor *janitor)
{
    size_t slots = loop_slots(janitor);
    if (!janitor->round.repairing) {
        janitor->walk.concurrency = janitor->busy ? CONCURRENCY_BUSY : slots;
        return;
    }

    /* A store with many volumes gets more slots than the event loops alone would have. */
    slots = MAX(slots, MIN(PER_VOLUME * janitor->writable, SMALL_MAX / 2));

    /* The walk counts every key as 1, but a small repair takes only slots / SMALL_MAX of a slot.
     * `discount` is the rest of those slots, which other keys may use. */
    size_t discount = janitor->small_repairs * (SMALL_MAX - slots) / SMALL_MAX;
    size_t limit = repair_pace_limit(&janitor->pace);
    janitor->walk.concurrency = MIN(limit, slots + discount);
}

static void count_outcome(struct janitor *janitor, struct outcomes *outcomes,
                          enum repair_key_result end)
{
    if (end == REPAIR_KEY_DONE || end == REPAIR_KEY_MORE)
        outcomes->done++;
    else
        outcomes->failed++;

    if (end == REPAIR_KEY_DONE) {
        janitor->round.settled++;
        atomic_fetch_add(&janitor->settled, 1);
    }
    key_walk_done(&janitor->walk);
}

static void key_cleared(void *arg, enum repair_key_result end)
{
    struct janitor *janitor = arg;
    count_outcome(janitor, &janitor->round.cleared, end);
}

static void key_repaired(void *arg, enum repair_key_result end)
{
    struct timed_repair *repair = arg;
    struct janitor *janitor = repair->janitor;
    bool progressed = end == REPAIR_KEY_DONE || end == REPAIR_KEY_MORE;
    repair_pace_end(&janitor->pace, loop_now_ms() - repair->began_ms, repair->small, progressed);
    atomic_fetch_add(&janitor->repaired, progressed);
    if (progressed)
        janitor->progress_ms = loop_now_ms();

    janitor->small_repairs -= repair->small;
    janitor->round.unrepairable += repair->is_counted && end == REPAIR_KEY_UNREPAIRABLE;
    free(repair);

    set_concurrency(janitor);
    count_outcome(janitor, &janitor->round.repaired, end);
}

static void begin_repair(struct janitor *janitor, struct worker *worker, const struct key *key,
                         unsigned reason)
{
    bool small = reason == REPAIR_SMALL, is_counted = reason != RECHECK;
    struct timed_repair *repair = xmalloc(sizeof *repair);
    *repair = (struct timed_repair){janitor, loop_now_ms(), small, is_counted};
    repair_key_start(worker, janitor->worker->loop, janitor->attempts, key, true, key_repaired,
                     repair);

    repair_pace_begin(&janitor->pace);
    janitor->small_repairs += small;
    janitor->round.repairing = true;
    set_concurrency(janitor);
}

/* Starts the work for a key. Keys are assigned to the event loops in rotation. Returns false if the
 * walk has nothing to wait for, because the key was left to late_md5.h. */
static bool begin_key(void *arg, const struct key *key, unsigned reason)
{
    struct janitor *janitor = arg;
    struct master *master = janitor->worker->master;
    struct worker *worker = &master->workers[janitor->next_worker++ % master->worker_count];
    bool repair = reason != CLEAR && reason != HASH;

    /* HASH and HASH_AND_REPAIR are the last two reasons, and both begin with the MD5. The round
     * does not wait for it. The key's other work is left for a later round, so that new replicas
     * can be verified with the MD5. If the MD5 cannot be scheduled now, that work starts without
     * it. */
    if (reason >= HASH) {
        if (late_md5_schedule(master->late_md5, key, repair))
            return false;
    }

    if (repair)
        begin_repair(janitor, worker, key, reason);
    else
        repair_key_start(worker, janitor->worker->loop, janitor->attempts, key, false, key_cleared,
                         janitor);
    return true;
}

/* --- rounds --- */

static void probed(void *arg, enum status)
{
    struct janitor *janitor = arg;
    janitor->probing = false;
}

/* Commits an empty change if the last commit failed. The master reports that it is not ready until
 * a commit succeeds. Without this probe, that could last a long time, simply because nothing else
 * tries to write. */
static void probe_index(struct janitor *janitor)
{
    struct index *index = janitor->worker->master->index;
    if (janitor->probing || index_health(index) == ST_OK)
        return;
    janitor->probing = true;
    index_change_begin(&janitor->probe, janitor->worker->loop, probed, janitor);
    index_commit(index, &janitor->probe);
}

/* Returns true if this master should run rounds. In a cluster, only the leader does. On a follower,
 * this also resets the statistics, and discards the failed attempts and the completed sweeps,
 * because the leader may change the index.
 *
 * A new leader first waits for NEW_LEADER_MS, because uploads from the previous leader may still be
 * arriving at the volumes. If the janitor cleared the intent of one of those uploads too early, the
 * file would arrive afterwards with no record that lists it. It would remain an orphan until the
 * audit found it. */
static bool is_settled_leader(struct janitor *janitor)
{
    struct master *master = janitor->worker->master;
    if (!master_may_write(master)) {
        atomic_store(&janitor->waiting, 0);
        atomic_store(&janitor->repairs, 0);
        atomic_store(&janitor->unrepairable, 0);
        atomic_store(&janitor->oldest_ms, 0);
        atomic_store(&janitor->retries_all, true);
        janitor->leader_since_ms = 0;
        sweep_invalidate(janitor->sweep);
        return false;
    }

    if (!janitor->leader_since_ms)
        janitor->leader_since_ms = loop_now_ms();
    return !master->cluster || loop_now_ms() - janitor->leader_since_ms >= NEW_LEADER_MS;
}

/* Returns the age at which a pending MD5 is due now. */
static unsigned md5_delay_ms(const struct janitor *janitor)
{
    /* Reading objects back would take much of the disks' time from uploads. But erasure coding must
     * keep up with them to free space, and cannot convert an object without its MD5. */
    if (large_uploads_are_active() && !janitor->worker->master->config->erasure.data)
        return MD5_YIELD_MAX_MS;

    /* Ticks are counted because the clock also advances while the master is starting or stalled,
     * when it cannot see the clients' requests. */
    bool is_quiet = janitor->quiet_ticks >= MD5_QUIET_MS / WATCH_MS;
    return is_quiet ? MD5_QUIET_MS : MD5_DELAY_MAX_MS;
}

static void begin_round(void *arg)
{
    struct janitor *janitor = arg;
    struct round *round = &janitor->round;
    const struct master *master = janitor->worker->master;
    bool is_leader = is_settled_leader(janitor);
    if (is_leader)
        probe_index(janitor);

    /* Skip the round on a follower, on an index that is marked as restored, and usually on an idle
     * master. No key can be locked in a restored index. The queue of an idle master is empty, and
     * stays so until the index changes. */
    if (!is_leader || !trust_may_maintain(master) || idle_may_skip(&janitor->checked_ms)) {
        loop_timer_set(janitor->timer, idle_delay_ms(PAUSE_MS));
        return;
    }

    uint64_t now = loop_now_ms();
    bool retries_all = atomic_exchange(&janitor->retries_all, false);
    bool repairs = retries_all || now >= janitor->repair_due_ms;
    if (retries_all)
        attempts_clear(janitor->attempts);
    if (repairs)
        attempts_begin_round(janitor->attempts, now);

    /* `round` still describes the last round here. If that found no repairs and was not cut short,
     * the last pass alone is enough. */
    bool by_urgency = repairs && (round->to_repair || round->outdated);
    *round = (struct round){.began_ms = now, .wall_ms = loop_wall_ms(), .repairs = repairs};
    round->md5_delay_ms = md5_delay_ms(janitor);
    round->repairs_reported = atomic_exchange(&janitor->repairs_reported, false);
    round->swept = sweep_loss_count_done(janitor->sweep);
    round->first = round->pass = by_urgency ? 1 : master->config->replicas;
    janitor->pausing = janitor->round_requested = false;

    sweep_tick(janitor->sweep);
    /* Audit the store after a disk was rolled back. An older copy of a disk has the files of
     * deleted keys, which a takeover would bring back. */
    if (volumes_take_rollback(master->volumes))
        audit_request(janitor->audit);
    audit_tick(janitor->audit);

    set_concurrency(janitor);
    key_walk_start(&janitor->walk);
}

/* Sets the time before which rounds only remove garbage. If all of this round's repairs failed, the
 * delay doubles, from REPAIR_MS up to REPAIR_MAX_MS. If some succeeded, the delay is `wasted_ms`,
 * the time that was spent on failures. If none was tried, there is no delay. */
static void plan_repairs(struct janitor *janitor, uint64_t now, uint64_t wasted_ms)
{
    const struct outcomes *repaired = &janitor->round.repaired;
    uint64_t longer_ms = MIN(2 * janitor->repair_pause_ms, REPAIR_MAX_MS);
    janitor->repair_pause_ms = repaired->failed && !repaired->done ? MAX(longer_ms, REPAIR_MS) : 0;
    janitor->repair_due_ms = now + (repaired->done ? wasted_ms : janitor->repair_pause_ms);
}

/*
 * Schedules the next round. The pause depends on how this round went:
 *
 * - Normally it is PAUSE_MS.
 * - If the work on every key failed, it doubles.
 * - If the round made progress and work remains, it is only as long as the time spent on failed
 *   keys.
 *
 * The pause is at least as long as the round spent reading the queue. If the round made no progress
 * and no key needs repair, it is at least IDLE_SCAN_FACTOR times that long, so that reading takes
 * about a twentieth of the time. That matters while clients write, because even a round with
 * nothing to do can then be slow. The queue is full of their intents, and of LevelDB's deletion
 * markers for removed intents. In all of these cases, the pause is limited to PAUSE_MAX_MS.
 *
 * request_round() replaces the pause with the time that this round spent on reading and on failed
 * keys, up to the same limit. Even with constant requests, short rounds therefore spend at most
 * about half of the janitor's time on reading and failures.
 */
static void plan_pause(struct janitor *janitor, uint64_t now)
{
    const struct round *round = &janitor->round;
    uint64_t done = round->cleared.done + round->repaired.done;
    uint64_t failed = round->cleared.failed + round->repaired.failed;

    /* Estimate the time spent on failed keys from their share of all keys that were worked on. */
    uint64_t wasted_ms =
        failed ? MIN((now - round->began_ms) * failed / (done + failed), REPAIR_MAX_MS) : 0;
    uint64_t min_ms = PAUSE_MIN_MS + round->reading_ms;

    if (round->repairs)
        plan_repairs(janitor, now, wasted_ms);

    /* `soonest_ms` applies only if a round is requested during the pause; see shorten_pause(). */
    janitor->soonest_ms = now + MIN(min_ms + wasted_ms, PAUSE_MAX_MS);

    janitor->pause_ms = failed && !done ? MIN(2 * janitor->pause_ms, PAUSE_MAX_MS) : PAUSE_MS;

    /* Choose the pause by the three cases above, and then raise it to the minimum for reading. */
    uint64_t pause = janitor->pause_ms;
    if (done && round->keys > round->settled)
        pause = MIN(wasted_ms, PAUSE_MAX_MS);
    if (!done && !round->to_repair)
        min_ms = PAUSE_MIN_MS + IDLE_SCAN_FACTOR * round->reading_ms;
    if (pause < min_ms)
        pause = MIN(min_ms, PAUSE_MAX_MS);
    loop_timer_set(janitor->timer, pause);
}

/* Schedules the next round for `soonest_ms`, or for now if that time has passed. It also cancels
 * the delay of plan_repairs(), so that the next round includes repairs. */
static void shorten_pause(struct janitor *janitor)
{
    uint64_t now = loop_now_ms();
    janitor->repair_due_ms = janitor->repair_pause_ms = 0;
    loop_timer_set(janitor->timer, janitor->soonest_ms > now ? janitor->soonest_ms - now : 0);
}

/* Starts a new round in place of an outdated one. That round has not seen the whole queue, so it
 * does not count in the statistics. */
static void replace_round(struct janitor *janitor)
{
    if (janitor->round.repairs_reported)
        atomic_store(&janitor->repairs_reported, true);
    janitor->pausing = true;
    loop_timer_set(janitor->timer, 0);
}

/* Starts the next pass, or ends the round if this pass was the last. */
static void end_pass(void *arg, enum status)
{
    struct janitor *janitor = arg;
    struct round *round = &janitor->round;
    round->reading_ms += janitor->walk.reading_ms;

    if (!janitor->stopped && round->outdated) {
        replace_round(janitor);
        return;
    }
    if (!janitor->stopped && round->pass < janitor->worker->master->config->replicas) {
        round->pass++;
        key_walk_start(&janitor->walk);
        return;
    }

    key_walk_stop(&janitor->count.walk);
    if (!round->repairing)
        repair_pace_reset_window(&janitor->pace);

    atomic_store(&janitor->waiting, round->keys - MIN(round->settled, round->keys));
    atomic_store(&janitor->repairs, round->to_repair);
    if (round->repairs) {
        atomic_store(&janitor->unrepairable, round->unrepairable);
        attempts_end_round(janitor->attempts);
    }
    /* Some keys with reported replicas may have been locked, so the next round tries them again. */
    if (round->reported)
        atomic_store(&janitor->repairs_reported, true);
    atomic_store(&janitor->oldest_ms, round->oldest_ms);
    atomic_fetch_add(&janitor->rounds, 1);

    if (round->keys)
        idle_note_work();
    janitor->pausing = true;
    if (janitor->stopped)
        return;

    plan_pause(janitor, loop_now_ms());
    if (janitor->round_requested)
        shorten_pause(janitor);
}

/* --- events that end a pause --- */

static void request_round(struct janitor *janitor)
{
    idle_note_work();
    janitor->round_requested = true; /* If a round is in progress, end_pass() acts on this. */
    if (janitor->pausing && !janitor->stopped)
        shorten_pause(janitor);
}

/* Handles janitor_wake(). Clears `woken` before it requests the round, so that any later
 * janitor_wake() posts a new wakeup. That later call may be for work that this round misses. */
static void woken(void *arg)
{
    struct janitor *janitor = arg;
    atomic_store(&janitor->woken, false);
    request_round(janitor);
}

void janitor_wake(struct janitor *janitor)
{
    if (!janitor)
        return;

    bool was_woken = atomic_exchange(&janitor->woken, true);
    if (!was_woken)
        loop_post(janitor->worker->loop, &janitor->wakeup);
}

void janitor_retry(struct janitor *janitor, const struct key *key)
{
    if (janitor)
        attempts_retry(janitor->attempts, key);
}

static void queue_counted(void *arg, uint64_t keys, uint64_t oldest_ms)
{
    struct janitor *janitor = arg;
    /* Only the end of a round may declare the queue empty, because the count leaves out the keys
     * that are repaired because of `repairs_reported`. */
    if (!keys)
        return;
    atomic_store(&janitor->repairs, keys);
    atomic_store(&janitor->oldest_ms, oldest_ms);
}

/* Does the work that would otherwise wait for the end of a long round. It also cuts the round short
 * if it only removes garbage although repairs are due, or if a sweep has since flagged the keys of
 * another loss. */
static void watch_long_round(struct janitor *janitor)
{
    struct round *round = &janitor->round;
    if (!is_settled_leader(janitor) || !trust_may_maintain(janitor->worker->master))
        return;
    sweep_tick(janitor->sweep);
    audit_tick(janitor->audit);

    if (round->repairing)
        queue_count_tick(&janitor->count);

    bool delays_repairs = !round->repairs && atomic_load(&janitor->repairs) &&
                          loop_now_ms() >= janitor->repair_due_ms;
    bool more_urgent = round->swept != sweep_loss_count_done(janitor->sweep);
    if (!round->outdated && (delays_repairs || more_urgent)) {
        round->outdated = true;
        key_walk_stop(&janitor->walk);
    }
}

/* Runs every WATCH_MS. It requests a round if the volumes have changed, and again once they have
 * settled. It also measures the clients' requests, and adjusts the pace of the current round. */
static void watch_tick(void *arg)
{
    struct janitor *janitor = arg;
    struct master *master = janitor->worker->master;
    size_t writable, checked, full;
    uint64_t now = loop_now_ms();
    uint64_t loss_count = volumes_loss_count(master->volumes);
    volumes_count_states(master->volumes, &writable, &checked, &full);

    bool changed = loss_count != janitor->loss_count || writable != janitor->writable;
    bool settled = janitor->settled_at_ms && now >= janitor->settled_at_ms;
    if (changed || settled) {
        janitor->settled_at_ms = changed ? now + SETTLED_MS : 0;
        request_round(janitor);
    }
    janitor->loss_count = loss_count;
    janitor->writable = writable;

    uint64_t requests = master_requests(master);
    master->client_rate = (requests - janitor->requests) * 1000 / WATCH_MS;
    janitor->quiet_ticks = requests == janitor->requests ? janitor->quiet_ticks + 1 : 0;

    const struct repair_pace_tick tick = {.wall_ms = loop_wall_ms(),
                                          .elapsed_ms = now - janitor->tick_ms,
                                          .requests = requests - janitor->requests,
                                          .min_alone = MAX(loop_slots(janitor), 2 * writable),
                                          .min_with_clients = MAX(CONCURRENCY_BUSY, 2 * writable)};
    repair_pace_tick(&janitor->pace, &tick);
    janitor->tick_ms = now;
    janitor->requests = requests;

    janitor->busy = master->client_rate >= BUSY_RATE;
    set_concurrency(janitor);
    key_walk_advance(&janitor->walk);
    if (!janitor->pausing && now >= janitor->round.began_ms + LONG_ROUND_MS)
        watch_long_round(janitor);
    loop_timer_set(janitor->watch, idle_delay_ms(WATCH_MS));
}

/* --- starting and stopping --- */

struct janitor *janitor_new(struct worker *worker)
{
    struct janitor *janitor = xcalloc(1, sizeof *janitor);
    janitor->worker = worker;
    janitor->wakeup = (struct loop_message){.fn = woken, .arg = janitor};
    janitor->walk = (struct key_walk){.worker = worker,
                                      .prefix = INDEX_WORK "/",
                                      .select = classify_key,
                                      .begin = begin_key,
                                      .ended = end_pass,
                                      .arg = janitor,
                                      .concurrency = CONCURRENCY};
    janitor->count = (struct queue_count){.counted = queue_counted, .arg = janitor};

    key_walk_init(&janitor->walk);
    queue_count_init(&janitor->count, worker);
    janitor->timer = loop_timer_new(worker->loop, begin_round, janitor);
    janitor->watch = loop_timer_new(worker->loop, watch_tick, janitor);
    janitor->sweep = sweep_new(worker);
    janitor->audit = audit_new(worker);
    janitor->attempts = attempts_new();

    janitor->pace.share = worker->master->config->repair_share;
    janitor->tick_ms = loop_now_ms();
    janitor->pausing = true;
    janitor->pause_ms = PAUSE_MS;

    loop_timer_set(janitor->timer, PAUSE_MS);
    loop_timer_set(janitor->watch, WATCH_MS);
    return janitor;
}

void janitor_stop(void *job)
{
    struct janitor *janitor = job;
    janitor->stopped = true;
    loop_timer_clear(janitor->timer);
    loop_timer_clear(janitor->watch);
    key_walk_stop(&janitor->walk);
    key_walk_stop(&janitor->count.walk);
    sweep_stop(janitor->sweep);
    audit_stop(janitor->audit);
}

bool janitor_idle(const void *job)
{
    const struct janitor *janitor = job;
    return !janitor->walk.running && !janitor->count.walk.running && !janitor->probing &&
           sweep_idle(janitor->sweep) && audit_idle(janitor->audit);
}

void janitor_free(void *job)
{
    struct janitor *janitor = job;
    if (!janitor)
        return;

    sweep_free(janitor->sweep);
    audit_free(janitor->audit);
    attempts_free(janitor->attempts);
    loop_timer_free(janitor->timer);
    loop_timer_free(janitor->watch);
    key_walk_free(&janitor->walk);
    key_walk_free(&janitor->count.walk);

    /* Messages that are still queued on the event loops may call janitor_wake(), which does nothing
     * once this pointer is NULL. */
    janitor->worker->master->janitor = NULL;
    index_change_free(&janitor->probe);
    free(janitor);
}

/* --- requests and statistics --- */

void janitor_request_sweep(struct janitor *janitor)
{
    atomic_store(&janitor->repairs_reported, true);
    atomic_store(&janitor->retries_all, true);
    sweep_request(janitor->sweep);
    janitor_wake(janitor);
}

void janitor_request_audit(struct janitor *janitor)
{
    atomic_store(&janitor->retries_all, true);
    audit_request(janitor->audit);
    janitor_wake(janitor);
}

bool janitor_is_repairing(const struct janitor *janitor)
{
    return (!janitor->pausing && janitor->round.repaired.done) ||
           (janitor->progress_ms && loop_now_ms() - janitor->progress_ms < REPAIR_MS);
}

void janitor_counters(struct janitor *janitor, uint64_t *waiting, uint64_t *settled)
{
    *waiting = atomic_load(&janitor->waiting);
    *settled = atomic_load(&janitor->settled);
}

/* Returns the longest time that any key has been waiting for repair, in seconds, or 0 if no key is
 * waiting. */
static uint64_t oldest_seconds(const struct janitor *janitor)
{
    uint64_t since = atomic_load(&janitor->oldest_ms);
    uint64_t now = loop_wall_ms();
    return since && now > since ? (now - since) / 1000 : 0;
}

/* "queue" comes from the last completed round, or from a later count. A client that has added work
 * must wait for "rounds" to increase by two before relying on "queue", because the round in
 * progress may have missed that work. */
void janitor_fill_status(struct janitor *janitor, struct store_status *status)
{
    status->repair.queue = atomic_load(&janitor->repairs);
    status->repair.oldest_seconds = oldest_seconds(janitor);
    status->repair.rounds = atomic_load(&janitor->rounds);
    status->repair.unrepairable = atomic_load(&janitor->unrepairable);
    sweep_fill_status(janitor->sweep, &status->sweep);
    audit_fill_status(janitor->audit, &status->audit);
}

void janitor_metrics(struct janitor *janitor, struct buf *out)
{
    buf_addf(out,
             "# HELP larder_repair_queue Under-replicated or suspect keys.\n"
             "# TYPE larder_repair_queue gauge\nlarder_repair_queue %" PRIu64 "\n"
             "# HELP larder_repair_oldest_seconds Longest wait of a key in the repair queue.\n"
             "# TYPE larder_repair_oldest_seconds gauge\nlarder_repair_oldest_seconds %" PRIu64
             "\n# HELP larder_repairs_total Repairs of a key that made progress.\n"
             "# TYPE larder_repairs_total counter\nlarder_repairs_total %" PRIu64 "\n",
             atomic_load(&janitor->repairs), oldest_seconds(janitor),
             atomic_load(&janitor->repaired));
    audit_metrics(janitor->audit, out);
}
