/*
 * Tests what the janitor does for one key.
 *
 * The janitor is the background job that removes garbage and repairs replicas. index_holds() sets
 * the key's record and its work entry, "W1;...". That entry lists "garbage GENERATION NAMING
 * VOLUME", which "due TIME" delays, and may mark the key as under-replicated ("few") or as needing
 * a check ("suspect"). A "tombstone" records a deletion, and a "holder" is a volume with a
 * tombstone file. The fake clock starts at 1700000000.
 *
 * The two steps of the work are fakes. The purge of garbage is `burial`, traced as "bury", and the
 * placing of replicas is `placing`, traced as "place". A test changes their `rec` as the real step
 * would, and then ends the step. "commit-lazy" is a commit without a sync. The result is DONE if no
 * work is left, MORE after partial progress, LATER after no progress, or BUSY if the key is locked.
 */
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

/* The record of an object with an MD5, and with replicas on the volumes v1 and v2. */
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

/* --- A fake for placing replicas --- */

static struct {
    bool cannot_start, would_not_help;
    struct record *rec;
    place_replicas_done *done;
    void *arg;
} placing;

static void burial_ends(void)
{
    ck_assert(burial.careful);
    burial_is_over();
}

enum status place_replicas_start(struct worker *worker UNUSED, const char *request UNUSED,
                                 const struct key *key UNUSED, struct record *rec,
                                 place_replicas_done *done, void *arg)
{
    if (placing.cannot_start || memory_is_short())
        return ST_NO_MEMORY;
    placing.rec = rec;
    placing.done = done;
    placing.arg = arg;
    note("place");
    return ST_OK;
}

bool place_replicas_would_help(struct worker *worker UNUSED, const struct key *key UNUSED,
                               const struct record *rec UNUSED)
{
    return !placing.would_not_help;
}

static void placing_ends(enum status st, uint64_t moved)
{
    placing.rec = NULL;
    placing.done(placing.arg, st, moved != 0, moved);
}

/* --- One key --- */

static struct attempts *attempts;
static bool fix_replicas; /* If false, the janitor only removes garbage and tombstones. */
static unsigned ends;
static enum repair_key_result ended;

static void record_result(void *arg, enum repair_key_result end)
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
    memset(&placing, 0, sizeof placing);
    memset(&fake_lock, 0, sizeof fake_lock);
    fake_posts.wait = true;
    fix_replicas = true;
    ends = 0;
}

static void teardown(void)
{
    ck_assert_ptr_null(fake_timers);
    ck_assert_ptr_null(fake_index.pending);
    ck_assert(!fake_lock.held);
}

static void start_repair(void)
{
    ends = 0;
    ck_assert(repair_key_start(&fake_worker, fake_worker.loop, attempts, &fake_key, fix_replicas,
                               record_result, &ends));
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
    start_repair();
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
    start_repair();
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
    start_repair();
    ck_ended(REPAIR_KEY_LATER);
    ck_trace("lock unlock ");
}
END_TEST

START_TEST(garbage_that_cannot_be_removed_stays_listed)
{
    index_holds("", "W1;garbage 0 larder v1:1;garbage 0 larder v2:1;");
    start_repair();
    burial_ends(); /* Nothing was removed, so nothing is written. */
    ck_ended(REPAIR_KEY_LATER);
    ck_trace("lock bury unlock ");

    /* In the next round, one of the two files is removed. */
    start_repair();
    record_drop_garbage(burial.rec, 0, replica_at("v1:1"));
    burial_ends();
    index_commits();
    ck_ended(REPAIR_KEY_MORE);
    ck_index("", "W1;garbage 0 larder v2:1;");
}
END_TEST

START_TEST(a_deleted_key_leaves_the_index_with_its_tombstone)
{
    index_holds("", "W1;tombstone 3;garbage 3 larder v1:1;holder v2:1;");
    start_repair();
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
    start_repair();
    ck_trace("lock unlock ");
    ck_ended(REPAIR_KEY_LATER);

    /* Five seconds later, it is removed. */
    time_passes(5000);
    start_repair();
    ck_trace("lock bury ");
    record_drop_garbage(burial.rec, 0, replica_at("v3:1"));
    burial_ends();
    index_commits();
    ck_index(VALUE, ""); /* The object itself stays. */
    ck_ended(REPAIR_KEY_DONE);
}
END_TEST

START_TEST(a_key_without_work_is_done)
{
    index_holds(VALUE, "");
    start_repair();
    ck_trace("lock unlock ");
    ck_ended(REPAIR_KEY_DONE);
}
END_TEST

START_TEST(a_locked_key_is_reported_busy)
{
    fake_lock.taken = true;
    index_holds("", "W1;garbage 0 larder v1:1;");
    start_repair();
    ck_trace("");
    ck_ended(REPAIR_KEY_BUSY);
}
END_TEST

START_TEST(an_unreadable_record_is_left_for_later)
{
    fake_index.read_fails = ST_CORRUPT;
    start_repair();
    ck_trace("lock unlock ");
    ck_ended(REPAIR_KEY_LATER);
}
END_TEST

START_TEST(an_under_replicated_key_is_repaired)
{
    index_holds(VALUE, "W1;few;");
    start_repair();
    ck_trace("lock place "); /* There is no garbage. */
    ck_assert_int_eq(record_add_file(placing.rec, replica_at("v3:1")), ST_OK);
    placing.rec->under_replicated = false;
    placing_ends(ST_OK, 100);
    ck_trace("commit "); /* It is synced, because other replicas may be deleted on its strength. */
    index_commits();
    ck_index(VALUE ",v3:1", "");
    ck_ended(REPAIR_KEY_DONE);
}
END_TEST

START_TEST(copying_an_empty_object_is_progress)
{
    index_holds(VALUE, "W1;few;");
    start_repair();
    ck_assert_int_eq(record_add_file(placing.rec, replica_at("v3:1")), ST_OK);
    placing.rec = NULL;
    placing.done(placing.arg, ST_OK, 1, 0); /* One file of 0 bytes was copied. */
    index_commits();
    ck_ended(REPAIR_KEY_MORE);
}
END_TEST

/* The placing fails (0), cannot start (1), or is not tried because it would not help (2). */
START_TEST(a_repair_without_progress_commits_nothing)
{
    index_holds(VALUE, "W1;few;");
    placing.cannot_start = _i == 1;
    placing.would_not_help = _i == 2;
    start_repair();
    if (_i == 0)
        placing_ends(ST_UNAVAILABLE, 0);
    ck_index(VALUE, "W1;few;");
    ck_ended(REPAIR_KEY_LATER);
    ck_assert_uint_eq(fake_index.commits, 0); /* The janitor decides when to try again. */
}
END_TEST

/* --replicas was lowered, so the key has enough replicas, and one of them becomes garbage. The
 * amount of work is the same as before, but the work is different. */
START_TEST(changed_work_of_the_same_amount_is_committed)
{
    index_holds(VALUE, "W1;few;");
    start_repair();
    placing.rec->under_replicated = false;
    ck_assert_int_eq(record_set_replicas(placing.rec, (const char *[]){"v1:1"}, 1), ST_OK);
    ck_assert_int_eq(record_add_garbage(placing.rec, 0, NAMING_MKV, replica_at("v2:1")), ST_OK);
    placing_ends(ST_OK, 0);
    index_commits();
    ck_index("HASH00000000000000000000000000000001v1:1", "W1;garbage 0 mkv v2:1;");
    ck_ended(REPAIR_KEY_MORE);
}
END_TEST

START_TEST(a_failed_commit_leaves_the_work_for_later)
{
    index_holds("", "W1;garbage 0 larder v1:1;");
    fake_index.fail_at = 1;
    fake_index.fail_with = ST_NO_SPACE;
    start_repair();
    record_drop_garbage(burial.rec, 0, replica_at("v1:1"));
    burial_ends();
    index_commits();
    ck_ended(REPAIR_KEY_LATER);
    ck_index("", "W1;garbage 0 larder v1:1;");
}
END_TEST

START_TEST(a_purge_that_cannot_start_is_left_for_later)
{
    index_holds("", "W1;garbage 0 larder v1:1;");
    burial.cannot_start = true;
    start_repair();
    ck_trace("lock unlock ");
    ck_ended(REPAIR_KEY_LATER);
}
END_TEST

/* The repair does not wait for the garbage to fall due. */
START_TEST(replicas_are_repaired_before_garbage_is_due)
{
    index_holds(VALUE, "W1;few;due 1700005000;garbage 0 larder v4:1;");
    start_repair();
    ck_trace("lock place ");
    ck_assert_int_eq(record_add_file(placing.rec, replica_at("v3:1")), ST_OK);
    placing.rec->under_replicated = false;
    placing_ends(ST_OK, 100);
    index_commits();
    ck_index(VALUE ",v3:1", "W1;due 1700005000;garbage 0 larder v4:1;");
    ck_ended(REPAIR_KEY_MORE);
}
END_TEST

/* Conversely, garbage is removed even while the replicas cannot be repaired. */
START_TEST(garbage_is_removed_where_nothing_is_to_be_repaired_now)
{
    index_holds(VALUE, "W1;suspect;garbage 0 larder v4:1;");
    fix_replicas = _i != 0;

    /* The repair is not attempted (0), or fails (1). */
    start_repair();
    record_drop_garbage(burial.rec, 0, replica_at("v4:1"));
    burial_ends();
    if (_i)
        placing_ends(ST_NOT_FOUND, 0);
    ck_trace(_i ? "lock bury place commit " : "lock bury commit-lazy ");

    index_commits();
    ck_index(VALUE, "W1;suspect;");
    ck_ended(_i ? REPAIR_KEY_LATER
                : REPAIR_KEY_MORE); /* MORE would retry a failed repair at once. */
}
END_TEST

/* The janitor waits for the lock of a busy key if that key has more than 200 garbage files. */
START_TEST(a_key_with_much_garbage_is_waited_for)
{
    struct buf work = BUF_INIT;
    buf_adds(&work, "W1;");
    for (int i = 0; i <= 200; i++)
        buf_addf(&work, "garbage %d larder v1:1;", i);
    index_holds(VALUE, buf_text(&work));
    buf_free(&work);

    /* The janitor gives up after about a second (0). */
    fake_lock.taken = true;
    start_repair();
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
        start_repair();
        count += burial.rec || placing.rec;
        if (is_purge && burial.rec)
            burial_ends();
        else if (placing.rec)
            placing_ends(ST_OK, 0);
        ck_ended(REPAIR_KEY_LATER);
    }
    return count;
}

/* After ATTEMPTS_MAX failures, the work waits until a volume's state changes. A volume that only
 * becomes slow does not count as changed. */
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

    /* After each copy that fails on corrupt files, the janitor sends HEADs, to which copies_are()
     * responds for the first replica. It copies again until two sets of responses in a row are
     * equal. */
    start_repair();
    placing_ends(ST_CORRUPT, 0);
    copies_are(well);
    placing_ends(ST_CORRUPT, 0);
    copies_are(quarantined);
    placing_ends(ST_CORRUPT, 0);
    copies_are(quarantined);
    ck_ended(REPAIR_KEY_LATER);

    /* Later rounds begin with the HEADs. A change of another volume causes no new copy, but a
     * changed file does. */
    fake_volumes[3].state = VOLUME_DOWN;
    start_repair();
    copies_are(quarantined);
    ck_ended(REPAIR_KEY_LATER);
    start_repair();
    copies_are(well);
    placing_ends(ST_UNAVAILABLE, 0);
    ck_ended(REPAIR_KEY_LATER);
}
END_TEST

/* memory_sweep() calls this with k = 1, 2 and so on, and the k-th allocation fails. */
static void play_without_memory(unsigned k)
{
    setup();
    index_holds(VALUE, "W1;few;garbage 0 larder v3:1;");
    memory_arm(k);
    bool started = repair_key_start(&fake_worker, fake_worker.loop, attempts, &fake_key,
                                    fix_replicas, record_result, &ends);
    loop_turns();
    if (burial.rec) {
        record_drop_garbage(burial.rec, 0, replica_at("v3:1"));
        burial_ends();
    }
    if (placing.rec)
        placing_ends(ST_UNAVAILABLE, 0);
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
                                   {garbage_that_cannot_be_removed_stays_listed, 1},
                                   {a_deleted_key_leaves_the_index_with_its_tombstone, 1},
                                   {what_is_not_due_is_left_alone, 1},
                                   {a_key_without_work_is_done, 1},
                                   {a_locked_key_is_reported_busy, 1},
                                   {an_unreadable_record_is_left_for_later, 1},
                                   {an_under_replicated_key_is_repaired, 1},
                                   {copying_an_empty_object_is_progress, 1},
                                   {a_repair_without_progress_commits_nothing, 3},
                                   {changed_work_of_the_same_amount_is_committed, 1},
                                   {a_failed_commit_leaves_the_work_for_later, 1},
                                   {a_purge_that_cannot_start_is_left_for_later, 1},
                                   {replicas_are_repaired_before_garbage_is_due, 1},
                                   {garbage_is_removed_where_nothing_is_to_be_repaired_now, 2},
                                   {a_key_with_much_garbage_is_waited_for, 2},
                                   {futile_work_waits_for_a_change, 3},
                                   {corrupt_files_are_read_again_only_if_they_have_changed, 1},
                                   {memory_may_run_out_anywhere, 1},
                                   {NULL, 0}};
    return play_all("master_repair_key", tests, setup, teardown);
}
