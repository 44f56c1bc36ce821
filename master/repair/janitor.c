/*
 * A round: begin_round → (judge_key → begin_key → key_cleared or key_repaired) for each key with
 * work (key_walk.h) → round_over → a pause, which grows while nothing can be done, and ends early
 * where somebody wakes it or a volume has come or gone. What is done for one key is in
 * repair_key.c.
 *
 * A round with repairs goes through the queue several times: first come keys that have no or one
 * copy left, then those with two, and so on; in the last pass everything else.
 */
#include "master/repair/janitor.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/format/record.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/repair/audit.h"
#include "master/repair/key_walk.h"
#include "master/repair/repair_key.h"
#include "master/repair/sweep.h"
#include "master/volumes/volumes.h"

enum {
    CONCURRENCY = 32,      /* keys that are worked on at the same time, for each loop, */
    CONCURRENCY_MAX = 128, /* and for all of them, */
    CONCURRENCY_BUSY = 4,  /* and while clients are busy: they wait for the same disks */
    BUSY_RATE = 40,        /* requests of clients a second: so many are busy */

    PAUSE_MS = 500,        /* between rounds, */
    PAUSE_MAX_MS = 4000,   /* growing while nothing can be done; */
    PAUSE_MIN_MS = 10,     /* while there is more to do */
    REPAIR_MS = 1000,      /* between two tries to repair what could not be repaired, */
    REPAIR_MAX_MS = 15000, /* growing */
    IDLE_SCAN_FACTOR = 19, /* times what reading the queue took, where nothing came of it */

    WATCH_MS = 250,        /* between two looks at volumes and clients */
    SETTLED_MS = 3100,     /* after a volume has come back its garbage can be removed */
    NEW_LEADER_MS = 10000, /* of several masters, after one has become the writer */
};

/* Why a key is begun. */
enum { CLEAR = KEY_WALK_FIRST, REPAIR };

/* What became of keys. */
struct outcomes {
    uint64_t done, failed;
};

struct round {
    uint64_t began_ms, reading_ms;
    uint64_t settled;                  /* keys for which nothing is left to be done */
    struct outcomes cleared, repaired; /* keys whose garbage was to be removed; all others */
    bool repairs;                      /* copies may be made now; else garbage is removed only */
    bool repairs_reported; /* replicas that `larder verify` has reported are repaired, too */
    uint64_t unrepairable; /* keys for which place_copies_is_hopeless() was true */
    uint64_t wall_ms;      /* the time by which garbage is due or not */
    unsigned first,
        pass; /* up to --replicas: keys with so many copies left; the last: all others */
    /* The pool's while a page is read: */
    uint64_t keys;      /* with work, those included whose time has not come, */
    uint64_t to_repair; /* of them */
    uint64_t reported;  /* of those, the keys that only `takes_reports` has added */
    uint64_t oldest_ms; /* since when the oldest of these needs it; 0: none */
};

struct janitor {
    struct worker *worker;
    struct loop_timer *timer; /* ends the pause */
    struct loop_timer *watch;
    struct loop_message wakeup;
    _Atomic bool woken; /* the message is the loop's now */
    struct key_walk walk;
    struct round round;   /* this or the last */
    bool pausing;         /* no round is under way */
    bool round_requested; /* another round was asked for meanwhile */
    bool stopped;
    uint64_t pause_ms;        /* the last one while nothing could be done */
    uint64_t soonest_ms;      /* of loop_now_ms(): no round before then, whoever asks */
    uint64_t repair_pause_ms; /* the same for repairs, which are tried less often */
    uint64_t repair_due_ms;
    size_t next_worker;
    struct index_change probe; /* an empty change: tells whether the index can be written again */
    bool probing;
    struct sweep *sweep;
    struct audit *audit;
    uint64_t requests;        /* of clients, when they were last looked at */
    uint64_t loss_count;      /* of the volumes, then, */
    size_t writable;          /* and how many could be written to */
    uint64_t settled_at_ms;   /* a volume that came back is settled then; 0: none did */
    uint64_t leader_since_ms; /* of several masters, for so long this one writes; 0: it does not */
    /* For any thread, each number for itself: */
    _Atomic uint64_t waiting, settled, repairs, unrepairable, oldest_ms, rounds;
    _Atomic bool repairs_reported; /* for the next round */
};

/* --- the queue, on the pool --- */

/* The pass in which a key's turn is. */
static unsigned pass_of(const struct janitor *janitor, const struct record *work)
{
    unsigned last = janitor->worker->master->config->replicas;
    unsigned pass = work->few_copies && work->few_left < last ? work->few_left : last;
    return pass > janitor->round.first ? pass : janitor->round.first;
}

/* Counts it in its pass, whether its time has come or not. */
static unsigned classify_key(void *arg, const struct index_cursor *entry)
{
    struct janitor *janitor = arg;
    struct round *round = &janitor->round;
    struct record work = {0};
    if (record_decode(&work, NULL, 0, entry->value, entry->value_len))
        return KEY_WALK_DAMAGED;
    unsigned reason = KEY_WALK_PASS;
    if (pass_of(janitor, &work) == round->pass) {
        bool needs_repair = work.few_copies || work.suspect;
        if (!needs_repair && record_bad_bits(&work) && round->repairs_reported) {
            needs_repair = true;
            round->reported++;
        }
        /* A report alone is no work until somebody asks for a repair. */
        round->keys += needs_repair || work.garbage.count || record_has_due(&work, round->wall_ms);
        round->to_repair += needs_repair;
        if (needs_repair && work.since && (!round->oldest_ms || work.since < round->oldest_ms))
            round->oldest_ms = work.since;
        if (needs_repair && round->repairs)
            reason = REPAIR;
        else if (record_has_due(&work, round->wall_ms))
            reason = CLEAR;
    }
    record_free(&work);
    return reason;
}

/* --- the keys, on the loop --- */

static void count_outcome(struct janitor *janitor, struct outcomes *outcomes,
                          enum repair_key_end end)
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

static void key_cleared(void *arg, enum repair_key_end end)
{
    struct janitor *janitor = arg;
    count_outcome(janitor, &janitor->round.cleared, end);
}

static void key_repaired(void *arg, enum repair_key_end end)
{
    struct janitor *janitor = arg;
    janitor->round.unrepairable += end == REPAIR_KEY_HOPELESS;
    count_outcome(janitor, &janitor->round.repaired, end);
}

/* On the next of the loops in turn. */
static bool begin_key(void *arg, const struct key *key, unsigned reason)
{
    struct janitor *janitor = arg;
    struct master *master = janitor->worker->master;
    struct worker *worker = &master->workers[janitor->next_worker++ % master->worker_count];
    bool begun = repair_key_start(worker, janitor->worker->loop, key, reason == REPAIR,
                                  reason == REPAIR ? key_repaired : key_cleared, janitor);
    janitor->round.cleared.failed += !begun;
    return begun;
}

/* --- rounds --- */

static void probed(void *arg, enum status st UNUSED)
{
    struct janitor *janitor = arg;
    janitor->probing = false;
}

/* After a failed write nobody may try another for long: the master says that it is not ready. */
static void probe_index(struct janitor *janitor)
{
    struct index *index = janitor->worker->master->index;
    if (janitor->probing || index_health(index) == ST_OK)
        return;
    janitor->probing = true;
    index_change_begin(&janitor->probe, janitor->worker->loop, probed, janitor);
    index_commit(index, &janitor->probe);
}

/* Of several masters the one that writes does all of it, and counts it. Uploads of the writer
 * before, who was cut off, may still arrive at volumes: what is removed before they do would come
 * back as files that no record knows, and wait for the audit. */
static bool is_settled_leader(struct janitor *janitor)
{
    struct master *master = janitor->worker->master;
    if (!master_may_write(master)) {
        atomic_store(&janitor->waiting, 0);
        atomic_store(&janitor->repairs, 0);
        atomic_store(&janitor->unrepairable, 0);
        atomic_store(&janitor->oldest_ms, 0);
        janitor->leader_since_ms = 0;
        sweep_forget(janitor->sweep);
        return false;
    }
    if (!janitor->leader_since_ms)
        janitor->leader_since_ms = loop_now_ms();
    return !master->cluster || loop_now_ms() - janitor->leader_since_ms >= NEW_LEADER_MS;
}

static void begin_round(void *arg)
{
    struct janitor *janitor = arg;
    struct round *round = &janitor->round;
    const struct master *master = janitor->worker->master;
    bool is_leader = is_settled_leader(janitor);
    if (is_leader)
        probe_index(janitor);
    if (!is_leader ||
        index_restored(master->index)) { /* of a restored index no lock would be given */
        loop_timer_set(janitor->timer, PAUSE_MS);
        return;
    }
    uint64_t now = loop_now_ms();
    bool repairs = now >= janitor->repair_due_ms;
    bool by_urgency = repairs && round->to_repair;
    *round = (struct round){.began_ms = now, .wall_ms = loop_wall_ms(), .repairs = repairs};
    round->repairs_reported = atomic_exchange(&janitor->repairs_reported, false);
    round->first = round->pass = by_urgency ? 1 : master->config->replicas;
    janitor->pausing = janitor->round_requested = false;
    sweep_tick(janitor->sweep);
    audit_poke(janitor->audit);
    key_walk_start(&janitor->walk);
}

/* What is tried in vain is tried less and less often; what partly succeeds, as long after as the
 * failures took. */
static void plan_repairs(struct janitor *janitor, uint64_t now, uint64_t wasted_ms)
{
    const struct outcomes *repaired = &janitor->round.repaired;
    uint64_t longer_ms = MIN(2 * janitor->repair_pause_ms, REPAIR_MAX_MS);
    janitor->repair_pause_ms = repaired->failed && !repaired->done ? MAX(longer_ms, REPAIR_MS) : 0;
    janitor->repair_due_ms = now + (repaired->done ? wasted_ms : janitor->repair_pause_ms);
}

/* Never more than about half of the time goes into what is in vain, and into reading the queue of a
 * million keys. Where nothing came of that, a twentieth: while clients write, the queue is full of
 * their intents, and of the marks that LevelDB keeps in the place of those that are settled. */
static void plan_pause(struct janitor *janitor, uint64_t now)
{
    const struct round *round = &janitor->round;
    uint64_t done = round->cleared.done + round->repaired.done;
    uint64_t failed = round->cleared.failed + round->repaired.failed;
    uint64_t wasted_ms =
        failed ? MIN((now - round->began_ms) * failed / (done + failed), REPAIR_MAX_MS) : 0;
    uint64_t min_ms = PAUSE_MIN_MS + round->reading_ms;
    if (round->repairs)
        plan_repairs(janitor, now, wasted_ms);
    janitor->soonest_ms = now + min_ms + wasted_ms;
    janitor->pause_ms = failed && !done ? MIN(2 * janitor->pause_ms, PAUSE_MAX_MS) : PAUSE_MS;
    uint64_t pause = janitor->pause_ms;
    if (done && round->keys > round->settled)
        pause = MIN(wasted_ms, PAUSE_MAX_MS);
    if (!done && !round->to_repair)
        min_ms = PAUSE_MIN_MS + IDLE_SCAN_FACTOR * round->reading_ms;
    if (pause < min_ms)
        pause = MIN(min_ms, PAUSE_MAX_MS);
    loop_timer_set(janitor->timer, pause);
}

/* What could not be repaired is tried again, too. */
static void shorten_pause(struct janitor *janitor)
{
    uint64_t now = loop_now_ms();
    janitor->repair_due_ms = janitor->repair_pause_ms = 0;
    loop_timer_set(janitor->timer, janitor->soonest_ms > now ? janitor->soonest_ms - now : 0);
}

/* Or only a pass of it. */
static void end_pass(void *arg, enum status st UNUSED)
{
    struct janitor *janitor = arg;
    struct round *round = &janitor->round;
    round->reading_ms += janitor->walk.reading_ms;
    if (!janitor->stopped && round->pass < janitor->worker->master->config->replicas) {
        round->pass++;
        key_walk_start(&janitor->walk);
        return;
    }
    atomic_store(&janitor->waiting, round->keys - round->settled);
    atomic_store(&janitor->repairs, round->to_repair);
    if (round->repairs)
        atomic_store(&janitor->unrepairable, round->unrepairable);
    if (round->reported) /* Some of them may have been locked. */
        atomic_store(&janitor->repairs_reported, true);
    atomic_store(&janitor->oldest_ms, round->oldest_ms);
    atomic_fetch_add(&janitor->rounds, 1);
    janitor->pausing = true;
    if (janitor->stopped)
        return;
    plan_pause(janitor, loop_now_ms());
    if (janitor->round_requested)
        shorten_pause(janitor);
}

/* --- what ends a pause --- */

static void request_round(struct janitor *janitor)
{
    janitor->round_requested = true; /* for the end of the round that is under way */
    if (janitor->pausing && !janitor->stopped)
        shorten_pause(janitor);
}

/* Taken back first: who wakes it from here on may have more work than this round will see. */
static void woken(void *arg)
{
    struct janitor *janitor = arg;
    atomic_store(&janitor->woken, false);
    request_round(janitor);
}

void janitor_wake(struct janitor *janitor)
{
    if (janitor && !atomic_exchange(&janitor->woken, true))
        loop_post(janitor->worker->loop, &janitor->wakeup);
}

static void watch_tick(void *arg)
{
    struct janitor *janitor = arg;
    struct master *master = janitor->worker->master;
    size_t writable, checked, full;
    uint64_t now = loop_now_ms();
    uint64_t loss_count = volumes_loss_count(master->volumes);
    volumes_tally(master->volumes, &writable, &checked, &full);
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
    janitor->requests = requests;
    bool busy = master->client_rate >= BUSY_RATE;
    janitor->walk.at_once =
        busy ? CONCURRENCY_BUSY : MIN(CONCURRENCY * master->worker_count, CONCURRENCY_MAX);
    key_walk_hurry(&janitor->walk);
    loop_timer_set(janitor->watch, WATCH_MS);
}

/* --- begin and end --- */

struct janitor *janitor_new(struct worker *worker)
{
    struct janitor *janitor = calloc(1, sizeof *janitor);
    if (!janitor)
        return NULL;
    janitor->worker = worker;
    janitor->wakeup = (struct loop_message){.fn = woken, .arg = janitor};
    janitor->walk = (struct key_walk){.worker = worker,
                                      .prefix = INDEX_WORK "/",
                                      .judge = classify_key,
                                      .begin = begin_key,
                                      .ended = end_pass,
                                      .arg = janitor,
                                      .at_once = CONCURRENCY};
    bool walks = key_walk_init(&janitor->walk);
    janitor->timer = loop_timer_new(worker->loop, begin_round, janitor);
    janitor->watch = loop_timer_new(worker->loop, watch_tick, janitor);
    janitor->sweep = sweep_new(worker);
    janitor->audit = audit_new(worker);
    if (!walks || !janitor->timer || !janitor->watch || !janitor->sweep || !janitor->audit) {
        janitor_free(janitor);
        return NULL;
    }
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
    sweep_stop(janitor->sweep);
    audit_stop(janitor->audit);
}

bool janitor_idle(const void *job)
{
    const struct janitor *janitor = job;
    return !janitor->walk.running && !janitor->probing && sweep_idle(janitor->sweep) &&
           audit_idle(janitor->audit);
}

void janitor_free(void *job)
{
    struct janitor *janitor = job;
    if (!janitor)
        return;
    sweep_free(janitor->sweep);
    audit_free(janitor->audit);
    loop_timer_free(janitor->timer);
    loop_timer_free(janitor->watch);
    key_walk_free(&janitor->walk);
    janitor->worker->master->janitor = NULL; /* the loops still deliver what others have begun */
    index_change_free(&janitor->probe);
    free(janitor);
}

/* --- for others --- */

void janitor_demand_sweep(struct janitor *janitor)
{
    atomic_store(&janitor->repairs_reported, true);
    sweep_demand(janitor->sweep);
    janitor_wake(janitor);
}

void janitor_demand_audit(struct janitor *janitor)
{
    audit_demand(janitor->audit);
    janitor_wake(janitor);
}

void janitor_counters(struct janitor *janitor, uint64_t *waiting, uint64_t *settled)
{
    *waiting = atomic_load(&janitor->waiting);
    *settled = atomic_load(&janitor->settled);
}

/* Seconds since the oldest key in need of repair became so; 0 without one. */
static uint64_t oldest_seconds(const struct janitor *janitor)
{
    uint64_t since = atomic_load(&janitor->oldest_ms);
    uint64_t now = loop_wall_ms();
    return since && now > since ? (now - since) / 1000 : 0;
}

/* The queue is that of the last round, so who has added to it waits for two more. */
void janitor_json(struct janitor *janitor, struct buf *out)
{
    buf_addf(out,
             "\"repair\":{\"queue\":%" PRIu64 ",\"oldest_seconds\":%" PRIu64 ",\"rounds\":%" PRIu64
             ",\"unrepairable\":%" PRIu64 "},\n",
             atomic_load(&janitor->repairs), oldest_seconds(janitor), atomic_load(&janitor->rounds),
             atomic_load(&janitor->unrepairable));
    sweep_json(janitor->sweep, out);
    audit_json(janitor->audit, out);
}

void janitor_metrics(struct janitor *janitor, struct buf *out)
{
    buf_addf(out,
             "# HELP larder_repair_queue Under-replicated or suspect keys.\n"
             "# TYPE larder_repair_queue gauge\nlarder_repair_queue %" PRIu64 "\n"
             "# HELP larder_repair_oldest_seconds Longest wait of a key in the repair queue.\n"
             "# TYPE larder_repair_oldest_seconds gauge\nlarder_repair_oldest_seconds %" PRIu64
             "\n",
             atomic_load(&janitor->repairs), oldest_seconds(janitor));
}
