/* Tests the audit, which compares the index with the files on the volumes. */
#include "common/base/buf.h"
#include "common/base/pool.h"
#include "common/format/objects/record.h"
#include "common/protocol/reports/store_status.h"
#include "master/index/index.h"
#include "master/repair/audit/audit.h"
#include "master/repair/audit/audit_position.h"
#include "master/repair/audit/orphans.h"
#include "master/repair/census/census.h"
#include "master/repair/flag.h"
#include "tests/flow/fakes/fake_cursor.h"
#include "tests/flow/fakes/fake_heads.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_volumes.h"

#define OTHER "fedcba9876543210fedcba9876543210"

enum { FIRST_MS = 60000, PACE_MS = 200, ROUND_MS = 3600000, PAGE = 256, AT_ONCE = QUESTIONS_MAX };

enum status index_get_all(struct index *, const struct key *, struct record *)
{
    return ST_CORRUPT;
}

/* --- A fake pool, and the saved position --- */

static struct {
    struct pool_job *jobs[2];
    size_t count;
    bool full;
} pool;

bool pool_submit(struct pool *, struct pool_job *job)
{
    ck_assert_uint_lt(pool.count, 2);
    if (!pool.full)
        pool.jobs[pool.count++] = job;
    return !pool.full;
}

static void pool_runs(void)
{
    while (pool.count) {
        struct pool_job *job = pool.jobs[--pool.count];
        job->run(job->arg);
        job->done(job->arg);
    }
}

static struct audit_position saved;
static unsigned saves;

void audit_position_load(struct audit_position *position, struct index *)
{
    *position = saved;
}

enum status audit_position_save(const struct audit_position *position, struct index *)
{
    saved = *position;
    saves++;
    return ST_OK;
}

/* --- An index whose keys have replicas on v1:1, v2:1 and v3:1 --- */

static struct {
    uint64_t counted; /* By the census. Half of them are old versions. */
    enum status get_fails;
    bool vanish; /* All keys except the first are deleted after they were listed. */
} keys;

enum status index_get(struct index *, const struct key *key, struct record *rec)
{
    static const char text[] = "HASH" MD5 "v1:1,v2:1,v3:1";
    record_init(rec);
    if (keys.get_fails || (keys.vanish && strcmp(key->bytes, "/k000000") != 0))
        return keys.get_fails ? keys.get_fails : ST_NOT_FOUND;
    enum status st = record_decode(rec, text, sizeof text - 1, NULL, 0);
    if (st)
        record_free(rec);
    return st;
}

void census_get_report(struct census *, struct census_report *report)
{
    *report = (struct census_report){.keys = keys.counted / 2, .internal.keys = keys.counted / 2};
}

/* --- Fakes for flagging keys and for the search for orphans --- */

static struct {
    unsigned started;
    void (*flagged)(void *arg, enum status st);
    void *arg;
} flags;

void flag_start(struct worker *, const struct key *, enum flag_reason reason,
                void (*flagged)(void *arg, enum status st), void *arg)
{
    ck_assert_int_eq(reason, FLAG_SUSPECT);
    flags.started++;
    flags.flagged = flagged;
    flags.arg = arg;
}

static void flag_is_set(void)
{
    void (*flagged)(void *arg, enum status st) = flags.flagged;
    flags.flagged = NULL;
    flagged(flags.arg, ST_OK);
}

static struct {
    bool under_way, stopped;
    bool skips; /* The scan skips a directory, so the pass is incomplete. */
    uint64_t allowed;
    struct orphans_progress progress;
    void (*ended)(void *arg);
    void *arg;
} walk;

struct orphans *orphans_start(struct worker *, uint64_t slice, void (*ended)(void *arg), void *arg)
{
    walk.under_way = true;
    walk.stopped = false;
    walk.progress = (struct orphans_progress){.slice = slice};
    walk.ended = ended;
    walk.arg = arg;
    return (struct orphans *)(void *)&walk;
}

void orphans_allow(struct orphans *, uint64_t listings)
{
    walk.allowed = listings;
}

struct orphans_progress orphans_progress(const struct orphans *)
{
    return walk.progress;
}

void orphans_stop(struct orphans *)
{
    walk.stopped = true;
}

static void walk_ends(void)
{
    if (!walk.stopped)
        walk.progress = (struct orphans_progress){
            .slice = ORPHANS_SLICES, .files = 9, .orphans = 4, .skipped = walk.skips};
    ck_assert(walk.under_way);
    walk.under_way = false;
    walk.ended(walk.arg);
    pool_runs();
}

/* --- Rounds --- */

static struct audit *audit;

static void setup(void)
{
    master_is_new();
    fake_config.audit_days = 30;
    volumes_are(3);
    memset(&keys, 0, sizeof keys);
    memset(&asks, 0, sizeof asks);
    memset(&flags, 0, sizeof flags);
    memset(&walk, 0, sizeof walk);
    memset(&pool, 0, sizeof pool);
    memset(&saved, 0, sizeof saved);
    saves = 0;
    fake_master.cluster = NULL;
    keys_are(2, "v1:1,v2:1,v3:1");
    audit = audit_new(&fake_worker);
    ck_assert_ptr_nonnull(audit);
}

static void teardown(void)
{
    audit_free(audit);
    ck_assert_ptr_null(fake_timers);
}

/* Returns the audit's part of /admin/status. */
static struct status_audit report(void)
{
    struct status_audit is;
    audit_fill_status(audit, &is);
    return is;
}

/* Runs until a round has begun, and has sent the requests for the first key. */
static void first_key_is_asked(void)
{
    time_passes(FIRST_MS - 1);
    ck_assert_uint_eq(pool.count, 0);
    time_passes(1);
    pool_runs();
    ck_assert_uint_eq(asks.count, 1);
}

static void is_demanded(void)
{
    audit_request(audit);
    ck_assert(report().running); /* A client that waits for the end must see this at once. */
    audit_tick(audit);
    time_passes(0);
}

/* Gives the same response to all requests until the audit waits for something else. */
static void keys_are_checked(struct fanout_response answer)
{
    while (pool.count || flags.flagged || asks.count)
        if (pool.count)
            pool_runs();
        else if (flags.flagged)
            flag_is_set();
        else
            copies_are(answer);
}

static void steps_pass(uint64_t steps)
{
    while (steps--) {
        time_passes(PACE_MS);
        keys_are_checked(well);
    }
}

/* The master is down for `down_ms`, and then begins or resumes a pass. */
static void master_restarts(uint64_t down_ms)
{
    audit_stop(audit);
    if (walk.under_way)
        walk_ends();
    keys_are_checked(well);
    ck_assert(audit_idle(audit));
    audit_free(audit);
    time_passes(down_ms);
    audit = audit_new(&fake_worker);
    time_passes(FIRST_MS);
    pool_runs();
}

TEST(a_round)
{
    /* All replicas of a key are checked at once, while the search for orphans runs. */
    first_key_is_asked();
    ck_trace("v1:1 v2:1 v3:1 ");
    ck_assert(walk.under_way && walk.allowed == 1);
    copies_are(well);

    /* The next key is checked only after a pause. */
    time_passes(PACE_MS - 1);
    ck_assert_uint_eq(asks.count, 0);
    time_passes(1);
    copies_are(well);

    /* The pass ends with the search for orphans, and reports its totals. */
    ck_assert(report().running && !report().forced);
    walk_ends();
    struct status_audit found = report();
    ck_assert(!found.running && audit_idle(audit) && !saved.in_pass);
    ck_assert(found.keys == 2 && found.suspects == 0 && found.files == 9 && found.orphans == 4);
    ck_assert_uint_eq(found.rounds, 1);
    ck_assert_uint_eq(flags.started, 0);

    /* The next pass begins 30 days after this pass began. */
    time_passes((uint64_t)30 * 24 * ROUND_MS - PACE_MS - 1);
    ck_assert(!pool.count && !report().running);
    time_passes(1);
    pool_runs();
    copies_are(well);
}

TEST(incomplete_passes_become_rare)
{
    walk.skips = true;
    keys_are(0, "v1:1");
    time_passes(FIRST_MS);
    for (uint64_t hours = 1; hours < 4096; hours *= 2) {
        pool_runs();
        walk_ends();
        time_passes((hours < 720 ? hours : 720) * ROUND_MS - 1);
        ck_assert(!report().running);
        time_passes(1);
        ck_assert(report().running);
    }
    pool_runs();
    walk_ends();
}

TEST(zero_days_means_only_on_request)
{
    fake_config.audit_days = 0;
    master_restarts(0);
    time_passes(ROUND_MS);
    ck_assert(!pool.count && !report().running);
    is_demanded();
    keys_are_checked(well);
    walk_ends();
    ck_assert(report().keys == 2 && report().rounds == 1);
    time_passes(ROUND_MS + ROUND_MS);
    ck_assert(!pool.count && !report().running);
}

/* The census finishes after the pass has begun. In 27 days, 10^8 keys are 42.9 per second. */
LOOP_TEST(the_pace_follows_the_size_of_the_store, 2)
{
    uint64_t scale = _i ? 10 : 1;
    fake_cursor.count = 999999;
    first_key_is_asked();
    keys.counted = 100000000 * scale;
    walk.progress.listings = keys.counted / 2;
    steps_pass(100 * 1000 / PACE_MS);
    ck_assert_double_eq_tol((double)report().keys, 4287.0 * (double)scale, 5);
    ck_assert_double_eq_tol((double)walk.allowed, 4.287 * (double)scale, 1.1);
    ck_assert(!report().behind && saves == 1 && saved.in_pass);
}

/* The hours are ten minutes long, and begin in an hour. Each day does a 27th of the pass. */
TEST(a_pass_keeps_to_the_wake_hours)
{
    enum { KEYS = 270000, HOURS_MS = 10 * 60000 };
    fake_cursor.count = keys.counted = KEYS;
    uint64_t start_ms = loop_wall_ms() / 60000 * 60000 + ROUND_MS;
    fake_wake_hours = (struct wake_hours){(uint16_t)(start_ms / 60000 % WAKE_DAY_MINUTES), 10};

    time_passes(FIRST_MS);
    pool_runs();
    if (pool.count) /* The time at which the pass began to wait is saved. */
        pool_runs();
    for (unsigned day = 0; day < 3; day++, start_ms += (uint64_t)24 * ROUND_MS) {
        /* Nothing is read or saved outside the wake hours. */
        unsigned earlier_saves = saves;
        time_passes(start_ms - 1 - loop_wall_ms());
        ck_assert(!pool.count && !asks.count && !walk.under_way && saves == earlier_saves);
        ck_assert(report().running == (day > 0) && !report().behind);
        ck_assert(report().paused == (day > 0));

        /* During the wake hours, the audit checks about one day's share of the keys. */
        steps_pass(HOURS_MS / PACE_MS + 1);
        ck_assert(walk.stopped);
        walk_ends();
        ck_assert_double_eq_tol((double)report().keys, (day + 1) * KEYS / 27.0, KEYS / 27.0 * 0.3);
    }

    /* A requested audit does not wait for the wake hours. */
    is_demanded();
    ck_assert(report().forced && walk.under_way);

    fake_cursor.count = 0;
    master_restarts(0);
}

TEST(a_master_that_is_off_in_the_wake_hours_is_behind)
{
    uint64_t start_ms = loop_wall_ms() + (uint64_t)12 * ROUND_MS;
    fake_wake_hours = (struct wake_hours){(uint16_t)(start_ms / 60000 % WAKE_DAY_MINUTES), 10};
    for (unsigned days = 0; days <= 32; days += 16) {
        time_passes(FIRST_MS);
        while (pool.count)
            pool_runs();
        ck_assert(!walk.under_way && report().behind == (days > 30));
        master_restarts((uint64_t)16 * 24 * ROUND_MS);
    }
}

/* After an outage of one day it catches up, and after four days it also reports being behind. */
LOOP_TEST(a_pass_resumes_after_a_restart, 2)
{
    uint64_t days = _i ? 4 : 1;
    fake_cursor.count = 999999;
    keys.counted = 100000000;

    time_passes(FIRST_MS);
    steps_pass(10);
    walk.progress = (struct orphans_progress){.slice = 1, .files = 5};
    uint64_t before = report().keys;

    /* The position and the counts survive the restart. */
    master_restarts(days * 24 * ROUND_MS);
    ck_assert_uint_eq(strtoul(saved.after.bytes + strlen("/k"), NULL, 10), before - 1);
    ck_assert(report().keys == before && report().files == 5 && walk.progress.slice == 1);
    ck_assert_int_eq(report().behind, _i);

    /* The pace rises with each day that was missed. */
    keys_are_checked(well);
    steps_pass(49);
    ck_assert_double_eq_tol((double)(report().keys - before), 428.7 * (double)(1 + days), 5);

    /* The pass completes, and has checked each key only once. */
    fake_cursor.count = 3000;
    steps_pass(200);
    walk_ends();
    ck_assert(asks.asked == 3000 && report().keys == 3000 && report().files == 5 + 9);
    ck_assert(report().rounds == 1 && !report().behind && !saved.in_pass);
}

TEST(a_wrong_clock_does_not_remove_the_pace)
{
    fake_cursor.count = 999999;
    keys.counted = 100000000;
    time_passes(FIRST_MS);
    steps_pass(10);
    uint64_t before = report().keys;
    master_restarts((uint64_t)50 * 365 * 24 * ROUND_MS);
    keys_are_checked(well);
    steps_pass(4);
    ck_assert_double_eq_tol((double)(report().keys - before), 42.87 * 31, 5);
}

TEST(a_requested_pass_resumes_at_full_speed)
{
    fake_config.audit_days = 0;
    fake_cursor.count = 100;
    is_demanded();
    pool_runs();
    master_restarts(0);
    ck_assert(report().forced && report().keys == AT_ONCE);
    keys_are_checked(well);
    walk_ends();
    ck_assert(asks.asked == 100 && report().rounds == 1);
}

static bool is_leader;

static bool may_write(struct cluster *)
{
    return is_leader;
}

TEST(a_follower_keeps_its_position)
{
    fake_master.cluster = (struct cluster *)(void *)&is_leader;
    fake_master.may_write = may_write;
    is_leader = true;

    /* A master that stops leading checks no further key. */
    first_key_is_asked();
    is_leader = false;
    copies_are(well);
    steps_pass(1);
    walk_ends();
    time_passes((uint64_t)10 * 24 * ROUND_MS);
    ck_assert(!report().running && asks.asked == 1 && saved.in_pass);

    /* When it leads again, it continues with the second key. */
    is_leader = true;
    time_passes(FIRST_MS);
    keys_are_checked(well);
    ck_assert(report().running && !report().behind);
    walk_ends();
    ck_assert(asks.asked == 2 && report().rounds == 1);
}

LOOP_TEST(what_is_suspect, 7)
{
    static const struct {
        struct fanout_response answer;
        bool suspect;
    } cases[] = {{{.http = 404}, true},
                 {{.http = 200, .md5 = OTHER}, true},
                 {{.http = 200}, false}, /* A plain volume reports no MD5. */
                 {{.http = 500}, false},
                 {{.http = 503, .md5 = OTHER}, false},
                 {{.st = ST_PEER_TIMEOUT}, false},
                 {{.st = ST_PEER_TIMEOUT, .http = 404}, false}};

    first_key_is_asked();
    copies_are(cases[_i].answer);
    ck_assert_uint_eq(flags.started, cases[_i].suspect);
    ck_assert_uint_eq(report().suspects, cases[_i].suspect);
    if (cases[_i].suspect)
        flag_is_set();

    time_passes(PACE_MS);
    ck_assert_uint_eq(asks.count, 1); /* The audit has moved on to the next key. */
}

LOOP_TEST(only_volumes_that_can_tell, 3)
{
    static const enum volume_state states[] = {VOLUME_UNKNOWN, VOLUME_DOWN, VOLUME_FOREIGN};
    fake_volumes[1].state = states[_i];
    first_key_is_asked();
    ck_trace("v1:1 v3:1 ");
}

LOOP_TEST(keys_that_are_gone_or_cannot_be_read, 2)
{
    keys.get_fails = _i ? ST_CORRUPT : ST_NOT_FOUND;
    time_passes(FIRST_MS);
    pool_runs();
    ck_assert(walk.under_way);
    walk_ends();
    ck_assert(asks.asked == 0 && report().keys == 0 && report().rounds == 1);
}

TEST(demanded)
{
    fake_cursor.count = PAGE + 20;
    is_demanded();
    pool_runs();
    ck_assert_uint_eq(asks.count, AT_ONCE);
    keys_are_checked(well);
    ck_assert_uint_eq(walk.allowed, UINT64_MAX);
    ck_assert(report().forced && asks.asked == PAGE + 20);
    walk_ends();
    ck_assert(!report().running && !report().forced && report().rounds == 1);
}

/* A background pass gives way, whereas a requested one is finished first. */
LOOP_TEST(demanded_meanwhile, 2)
{
    if (_i)
        is_demanded();
    else
        time_passes(FIRST_MS);

    pool_runs();
    is_demanded();
    keys_are_checked(well);
    walk_ends();
    ck_assert(report().running && report().rounds == (unsigned)_i);

    /* The requested pass then runs, and counts its own suspects. */
    time_passes(0);
    pool_runs();
    copies_are(missing);
    flag_is_set();
    copies_are(missing);
    flag_is_set();
    walk_ends();
    ck_assert(!report().running && report().rounds == 1 + (unsigned)_i && report().suspects == 2);
}

TEST(the_pool_is_full)
{
    pool.full = true;
    time_passes(FIRST_MS);
    is_demanded();
    time_passes(1000);
    ck_assert(report().running && asks.asked == 0);
    pool.full = false;
    time_passes(PACE_MS);
    pool_runs();
    copies_are(well);
}

/* The keys that were read are still checked, but the round does not count as complete. */
LOOP_TEST(a_round_breaks_off, 2)
{
    fake_cursor.count = PAGE + 1;
    fake_cursor.fails = _i ? ST_OK : ST_IO;
    fake_cursor.fails_at = PAGE;
    walk.skips = _i;

    is_demanded();
    keys_are_checked(well);
    walk_ends();
    ck_assert(report().rounds == 0 && report().keys == PAGE + (unsigned)_i);

    /* The audit tries again later. */
    time_passes(ROUND_MS);
    ck_assert_uint_eq(pool.count, 1);
    pool_runs();
}

/* The audit is stopped while it waits, loads its position, sends requests, pauses, flags a key, or
 * searches for orphans. It must then begin nothing else. */
LOOP_TEST(stopped, 6)
{
    fake_cursor.count = _i == 5 ? 0 : 2;
    time_passes(_i == 0 ? 0 : FIRST_MS);
    if (_i >= 2)
        pool_runs();
    if (_i == 3 || _i == 4)
        copies_are(_i == 3 ? well : missing);

    /* The audit becomes idle once the work in progress has ended. */
    audit_stop(audit);
    ck_assert_int_eq(audit_idle(audit), _i == 0);
    keys_are_checked(well);
    ck_assert(walk.stopped == (_i >= 2) && walk.under_way == (_i >= 2));
    if (_i >= 2)
        walk_ends();
    ck_assert(saved.in_pass == (_i >= 2) && asks.asked == (_i >= 2 && _i < 5));

    /* Neither a request nor the passing of time starts it again. */
    is_demanded();
    time_passes(ROUND_MS + FIRST_MS);
    ck_assert(audit_idle(audit) && !pool.count && !asks.count && report().rounds == 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
