/* Tests how a key is flagged as needing repair. */
#include "master/repair/census/census.h"
#include "master/repair/flag.h"
#include "master/repair/janitor.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_keylock.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_no_history.h"

#define VALUE "HASH00000000000000000000000000000001v1:1,v2:1"

static unsigned ends;
static enum status ended;

static void has_flagged(void *arg, enum status st)
{
    ck_assert_ptr_eq(arg, &ends);
    ck_assert(!fake_lock.held); /* The janitor may take the lock at once. */
    ends++;
    ended = st;
}

static unsigned rings;

void janitor_wake(struct janitor *)
{
    rings++;
}

void janitor_retry(struct janitor *, const struct key *)
{
    ck_assert(fake_lock.held);
}

void census_invalidate(struct census *)
{
}

static void setup(void)
{
    rings = 0;
    master_is_new();
    index_holds("", "");
    memset(&fake_lock, 0, sizeof fake_lock);
    ends = 0;
}

static void teardown(void)
{
    ck_assert_ptr_null(fake_timers);
    ck_assert_ptr_null(fake_index.pending);
    ck_assert(!fake_lock.held);
}

static void flag(enum flag_reason reason)
{
    ends = 0;
    flag_start(&fake_worker, &fake_key, reason, has_flagged, &ends);
}

LOOP_TEST(a_key_is_flagged, 2)
{
    index_holds(VALUE, "");
    flag(_i ? FLAG_SUSPECT : FLAG_UNDER_REPLICATED);
    ck_trace("lock commit ");
    ck_assert_uint_eq(ends, 0); /* The callback waits for the commit. */

    index_commits();
    ck_trace("unlock ");
    ck_assert_uint_eq(ends, 1);
    ck_assert_int_eq(ended, ST_OK);

    /* The record has the flag and its time, and the object is unchanged. */
    struct record rec;
    ck_assert_int_eq(read_index(&rec, true), ST_OK);
    ck_assert(rec.suspect == (_i == 1) && rec.under_replicated == (_i == 0));
    ck_assert_uint_eq(rec.since, WALL_MS);
    ck_assert_str_eq(fake_index.value, VALUE);
    record_free(&rec);
}

/* The rest of the record stays as it is, including the time since which the key has needed
 * repair. */
TEST(other_work_stays)
{
    struct record rec;
    index_holds(VALUE, "W1;garbage 3 larder v4:1;few;since 1234;");
    flag(FLAG_SUSPECT);
    index_commits();
    ck_assert_int_eq(read_index(&rec, true), ST_OK);
    ck_assert(rec.suspect && rec.under_replicated);
    ck_assert_uint_eq(rec.since, 1234);
    ck_assert_uint_eq(rec.garbage.count, 1);
    ck_assert_uint_eq(rec.garbage.list[0].generation, 3);
    ck_assert_uint_eq(rec.location_count, 2);
    record_free(&rec);
}

TEST(an_unlinked_key_is_visible_too)
{
    index_holds("DELETED" VALUE, "");
    flag(FLAG_UNDER_REPLICATED);
    index_commits();
    ck_assert_str_eq(fake_index.value, "DELETED" VALUE);
    ck_assert_ptr_nonnull(strstr(fake_index.work, "few"));
}

/* No flag is written if the key is gone, is being written or deleted, or has the flag already. */
LOOP_TEST(nothing_is_written, 4)
{
    static const struct {
        const char *value, *work;
    } cases[] = {{"", ""},
                 {"", "W1;garbage 0 larder v1:1;"},
                 {"", "W1;tombstone 3;garbage 3 larder v1:1;"},
                 {VALUE, "W1;few;"}};
    index_holds(cases[_i].value, cases[_i].work);
    flag(FLAG_UNDER_REPLICATED);
    ck_trace("lock unlock ");
    ck_index(cases[_i].value, cases[_i].work);
    ck_assert_uint_eq(ends, 1);
}

TEST(it_cannot_be_read)
{
    index_holds(VALUE, "");
    fake_index.read_fails = ST_CORRUPT;
    flag(FLAG_UNDER_REPLICATED);
    ck_trace("lock unlock ");
    ck_assert_uint_eq(ends, 1);
    ck_assert_int_eq(ended, ST_CORRUPT);
}

/* A reader is waiting for a suspect key. The keys that a sweep flags are repaired after the
 * sweep. */
LOOP_TEST(the_janitor_is_called_to_a_suspect_key, 3)
{
    index_holds(VALUE, "");
    fake_index.fail_at = _i == 2;
    fake_index.fail_with = ST_IO;
    flag(_i == 1 ? FLAG_UNDER_REPLICATED : FLAG_SUSPECT);
    ck_assert_uint_eq(rings, 0);
    index_commits();
    ck_assert_uint_eq(rings, _i == 0);
}

TEST(it_cannot_be_written)
{
    index_holds(VALUE, "");
    fake_index.fail_at = 1;
    fake_index.fail_with = ST_NO_SPACE;
    flag(FLAG_UNDER_REPLICATED);
    index_commits();
    ck_trace("lock commit unlock ");
    ck_index(VALUE, "");
    ck_assert_uint_eq(ends, 1);
    ck_assert_int_eq(ended, ST_NO_SPACE); /* The sweep will try again. */
}

TEST(somebody_works_on_the_key_for_a_while)
{
    index_holds(VALUE, "");
    fake_lock.taken = true;
    flag(FLAG_UNDER_REPLICATED);
    time_passes(1000);
    ck_trace("");
    ck_assert_uint_eq(ends, 0);
    fake_lock.taken = false;
    time_passes(50);
    index_commits();
    ck_trace("lock commit unlock ");
    ck_assert_uint_eq(ends, 1);
}

/* The attempt is given up after two seconds. */
TEST(somebody_works_on_the_key_for_long)
{
    index_holds(VALUE, "");
    fake_lock.taken = true;

    flag(FLAG_UNDER_REPLICATED);
    time_passes(1900);
    ck_assert_uint_eq(ends, 0);
    time_passes(200);
    ck_assert_uint_eq(ends, 1);

    /* The callback runs only once, and nothing has changed. */
    time_passes(5000);
    ck_assert_uint_eq(ends, 1);
    ck_trace("");
    ck_index(VALUE, "");
    ck_assert_int_eq(ended, ST_BUSY); /* The caller will try again. */
}

/* A reader's flag has no callback, and is not retried if the key is locked. */
TEST(nobody_waits_for_the_end)
{
    index_holds(VALUE, "");
    fake_lock.taken = true;
    flag_start(&fake_worker, &fake_key, FLAG_SUSPECT, NULL, NULL);
    ck_assert_ptr_null(fake_timers);
    fake_lock.taken = false;
    flag_start(&fake_worker, &fake_key, FLAG_SUSPECT, NULL, NULL);
    index_commits();
    ck_trace("lock commit unlock ");
    ck_assert_ptr_nonnull(strstr(fake_index.work, "suspect"));
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
