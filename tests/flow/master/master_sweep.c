/* Tests the sweep, which searches the index for under-replicated keys. */
#include <stdcountof.h>

#include "common/base/buf.h"
#include "common/protocol/reports/store_status.h"
#include "master/repair/flag.h"
#include "master/repair/janitor.h"
#include "master/repair/sweep.h"
#include "tests/flow/fakes/fake_cursor.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_pool.h"
#include "tests/flow/fakes/fake_volumes.h"

enum { AT_ONCE = 128, PAGE = 256 };

static uint64_t loss_count;
static size_t keeping;

uint64_t volumes_loss_count(struct volumes *)
{
    return loss_count;
}

size_t volumes_keeping(struct volumes *)
{
    return keeping;
}

/* --- Fake commits, which complete at once unless the test delays them --- */

static struct {
    bool wait;
    struct index_change *pending;
    enum status fails;
} commits;

void index_change_begin(struct index_change *change, struct loop *,
                        void (*committed)(void *arg, enum status st), void *arg)
{
    change->committed = committed;
    change->arg = arg;
}

void index_change_free(struct index_change *change)
{
    ck_assert_ptr_ne(change, commits.pending);
}

void index_commit(struct index *, struct index_change *change)
{
    ck_assert_ptr_null(commits.pending);
    ck_assert_uint_eq(change->ops.len, 0);
    if (commits.wait)
        commits.pending = change;
    else
        change->committed(change->arg, commits.fails);
}

static inline void it_is_committed(void)
{
    struct index_change *change = commits.pending;
    ck_assert_ptr_nonnull(change);
    commits.pending = NULL;
    change->committed(change->arg, commits.fails);
}

enum status index_get_all(struct index *, const struct key *key, struct record *)
{
    note("get%s", key->bytes);
    return ST_CORRUPT;
}

void janitor_wake(struct janitor *)
{
}

/* --- A fake for flagging keys --- */

static struct {
    unsigned started, under_way, most;
    char last[16];
    void (*flagged)(void *arg, enum status st);
    void *args[AT_ONCE]; /* Those of the flags in progress. */
} flags;

void flag_start(struct worker *, const struct key *key, enum flag_reason reason,
                void (*flagged)(void *arg, enum status st), void *arg)
{
    ck_assert_int_eq(reason, FLAG_UNDER_REPLICATED);
    flags.started++;
    ck_assert_int_gt(strcmp(key->bytes, flags.last), 0); /* Each key comes once, in order. */
    memcpy(flags.last, key->bytes, key->len + 1);
    ck_assert_uint_lt(flags.under_way, AT_ONCE);
    flags.args[flags.under_way++] = arg;
    flags.most = flags.under_way > flags.most ? flags.under_way : flags.most;
    flags.flagged = flagged;
}

static void one_is_flagged(enum status st)
{
    ck_assert_uint_gt(flags.under_way, 0);
    flags.flagged(flags.args[--flags.under_way], st);
}

/* --- Sweeps --- */

#define VALUE "v1:1,v2:1,v3:1"
#define FEW   "v1:1,v2:1"

static struct sweep *sweep;
static struct worker loops[3];

static void setup(void)
{
    master_is_new();
    fake_master.workers = loops;
    fake_master.worker_count = countof(loops);
    memset(&commits, 0, sizeof commits);
    fake_posts.wait = false;
    volumes_are(6);
    keys_are(0, VALUE);
    memset(&flags, 0, sizeof flags);
    memset(&fake_pool, 0, sizeof fake_pool);
    loss_count = 1;
    keeping = 6;
    sweep = sweep_new(&fake_worker);
    ck_assert_ptr_nonnull(sweep);
}

static void teardown(void)
{
    ck_assert(sweep_idle(sweep));
    ck_assert_ptr_null(fake_pool.job);
    sweep_free(sweep);
    sweep = NULL;
    ck_assert_ptr_null(fake_timers);
    ck_assert_uint_eq(fake_cursor.open, 0);
}

static struct status_sweep report(void)
{
    struct status_sweep is;
    sweep_fill_status(sweep, &is);
    return is;
}

static bool runs(void)
{
    return report().running;
}

/* Loses a volume, whose replicas then no longer count. */
static void volume_is_lost(void)
{
    fake_volumes[0].discounted = true;
    loss_count++;
    keeping--;
}

/* Completes everything that is in progress. */
static void runs_to_the_end(void)
{
    while (fake_pool.job || flags.under_way)
        if (fake_pool.job)
            pool_runs();
        else
            one_is_flagged(ST_OK);
    ck_assert(sweep_idle(sweep));
}

/* Returns whether another sweep begins after a second. That happens only after an incomplete
 * sweep. */
static bool begins_again(void)
{
    memset(flags.last, 0, sizeof flags.last);
    time_passes(1000);
    sweep_tick(sweep);
    return fake_pool.job != NULL;
}

TEST(no_reason)
{
    keys_are(3, FEW);
    sweep_tick(sweep);
    ck_assert(!fake_pool.job && !runs());
}

TEST(a_volume_is_lost)
{
    keys_are(3 * PAGE + 1, VALUE);
    volume_is_lost();
    sweep_tick(sweep);
    ck_assert(runs());
    sweep_tick(sweep); /* This has no effect, because a sweep is running. */
    runs_to_the_end();
    ck_assert_uint_eq(flags.started, 3 * PAGE + 1);
    ck_assert_uint_eq(flags.most, AT_ONCE);
    ck_assert(!report().running && report().keys == 769 && report().flagged == 769 &&
              report().finished == 1700000000);
    ck_assert(!begins_again());
}

TEST(demanded)
{
    keys_are(40007, VALUE);
    fake_cursor.every = 1000;
    fake_cursor.other = FEW;

    sweep_request(sweep);
    ck_assert(runs()); /* A client that waits for the end must see this at once. */

    sweep_tick(sweep);
    pool_runs();
    /* The sweep leaves time for the pool's other jobs. */
    ck_assert_uint_lt(fake_cursor.read, 40007);

    /* One sweep flags every thousandth key, and is not repeated. */
    runs_to_the_end();
    ck_assert(report().keys == 40007 && report().flagged == 41);
    ck_assert(!begins_again());
}

/* With only two volumes left, no key can have three replicas. */
TEST(fewer_volumes_than_copies)
{
    keys_are(9, FEW);
    keeping = 2;
    sweep_request(sweep);
    sweep_tick(sweep);
    runs_to_the_end();
    ck_assert_uint_eq(flags.started, 0);
}

TEST(another_volume_is_lost_meanwhile)
{
    keys_are(5, VALUE);
    volume_is_lost();
    sweep_tick(sweep);
    pool_runs();
    loss_count++;
    runs_to_the_end();
    ck_assert(begins_again());
    runs_to_the_end();
    ck_assert_uint_eq(flags.started, 10);
    ck_assert(!begins_again());
}

/* A corrupt record does not hide the records after it. */
TEST(a_record_is_damaged)
{
    keys_are(3, VALUE);
    fake_cursor.every = 2;
    fake_cursor.other = "L1 ?";
    volume_is_lost();
    sweep_tick(sweep);
    runs_to_the_end();
    ck_assert_uint_eq(flags.started, 1);
    ck_trace("get/k000000 get/k000002 ");
    ck_assert(!begins_again());
}

/* A key that was not checked or not flagged would otherwise wait for the next loss of a volume. The
 * sweep is therefore repeated after a growing pause, and counts as running meanwhile. */
LOOP_TEST(what_fails_is_repeated, 4)
{
    static const uint64_t pauses[] = {1000, 2000, 4000, 8000, 16000, 32000, 60000, 60000};
    keys_are(PAGE + 1, VALUE);
    volume_is_lost();
    sweep_request(sweep);

    /* The index changes (0), the scan fails (1), a commit fails (2), or a flag fails (3). */
    for (int i = 0; i < 8; i++) {
        memset(flags.last, 0, sizeof flags.last);
        fake_cursor.fails = _i == 1 ? ST_IO : ST_OK;
        fake_cursor.fails_at = PAGE;
        commits.fails = _i == 2 ? ST_NO_SPACE : ST_OK;
        sweep_tick(sweep);
        if (_i == 3) {
            pool_runs();
            one_is_flagged(ST_NO_SPACE);
        }
        if (_i == 0)
            sweep_invalidate(sweep); /* Another master has changed the index. */
        runs_to_the_end();

        /* The next attempt waits for the full pause. */
        ck_assert(runs());
        time_passes(pauses[i] - 1);
        sweep_tick(sweep);
        ck_assert_ptr_null(fake_pool.job);
        time_passes(1);
    }

    /* Once nothing fails, the sweep flags every key and ends. */
    fake_cursor.fails = commits.fails = ST_OK;
    ck_assert(begins_again());
    flags.started = 0;
    runs_to_the_end();
    ck_assert_uint_eq(flags.started, PAGE + 1);
    ck_assert(!runs() && !begins_again());
}

/* The sweep skips locked keys, and retries them until they are flagged. */
TEST(keys_that_are_locked_for_long)
{
    keys_are(3, VALUE);
    volume_is_lost();

    /* Two locked keys do not keep the sweep from ending. */
    sweep_tick(sweep);
    pool_runs();
    one_is_flagged(ST_BUSY);
    one_is_flagged(ST_BUSY);
    one_is_flagged(ST_OK);
    ck_assert(!runs());

    /* They are retried one at a time. */
    for (int i = 0; i < 3; i++) { /* One key is still locked at the second attempt. */
        ck_assert(!begins_again());
        ck_assert_uint_eq(flags.under_way, 1);
        ck_assert(!sweep_idle(sweep));
        one_is_flagged(i == 0 ? ST_BUSY : ST_OK);
    }

    /* No new sweep was needed: three first attempts and three retries have flagged all keys. */
    ck_assert(!begins_again());
    ck_assert_uint_eq(flags.started, 6);
}

/* The sweep is repeated if the locked keys do not fit in its list, or if a retry fails. */
LOOP_TEST(too_many_keys_are_locked, 2)
{
    keys_are(_i ? 1 : PAGE + 1, VALUE);
    volume_is_lost();

    sweep_tick(sweep);
    while (fake_pool.job || flags.under_way)
        if (flags.under_way)
            one_is_flagged(ST_BUSY);
        else
            pool_runs();

    if (_i) {
        ck_assert(!begins_again()); /* This retries the key on the list. */
        one_is_flagged(ST_NO_SPACE);
    }
    ck_assert(begins_again());
    runs_to_the_end();
    ck_assert(!begins_again());
}

/* A write that chose its volumes before the loss may still be on its way from an event loop to the
 * index. The sweep must wait for it, or it would miss that key. */
LOOP_TEST(writes_are_not_overtaken, 2)
{
    commits.wait = fake_posts.wait = true;
    volume_is_lost();
    sweep_tick(sweep);

    /* The sweep does not read the index until its message has visited each loop. */
    for (unsigned i = 0; i < 3; i++) {
        struct loop_message *message = fake_posts.first;
        ck_assert(!sweep_idle(sweep) && runs());
        ck_assert_ptr_null(commits.pending); /* The commit waits until each loop was visited. */
        ck_assert_ptr_nonnull(message);
        fake_posts.first = NULL;
        message->fn(message->arg);
    }
    ck_assert(!fake_posts.first && !fake_cursor.begun);

    if (_i) { /* The sweep is stopped before it has begun. */
        sweep_stop(sweep);
        ck_assert(!sweep_idle(sweep));
    }

    keys_are(1, VALUE); /* The earlier write becomes visible before the empty commit ends. */
    it_is_committed();
    runs_to_the_end();
    ck_assert_uint_eq(flags.started, _i == 0);

    commits.wait = fake_posts.wait = false;
    ck_assert(!begins_again());
}

LOOP_TEST(stopped, 2)
{
    keys_are((size_t)2 * PAGE, VALUE);
    volume_is_lost();
    sweep_tick(sweep);
    if (_i)
        pool_runs();
    sweep_stop(sweep);
    ck_assert(!sweep_idle(sweep));
    runs_to_the_end();
    ck_assert_uint_eq(flags.started, _i ? AT_ONCE : 0);
    ck_assert(!begins_again());
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
