/*
 * Runs the audit, which compares the index with the volumes. See audit.h.
 *
 * The audit is the last line of defence: it finds problems that nothing else has noticed, and it is
 * allowed to be slow. It checks each replica with a HEAD request, which is cheap. Reading the
 * content is left to the volumes' own scrubs. Offline volumes are skipped.
 *
 * A pass has these steps:
 *
 * 1. begin_pass() starts a walk over all keys (key_walk.h) and the scan for orphans (orphans.h),
 *    either at their beginning or at the saved position (audit_position.h).
 * 2. step() runs five times a second. It tells both how much they may do until the next step,
 *    and saves the position once a minute.
 * 3. For each key, begin_key() sends the requests, and replicas_checked() flags the key if a
 *    replica is bad.
 * 4. When both have ended, part_ended() schedules the next pass.
 *
 * With --wake-hours, a background pass is interrupted at the end of those hours, and resumed the
 * next day. The hours then count as a whole day, both in the age of the pass and in its pace.
 */
#include "master/repair/audit/audit.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/objects/record.h"
#include "common/protocol/reports/store_status.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/repair/audit/audit_position.h"
#include "master/repair/audit/orphans.h"
#include "master/repair/census/census.h"
#include "master/repair/flag.h"
#include "master/repair/key_walk.h"
#include "master/replicas/evidence.h"
#include "master/volumes/volumes.h"

enum {
    CONCURRENCY = 16,    /* The maximum number of keys that are checked at a time. */
    SAVE_MS = 60 * 1000, /* How often the position is saved. A crash loses this much progress. */
    DAY_MS = 24 * 3600 * 1000,
    FANOUT_MS = 10000,             /* The timeout for checking the replicas of one key. */
    FIRST_PASS_MS = 60 * 1000,     /* The delay before the first pass, and before a retry. */
    PASS_INTERVAL_MS = 3600 * 1000 /* The shortest pause between passes. */
};

/* A key whose replicas are being checked. */
struct key_check {
    struct audit *audit;
    struct key key;
    struct record rec;
    uint64_t asked; /* The files that were sent a HEAD. */
};

/*
 * The pace determines how fast a background pass of the audit works. The keys and the directories
 * each have a pace of their own.
 *
 * The schedule spreads the work evenly over nine tenths of the period. Work that lags behind the
 * schedule, for example after an outage or because keys were added, speeds up in proportion to its
 * lag, to at most 31 times the planned rate. It is "behind" if the lag exceeds the remaining tenth.
 */
enum { AUDIT_STEP_MS = 200 };

/* The caller updates the members up to `done` before each step. `carry` starts as zero. */
struct audit_pace {
    uint64_t period_ms; /* This must not be 0. */
    uint64_t elapsed_ms;
    uint64_t step_ms; /* The time that one step adds to `elapsed_ms`. */
    uint64_t items;   /* An estimate of the number of items in the pass. */
    double done;      /* The finished share of the work, from 0 to 1. */
    double carry;     /* The fraction of an item that the last step left over. */
};

struct audit {
    struct worker *worker;
    struct loop_timer *timer; /* Runs step() during a pass, and otherwise begins the next one. */
    struct audit_position position;
    bool loaded; /* `position` is at least as new as the saved one. */
    bool stopped;
    uint64_t retry_ms; /* The pause after the last pass if that skipped something, or 0. */
    bool interrupted;  /* The walk and the scan have been told to end early. */
    uint64_t stepped_ms, save_due_ms; /* These times are from loop_now_ms(). */

    struct key_walk walk;
    struct buf start; /* The entry at which the walk starts. */
    struct audit_pace key_pace;
    uint64_t allowance; /* The number of keys that may still be started in this step. */

    struct orphans *orphans;         /* The orphan scan that is in progress, or NULL. */
    struct orphans_progress scanned; /* The part of its progress that `position` includes. */
    struct audit_pace scan_pace;

    /* The job loads or saves `stored`, which belongs to it while `storing` is set. */
    struct pool_job job;
    struct audit_position stored;
    bool storing, save_again; /* `save_again` asks for another save after the job. */

    /* `demanded` is true from audit_request() until the requested pass begins, and `running` is
     * true during any pass. begin_pass() sets `running` before it clears `demanded`, so that the
     * two are never both false between the request and the end of that pass. Other threads rely on
     * this. */
    _Atomic bool demanded, running, forced; /* `forced` is true during a requested pass. */
    _Atomic bool behind; /* The pass lags behind its schedule, or cannot get its wake hours. */
    /* Copies of the counts in `position` for other threads, from the current or last pass. */
    _Atomic uint64_t keys, suspects, files, orphan_count, skipped;
    /* The number of complete passes, and the wall-clock time at which the last pass ended (or
     * 0). */
    _Atomic uint64_t rounds, finished_ms;
};

static void begin_pass(struct audit *audit);

/* --- the position --- */

/* Adds the scan's latest progress to the position, and publishes the counts. */
static void update_counts(struct audit *audit)
{
    struct audit_position *position = &audit->position;
    if (audit->orphans) {
        struct orphans_progress now = orphans_progress(audit->orphans);
        position->slice = now.slice;
        position->files += now.files - audit->scanned.files;
        position->orphans += now.orphans - audit->scanned.orphans;
        position->skipped += now.skipped - audit->scanned.skipped;
        audit->scanned = now;
    }

    atomic_store(&audit->keys, position->keys);
    atomic_store(&audit->suspects, position->suspects);
    atomic_store(&audit->files, position->files);
    atomic_store(&audit->orphan_count, position->orphans);
    atomic_store(&audit->skipped, position->skipped);
}

static void read_position(void *arg)
{
    struct audit *audit = arg;
    audit_position_load(&audit->stored, audit->worker->master->index);
}

/* Saves the position, on the thread pool. A failure is ignored, because it only causes some work to
 * be repeated after a restart. */
static void write_position(void *arg)
{
    struct audit *audit = arg;
    (void)audit_position_save(&audit->stored, audit->worker->master->index);
}

static void start_job(struct audit *audit, void (*run)(void *arg), void (*done)(void *arg))
{
    audit->job =
        (struct pool_job){.run = run, .done = done, .arg = audit, .loop = audit->worker->loop};
    audit->storing = pool_submit(audit->worker->master->pool, &audit->job);
}

static void position_read(void *arg)
{
    struct audit *audit = arg;
    audit->storing = false;
    audit->loaded = true;
    audit->position = audit->stored;
    if (!audit->stopped)
        begin_pass(audit);
}

static void position_written(void *arg);

/* Starts to save the position. If the job is in use, the position is saved after it has ended. */
static void save_position(struct audit *audit)
{
    audit->save_due_ms = loop_now_ms() + SAVE_MS;
    audit->save_again = audit->storing;
    if (audit->storing)
        return;

    audit->stored = audit->position;
    start_job(audit, write_position, position_written);
}

static void position_written(void *arg)
{
    struct audit *audit = arg;
    audit->storing = false;
    if (audit->save_again)
        save_position(audit);
}

/* --- one key --- */

/* Lets the walk have as many keys in progress as it has now, plus the allowance. */
static void limit_walk(struct audit *audit, size_t in_progress)
{
    audit->walk.concurrency =
        audit->allowance < CONCURRENCY - in_progress ? in_progress + audit->allowance : CONCURRENCY;
}

/* Ends the work on one key. The limit is set first, for one key less, because key_walk_done()
 * starts further keys at once. */
static void key_done(struct audit *audit)
{
    limit_walk(audit, audit->walk.in_progress - 1);
    key_walk_done(&audit->walk);
}

static void key_check_free(struct key_check *check)
{
    record_free(&check->rec);
    free(check);
}

static void key_flagged(void *arg, enum status)
{
    key_done(arg); /* If the flag was not written, the next pass finds the key again. */
}

static bool is_acknowledged_loss(const struct key_check *check)
{
    SCOPED_RECORD rec = {};
    return !index_get_all(check->audit->worker->master->index, &check->key, &rec) &&
           record_is_acknowledged_loss(&rec);
}

/* Flags the key as suspect if a response shows that one of its files is bad. There is one response
 * for each file in `asked`. An error or a timeout proves nothing, and is ignored. */
static void replicas_checked(void *arg, const struct fanout_response *response, size_t)
{
    struct key_check *check = arg;
    struct audit *audit = check->audit;
    const struct record *rec = &check->rec;
    bool bad = false;
    for (size_t i = 0; i < rec->location_count; i++) {
        if (!(check->asked & file_bit(i)))
            continue;
        enum evidence found = evidence_of(rec, rec->labels[i], response++);
        bad |= found != EVIDENCE_NONE && !evidence_confirms(rec, i, found);
    }
    bad = bad && !is_acknowledged_loss(check);

    audit->position.keys++;
    audit->position.suspects += bad;
    atomic_store(&audit->keys, audit->position.keys);
    atomic_store(&audit->suspects, audit->position.suspects);

    if (bad)
        flag_start(audit->worker, &check->key, FLAG_SUSPECT, key_flagged, audit);
    key_check_free(check);
    if (!bad)
        key_done(audit);
}

static bool is_known_readable(enum volume_state state)
{
    return state != VOLUME_UNKNOWN && volume_readable(state);
}

/* Sends a HEAD request for each of the key's files that is on a readable volume. Returns false, and
 * skips the key, if its record cannot be read. */
static bool begin_key(void *arg, const struct key *key, unsigned)
{
    struct audit *audit = arg;
    struct master *master = audit->worker->master;
    struct key_check *check = xcalloc(1, sizeof *check);
    check->audit = audit;
    check->key = audit->position.after = *key;

    if (index_get(master->index, key, &check->rec)) {
        key_check_free(check);
        return false;
    }

    check->asked = evidence_files_on(master->volumes, &check->rec, is_known_readable);
    evidence_ask(audit->worker, "audit", "HEAD", key, &check->rec, check->asked, FANOUT_MS,
                 replicas_checked, check);
    audit->allowance--;
    return true;
}

/* --- The pace --- */

/* The share of the period that the schedule uses. */
static const double planned = 0.9;
/* A lag of a thirtieth of the period doubles the rate. */
static const double catch_up = 30;

/* Returns the lag as a share of the period. It is at most 1, so that a wrong clock at a restart
 * cannot make the audit saturate the disks. */
static double lag(const struct audit_pace *pace)
{
    double share = (double)pace->elapsed_ms / (double)pace->period_ms - pace->done * planned;
    if (share < 0)
        return 0;
    return share < 1 ? share : 1;
}

/* Returns the number of items to start in the next AUDIT_STEP_MS. It is at least 1, so a small
 * store finishes long before the period ends. */
static uint64_t audit_pace_step(struct audit_pace *pace)
{
    double steps = (double)pace->period_ms * planned / (double)pace->step_ms;
    double items = (double)pace->items / steps * (1 + catch_up * lag(pace));
    items = pace->carry + (items < 1 ? 1 : items);

    uint64_t whole = (uint64_t)items;
    pace->carry = items - (double)whole;
    return whole;
}

static bool audit_pace_is_behind(const struct audit_pace *pace)
{
    return lag(pace) > 1 - planned;
}

/* --- The hours --- */

struct wake_hours audit_hours(const struct master *master)
{
    struct wake_hours own = wake_hours_to_utc(master->config->wake_hours, loop_wall_ms());
    return own.minutes ? own : volumes_wake_hours(master->volumes);
}

/* Returns true if only the time of day keeps a background pass from running. */
static bool waits_for_hours(const struct audit *audit)
{
    const struct master *master = audit->worker->master;
    return !wake_hours_allow(audit_hours(master), loop_wall_ms()) && master_may_write(master) &&
           !atomic_load(&audit->demanded);
}

/* Converts `ms` of work to the age of a background pass. The two are equal without wake hours. With
 * 6 wake hours per day, for example, each hour of work ages the pass by 4 hours. */
static uint64_t age_of(const struct audit *audit, uint64_t ms)
{
    return ms * WAKE_DAY_MINUTES / wake_hours_per_day(audit_hours(audit->worker->master));
}

/* --- the pass --- */

static bool in_progress(const struct audit *audit)
{
    return audit->walk.running || audit->orphans;
}

static void log_pass(const struct audit *audit, const char *event)
{
    const struct audit_position *position = &audit->position;
    log_event(LOG_INFO, "audit",
              "event=%s keys=%" PRIu64 " suspects=%" PRIu64 " files=%" PRIu64 " orphans=%" PRIu64,
              event, position->keys, position->suspects, position->files, position->orphans);
}

/* Returns the pause after a pass that has reached its end. Passes begin --audit-days apart. A pass
 * that has skipped something is repeated sooner, with a pause that doubles each time. */
static uint64_t plan_pause(struct audit *audit)
{
    uint64_t period_ms = (uint64_t)audit->worker->master->config->audit_days * DAY_MS;
    uint64_t pause_ms = period_ms - MIN(audit->position.elapsed_ms, period_ms);
    if (audit->position.skipped)
        pause_ms = MIN(pause_ms, 2 * audit->retry_ms);
    pause_ms = MAX(pause_ms, PASS_INTERVAL_MS);
    audit->retry_ms = audit->position.skipped ? pause_ms : 0;
    return pause_ms;
}

/* Ends the pass if neither the walk nor the scan is left. An interrupted pass can be resumed. */
static void part_ended(struct audit *audit)
{
    struct audit_position *position = &audit->position;
    if (in_progress(audit))
        return;

    update_counts(audit);
    position->in_pass = audit->interrupted;
    save_position(audit);

    if (!audit->interrupted) {
        atomic_store(&audit->finished_ms, loop_wall_ms());
        atomic_fetch_add(&audit->rounds, !position->skipped);
    }

    /* A pass that only waits for its next wake hours still counts as running. */
    if (!audit->interrupted || !waits_for_hours(audit)) {
        atomic_store(&audit->running, false);
        atomic_store(&audit->behind, false);
    }
    atomic_store(&audit->forced, false);

    log_pass(audit, audit->interrupted ? "interrupted" : "finished");
    if (audit->stopped)
        return;
    if (atomic_load(&audit->demanded))
        loop_timer_set(audit->timer, 0);
    else
        loop_timer_set(audit->timer, audit->interrupted ? FIRST_PASS_MS : plan_pause(audit));
}

static void walk_ended(void *arg, enum status st)
{
    struct audit *audit = arg;
    audit->position.skipped += st != ST_OK;
    audit->position.keys_done = !audit->interrupted;
    part_ended(audit);
}

static void scan_ended(void *arg)
{
    struct audit *audit = arg;
    update_counts(audit);
    audit->orphans = NULL; /* The scan frees itself when this callback returns. */
    part_ended(audit);
}

static void interrupt(struct audit *audit)
{
    audit->interrupted = true;
    loop_timer_clear(audit->timer);
    if (audit->orphans)
        orphans_stop(audit->orphans);
    key_walk_stop(&audit->walk);
}

/* Returns how many items of one part of the pass may be started in this step, and sets *behind if
 * that part is behind. A requested pass has no limit. */
static uint64_t allow(const struct audit *audit, struct audit_pace *pace, bool *behind)
{
    if (audit->position.forced)
        return UINT64_MAX;

    pace->period_ms = (uint64_t)audit->worker->master->config->audit_days * DAY_MS;
    pace->elapsed_ms = audit->position.elapsed_ms;
    pace->step_ms = age_of(audit, AUDIT_STEP_MS);
    *behind |= audit_pace_is_behind(pace);
    return audit_pace_step(pace);
}

/* Returns how many keys may be started in this step. The census may still be counting, and keys
 * come and go, so the total is read again each time. */
static uint64_t allow_keys(struct audit *audit, bool *behind)
{
    struct census_report census;
    census_get_report(audit->worker->master->census, &census);
    uint64_t total = census.keys + census.count.unlinked + census.internal.keys;
    uint64_t done = audit->position.keys;

    audit->key_pace.items = total > done ? total : done;
    audit->key_pace.done = total > done ? (double)done / (double)total : 1;
    return allow(audit, &audit->key_pace, behind);
}

static uint64_t allow_listings(struct audit *audit, bool *behind)
{
    audit->scan_pace.items = audit->scanned.listings;
    audit->scan_pace.done = (double)audit->position.slice / (double)ORPHANS_SLICES;
    return allow(audit, &audit->scan_pace, behind);
}

/* Advances the pass by one step. A background pass is interrupted if this master is no longer the
 * leader, or if the wake hours are over. A requested pass continues even on a former leader,
 * because an operator may be waiting for its end. */
static void step(struct audit *audit)
{
    uint64_t now = loop_now_ms();
    bool behind = false;
    if (!audit->position.forced &&
        (!master_may_write(audit->worker->master) || waits_for_hours(audit))) {
        interrupt(audit);
        return;
    }

    audit->position.elapsed_ms += age_of(audit, now - audit->stepped_ms);
    audit->position.wall_ms = loop_wall_ms();
    audit->stepped_ms = now;
    update_counts(audit);
    if (now >= audit->save_due_ms)
        save_position(audit);

    loop_timer_set(audit->timer, AUDIT_STEP_MS);
    if (audit->orphans)
        orphans_allow(audit->orphans, allow_listings(audit, &behind));
    audit->allowance = audit->walk.running ? allow_keys(audit, &behind) : 0;
    atomic_store(&audit->behind, behind);
    limit_walk(audit, audit->walk.in_progress);
    key_walk_advance(&audit->walk);
}

/* Starts whichever parts of the pass the position does not show as finished. */
static void start_parts(struct audit *audit)
{
    struct audit_position *position = &audit->position;
    audit->interrupted = false;
    audit->stepped_ms = loop_now_ms();
    audit->save_due_ms = audit->stepped_ms + SAVE_MS;
    audit->scanned = (struct orphans_progress){};

    if (position->slice < ORPHANS_SLICES)
        audit->orphans = orphans_start(audit->worker, position->slice, scan_ended, audit);

    if (!position->keys_done) {
        buf_clear(&audit->start);
        if (position->after.len) /* The key with its NUL sorts directly after the key itself. */
            buf_add(&audit->start, position->after.bytes, position->after.len + 1);
        key_walk_start(&audit->walk);
    }

    if (in_progress(audit))
        step(audit);
    else
        part_ended(audit);
}

/* Adds the time for which a single master was down to the age of the pass. Nothing is added in a
 * cluster, where another master was auditing meanwhile. With --wake-hours, only whole days count,
 * because a shorter pause is planned. */
static void resume_pass(struct audit *audit)
{
    struct audit_position *position = &audit->position;
    uint64_t now = loop_wall_ms();
    const struct master *master = audit->worker->master;
    uint64_t pause_ms = !master->cluster && now > position->wall_ms ? now - position->wall_ms : 0;
    position->elapsed_ms += pause_ms - (audit_hours(master).minutes ? pause_ms % DAY_MS : 0);
    log_pass(audit, "resumed");
}

/* Marks the audit as behind if a pass has been waiting for its wake hours for a whole period. The
 * start of the wait is saved, so that a master that is never running in those hours notices that.
 * This does nothing in a cluster, where another master may have audited since then. */
static void await_hours(struct audit *audit)
{
    const struct master *master = audit->worker->master;
    uint64_t now = loop_wall_ms(), period_ms = (uint64_t)master->config->audit_days * DAY_MS;
    if (master->cluster)
        return;

    if (!audit->position.in_pass) {
        audit->position = (struct audit_position){.in_pass = true, .wall_ms = now};
        save_position(audit);
    }

    if (now > audit->position.wall_ms + period_ms)
        atomic_store(&audit->behind, true);
}

/* Begins a new pass, or resumes the saved one. If that is not possible yet, the timer tries again
 * after FIRST_PASS_MS. Only the leader audits, because only its index is known to be up to date. */
static void begin_pass(struct audit *audit)
{
    struct audit_position *position = &audit->position;
    const struct master *master = audit->worker->master;
    loop_timer_set(audit->timer, FIRST_PASS_MS);

    if (!master_may_write(master)) { /* A pass may have been waiting for its hours. */
        atomic_store(&audit->running, false);
        atomic_store(&audit->behind, false);
        return;
    }
    if (audit->storing && !audit->loaded)
        return;

    /* Load the saved position first, which calls this function again. A newly requested pass does
     * not need it, because it starts from the beginning. */
    bool demanded = atomic_load(&audit->demanded);
    if (!demanded && !audit->loaded) {
        start_job(audit, read_position, position_read);
        return;
    }

    bool resumes_request = position->in_pass && position->forced;
    if (!demanded && !master->config->audit_days && !resumes_request) {
        loop_timer_clear(audit->timer);
        return;
    }
    if (!demanded && !resumes_request && waits_for_hours(audit)) {
        await_hours(audit);
        return;
    }

    if (position->in_pass && !demanded)
        resume_pass(audit);
    else
        *position = (struct audit_position){.in_pass = true, .forced = demanded};
    audit->loaded = true;

    atomic_store(&audit->running, true);
    atomic_store(&audit->forced, position->forced != 0);
    if (demanded)
        atomic_store(&audit->demanded, false);
    start_parts(audit);
}

static void timer_fired(void *arg)
{
    struct audit *audit = arg;
    if (in_progress(audit))
        step(audit);
    else
        begin_pass(audit);
}

void audit_request(struct audit *audit)
{
    atomic_store(&audit->demanded, true);
}

/* A requested pass replaces a background pass, because it covers everything. If a requested pass is
 * in progress, the new one follows it. */
void audit_tick(struct audit *audit)
{
    if (audit->stopped || !atomic_load(&audit->demanded))
        return;
    if (!in_progress(audit))
        loop_timer_set(audit->timer, 0);
    else if (!audit->position.forced)
        interrupt(audit);
}

struct audit *audit_new(struct worker *worker)
{
    struct audit *audit = xcalloc(1, sizeof *audit);
    audit->worker = worker;
    audit->walk = (struct key_walk){.worker = worker,
                                    .prefix = "/",
                                    .begin = begin_key,
                                    .start = &audit->start,
                                    .ended = walk_ended,
                                    .arg = audit};
    key_walk_init(&audit->walk);

    audit->timer = loop_timer_new(worker->loop, timer_fired, audit);
    loop_timer_set(audit->timer, FIRST_PASS_MS);
    return audit;
}

void audit_stop(struct audit *audit)
{
    audit->stopped = true;
    interrupt(audit);
}

bool audit_idle(const struct audit *audit)
{
    return !in_progress(audit) && !audit->storing;
}

void audit_free(struct audit *audit)
{
    if (!audit)
        return;

    loop_timer_free(audit->timer);
    key_walk_free(&audit->walk);
    buf_free(&audit->start);
    free(audit);
}

void audit_fill_status(struct audit *audit, struct status_audit *status)
{
    status->running = atomic_load(&audit->demanded) || atomic_load(&audit->running);
    status->forced = atomic_load(&audit->forced);
    status->paused = status->running && !status->forced && waits_for_hours(audit);

    struct wake_hours hours = audit_hours(audit->worker->master);
    status->wake_start = hours.start;
    status->wake_minutes = hours.minutes;

    status->keys = atomic_load(&audit->keys);
    status->suspects = atomic_load(&audit->suspects);
    status->files = atomic_load(&audit->files);
    status->orphans = atomic_load(&audit->orphan_count);
    status->rounds = atomic_load(&audit->rounds);
    status->finished = atomic_load(&audit->finished_ms);
    status->skipped = atomic_load(&audit->skipped);
    status->behind = atomic_load(&audit->behind);
}

void audit_metrics(struct audit *audit, struct buf *out)
{
    buf_addf(out,
             "# HELP larder_audit_behind 1 if the audit may not finish within --audit-days.\n"
             "# TYPE larder_audit_behind gauge\nlarder_audit_behind %d\n",
             atomic_load(&audit->behind));
}
