/*
 * Tests what the janitor does for one key.
 *
 * The janitor is the background job that removes garbage and repairs replicas. index_holds() sets
 * the key's record and its work entry, "W1;...". That entry lists "garbage GENERATION NAMING
 * VOLUME" (a version's number, its scheme for file names, and its place), which "due TIME" delays,
 * and may mark the key as under-replicated ("few") or as needing a check ("suspect"). A "tombstone"
 * records a deletion, and a "holder" is a volume with a tombstone file. The fake clock starts at
 * 1700000000.
 *
 * The two steps of the work are fakes. The purge of garbage is `burial`, traced as "bury", and the
 * placing of replicas is `placing`, traced as "place". A test changes their `rec` as the real step
 * would, and then ends the step. "commit-lazy" is a commit without a sync. The result is DONE if no
 * work is left, MORE after partial progress, LATER after no progress, or BUSY if the key is locked.
 */
#include "common/format/objects/version.h"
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
#include "tests/unit/rows.h"

/* The record of an object with an MD5, and with replicas on the volumes v1 and v2. */
#define RECORD "HASH00000000000000000000000000000001v1:1,v2:1"

enum { OBJECT_SIZE = 100 };

uint64_t volumes_loss_count(struct volumes *)
{
    return 1;
}

void census_invalidate(struct census *)
{
}

bool place_replicas_is_hopeless(struct worker *, const struct record *)
{
    return false;
}

bool rewrite_start(struct worker *, const char *, const struct key *, struct record *,
                   void (*)(void *arg, bool stored), void *)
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

enum status place_replicas_start(struct worker *, const char *, const struct key *,
                                 struct record *rec, place_replicas_done *done, void *arg)
{
    if (placing.cannot_start)
        return ST_INTERNAL;
    placing.rec = rec;
    placing.done = done;
    placing.arg = arg;
    note("place");
    return ST_OK;
}

bool place_replicas_would_help(struct worker *, const struct key *, const struct record *)
{
    return !placing.would_not_help;
}

static void placing_ends_after_one_copy(uint64_t bytes)
{
    const size_t replicas = 1;
    placing.rec = NULL;
    placing.done(placing.arg, ST_OK, replicas, bytes);
}

static void placing_ends_without_a_copy(enum status st)
{
    const size_t replicas = 0;
    const uint64_t bytes = 0;
    placing.rec = NULL;
    placing.done(placing.arg, st, replicas, bytes);
}

/* --- Steps of the fake purge --- */

static void purge_removes(uint64_t generation, const char *location)
{
    record_drop_garbage(burial.rec, generation, replica_at(location));
}

static void end_purge(void)
{
    ck_assert(burial.careful); /* The janitor must ask for the checks of a background purge. */
    burial_is_over();
}

/* --- One key --- */

static struct attempts *attempts;
static bool fix_replicas; /* If false, the janitor only removes garbage and tombstones. */
static unsigned ends;
static enum repair_key_result result;

static void record_result(void *arg, enum repair_key_result end)
{
    ck_assert_ptr_eq(arg, &ends);
    ck_assert(!fake_lock.held);
    ends++;
    result = end;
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

static void start_repair_of(const struct key *key)
{
    ends = 0;
    repair_key_start(&fake_worker, fake_worker.loop, attempts, key, fix_replicas, record_result,
                     &ends);
    ck_assert_uint_eq(ends, 0); /* The callback never runs before the start has returned. */
    loop_turns();
}

static void start_repair(void)
{
    start_repair_of(&fake_key);
}

/* Runs the event loop, and checks that the repair has ended once, with this result. */
#define ck_result(end)                                                                             \
    do {                                                                                           \
        loop_turns();                                                                              \
        ck_assert_uint_eq(ends, 1);                                                                \
        ck_assert_int_eq(result, end);                                                             \
    } while (0)

/* The sidecar belongs to generation 7. The fake index gives its work entry to the version key too,
 * so garbage of generation 7 in that entry stands for the files of a deleted version. */
#define DELETED_SIDECAR "W1\ntombstone 0\ngarbage 0 larder v1:1\n"
#define DELETED_VERSION "W1\ntombstone 7\ngarbage 7 larder v1:1\n"

static const struct {
    const char *name, *object_work, *history_work;
    bool is_purged;
} sidecars[] = {
    {"the object's files are gone", "", DELETED_SIDECAR, .is_purged = true},
    {"a deleted object has files", "W1;tombstone 7;garbage 7 larder v1:1;", DELETED_SIDECAR,
     .is_purged = false},
    {"a volume has the object's tombstone", "W1;tombstone 7;garbage 7 larder v1:1;holder v2:1;",
     DELETED_SIDECAR, .is_purged = true},
    {"only another generation has files", "W1;tombstone 9;garbage 9 larder v1:1;", DELETED_SIDECAR,
     .is_purged = true},
    {"a deleted version has files", "", DELETED_VERSION, .is_purged = false},
    {"a volume has the version's tombstone", "", DELETED_VERSION "holder v2:1\n",
     .is_purged = true},
};

LOOP_TEST(a_deleted_sidecar_stays_while_a_rebuild_could_revive_its_object, ROW_COUNT(sidecars))
{
    struct key sidecar;
    ck_assert_int_eq(version_sidecar_key(&sidecar, &fake_key, 7), ST_OK);
    index_holds("", sidecars[_i].object_work);
    fake_index.version = "";
    fake_index.version_work = sidecars[_i].history_work;

    start_repair_of(&sidecar);

    bool is_purged = burial.rec != NULL;
    ck_assert_msg(is_purged == sidecars[_i].is_purged, "%s", sidecars[_i].name);
    if (is_purged)
        end_purge();
    ck_result(REPAIR_KEY_LATER);
}

TEST(the_garbage_of_a_failed_put_is_removed)
{
    index_holds("", "W1;garbage 0 larder v1:1;garbage 0 larder v2:1;");

    start_repair();
    ck_trace("lock bury ");
    purge_removes(0, "v1:1");
    purge_removes(0, "v2:1");
    end_purge();
    ck_trace("commit-lazy ");
    index_commits();

    ck_index("", "");
    ck_result(REPAIR_KEY_DONE);
    ck_trace("unlock ");
}

/* The key's record may turn out to be different once the index has been reopened. */
TEST(nothing_is_erased_while_the_index_is_broken)
{
    index_holds("", "W1;garbage 0 larder v1:1;garbage 0 larder v2:1;");
    fake_index.health = ST_NO_SPACE;

    start_repair();

    ck_result(REPAIR_KEY_LATER);
    ck_trace("lock unlock ");
}

/* Another commit has reopened the index just after the read, so it seems healthy. The hidden write
 * may have been the PUT that turned this garbage into replicas. */
TEST(nothing_is_erased_by_a_record_that_may_be_outdated)
{
    index_holds("", "W1;garbage 0 larder v1:1;garbage 0 larder v2:1;");
    fake_index.has_hidden_write = true;

    start_repair();

    ck_result(REPAIR_KEY_LATER);
    ck_trace("lock unlock ");
}

TEST(garbage_that_cannot_be_removed_stays_listed)
{
    index_holds("", "W1;garbage 0 larder v1:1;garbage 0 larder v2:1;");

    start_repair();
    end_purge(); /* Nothing was removed, so nothing is written. */
    ck_result(REPAIR_KEY_LATER);
    ck_trace("lock bury unlock ");

    /* In the next round, one of the two files is removed. */
    start_repair();
    purge_removes(0, "v1:1");
    end_purge();
    index_commits();

    ck_result(REPAIR_KEY_MORE);
    ck_index("", "W1;garbage 0 larder v2:1;");
}

TEST(a_deleted_key_leaves_the_index_with_its_tombstone)
{
    index_holds("", "W1;tombstone 3;garbage 3 larder v1:1;holder v2:1;");

    start_repair();
    purge_removes(3, "v1:1");
    record_drop_holder(burial.rec, "v2:1");
    burial.rec->has_tombstone = false;
    end_purge();
    index_commits();

    ck_index("", "");
    ck_result(REPAIR_KEY_DONE);
}

TEST(garbage_is_removed_only_when_it_is_due)
{
    index_holds(RECORD, "W1;due 1700005000;garbage 0 larder v3:1;");

    /* Garbage stays until it is due. */
    start_repair();

    ck_trace("lock unlock ");
    ck_result(REPAIR_KEY_LATER);

    /* Five seconds later, it is removed. */
    time_passes(5000);

    start_repair();
    ck_trace("lock bury ");
    purge_removes(0, "v3:1");
    end_purge();
    index_commits();

    ck_index(RECORD, ""); /* The object itself stays. */
    ck_result(REPAIR_KEY_DONE);
}

TEST(a_key_without_work_is_done)
{
    index_holds(RECORD, "");

    start_repair();

    ck_trace("lock unlock ");
    ck_result(REPAIR_KEY_DONE);
}

TEST(a_locked_key_is_reported_busy)
{
    fake_lock.taken = true;
    index_holds("", "W1;garbage 0 larder v1:1;");

    start_repair();

    ck_trace("");
    ck_result(REPAIR_KEY_BUSY);
}

TEST(an_unreadable_record_is_left_for_later)
{
    fake_index.read_fails = ST_CORRUPT;

    start_repair();

    ck_trace("lock unlock ");
    ck_result(REPAIR_KEY_LATER);
}

TEST(an_under_replicated_key_is_repaired)
{
    index_holds(RECORD, "W1;few;");

    start_repair();
    ck_trace("lock place "); /* There is no garbage. */
    ck_assert_int_eq(record_add_file(placing.rec, replica_at("v3:1")), ST_OK);
    placing.rec->under_replicated = false;
    placing_ends_after_one_copy(OBJECT_SIZE);
    ck_trace("commit "); /* It is synced, because other replicas may be deleted on its strength. */
    index_commits();

    ck_index(RECORD ",v3:1", "");
    ck_result(REPAIR_KEY_DONE);
}

TEST(copying_an_empty_object_is_progress)
{
    index_holds(RECORD, "W1;few;");

    start_repair();
    ck_assert_int_eq(record_add_file(placing.rec, replica_at("v3:1")), ST_OK);
    placing_ends_after_one_copy(0);
    index_commits();

    ck_result(REPAIR_KEY_MORE);
}

TEST(a_placing_that_fails_commits_nothing)
{
    index_holds(RECORD, "W1;few;");

    start_repair();
    placing_ends_without_a_copy(ST_UNAVAILABLE);

    ck_result(REPAIR_KEY_LATER);
    ck_index(RECORD, "W1;few;");
    ck_assert_uint_eq(fake_index.commits, 0);
}

TEST(a_placing_that_cannot_start_commits_nothing)
{
    index_holds(RECORD, "W1;few;");
    placing.cannot_start = true;

    start_repair();

    ck_result(REPAIR_KEY_LATER);
    ck_index(RECORD, "W1;few;");
    ck_assert_uint_eq(fake_index.commits, 0);
}

TEST(a_placing_that_would_not_help_commits_nothing)
{
    index_holds(RECORD, "W1;few;");
    placing.would_not_help = true;

    start_repair();

    ck_result(REPAIR_KEY_LATER);
    ck_index(RECORD, "W1;few;");
    ck_assert_uint_eq(fake_index.commits, 0);
}

/* --replicas was lowered, so the key has enough replicas, and one of them becomes garbage. The
 * amount of work is the same as before, but the work is different. */
TEST(changed_work_of_the_same_amount_is_committed)
{
    index_holds(RECORD, "W1;few;");

    start_repair();
    placing.rec->under_replicated = false;
    const char *remaining[] = {"v1:1"};
    ck_assert_int_eq(record_set_replicas(placing.rec, remaining, 1), ST_OK);
    record_add_garbage(placing.rec, 0, NAMING_MKV, replica_at("v2:1"));
    placing_ends_without_a_copy(ST_OK);
    index_commits();

    ck_index("HASH00000000000000000000000000000001v1:1", "W1;garbage 0 mkv v2:1;");
    ck_result(REPAIR_KEY_MORE);
}

TEST(a_failed_commit_leaves_the_work_for_later)
{
    index_holds("", "W1;garbage 0 larder v1:1;");
    fake_index.fail_at = 1; /* The first commit fails. */
    fake_index.fail_with = ST_NO_SPACE;

    start_repair();
    purge_removes(0, "v1:1");
    end_purge();
    index_commits();

    ck_result(REPAIR_KEY_LATER);
    ck_index("", "W1;garbage 0 larder v1:1;");
}

TEST(a_purge_that_cannot_start_is_left_for_later)
{
    index_holds("", "W1;garbage 0 larder v1:1;");
    burial.cannot_start = true;

    start_repair();

    ck_trace("lock unlock ");
    ck_result(REPAIR_KEY_LATER);
}

/* The repair does not wait for the garbage to fall due. */
TEST(replicas_are_repaired_before_garbage_is_due)
{
    index_holds(RECORD, "W1;few;due 1700005000;garbage 0 larder v4:1;");

    start_repair();
    ck_trace("lock place ");
    ck_assert_int_eq(record_add_file(placing.rec, replica_at("v3:1")), ST_OK);
    placing.rec->under_replicated = false;
    placing_ends_after_one_copy(OBJECT_SIZE);
    index_commits();

    ck_index(RECORD ",v3:1", "W1;due 1700005000;garbage 0 larder v4:1;");
    ck_result(REPAIR_KEY_MORE);
}

TEST(garbage_is_removed_while_replicas_are_not_being_repaired)
{
    index_holds(RECORD, "W1;suspect;garbage 0 larder v4:1;");
    fix_replicas = false;

    start_repair();
    purge_removes(0, "v4:1");
    end_purge();
    ck_trace("lock bury commit-lazy ");
    index_commits();

    ck_index(RECORD, "W1;suspect;");
    ck_result(REPAIR_KEY_MORE);
}

TEST(garbage_is_removed_even_if_the_repair_of_replicas_fails)
{
    index_holds(RECORD, "W1;suspect;garbage 0 larder v4:1;");

    start_repair();
    purge_removes(0, "v4:1");
    end_purge();
    placing_ends_without_a_copy(ST_NOT_FOUND);
    ck_trace("lock bury place commit ");
    index_commits();

    ck_index(RECORD, "W1;suspect;");
    ck_result(REPAIR_KEY_LATER); /* MORE would retry the failed repair at once. */
}

/* The janitor waits for about a second for the lock of a busy key, but only if the key has more
 * than 200 garbage files. */
static void index_holds_201_garbage_files(void)
{
    SCOPED_BUF work = {};
    buf_adds(&work, "W1;");
    for (int generation = 0; generation < 201; generation++)
        buf_addf(&work, "garbage %d larder v1:1;", generation);
    index_holds(RECORD, buf_text(&work));
}

TEST(a_key_with_much_garbage_is_reported_busy_if_it_stays_locked)
{
    index_holds_201_garbage_files();
    fake_lock.taken = true;

    start_repair();
    time_passes(2000);

    ck_trace("");
    ck_assert_uint_eq(ends, 1);
    ck_result(REPAIR_KEY_BUSY);
}

TEST(a_key_with_much_garbage_is_purged_if_its_lock_is_released_soon)
{
    index_holds_201_garbage_files();
    fake_lock.taken = true;

    start_repair();
    time_passes(100);
    ck_trace("");
    ck_assert_uint_eq(ends, 0);

    fake_lock.taken = false;
    time_passes(5); /* The janitor tries the lock again. */
    ck_trace("lock bury ");
    end_purge();
    ck_result(REPAIR_KEY_LATER); /* The purge has removed nothing. */
}

static const struct futile_work {
    const char *name;
    const char *work;
    bool is_purge;
} futile[] = {
    {.name = "too few replicas", .work = "W1;few;"},
    {.name = "suspect replicas", .work = "W1;suspect;"},
    {.name = "garbage", .work = "W1;garbage 0 larder v3:1;", .is_purge = true},
};

/* Returns the number of attempts in ten rounds, none of which succeeds. */
static unsigned count_attempts(bool is_purge)
{
    unsigned count = 0;
    for (int i = 0; i < 10; i++) {
        start_repair();
        if (burial.rec || placing.rec)
            count++;
        if (is_purge && burial.rec)
            end_purge();
        else if (placing.rec)
            placing_ends_without_a_copy(ST_OK);
        ck_result(REPAIR_KEY_LATER);
    }
    return count;
}

/* After ATTEMPTS_MAX failures, the work waits until a volume's state changes. A volume that only
 * becomes slow does not count as changed. */
LOOP_TEST(work_that_keeps_failing_waits_for_a_volume_to_change, ROW_COUNT(futile))
{
    const struct futile_work *row = &futile[_i];
    index_holds(RECORD, row->work);
    ck_row(count_attempts(row->is_purge) == ATTEMPTS_MAX);

    fake_volumes[0].state = VOLUME_SLOW;
    ck_row(count_attempts(row->is_purge) == 0);

    fake_volumes[0].state = VOLUME_FULL;
    ck_row(count_attempts(row->is_purge) == ATTEMPTS_MAX);
}

/* These respond to the HEADs of the replicas. The second replica is always intact. */
static void heads_find_first_replica_present(void)
{
    copies_are(well);
}

static void heads_find_first_replica_quarantined(void)
{
    copies_are((struct fanout_response){.http = 404, .is_quarantined = true});
}

TEST(corrupt_files_are_read_again_only_if_they_have_changed)
{
    index_holds(RECORD, "W1;suspect;");

    /* After each copy that fails on corrupt files, the janitor sends HEADs. It copies again until
     * two sets of responses in a row are equal. */
    start_repair();
    placing_ends_without_a_copy(ST_CORRUPT);
    heads_find_first_replica_present();
    placing_ends_without_a_copy(ST_CORRUPT);
    heads_find_first_replica_quarantined();
    placing_ends_without_a_copy(ST_CORRUPT);
    heads_find_first_replica_quarantined();
    ck_result(REPAIR_KEY_LATER);

    /* Later rounds begin with the HEADs. A change of another volume causes no new copy, but a
     * changed file does. */
    fake_volumes[3].state = VOLUME_DOWN;

    start_repair();
    heads_find_first_replica_quarantined();
    ck_result(REPAIR_KEY_LATER);

    start_repair();
    heads_find_first_replica_present();
    placing_ends_without_a_copy(ST_UNAVAILABLE);
    ck_result(REPAIR_KEY_LATER);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
