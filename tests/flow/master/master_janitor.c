/* Tests the janitor's rounds: how many keys it repairs at once, their order, its pauses, and its
 * stop. */
#include <stdcountof.h>

#include "master/repair/audit/audit.h"
#include "master/repair/janitor.h"
#include "master/repair/large_uploads.h"
#include "master/repair/repair_key.h"
#include "master/repair/sweep.h"
#include "master/volumes/volumes.h"
#include "tests/flow/fakes/fake_cursor.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_pool.h"

enum { AT_ONCE = 32, AT_ONCE_BUSY = 4, SMALL_AT_ONCE = 1024, PAGE = 256 };

#define GARBAGE "W1\ngarbage 3 larder v4:1\n"
#define SUSPECT "W1\nsuspect\n"

/* --- A fake for the repair of one key --- */

static struct {
    unsigned started, under_way, repairs;
    struct {
        void (*done)(void *arg, enum repair_key_result end);
        void *arg;
    } calls[SMALL_AT_ONCE];
    char last[KEY_MAX + 1];
} repairs;

void repair_key_start(struct worker *worker, struct loop *home, struct attempts *,
                      const struct key *key, bool fix_replicas,
                      void (*done)(void *arg, enum repair_key_result end), void *arg)
{
    ck_assert_ptr_eq(worker, &fake_worker);
    ck_assert_ptr_eq(home, fake_worker.loop);
    repairs.repairs += fix_replicas;
    ck_assert_int_gt(strcmp(key->bytes, repairs.last), 0); /* Each key comes once, in order. */
    memcpy(repairs.last, key->bytes, key->len + 1);
    repairs.started++;
    ck_assert_uint_lt(repairs.under_way, SMALL_AT_ONCE);
    repairs.calls[repairs.under_way].done = done;
    repairs.calls[repairs.under_way++].arg = arg;
}

static void one_is_done(enum repair_key_result end)
{
    ck_assert_uint_gt(repairs.under_way, 0);
    repairs.under_way--;
    repairs.calls[repairs.under_way].done(repairs.calls[repairs.under_way].arg, end);
}

/* Runs a round to its end. Each key ends with the result `end`. */
static void round_ends(enum repair_key_result end)
{
    repairs.last[0] = 0;
    while (fake_pool.job || repairs.under_way)
        if (fake_pool.job)
            pool_runs();
        else
            one_is_done(end);
}

/* --- Fake sweeps and audits, which the janitor starts and waits for --- */

static struct {
    unsigned ticks, demands;
    uint64_t loss_count_done;
    bool stopped, busy;
} fake_sweep, fake_audit;

struct sweep *sweep_new(struct worker *)
{
    return (struct sweep *)(void *)&fake_sweep;
}

void sweep_invalidate(struct sweep *)
{
}

void sweep_tick(struct sweep *)
{
    fake_sweep.ticks++;
}

void sweep_request(struct sweep *)
{
    fake_sweep.demands++;
}

uint64_t sweep_loss_count_done(const struct sweep *)
{
    return fake_sweep.loss_count_done;
}

void sweep_stop(struct sweep *)
{
    fake_sweep.stopped = true;
}

bool sweep_idle(const struct sweep *)
{
    return !fake_sweep.busy;
}

void sweep_free(struct sweep *)
{
}

void sweep_fill_status(struct sweep *, struct status_sweep *)
{
}

struct audit *audit_new(struct worker *)
{
    return (struct audit *)(void *)&fake_audit;
}

void audit_tick(struct audit *)
{
    fake_audit.ticks++;
}

void audit_request(struct audit *)
{
    fake_audit.demands++;
}

void audit_stop(struct audit *)
{
    fake_audit.stopped = true;
}

bool audit_idle(const struct audit *)
{
    return !fake_audit.busy;
}

void audit_free(struct audit *)
{
}

void audit_fill_status(struct audit *, struct status_audit *)
{
}

void audit_metrics(struct audit *, struct buf *)
{
}

/* --- An index that may be broken, and volumes that come and go --- */

static enum status fake_health;
static struct index_change *fake_probe;
static uint64_t loss_count;
static size_t writable;

bool index_outdated(const struct index *)
{
    return false;
}

bool index_restored(const struct index *)
{
    return false;
}

bool index_write_failed(struct index *)
{
    return fake_health != ST_OK;
}

enum status index_health(struct index *)
{
    return fake_health;
}

static uint64_t object_size; /* The size of every object, or 0 if the records are corrupt. */

enum status index_get_all(struct index *, const struct key *, struct record *)
{
    return object_size ? ST_OK : ST_CORRUPT;
}

enum status index_get_meta(struct index *, const struct key *, const struct record *, struct buf *,
                           struct meta *meta)
{
    meta->stored_size = object_size;
    return ST_OK;
}

void index_change_begin(struct index_change *change, struct loop *,
                        void (*committed)(void *arg, enum status st), void *arg)
{
    change->committed = committed;
    change->arg = arg;
}

void index_change_free(struct index_change *change)
{
    ck_assert_ptr_ne(change, fake_probe);
}

void index_commit(struct index *, struct index_change *change)
{
    ck_assert_ptr_null(fake_probe);
    fake_probe = change;
}

bool volumes_take_rollback(struct volumes *)
{
    return false;
}

uint64_t volumes_loss_count(struct volumes *)
{
    return loss_count;
}

void volumes_count_states(struct volumes *, size_t *is_writable, size_t *checked, size_t *full)
{
    *is_writable = *checked = writable;
    *full = 0;
}

/* --- The tests --- */

static struct janitor *janitor;

static void setup(void)
{
    master_is_new();
    fake_config.repair_share = 20;
    writable = 0;
    keys_are(10, GARBAGE);
    memset(&repairs, 0, sizeof repairs);
    memset(&fake_pool, 0, sizeof fake_pool);
    memset(&fake_sweep, 0, sizeof fake_sweep);
    memset(&fake_audit, 0, sizeof fake_audit);
    fake_health = ST_OK;
    object_size = 0;
    fake_probe = NULL;
    fake_worker.requests = 0;
    fake_master.worker_count = 1;
    fake_master.workers = &fake_worker;
    fake_master.janitor = janitor = janitor_new(&fake_worker);
    ck_assert_ptr_nonnull(janitor);
}

static void teardown(void)
{
    janitor_free(janitor);
    janitor_free(NULL);
    janitor_wake(fake_master.janitor); /* This has no effect any more. */
    ck_assert_ptr_null(fake_timers);
    ck_assert_uint_eq(fake_cursor.open, 0);
}

/* Asserts that a round begins after `ms`, and not earlier. */
#define ck_begins_after(ms)                                                                        \
    do {                                                                                           \
        uint64_t all = (ms);                                                                       \
        time_passes(all - 1);                                                                      \
        ck_assert_ptr_null(fake_pool.job);                                                         \
        time_passes(1);                                                                            \
        ck_assert_ptr_nonnull(fake_pool.job);                                                      \
    } while (0)

LOOP_TEST(only_small_objects_are_repaired_in_greater_numbers, 2)
{
    bool small = _i;
    object_size = small ? 16384 : 16385;
    keys_are(3UL * SMALL_AT_ONCE, SUSPECT);

    /* A round begins with the usual number of repairs. */
    time_passes(500);
    pool_runs();
    ck_assert_uint_eq(repairs.under_way, AT_ONCE);

    for (int i = 0; i < SMALL_AT_ONCE; i++) { /* Each quick repair widens the window. */
        one_is_done(REPAIR_KEY_DONE);
        while (fake_pool.job)
            pool_runs();
    }
    /* The last slot counts as taken as soon as one key uses it. */
    ck_assert_uint_eq(repairs.under_way,
                      small ? SMALL_AT_ONCE / AT_ONCE * (AT_ONCE - 1) + 1 : AT_ONCE);

    round_ends(REPAIR_KEY_DONE);
    ck_assert_uint_eq(repairs.started, 3UL * SMALL_AT_ONCE);
}

/* Clients that lose nothing do not limit repair to the few keys at which garbage is removed. */
LOOP_TEST(more_volumes_get_more_repairs_beside_clients, 2)
{
    writable = _i ? 12 : 4;
    keys_are(100, SUSPECT);
    while (!fake_pool.job) {
        fake_worker.requests += 25;
        time_passes(250);
    }
    pool_runs();
    ck_assert_uint_eq(repairs.under_way, 2 * writable);
    round_ends(REPAIR_KEY_DONE);
}

static void check_counters(uint64_t waiting, uint64_t settled)
{
    uint64_t is_waiting;
    uint64_t is_settled;
    janitor_counters(janitor, &is_waiting, &is_settled);
    ck_assert_uint_eq(is_waiting, waiting);
    ck_assert_uint_eq(is_settled, settled);
}

TEST(goes_through_all_keys_with_work)
{
    /* The first round starts all ten keys. */
    ck_begins_after(500);
    pool_runs();
    ck_assert_uint_eq(repairs.started, 10);
    ck_assert(!janitor_idle(janitor));

    /* Seven keys are settled, and three stay in the queue. */
    for (int i = 0; i < 10; i++)
        one_is_done(i < 7 ? REPAIR_KEY_DONE : i < 9 ? REPAIR_KEY_LATER : REPAIR_KEY_BUSY);
    ck_assert(janitor_idle(janitor));
    check_counters(3, 7);
    ck_assert_uint_eq(fake_sweep.ticks, 1); /* Each gets one tick per round. */
    ck_assert_uint_eq(fake_audit.ticks, 1);

    ck_begins_after(10); /* The round made progress and left work, so the next follows soon. */
    round_ends(REPAIR_KEY_DONE);
    check_counters(0, 17);
}

/* A slow key holds up no other key, even if it is the last of a page. */
TEST(works_on_a_few_at_once)
{
    keys_are(PAGE + AT_ONCE, GARBAGE);
    ck_begins_after(500);

    while (repairs.started < PAGE + AT_ONCE) {
        ck_assert_uint_le(repairs.under_way, AT_ONCE);
        if (fake_pool.job)
            pool_runs();
        else
            one_is_done(REPAIR_KEY_DONE);
    }

    ck_assert_uint_eq(repairs.under_way, AT_ONCE);
    round_ends(REPAIR_KEY_DONE);
    check_counters(0, PAGE + AT_ONCE);
}

/* The janitor works on fewer keys, because the clients' requests need the same disks. */
TEST(clients_are_busy)
{
    keys_are(100, GARBAGE);
    time_passes(250);
    fake_worker.requests = 20; /* These arrive within a quarter of a second. */
    time_passes(250);
    pool_runs();
    ck_assert_uint_eq(repairs.under_way, AT_ONCE_BUSY);
    one_is_done(REPAIR_KEY_DONE);
    ck_assert_uint_eq(repairs.under_way, AT_ONCE_BUSY);
    time_passes(250); /* The clients are quiet again. */
    ck_assert_uint_eq(repairs.under_way, AT_ONCE);
    round_ends(REPAIR_KEY_DONE);
}

/* A master that has just started does not know yet whether the clients are quiet. */
TEST(an_md5_waits_for_a_quiet_second)
{
    keys_are(1, "W1\nmd5-pending 1699999000\n"); /* This is a second before WALL_MS. */
    time_passes(500);
    pool_runs();
    ck_assert_uint_eq(repairs.started, 0);
    fake_worker.requests = 1;
    time_passes(1000);
    pool_runs();
    ck_assert_uint_eq(repairs.started, 0);
    time_passes(500);
    round_ends(REPAIR_KEY_DONE); /* The fake starts no MD5 job, so the key's other work begins. */
    ck_assert_uint_eq(repairs.started, 1);
}

static const struct {
    unsigned upload_ms;
    bool is_deposited, has_code;
    const char *other_work;
    unsigned due_ms;
} beside_uploads[] = {
    {30000, .other_work = "", .due_ms = 32000},
    {30000, .is_deposited = true, .other_work = "", .due_ms = 35000},
    {601000, .other_work = "", .due_ms = 600000},
    {30000, .has_code = true, .other_work = "", .due_ms = 1000},
    {30000, .other_work = "suspect\n", .due_ms = 500},
};
enum { BESIDE_UPLOADS = countof(beside_uploads) };

LOOP_TEST(an_md5_waits_for_large_uploads, BESIDE_UPLOADS)
{
    static char work[64];
    (void)snprintf(work, sizeof work, "W1\n%smd5-pending %" PRIu64 "\n",
                   beside_uploads[_i].other_work, loop_wall_ms());
    keys_are(1, work);
    fake_config.erasure.data = beside_uploads[_i].has_code ? 4 : 0;

    unsigned started_ms = 0;
    large_uploads_begin();
    for (unsigned ms = 500; ms <= beside_uploads[_i].upload_ms + 6000; ms += 500) {
        time_passes(500);
        round_ends(REPAIR_KEY_DONE);
        if (repairs.started && !started_ms)
            started_ms = ms;
        if (ms == beside_uploads[_i].upload_ms)
            large_uploads_end(beside_uploads[_i].is_deposited);
    }

    ck_assert_uint_ge(started_ms, beside_uploads[_i].due_ms);
    ck_assert_uint_le(started_ms, beside_uploads[_i].due_ms + 500);
}

/* While no key can be settled, the pause between rounds grows to four seconds. */
TEST(pauses_grow_while_nothing_can_be_settled)
{
    static const unsigned pauses[] = {500, 1000, 2000, 4000, 4000};
    for (int i = 0; i < 5; i++) {
        ck_begins_after(pauses[i]);
        round_ends(REPAIR_KEY_LATER);
    }
    time_passes(4000);
    round_ends(REPAIR_KEY_DONE);
    ck_begins_after(500);
    round_ends(REPAIR_KEY_DONE);
}

/* Failing repairs are retried less and less often, but that does not slow down the other work. */
TEST(repairs_have_a_pause_of_their_own)
{
    keys_are(10, SUSPECT);
    unsigned tries = 0;
    unsigned rounds = 0;

    for (uint64_t end = loop_now_ms() + 60000; loop_now_ms() < end; time_passes(10)) {
        repairs.repairs = 0;
        rounds += fake_pool.job != NULL;
        round_ends(REPAIR_KEY_LATER);
        tries += repairs.repairs > 0;
    }

    ck_assert_uint_ge(tries, 5);
    ck_assert_uint_le(tries, 8); /* They come after 1, 3, 7, 15, 30, 45 and 60 seconds. */
    ck_assert_uint_ge(rounds, 15);
}

TEST(a_due_repair_does_not_wait_for_much_garbage)
{
    keys_are(100, GARBAGE);
    fake_cursor.every = 100;
    fake_cursor.other = SUSPECT;

    /* In the first round, only the repair fails. */
    time_passes(500);
    pool_runs();
    while (repairs.under_way > 1) /* The repair is the first key to start, and the last to end. */
        one_is_done(REPAIR_KEY_MORE);
    round_ends(REPAIR_KEY_LATER);

    /* The next round skips the repair, which is not due yet. */
    repairs.repairs = repairs.started = 0;
    repairs.last[0] = 0;
    while (!fake_pool.job)
        time_passes(10);
    pool_runs();
    ck_assert_uint_eq(repairs.repairs, 0);

    /* Once it is due, that round starts no more keys, and the following round repairs it. */
    time_passes(6000);
    round_ends(REPAIR_KEY_DONE);
    ck_assert_uint_eq(repairs.started, AT_ONCE);
    time_passes(1);
    round_ends(REPAIR_KEY_DONE);
    ck_assert_uint_eq(repairs.repairs, 1);
}

/* The keys with the fewest replicas come first, once a round has found any to repair. */
TEST(the_most_urgent_come_first)
{
    keys_are(3, "W1\nfew 2\n");
    fake_cursor.every = 2;
    fake_cursor.other = "W1\nfew 1\n";
    time_passes(500);
    round_ends(REPAIR_KEY_LATER);

    /* The second round begins with only the two keys that have one replica. */
    janitor_wake(janitor);
    time_passes(20);
    repairs.last[0] = 0;
    pool_runs();
    ck_assert_uint_eq(repairs.under_way, 2);
    ck_assert_str_eq(repairs.last, "/k000002");

    round_ends(REPAIR_KEY_DONE);
    check_counters(0, 3);
}

/* A second disk is lost during a long repair, and leaves the first key with one replica. */
TEST(another_loss_does_not_wait_for_a_long_round)
{
    keys_are(100, "W1\nfew 2\n");
    time_passes(500);
    pool_runs();
    time_passes(6000);
    ck_assert_uint_gt(fake_sweep.ticks, 1);
    ck_assert_uint_gt(fake_audit.ticks, 1);
    pool_runs(); /* This counts the queue. */
    one_is_done(REPAIR_KEY_DONE);
    ck_assert_uint_eq(repairs.under_way, AT_ONCE);
    struct buf metrics = {};
    janitor_metrics(janitor, &metrics);
    ck_assert_ptr_nonnull(strstr(buf_text(&metrics), "\nlarder_repair_queue 100\n"));
    ck_assert_ptr_nonnull(strstr(buf_text(&metrics), "\nlarder_repairs_total 1\n"));
    buf_free(&metrics);

    fake_cursor.every = 100;
    fake_cursor.other = "W1\nfew 1\n";
    fake_sweep.loss_count_done++;
    time_passes(250);
    round_ends(REPAIR_KEY_DONE);
    ck_assert_uint_eq(repairs.started, AT_ONCE + 1);
    check_counters(0, AT_ONCE + 1);
    time_passes(1);
    pool_runs();
    ck_assert_uint_eq(repairs.under_way, 1);
    ck_assert_str_eq(repairs.last, "/k000000");
    round_ends(REPAIR_KEY_DONE);
    ck_assert_uint_eq(repairs.started, AT_ONCE + 1 + 100);
}

LOOP_TEST(a_wake_up_ends_the_pause, 3)
{
    janitor_wake(NULL);
    fake_posts.wait = true;

    /* Each kind of wake-up starts a round at once. */
    if (_i == 0)
        janitor_wake(janitor);
    else if (_i == 1)
        janitor_request_sweep(janitor);
    else
        janitor_request_audit(janitor);
    janitor_wake(janitor); /* A second wake-up causes no second round. */
    time_passes(10);
    ck_assert_ptr_nonnull(fake_pool.job);
    ck_assert_uint_eq(fake_sweep.demands, _i == 1);
    ck_assert_uint_eq(fake_audit.demands, _i == 2);

    pool_runs();
    janitor_wake(janitor); /* A wake-up during a round causes another round. */
    loop_turns();
    round_ends(REPAIR_KEY_LATER);
    ck_begins_after(20); /* The pause has grown from 10 ms, as nothing was settled. */

    /* After a stop, a wake-up starts no round. */
    janitor_stop(janitor);
    janitor_wake(janitor);
    pool_runs();
    time_passes(10000);
    ck_assert_ptr_null(fake_pool.job);
    fake_posts.wait = false;
}

/* A round begins when a volume is lost or returns. Another follows once the volume has settled, to
 * remove its garbage. */
LOOP_TEST(so_does_a_volume, 2)
{
    time_passes(500);
    round_ends(REPAIR_KEY_LATER);
    time_passes(1000);
    round_ends(REPAIR_KEY_LATER); /* The pause is two seconds now. */

    /* The change of a volume ends the pause. */
    if (_i)
        loss_count++;
    else
        writable++;
    time_passes(260);
    ck_assert_ptr_nonnull(fake_pool.job);
    round_ends(REPAIR_KEY_LATER); /* The pause is four seconds now. */

    /* The next round comes after about three seconds, before the pause has ended. */
    time_passes(2800);
    ck_assert_ptr_null(fake_pool.job);
    time_passes(700);
    ck_assert_ptr_nonnull(fake_pool.job);
    round_ends(REPAIR_KEY_DONE);
}

TEST(garbage_that_is_not_due_stays)
{
    keys_are(10, "W1\ndue 1700007000\ngarbage 3 larder v4:1\n");

    time_passes(500);
    round_ends(REPAIR_KEY_DONE);
    ck_assert_uint_eq(repairs.started, 0);
    check_counters(10, 0); /* The keys still count as queued. */

    /* The garbage is removed once it is due, which is at 8000 ms on the loop's clock. */
    while (loop_now_ms() < 8600) {
        round_ends(REPAIR_KEY_DONE);
        ck_assert(loop_now_ms() >= 8000 || repairs.started == 0);
        time_passes(10);
    }
    ck_assert_uint_ge(repairs.started, 10);
    ck_assert_uint_eq(repairs.repairs, 0);
}

/* The janitor probes the index itself, because clients may not write while the master is not
 * ready. */
TEST(a_broken_index_is_tried_again)
{
    /* A round probes an index that has failed. */
    fake_health = ST_NO_SPACE;
    time_passes(500);
    round_ends(REPAIR_KEY_DONE);
    struct index_change *probe = fake_probe;
    ck_assert_ptr_nonnull(probe);

    time_passes(1000); /* No second probe begins while the first is in progress. */
    round_ends(REPAIR_KEY_DONE);
    ck_assert(!janitor_idle(janitor));

    /* If the probe fails, a later round probes again. */
    fake_probe = NULL;
    probe->committed(probe->arg, ST_NO_SPACE);
    ck_assert(janitor_idle(janitor));
    time_passes(1000);
    round_ends(REPAIR_KEY_DONE);
    ck_assert_ptr_nonnull(fake_probe);
    fake_probe = NULL;
}

TEST(a_full_thread_pool_only_delays_a_round)
{
    fake_pool.full = true;
    time_passes(600);
    fake_pool.full = false;
    time_passes(200);
    round_ends(REPAIR_KEY_DONE);
    ck_assert(janitor_idle(janitor));
    ck_assert_uint_eq(repairs.started, 10);
}

LOOP_TEST(stopping_begins_no_more, 2)
{
    keys_are(100, GARBAGE);
    time_passes(500);
    if (_i)
        pool_runs();

    /* A stop lets the keys in progress finish, but starts no others. */
    fake_sweep.busy = fake_audit.busy = true;
    janitor_stop(janitor);
    ck_assert(fake_sweep.stopped && fake_audit.stopped && !janitor_idle(janitor));
    round_ends(REPAIR_KEY_DONE);
    ck_assert_uint_eq(repairs.started, _i ? AT_ONCE : 0);

    /* The janitor is idle only once the sweep and the audit are idle too. */
    ck_assert(!janitor_idle(janitor));
    fake_sweep.busy = false;
    ck_assert(!janitor_idle(janitor));
    fake_audit.busy = false;
    ck_assert(janitor_idle(janitor));

    /* No further round begins. */
    time_passes(60000);
    ck_assert_ptr_null(fake_pool.job);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
