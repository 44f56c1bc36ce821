/*
 * Background scans compare the index's counters to learn whether they have missed a change.
 *
 * The counters are the number of changes, and the version, which rises when a change has become
 * readable. Reports about offsite copies do not raise the version, because an idle store gets one
 * every hour.
 *
 * The index under test is `tested`, from index_fixture.h. save(KEY, RECORD, WORK) commits one key.
 * A record such as "v:1" is the location of the object's replica, and "" removes the key.
 */
#include "tests/unit/master/index/index_fixture.h"

#include "common/format/entry.h"
#include "common/format/index_keys.h"
#include "master/index/index_version.h"

static atomic_bool samples_next_sync;
static _Atomic uint64_t changes_at_sync, version_at_sync;

static uint64_t count_changes(void)
{
    uint64_t changes, writes;
    index_counters(tested, &changes, &writes);
    return changes;
}

/* This replaces the C library's function. LevelDB calls it before readers can see a write. If
 * `samples_next_sync` is set, it records the counters of that moment. */
// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name)
int fdatasync(int fd)
{
    if (atomic_exchange(&samples_next_sync, false)) {
        changes_at_sync = count_changes();
        version_at_sync = index_version(tested);
    }
    return fsync(fd);
}

TEST(a_change_is_counted_only_when_it_can_be_read)
{
    index_is_opened(&(struct index_options){.path = path, .sync = true});
    ck_assert_int_eq(save("/first", "v:1", ""), ST_OK);
    uint64_t changes_before = count_changes();
    uint64_t version_before = index_version(tested);

    samples_next_sync = true;
    ck_assert_int_eq(save("/second", "v:1", ""), ST_OK);

    /* The sync has happened, and the counters had not risen at that moment. */
    ck_assert(!samples_next_sync);
    ck_assert_uint_eq(changes_at_sync, changes_before);
    ck_assert_uint_eq(version_at_sync, version_before);

    ck_assert_uint_eq(count_changes(), changes_before + 1);
    ck_assert_uint_gt(index_version(tested), version_before);
}

TEST(an_offsite_report_alone_keeps_the_version)
{
    struct commit commit;
    index_is_opened(&(struct index_options){.path = path});
    ck_assert_int_eq(save("/first", "v:1", ""), ST_OK);
    uint64_t version = index_version(tested);

    begin_change(&commit);
    index_change_offsite(&commit.change, "{}");
    ck_assert_int_eq(commit_alone(&commit), ST_OK);
    ck_assert_uint_eq(index_version(tested), version);

    /* A report can share a write with a client's change. */
    begin_change(&commit);
    add_record(&commit, "/second", "v:1", "");
    index_change_offsite(&commit.change, "{}");
    ck_assert_int_eq(commit_alone(&commit), ST_OK);
    ck_assert_uint_gt(index_version(tested), version);
}

static void ignore_applied(void *, uint64_t)
{
}

/* Applies a log entry that sets `key`, as a follower does. */
static void apply_log_entry(const char *key, const char *value)
{
    SCOPED_BUF ops = {};
    entry_add_op(&ops, "", key, strlen(key), value, strlen(value));

    const struct entry entry = {
        .first = index_sequence(tested) + 1, .count = 1, .ops = buf_text(&ops), .ops_len = ops.len};
    ck_assert_int_eq(index_apply(tested, &entry), ST_OK);
}

static enum status keep_database(void *, const char *)
{
    return ST_OK;
}

TEST(a_follower_counts_entries_and_checkpoints_but_no_offsite_report)
{
    static const struct index_log follower = {.applied = ignore_applied};
    index_is_opened(&(struct index_options){.path = path, .log = &follower});
    uint64_t version = index_version(tested);

    apply_log_entry(INDEX_OFFSITE, "{}");
    ck_assert_uint_eq(index_version(tested), version);

    apply_log_entry("/first", "v:1");
    ck_assert_uint_gt(index_version(tested), version);

    version = index_version(tested);
    /* A follower installs a checkpoint by replacing its database. This callback keeps the files. */
    ck_assert_int_eq(index_replace(tested, keep_database, NULL), ST_OK);
    ck_assert_uint_gt(index_version(tested), version);
}

int main(void)
{
    return run_tests_with_fixture(place_is_made, place_is_removed);
}
