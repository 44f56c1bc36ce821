/*
 * Tests how a restored index's record of a key is reconciled with the files and the tombstones.
 *
 * The index comes from a backup, so the volumes may have changed since. A generation is the number
 * of a version. A tombstone records that all generations up to its own are deleted. Garbage is the
 * list of files that the master will remove. An unlinked object is hidden, but kept, and a
 * quarantined file is a replica that its volume found corrupt.
 *
 * The store wants two replicas, and has the volumes "a:1", "b:1" and "c:1". Each test starts with
 * no record and no files, with the time of the backup unknown, and with no volume skipped by the
 * scan (`unseen`). reconcile() puts its result into `got`. In `got.change`, RESOLVE_MOVED means
 * that only the replicas differ, RESOLVE_WORK that only the pending work may differ, and
 * RESOLVE_KEPT that the index's record stays because the result is uncertain.
 */
#include "tests/unit/rows.h"
#include "tests/unit/tool/resolve_fixture.h"
#include "tests/unit/tool/resolve_volumes.h"

enum { STORE_VOLUMES = 3, REPLICAS = 2 };

static struct record known; /* The key's record in the restored index. */
static uint64_t backup_ms;  /* The time of the backup, or 0 if it is unknown. */

static void setup(void)
{
    begin_key("/key");
    record_init(&known);
    backup_ms = 0;
}

static void teardown(void)
{
    record_free(&known);
    end_key();
}

static void add_quarantined_file(enum volume volume, uint64_t generation)
{
    add_mark(&group.quarantined, volume, generation);
}

/* The two entries in which the index stores a record. Either may be NULL. */
struct index_entries {
    const char *value; /* "L1 STATE GENERATION NAMING MD5 VOLUMES" */
    /* The pending work: "W1", and lines such as "tombstone GENERATION" and "garbage GENERATION
     * NAMING VOLUME". */
    const char *work;
};

static void set_index_record(struct index_entries entries)
{
    size_t value_len = entries.value ? strlen(entries.value) : 0;
    size_t work_len = entries.work ? strlen(entries.work) : 0;
    ck_assert_int_eq(record_decode(&known, entries.value, value_len, entries.work, work_len),
                     ST_OK);
}
#define SET_INDEX_RECORD(...) set_index_record((struct index_entries){__VA_ARGS__})

static void reconcile(void)
{
    resolve_key(STORE_VOLUMES, REPLICAS, &known, backup_ms);
}

struct expected_record {
    enum key_state state;
    uint64_t generation;
    size_t locations, garbage; /* Numbers of files. */
};

static void expect_record(struct expected_record expected)
{
    ck_assert_int_eq(got.record.state, expected.state);
    ck_assert_uint_eq(got.record.generation, expected.generation);
    ck_assert_uint_eq(got.record.location_count, expected.locations);
    ck_assert_uint_eq(got.record.garbage.count, expected.garbage);
}
#define EXPECT_RECORD(...) expect_record((struct expected_record){__VA_ARGS__})

TEST(an_unchanged_key_stays_the_same)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1");
    ADD_REPLICA(.volume = VOLUME_A, .generation = 5, .md5 = MD5_A);
    ADD_REPLICA(.volume = VOLUME_B, .generation = 5, .md5 = MD5_A);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_SAME);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 5, .locations = 2, .garbage = 0);
}

/* A record in minikeyvalue's format implies its naming, which gives the same paths here. */
TEST(an_unchanged_record_of_minikeyvalue_stays_the_same)
{
    SET_INDEX_RECORD(.value = "HASH" MD5_A "a:1,b:1");
    ADD_REPLICA(.volume = VOLUME_A, .generation = 0, .md5 = MD5_A);
    ADD_REPLICA(.volume = VOLUME_B, .generation = 0, .md5 = MD5_A);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_SAME);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 0, .locations = 2, .garbage = 0);
}

TEST(a_key_that_the_index_lacks_is_new)
{
    ADD_REPLICA(.volume = VOLUME_A, .generation = 7, .md5 = MD5_A);
    ADD_REPLICA(.volume = VOLUME_C, .generation = 7, .md5 = MD5_A);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_NEW);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 7, .locations = 2, .garbage = 0);
    ck_assert_str_eq(got.record.md5, MD5_A);
}

TEST(a_higher_generation_overwrites_the_key)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1");
    /* This file has not been removed yet. */
    ADD_REPLICA(.volume = VOLUME_A, .generation = 5, .md5 = MD5_A);
    ADD_REPLICA(.volume = VOLUME_B, .generation = 7, .md5 = MD5_B);
    ADD_REPLICA(.volume = VOLUME_C, .generation = 7, .md5 = MD5_B);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_OVERWRITTEN);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 7, .locations = 2, .garbage = 1);
    ck_assert_str_eq(got.record.md5, MD5_B);
}

TEST(a_key_without_files_was_deleted)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1");

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_DELETED);
    EXPECT_RECORD(.state = KEY_ABSENT, .locations = 0, .garbage = 0);
    ck_assert(!got.record.has_tombstone);
}

static const struct last_replicas_row {
    const char *name;
    uint64_t quarantined; /* A generation. The index has generation 5. */
    bool is_in_index;
    enum resolve_change change;
} last_replicas_rows[] = {
    {.name = "the index's version", .quarantined = 5, .is_in_index = true, .change = RESOLVE_KEPT},
    {.name = "a newer version", .quarantined = 7, .is_in_index = true, .change = RESOLVE_KEPT},
    {.name = "a key that the index lacks",
     .quarantined = 7,
     .is_in_index = false,
     .change = RESOLVE_SAME},
};

/* The key's last replicas were quarantined, which is not a deletion. */
LOOP_TEST(quarantined_last_replicas_are_reported, ROW_COUNT(last_replicas_rows))
{
    const struct last_replicas_row *row = &last_replicas_rows[_i];
    if (row->is_in_index)
        SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1");
    add_quarantined_file(VOLUME_A, /*generation=*/2);
    add_quarantined_file(VOLUME_B, row->quarantined);

    reconcile();

    ck_row(got.quarantined);
    ck_row(got.change == row->change);
}

static const struct quarantine_row {
    const char *name;
    uint64_t quarantined, tombstone, replica; /* Generations, or 0 if there is no such file. */
    enum resolve_change change;
} quarantine_rows[] = {
    {.name = "a tombstone proves a deletion",
     .quarantined = 5,
     .tombstone = 5,
     .change = RESOLVE_DELETED},
    {.name = "the quarantined version is older", .quarantined = 4, .change = RESOLVE_DELETED},
    {.name = "another replica exists", .quarantined = 5, .replica = 5, .change = RESOLVE_MOVED},
    {.name = "a newer version exists",
     .quarantined = 5,
     .replica = 6,
     .change = RESOLVE_OVERWRITTEN},
};

LOOP_TEST(other_evidence_outweighs_a_quarantined_file, ROW_COUNT(quarantine_rows))
{
    const struct quarantine_row *row = &quarantine_rows[_i];
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1");
    add_quarantined_file(VOLUME_B, row->quarantined);
    if (row->tombstone)
        add_tombstone(VOLUME_B, row->tombstone);
    if (row->replica)
        ADD_REPLICA(.volume = VOLUME_A, .generation = row->replica, .md5 = MD5_A);

    reconcile();

    ck_row(!got.quarantined);
    ck_row(got.change == row->change);
}

/* A volume that was offline still has its replica, and another volume has the tombstone. */
TEST(a_tombstone_makes_a_remaining_replica_garbage)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1");
    ADD_REPLICA(.volume = VOLUME_A, .generation = 5, .md5 = MD5_A);
    add_tombstone(VOLUME_B, /*generation=*/5);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_DELETED);
    EXPECT_RECORD(.state = KEY_DELETED, .locations = 0, .garbage = 1);
    ck_assert_uint_eq(got.record.tombstone, 5);
    ck_assert_uint_eq(got.record.holder_count, 1);
}

/* The index knows that this version was replaced. */
TEST(an_older_version_does_not_come_back)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1",
                     .work = "W1\ngarbage 3 larder a:1\n");
    ADD_REPLICA(.volume = VOLUME_A, .generation = 3, .md5 = MD5_B);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_DELETED);
    EXPECT_RECORD(.state = KEY_DELETED, .locations = 0, .garbage = 1);
    ck_assert_uint_eq(got.record.tombstone, 5);
}

TEST(a_deleted_version_does_not_come_back)
{
    SET_INDEX_RECORD(.work = "W1\ntombstone 5\ngarbage 5 larder a:1\n");
    ADD_REPLICA(.volume = VOLUME_A, .generation = 5, .md5 = MD5_A);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_WORK);
    EXPECT_RECORD(.state = KEY_DELETED, .locations = 0, .garbage = 1);
}

TEST(a_version_newer_than_the_deleted_one_is_new)
{
    SET_INDEX_RECORD(.work = "W1\ntombstone 5\ngarbage 5 larder a:1\n");
    ADD_REPLICA(.volume = VOLUME_A, .generation = 5, .md5 = MD5_A);
    ADD_REPLICA(.volume = VOLUME_B, .generation = 6, .md5 = MD5_B);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_NEW);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 6, .locations = 1, .garbage = 1);
}

/* A write or a move was in progress when the backup was taken. */
TEST(earlier_garbage_may_be_a_replica_now)
{
    SET_INDEX_RECORD(.work = "W1\ngarbage 5 larder a:1\ngarbage 5 larder b:1\n");
    ADD_REPLICA(.volume = VOLUME_A, .generation = 5, .md5 = MD5_A);
    ADD_REPLICA(.volume = VOLUME_B, .generation = 5, .md5 = MD5_A);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_NEW);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 5, .locations = 2, .garbage = 0);
}

TEST(a_moved_replica_is_listed_at_its_new_volume)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1",
                     .work = "W1\ngarbage 5 larder c:1\n");
    ADD_REPLICA(.volume = VOLUME_B, .generation = 5, .md5 = MD5_A);
    ADD_REPLICA(.volume = VOLUME_C, .generation = 5, .md5 = MD5_A);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_MOVED);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 5, .locations = 2, .garbage = 0);
    ck_assert(record_has_file(&got.record, replica_at("c:1")));
}

TEST(one_unlinked_replica_unlinks_the_key)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1");
    ADD_REPLICA(.volume = VOLUME_A, .generation = 5, .md5 = MD5_A, .unlinked = true);
    ADD_REPLICA(.volume = VOLUME_B, .generation = 5, .md5 = MD5_A);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_UNLINKED);
    EXPECT_RECORD(.state = KEY_UNLINKED, .generation = 5, .locations = 2, .garbage = 0);
}

/* Plain servers store neither the MD5 nor the unlinked state, but the index does. */
TEST(the_index_supplies_the_md5_and_the_unlinked_state)
{
    SET_INDEX_RECORD(.value = "L1 unlinked 5 larder " MD5_A " a:1,b:1");
    ADD_REPLICA(.volume = VOLUME_A, .generation = 5, .md5 = "");
    ADD_REPLICA(.volume = VOLUME_B, .generation = 5, .md5 = "");

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_SAME);
    EXPECT_RECORD(.state = KEY_UNLINKED, .generation = 5, .locations = 2, .garbage = 0);
    ck_assert_str_eq(got.record.md5, MD5_A);
}

TEST(the_md5_in_the_index_outweighs_the_majority)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1,c:1");
    ADD_REPLICA(.volume = VOLUME_A, .generation = 5, .md5 = MD5_B);
    ADD_REPLICA(.volume = VOLUME_B, .generation = 5, .md5 = MD5_B);
    ADD_REPLICA(.volume = VOLUME_C, .generation = 5, .md5 = MD5_A);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_MOVED);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 5, .locations = 1, .garbage = 2);
    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(record_has_file(&got.record, replica_at("c:1")));
}

TEST(garbage_without_a_file_is_dropped)
{
    SET_INDEX_RECORD(.work = "W1\ngarbage 5 larder a:1\n");

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_WORK);
    EXPECT_RECORD(.state = KEY_ABSENT, .locations = 0, .garbage = 0);
}

/* --- Generation 0 is used again --- */

/* A key that was completely removed starts again at generation 0. A file with a lower generation
 * than the index has may therefore be the newer object, and its time must decide. */
enum { BACKUP_MS = 1000000, BEFORE_BACKUP = BACKUP_MS - 60000, AFTER_BACKUP = BACKUP_MS + 60000 };

/* Adds two replicas of generation 0 with the content MD5_B. */
static void add_generation_0_at(uint64_t created)
{
    ADD_REPLICA(.volume = VOLUME_A, .generation = 0, .md5 = MD5_B, .created = created);
    ADD_REPLICA(.volume = VOLUME_B, .generation = 0, .md5 = MD5_B, .created = created);
}

TEST(generation_0_after_the_backup_overwrites_the_key)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1");
    backup_ms = BACKUP_MS;
    add_generation_0_at(AFTER_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_OVERWRITTEN);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 0, .locations = 2, .garbage = 0);
    ck_assert_str_eq(got.record.md5, MD5_B);
}

TEST(generation_0_is_kept_if_the_time_of_the_backup_is_unknown)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1");
    backup_ms = 0;
    add_generation_0_at(AFTER_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_OVERWRITTEN);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 0, .locations = 2, .garbage = 0);
}

TEST(generation_0_after_the_backup_ends_a_deletion)
{
    SET_INDEX_RECORD(.work = "W1\ntombstone 5\ngarbage 5 larder a:1\n");
    backup_ms = BACKUP_MS;
    add_generation_0_at(AFTER_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_NEW);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 0, .locations = 2, .garbage = 0);
    ck_assert(!got.record.has_tombstone);
}

TEST(generation_0_after_the_backup_is_not_unlinked)
{
    SET_INDEX_RECORD(.value = "L1 unlinked 0 larder " MD5_A " a:1,b:1");
    backup_ms = BACKUP_MS;
    add_generation_0_at(AFTER_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_MOVED);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 0, .locations = 2, .garbage = 0);
}

TEST(generation_0_after_the_backup_inherits_no_md5)
{
    SET_INDEX_RECORD(.value = "L1 live 0 larder " MD5_A " a:1,b:1");
    backup_ms = BACKUP_MS;
    ADD_REPLICA(.volume = VOLUME_A, .generation = 0, .md5 = "", .created = AFTER_BACKUP);
    ADD_REPLICA(.volume = VOLUME_B, .generation = 0, .md5 = "", .created = AFTER_BACKUP);

    reconcile();

    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert_str_eq(got.record.md5, "");
}

/* One replica is newer than the backup, but an older replica shows that the object is the same. */
TEST(one_replica_from_before_the_backup_keeps_the_record)
{
    SET_INDEX_RECORD(.value = "L1 unlinked 0 larder " MD5_A " a:1,b:1");
    backup_ms = BACKUP_MS;
    ADD_REPLICA(.volume = VOLUME_A, .generation = 0, .md5 = "", .created = BEFORE_BACKUP);
    ADD_REPLICA(.volume = VOLUME_C, .generation = 0, .md5 = "", .created = AFTER_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_MOVED);
    EXPECT_RECORD(.state = KEY_UNLINKED, .generation = 0, .locations = 2, .garbage = 0);
    ck_assert_str_eq(got.record.md5, MD5_A);
}

TEST(generation_0_from_before_the_backup_stays_deleted)
{
    SET_INDEX_RECORD(.work = "W1\ntombstone 5\ngarbage 0 larder a:1\n");
    backup_ms = BACKUP_MS;
    add_generation_0_at(BEFORE_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_WORK);
    EXPECT_RECORD(.state = KEY_DELETED, .locations = 0, .garbage = 2);
}

TEST(a_tombstone_on_a_volume_deletes_even_a_new_generation_0)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1");
    backup_ms = BACKUP_MS;
    add_generation_0_at(AFTER_BACKUP);
    add_tombstone(VOLUME_C, /*generation=*/0);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_DELETED);
    EXPECT_RECORD(.state = KEY_DELETED, .locations = 0, .garbage = 2);
}

/* The older version is on a volume that has returned. */
TEST(a_deleted_version_beside_a_new_generation_0_is_garbage)
{
    SET_INDEX_RECORD(.work = "W1\ntombstone 5\ngarbage 5 larder c:1\n");
    backup_ms = BACKUP_MS;
    add_generation_0_at(AFTER_BACKUP);
    ADD_REPLICA(.volume = VOLUME_C, .generation = 5, .md5 = MD5_A, .created = BEFORE_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_NEW);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 0, .locations = 2, .garbage = 1);
}

/* Generations after 0 come from a clock. In the following tests, it was ahead when it gave 900. */
TEST(a_lower_generation_after_the_backup_ends_a_deletion)
{
    SET_INDEX_RECORD(.work = "W1\ntombstone 900\ngarbage 900 larder c:1\n");
    backup_ms = BACKUP_MS;
    ADD_REPLICA(.volume = VOLUME_A, .generation = 7, .md5 = MD5_B, .created = AFTER_BACKUP);
    add_tombstone(VOLUME_B, /*generation=*/3);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_NEW);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 7, .locations = 1, .garbage = 0);
    ck_assert_uint_eq(got.record.tombstone, 3);
    ck_assert(!got.may_be_old);
}

TEST(a_lower_generation_after_the_backup_overwrites_the_key)
{
    SET_INDEX_RECORD(.value = "L1 live 900 larder " MD5_A " a:1,b:1");
    backup_ms = BACKUP_MS;
    ADD_REPLICA(.volume = VOLUME_A, .generation = 7, .md5 = MD5_B, .created = AFTER_BACKUP);
    add_tombstone(VOLUME_B, /*generation=*/3);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_OVERWRITTEN);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 7, .locations = 1, .garbage = 0);
    ck_assert_uint_eq(got.record.tombstone, 3);
    ck_assert(!got.may_be_old);
}

TEST(a_lower_generation_that_may_be_an_orphan_is_reported)
{
    SET_INDEX_RECORD(.value = "L1 live 900 larder " MD5_A " a:1,b:1");
    backup_ms = BACKUP_MS;
    ADD_REPLICA(.volume = VOLUME_A, .generation = 7, .md5 = MD5_B, .created = BEFORE_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_OVERWRITTEN);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 7, .locations = 1, .garbage = 0);
    ck_assert(got.may_be_old);
}

TEST(a_file_from_before_the_backup_leaves_a_quarantined_version)
{
    SET_INDEX_RECORD(.value = "L1 live 900 larder " MD5_A " c:1");
    backup_ms = BACKUP_MS;
    add_quarantined_file(VOLUME_C, /*generation=*/900);
    ADD_REPLICA(.volume = VOLUME_A, .generation = 7, .md5 = MD5_B, .created = BEFORE_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_KEPT);
}

TEST(a_file_from_after_the_backup_replaces_a_quarantined_version)
{
    SET_INDEX_RECORD(.value = "L1 live 900 larder " MD5_A " c:1");
    backup_ms = BACKUP_MS;
    add_quarantined_file(VOLUME_C, /*generation=*/900);
    ADD_REPLICA(.volume = VOLUME_A, .generation = 7, .md5 = MD5_B, .created = AFTER_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_OVERWRITTEN);
    ck_assert_uint_eq(got.record.generation, 7);
}

TEST(a_file_from_before_the_backup_leaves_a_version_on_a_skipped_volume)
{
    SET_INDEX_RECORD(.value = "L1 live 900 larder " MD5_A " c:1");
    backup_ms = BACKUP_MS;
    unseen = "c:1";
    ADD_REPLICA(.volume = VOLUME_A, .generation = 7, .md5 = MD5_B, .created = BEFORE_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_KEPT);
}

TEST(a_file_from_after_the_backup_replaces_a_version_on_a_skipped_volume)
{
    SET_INDEX_RECORD(.value = "L1 live 900 larder " MD5_A " c:1");
    backup_ms = BACKUP_MS;
    unseen = "c:1";
    ADD_REPLICA(.volume = VOLUME_A, .generation = 7, .md5 = MD5_B, .created = AFTER_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_OVERWRITTEN);
    ck_assert_uint_eq(got.record.generation, 7);
}

TEST(a_generation_that_the_index_lists_as_garbage_stays_obsolete)
{
    SET_INDEX_RECORD(.value = "L1 live 900 larder " MD5_A " a:1,b:1",
                     .work = "W1\ngarbage 7 larder a:1\n");
    backup_ms = BACKUP_MS;
    ADD_REPLICA(.volume = VOLUME_A, .generation = 7, .md5 = MD5_B, .created = AFTER_BACKUP);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_DELETED);
    EXPECT_RECORD(.state = KEY_DELETED, .locations = 0, .garbage = 1);
}

/* --- The scan skips a volume --- */

TEST(a_key_without_files_is_kept_if_a_volume_is_skipped)
{
    unseen = "c:1";
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,b:1");

    reconcile();

    /* The object may have been moved to the skipped volume. */
    ck_assert_int_eq(got.change, RESOLVE_KEPT);
}

TEST(a_tombstone_deletes_the_key_although_a_volume_is_skipped)
{
    unseen = "c:1";
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,c:1");
    add_tombstone(VOLUME_B, /*generation=*/5);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_DELETED);
    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert_uint_ge(got.record.garbage.count, 1); /* c:1 may still have a file. */
}

TEST(a_replica_on_a_skipped_volume_stays_listed)
{
    unseen = "c:1";
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,c:1",
                     .work = "W1\ngarbage 3 larder c:1\n");
    ADD_REPLICA(.volume = VOLUME_A, .generation = 5, .md5 = MD5_A);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_WORK);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 5, .locations = 2, .garbage = 1);
}

TEST(an_overwritten_replica_on_a_skipped_volume_becomes_garbage)
{
    unseen = "c:1";
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1,c:1",
                     .work = "W1\ngarbage 3 larder c:1\n");
    ADD_REPLICA(.volume = VOLUME_A, .generation = 5, .md5 = MD5_A);
    ADD_REPLICA(.volume = VOLUME_A, .generation = 7, .md5 = MD5_B);

    reconcile();

    ck_assert_int_eq(got.change, RESOLVE_OVERWRITTEN);
    EXPECT_RECORD(.state = KEY_LIVE, .generation = 7, .locations = 1, .garbage = 3);
    ck_assert_uint_eq(got.record.garbage.list[1].generation, 5);
    ck_assert_str_eq(got.record.garbage.list[1].location, "c:1");
}

/* The index lists a write in progress as garbage, here generation 7 on "c:1". */
TEST(a_write_to_a_skipped_volume_may_be_the_object)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1",
                     .work = "W1\ngarbage 7 larder c:1\n");
    unseen = "c:1";

    reconcile();

    ck_assert(got.may_hide_newer);
    ck_assert_uint_eq(got.record.garbage.count, 0);
}

TEST(a_write_to_a_skipped_volume_is_garbage_if_a_tombstone_covers_it)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1",
                     .work = "W1\ngarbage 7 larder c:1\n");
    unseen = "c:1";
    add_tombstone(VOLUME_A, /*generation=*/7);

    reconcile();

    ck_assert(!got.may_hide_newer);
    ck_assert_uint_gt(got.record.garbage.count, 0);
}

TEST(a_write_to_a_skipped_volume_is_garbage_after_a_later_write)
{
    SET_INDEX_RECORD(.value = "L1 live 5 larder " MD5_A " a:1",
                     .work = "W1\ngarbage 7 larder c:1\n");
    unseen = "c:1";
    ADD_REPLICA(.volume = VOLUME_A, .generation = 9, .md5 = MD5_B);

    reconcile();

    ck_assert(!got.may_hide_newer);
    ck_assert_uint_gt(got.record.garbage.count, 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
