/* Tests what the janitor does for one key. */
#include "master/repair/attempts.h"
#include "master/repair/census/census.h"
#include "master/repair/repair_key.h"
#include "master/repair/rewrite.h"
#include "master/replicas/place_replicas.h"
#include "tests/flow/fakes/fake_heads.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_keylock.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_no_history.h"
#include "tests/flow/fakes/fake_purge.h"
#include "tests/flow/fakes/fake_volumes.h"

#define VALUE "HASH00000000000000000000000000000001v1:1,v2:1"

uint64_t volumes_loss_count(struct volumes *volumes UNUSED)
{
    return 1;
}

void census_invalidate(struct census *census UNUSED)
{
}

bool place_replicas_is_hopeless(struct worker *worker UNUSED, const struct record *rec UNUSED)
{
    return false;
}

bool rewrite_start(struct worker *worker UNUSED, const char *request UNUSED,
                   const struct key *key UNUSED, struct record *rec UNUSED,
                   void (*done)(void *arg, bool stored) UNUSED, void *arg UNUSED)
{
    return false;
}

/* --- A fake for placing replicas, which the trace calls "spread" --- */

static struct {
    bool cannot_start, would_not_help;
    struct record *rec;
    place_replicas_done *spread;
    void *arg;
} spreading;

static void burial_ends(void)
{
    ck_assert(burial.careful);
    burial_is_over();
}

enum status place_replicas_start(struct worker *worker UNUSED, const char *request UNUSED,
                                 const struct key *key UNUSED, struct record *rec,
                                 place_replicas_done *done, void *arg)
{
    if (spreading.cannot_start || memory_is_short())
        return ST_NO_MEMORY;
    spreading.rec = rec;
    spreading.spread = done;
    spreading.arg = arg;
    note("spread");
    return ST_OK;
}

bool place_replicas_would_help(struct worker *worker UNUSED, const struct key *key UNUSED,
                               const struct record *rec UNUSED)
{
    return !spreading.would_not_help;
}

static void spreading_ends(enum status st, uint64_t moved)
{
    spreading.rec = NULL;
    spreading.spread(spreading.arg, st, moved != 0, moved);
}

/* --- One key --- */

static struct attempts *attempts;
static bool copies;
static unsigned ends;
static enum repair_key_result ended;

static void has_tended(void *arg, enum repair_key_result end)
{
    ck_assert_ptr_eq(arg, &ends);
    ck_assert(!fake_lock.held);
    ends++;
    ended = end;
}

static void setup(void)
{
    master_is_new();
    volumes_are(4);
    attempts_free(attempts);
    attempts = attempts_new();
    index_holds("", "");
    memset(&burial, 0, sizeof burial);
    memset(&spreading, 0, sizeof spreading);
    memset(&fake_lock, 0, sizeof fake_lock);
    fake_posts.wait = true;
    copies = true;
    ends = 0;
}

static void teardown(void)
{
    ck_assert_ptr_null(fake_timers);
    ck_assert_ptr_null(fake_index.pending);
    ck_assert(!fake_lock.held);
}

static void tend(void)
{
    ends = 0;
    ck_assert(repair_key_start(&fake_worker, fake_worker.loop, attempts, &fake_key, copies,
                               has_tended, &ends));
    ck_assert_uint_eq(ends, 0); /* The callback never runs before the start has returned. */
    loop_turns();
}

#define ck_ended(end)                                                                              \
    do {                                                                                           \
        loop_turns();                                                                              \
        ck_assert_uint_eq(ends, 1);                                                                \
        ck_assert_int_eq(ended, end);                                                              \
    } while (0)

START_TEST(a_put_that_failed_is_cleared_away)
{
    index_holds("", "W1;garbage 0 larder v1:1;garbage 0 larder v2:1;");
    tend();
    ck_trace("lock bury ");
    record_drop_garbage(burial.rec, 0, replica_at("v1:1"));
    record_drop_garbage(burial.rec, 0, replica_at("v2:1"));
    burial_ends();
    ck_trace("commit-lazy ");
    index_commits();
    ck_index("", "");
    ck_ended(REPAIR_KEY_DONE);
    ck_trace("unlock ");
}
END_TEST

/* The key's record may turn out to be different once the index has been reopened. */
START_TEST(nothing_is_erased_while_the_index_is_broken)
{
    index_holds("", "W1;garbage 0 larder v1:1;garbage 0 larder v2:1;");
    fake_index.health = ST_NO_SPACE;
    tend();
    ck_ended(REPAIR_KEY_LATER);
    ck_trace("lock unlock ");
}
END_TEST

/* Another commit has reopened the index just after the read, so it seems healthy. The hidden write
 * may have been the PUT that turned this garbage into replicas. */
START_TEST(nothing_is_erased_by_a_record_that_may_be_outdated)
{
    index_holds("", "W1;garbage 0 larder v1:1;garbage 0 larder v2:1;");
    fake_index.has_hidden_write = true;
    tend();
    ck_ended(REPAIR_KEY_LATER);
    ck_trace("lock unlock ");
}
END_TEST

START_TEST(a_volume_is_away)
{
    index_holds("", "W1;garbage 0 larder v1:1;garbage 0 larder v2:1;");
    tend();
    burial_ends(); /* Nothing was removed, so nothing is written. */
    ck_ended(REPAIR_KEY_LATER);
    ck_trace("lock bury unlock ");
    tend();
    record_drop_garbage(burial.rec, 0, replica_at("v1:1"));
    burial_ends();
    index_commits();
    ck_ended(REPAIR_KEY_MORE);
    ck_index("", "W1;garbage 0 larder v2:1;");
}
END_TEST

START_TEST(a_tombstone_is_settled)
{
    index_holds("", "W1;tombstone 3;garbage 3 larder v1:1;holder v2:1;");
    tend();
    record_drop_garbage(burial.rec, 3, replica_at("v1:1"));
    record_drop_holder(burial.rec, "v2:1");
    burial.rec->has_tombstone = false;
    burial_ends();
    index_commits();
    ck_index("", "");
    ck_ended(REPAIR_KEY_DONE);
}
END_TEST

START_TEST(what_is_not_due_is_left_alone)
{
    index_holds(VALUE, "W1;due 1700005000;garbage 0 larder v3:1;");

    /* Garbage stays until it is due. */
    tend();
    ck_trace("lock unlock ");
    ck_ended(REPAIR_KEY_LATER);

    /* Five seconds later, it is removed. */
    time_passes(5000);
    tend();
    ck_trace("lock bury ");
    record_drop_garbage(burial.rec, 0, replica_at("v3:1"));
    burial_ends();
    index_commits();
    ck_index(VALUE, ""); /* The object itself stays. */
    ck_ended(REPAIR_KEY_DONE);
}
END_TEST

START_TEST(nothing_is_left_to_do)
{
    index_holds(VALUE, "");
    tend();
    ck_trace("lock unlock ");
    ck_ended(REPAIR_KEY_DONE);
}
END_TEST

START_TEST(somebody_else_works_on_it)
{
    fake_lock.taken = true;
    index_holds("", "W1;garbage 0 larder v1:1;");
    tend();
    ck_trace("");
    ck_ended(REPAIR_KEY_BUSY);
}
END_TEST

START_TEST(it_cannot_be_read)
{
    fake_index.read_fails = ST_CORRUPT;
    tend();
    ck_trace("lock unlock ");
    ck_ended(REPAIR_KEY_LATER);
}
END_TEST

START_TEST(too_few_copies_are_filled_up)
{
    index_holds(VALUE, "W1;few;");
    tend();
    ck_trace("lock spread "); /* There is no garbage. */
    ck_assert_int_eq(record_add_file(spreading.rec, replica_at("v3:1")), ST_OK);
    spreading.rec->under_replicated = false;
    spreading_ends(ST_OK, 100);
    ck_trace("commit "); /* It is synced, because other replicas may be deleted on its strength. */
    index_commits();
    ck_index(VALUE ",v3:1", "");
    ck_ended(REPAIR_KEY_DONE);
}
END_TEST

START_TEST(copying_an_empty_object_is_progress)
{
    index_holds(VALUE, "W1;few;");
    tend();
    ck_assert_int_eq(record_add_file(spreading.rec, replica_at("v3:1")), ST_OK);
    spreading.rec = NULL;
    spreading.spread(spreading.arg, ST_OK, 1, 0);
    index_commits();
    ck_ended(REPAIR_KEY_MORE);
}
END_TEST

START_TEST(they_cannot_be_filled_up)
{
    index_holds(VALUE, "W1;few;");
    spreading.cannot_start = _i == 1;
    spreading.would_not_help = _i == 2;
    tend();
    if (_i == 0)
        spreading_ends(ST_UNAVAILABLE, 0);
    ck_index(VALUE, "W1;few;");
    ck_ended(REPAIR_KEY_LATER);
    ck_assert_uint_eq(fake_index.commits, 0); /* The janitor decides when to try again. */
}
END_TEST

/* --replicas was lowered, so the key has enough replicas, and one of them becomes garbage. The
 * amount of work is the same as before, but the work is different. */
START_TEST(other_work_than_before_is_written)
{
    index_holds(VALUE, "W1;few;");
    tend();
    spreading.rec->under_replicated = false;
    ck_assert_int_eq(record_set_replicas(spreading.rec, (const char *[]){"v1:1"}, 1), ST_OK);
    ck_assert_int_eq(record_add_garbage(spreading.rec, 0, NAMING_MKV, replica_at("v2:1")), ST_OK);
    spreading_ends(ST_OK, 0);
    index_commits();
    ck_index("HASH00000000000000000000000000000001v1:1", "W1;garbage 0 mkv v2:1;");
    ck_ended(REPAIR_KEY_MORE);
}
END_TEST

START_TEST(the_end_cannot_be_saved)
{
    index_holds("", "W1;garbage 0 larder v1:1;");
    fake_index.fail_at = 1;
    fake_index.fail_with = ST_NO_SPACE;
    tend();
    record_drop_garbage(burial.rec, 0, replica_at("v1:1"));
    burial_ends();
    index_commits();
    ck_ended(REPAIR_KEY_LATER);
    ck_index("", "W1;garbage 0 larder v1:1;");
}
END_TEST

START_TEST(burying_cannot_be_started)
{
    index_holds("", "W1;garbage 0 larder v1:1;");
    burial.cannot_start = true;
    tend();
    ck_trace("lock unlock ");
    ck_ended(REPAIR_KEY_LATER);
}
END_TEST

/* The repair does not wait for the garbage to fall due. */
START_TEST(copies_are_filled_up_before_garbage_is_due)
{
    index_holds(VALUE, "W1;few;due 1700005000;garbage 0 larder v4:1;");
    tend();
    ck_trace("lock spread ");
    ck_assert_int_eq(record_add_file(spreading.rec, replica_at("v3:1")), ST_OK);
    spreading.rec->under_replicated = false;
    spreading_ends(ST_OK, 100);
    index_commits();
    ck_index(VALUE ",v3:1", "W1;due 1700005000;garbage 0 larder v4:1;");
    ck_ended(REPAIR_KEY_MORE);
}
END_TEST

/* Conversely, garbage is removed even while the replicas cannot be repaired. */
START_TEST(garbage_is_removed_where_nothing_is_to_be_repaired_now)
{
    index_holds(VALUE, "W1;suspect;garbage 0 larder v4:1;");
    copies = _i != 0;

    /* The repair is not attempted (0), or fails (1). */
    tend();
    record_drop_garbage(burial.rec, 0, replica_at("v4:1"));
    burial_ends();
    if (_i)
        spreading_ends(ST_NOT_FOUND, 0);
    ck_trace(_i ? "lock bury spread commit " : "lock bury commit-lazy ");

    index_commits();
    ck_index(VALUE, "W1;suspect;");
    ck_ended(_i ? REPAIR_KEY_LATER
                : REPAIR_KEY_MORE); /* MORE would retry a failed repair at once. */
}
END_TEST

/* The janitor waits for the lock of a busy key once that key has much garbage. */
START_TEST(a_key_with_much_garbage_is_waited_for)
{
    struct buf work = BUF_INIT;
    buf_adds(&work, "W1;");
    for (int i = 0; i <= 200; i++)
        buf_addf(&work, "garbage %d larder v1:1;", i);
    index_holds(VALUE, buf_text(&work));
    buf_free(&work);

    /* The janitor gives up after two seconds (0). */
    fake_lock.taken = true;
    tend();
    time_passes(_i ? 100 : 2000);
    ck_trace("");
    ck_assert_uint_eq(ends, _i ? 0 : 1);
    if (_i == 0) {
        ck_ended(REPAIR_KEY_BUSY);
        return;
    }

    /* It purges the key if the lock becomes free before then (1). */
    fake_lock.taken = false;
    time_passes(5);
    ck_trace("lock bury ");
    burial_ends();
    ck_ended(REPAIR_KEY_LATER);
}
END_TEST

static const struct {
    const char *work;
    bool is_purge;
} futile[] = {{"W1;few;", false}, {"W1;suspect;", false}, {"W1;garbage 0 larder v3:1;", true}};

/* Returns the number of attempts in ten rounds, none of which succeeds. */
static unsigned count_attempts(bool is_purge)
{
    unsigned count = 0;
    for (int i = 0; i < 10; i++) {
        tend();
        count += burial.rec || spreading.rec;
        if (is_purge && burial.rec)
            burial_ends();
        else if (spreading.rec)
            spreading_ends(ST_OK, 0);
        ck_ended(REPAIR_KEY_LATER);
    }
    return count;
}

START_TEST(futile_work_waits_for_a_change)
{
    index_holds(VALUE, futile[_i].work);
    ck_assert_uint_eq(count_attempts(futile[_i].is_purge), ATTEMPTS_MAX);
    fake_volumes[0].state = VOLUME_SLOW;
    ck_assert_uint_eq(count_attempts(futile[_i].is_purge), 0);
    fake_volumes[0].state = VOLUME_FULL;
    ck_assert_uint_eq(count_attempts(futile[_i].is_purge), ATTEMPTS_MAX);
}
END_TEST

START_TEST(corrupt_files_are_read_again_only_if_they_have_changed)
{
    const struct fanout_response quarantined = {.http = 404, .is_quarantined = true};
    index_holds(VALUE, "W1;suspect;");
    tend();
    spreading_ends(ST_CORRUPT, 0);
    copies_are(well);
    spreading_ends(ST_CORRUPT, 0);
    copies_are(quarantined);
    spreading_ends(ST_CORRUPT, 0);
    copies_are(quarantined);
    ck_ended(REPAIR_KEY_LATER);

    fake_volumes[3].state = VOLUME_DOWN;
    tend();
    copies_are(quarantined);
    ck_ended(REPAIR_KEY_LATER);
    tend();
    copies_are(well);
    spreading_ends(ST_UNAVAILABLE, 0);
    ck_ended(REPAIR_KEY_LATER);
}
END_TEST

static void play_without_memory(unsigned k)
{
    setup();
    index_holds(VALUE, "W1;few;garbage 0 larder v3:1;");
    memory_arm(k);
    bool started = repair_key_start(&fake_worker, fake_worker.loop, attempts, &fake_key, copies,
                                    has_tended, &ends);
    loop_turns();
    if (burial.rec) {
        record_drop_garbage(burial.rec, 0, replica_at("v3:1"));
        burial_ends();
    }
    if (spreading.rec)
        spreading_ends(ST_UNAVAILABLE, 0);
    if (fake_index.pending)
        index_commits();
    memory.left = 0;
    loop_turns();
    ck_assert_uint_eq(ends, started);
    ck_assert_uint_eq(count_words(trace, "lock"), count_words(trace, "unlock"));
    ck_assert_str_eq(fake_index.value, VALUE);
}

START_TEST(memory_may_run_out_anywhere)
{
    memory_sweep(play_without_memory);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{a_put_that_failed_is_cleared_away, 1},
                                   {nothing_is_erased_while_the_index_is_broken, 1},
                                   {nothing_is_erased_by_a_record_that_may_be_outdated, 1},
                                   {a_volume_is_away, 1},
                                   {a_tombstone_is_settled, 1},
                                   {what_is_not_due_is_left_alone, 1},
                                   {nothing_is_left_to_do, 1},
                                   {somebody_else_works_on_it, 1},
                                   {it_cannot_be_read, 1},
                                   {too_few_copies_are_filled_up, 1},
                                   {copying_an_empty_object_is_progress, 1},
                                   {they_cannot_be_filled_up, 3},
                                   {other_work_than_before_is_written, 1},
                                   {the_end_cannot_be_saved, 1},
                                   {burying_cannot_be_started, 1},
                                   {copies_are_filled_up_before_garbage_is_due, 1},
                                   {garbage_is_removed_where_nothing_is_to_be_repaired_now, 2},
                                   {a_key_with_much_garbage_is_waited_for, 2},
                                   {futile_work_waits_for_a_change, 3},
                                   {corrupt_files_are_read_again_only_if_they_have_changed, 1},
                                   {memory_may_run_out_anywhere, 1},
                                   {NULL, 0}};
    return play_all("master_repair_key", tests, setup, teardown);
}
