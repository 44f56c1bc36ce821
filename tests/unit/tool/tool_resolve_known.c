/*
 * Tests how a restored index's record of a key is reconciled with the files and the tombstones.
 *
 * The index comes from a backup, so the volumes may have changed since. A generation is the number
 * of a version. A tombstone records that all generations up to its own are deleted. Garbage is the
 * list of files that the master will remove. An unlinked object is hidden, but kept, and a
 * quarantined file is a replica that its volume found corrupt.
 *
 * The store wants two replicas. Its volumes 0 to 2 are "a:1", "b:1" and "c:1", and `unseen` is a
 * volume that the scan skips. add_copy(volume, generation, md5) adds a replica, and add_mark(list,
 * volume, generation) a tombstone or a quarantined file. The result is in `got`. In its `change`,
 * RESOLVE_MOVED means that only the replicas differ, RESOLVE_WORK that only the pending work may
 * differ, and RESOLVE_KEPT that the index's record stays because the result is uncertain.
 */
#include "tests/unit/rows.h"
#include "tests/unit/tool/resolve_fixture.h"

static struct record known;
static uint64_t backup_ms; /* The time of the backup, or 0 if it is unknown. */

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

/* Sets the index's record from its two entries, either of which may be "". `value` is "L1 STATE
 * GENERATION NAMING MD5 VOLUMES". `work` has the pending work: after "W1", lines such as "tombstone
 * GENERATION" and "garbage GENERATION NAMING VOLUME", each of which ends with ';'. */
static void index_says(const char *value, const char *work)
{
    char text[512];
    (void)snprintf(text, sizeof text, "%s", work);
    for (char *at = text; *at; at++)
        *at = *at == ';' ? '\n' : *at;
    ck_assert_int_eq(record_decode(&known, *value ? value : NULL, strlen(value),
                                   *work ? text : NULL, strlen(text)),
                     ST_OK);
}

static void reconcile(void)
{
    resolve_key(3, 2, &known, backup_ms);
}

/* Reconciles the key, and checks the record's state, its generation, and its numbers of locations
 * and of garbage files. */
static void reconciles_to(enum resolve_change expected, enum key_state state, uint64_t generation,
                          size_t copies, size_t garbage)
{
    reconcile();
    ck_assert_int_eq(got.change, expected);
    ck_assert_int_eq(got.record.state, state);
    ck_assert_uint_eq(got.record.generation, generation);
    ck_assert_uint_eq(got.record.location_count, copies);
    ck_assert_uint_eq(got.record.garbage.count, garbage);
}

START_TEST(an_unchanged_key_stays_the_same)
{
    index_says("L1 live 5 larder " MD5_A " a:1,b:1", "");
    add_copy(0, 5, MD5_A);
    add_copy(1, 5, MD5_A);
    reconciles_to(RESOLVE_SAME, KEY_LIVE, 5, 2, 0);
}
END_TEST

/* A record in minikeyvalue's format implies its naming, which gives the same paths here. */
START_TEST(an_unchanged_record_of_minikeyvalue_stays_the_same)
{
    index_says("HASH" MD5_A "a:1,b:1", "");
    add_copy(0, 0, MD5_A);
    add_copy(1, 0, MD5_A);
    reconciles_to(RESOLVE_SAME, KEY_LIVE, 0, 2, 0);
}
END_TEST

START_TEST(a_key_that_the_index_lacks_is_new)
{
    add_copy(0, 7, MD5_A);
    add_copy(2, 7, MD5_A);
    reconciles_to(RESOLVE_NEW, KEY_LIVE, 7, 2, 0);
    ck_assert_str_eq(got.record.md5, MD5_A);
}
END_TEST

START_TEST(a_higher_generation_overwrites_the_key)
{
    index_says("L1 live 5 larder " MD5_A " a:1,b:1", "");
    add_copy(0, 5, MD5_A); /* This file has not been removed yet. */
    add_copy(1, 7, MD5_B);
    add_copy(2, 7, MD5_B);
    reconciles_to(RESOLVE_OVERWRITTEN, KEY_LIVE, 7, 2, 1);
    ck_assert_str_eq(got.record.md5, MD5_B);
}
END_TEST

START_TEST(a_key_without_files_was_deleted)
{
    index_says("L1 live 5 larder " MD5_A " a:1,b:1", "");
    reconciles_to(RESOLVE_DELETED, KEY_ABSENT, 0, 0, 0);
    ck_assert(!got.record.has_tombstone);
}
END_TEST

static const struct last_copies_row {
    const char *name;
    uint64_t quarantined; /* A generation. The index has generation 5. */
    bool is_in_index;
    enum resolve_change change;
} last_copies_rows[] = {
    {"the index's version", 5, true, RESOLVE_KEPT},
    {"a newer version", 7, true, RESOLVE_KEPT},
    {"a key that the index lacks", 7, false, RESOLVE_SAME},
};

/* The key's last replicas were quarantined, which is not a deletion. */
START_TEST(quarantined_last_replicas_are_reported)
{
    const struct last_copies_row *row = &last_copies_rows[_i];
    if (row->is_in_index)
        index_says("L1 live 5 larder " MD5_A " a:1,b:1", "");
    add_mark(&group.quarantined, 0, 2);
    add_mark(&group.quarantined, 1, row->quarantined);

    reconcile();
    ck_row(got.quarantined);
    ck_row(got.change == row->change);
}
END_TEST

static const struct quarantine_row {
    const char *name;
    uint64_t quarantined, tombstone, replica; /* Generations, or 0 if there is no such file. */
    enum resolve_change change;
} quarantine_rows[] = {
    {"a tombstone proves a deletion", 5, .tombstone = 5, .change = RESOLVE_DELETED},
    {"the quarantined version is older", 4, .change = RESOLVE_DELETED},
    {"another replica exists", 5, .replica = 5, .change = RESOLVE_MOVED},
    {"a newer version exists", 5, .replica = 6, .change = RESOLVE_OVERWRITTEN},
};

START_TEST(other_evidence_outweighs_a_quarantined_file)
{
    const struct quarantine_row *row = &quarantine_rows[_i];
    index_says("L1 live 5 larder " MD5_A " a:1,b:1", "");
    add_mark(&group.quarantined, 1, row->quarantined);
    if (row->tombstone)
        add_mark(&group.tombstones, 1, row->tombstone);
    if (row->replica)
        add_copy(0, row->replica, MD5_A);

    reconcile();
    ck_row(!got.quarantined);
    ck_row(got.change == row->change);
}
END_TEST

/* A volume that was offline still has its replica, and another volume has the tombstone. */
START_TEST(a_tombstone_makes_a_remaining_replica_garbage)
{
    index_says("L1 live 5 larder " MD5_A " a:1,b:1", "");
    add_copy(0, 5, MD5_A);
    add_mark(&group.tombstones, 1, 5);
    reconciles_to(RESOLVE_DELETED, KEY_DELETED, 0, 0, 1);
    ck_assert_uint_eq(got.record.tombstone, 5);
    ck_assert_uint_eq(got.record.holder_count, 1);
}
END_TEST

/* The index knows that this version was replaced. */
START_TEST(an_older_version_does_not_come_back)
{
    index_says("L1 live 5 larder " MD5_A " a:1,b:1", "W1;garbage 3 larder a:1;");
    add_copy(0, 3, MD5_B);
    reconciles_to(RESOLVE_DELETED, KEY_DELETED, 0, 0, 1);
    ck_assert_uint_eq(got.record.tombstone, 5);
}
END_TEST

START_TEST(a_deleted_version_does_not_come_back)
{
    index_says("", "W1;tombstone 5;garbage 5 larder a:1;");
    add_copy(0, 5, MD5_A);
    reconciles_to(RESOLVE_WORK, KEY_DELETED, 0, 0, 1);
    record_free(&got.record);
    add_copy(1, 6, MD5_B); /* A newer version does count. */
    reconciles_to(RESOLVE_NEW, KEY_LIVE, 6, 1, 1);
}
END_TEST

/* A write or a move was in progress when the backup was taken. */
START_TEST(earlier_garbage_may_be_a_replica_now)
{
    index_says("", "W1;garbage 5 larder a:1;garbage 5 larder b:1;");
    add_copy(0, 5, MD5_A);
    add_copy(1, 5, MD5_A);
    reconciles_to(RESOLVE_NEW, KEY_LIVE, 5, 2, 0);
}
END_TEST

START_TEST(a_moved_replica_is_listed_at_its_new_volume)
{
    index_says("L1 live 5 larder " MD5_A " a:1,b:1", "W1;garbage 5 larder c:1;");
    add_copy(1, 5, MD5_A);
    add_copy(2, 5, MD5_A);
    reconciles_to(RESOLVE_MOVED, KEY_LIVE, 5, 2, 0);
    ck_assert(record_has_file(&got.record, replica_at("c:1")));
}
END_TEST

START_TEST(one_unlinked_replica_unlinks_the_key)
{
    index_says("L1 live 5 larder " MD5_A " a:1,b:1", "");
    add_copy(0, 5, MD5_A)->unlinked = true;
    add_copy(1, 5, MD5_A);
    reconciles_to(RESOLVE_UNLINKED, KEY_UNLINKED, 5, 2, 0);
}
END_TEST

/* Plain servers store neither the MD5 nor the unlinked state, but the index does. */
START_TEST(the_index_knows_what_files_do_not_tell)
{
    index_says("L1 unlinked 5 larder " MD5_A " a:1,b:1", "");
    add_copy(0, 5, "");
    add_copy(1, 5, "");
    reconciles_to(RESOLVE_SAME, KEY_UNLINKED, 5, 2, 0);
    ck_assert_str_eq(got.record.md5, MD5_A);
}
END_TEST

START_TEST(the_md5_in_the_index_outweighs_the_majority)
{
    index_says("L1 live 5 larder " MD5_A " a:1,b:1,c:1", "");
    add_copy(0, 5, MD5_B);
    add_copy(1, 5, MD5_B);
    add_copy(2, 5, MD5_A);
    reconciles_to(RESOLVE_MOVED, KEY_LIVE, 5, 1, 2);
    ck_assert_str_eq(got.record.md5, MD5_A);
    ck_assert(record_has_file(&got.record, replica_at("c:1")));
}
END_TEST

START_TEST(garbage_without_a_file_is_dropped)
{
    index_says("", "W1;garbage 5 larder a:1;");
    reconciles_to(RESOLVE_WORK, KEY_ABSENT, 0, 0, 0);
}
END_TEST

/* --- Generation 0 is used again --- */

/* A key that was completely removed starts again at generation 0. A file with a lower generation
 * than the index has may therefore be the newer object, and its time must decide. */
enum { BACKUP_MS = 1000000, BEFORE = BACKUP_MS - 60000, AFTER = BACKUP_MS + 60000 };

static void add_generation_0_at(uint64_t created)
{
    backup_ms = BACKUP_MS;
    add_copy(0, 0, MD5_B)->created = created;
    add_copy(1, 0, MD5_B)->created = created;
}

START_TEST(generation_0_after_the_backup_overwrites_the_key)
{
    index_says("L1 live 5 larder " MD5_A " a:1,b:1", "");
    add_generation_0_at(AFTER);
    reconciles_to(RESOLVE_OVERWRITTEN, KEY_LIVE, 0, 2, 0);
    ck_assert_str_eq(got.record.md5, MD5_B);
    record_free(&got.record);
    backup_ms = 0; /* If the backup's time is unknown, the index is believed. */
    reconciles_to(RESOLVE_DELETED, KEY_DELETED, 0, 0, 2);
}
END_TEST

START_TEST(generation_0_after_the_backup_ends_a_deletion)
{
    index_says("", "W1;tombstone 5;garbage 5 larder a:1;");
    add_generation_0_at(AFTER);
    reconciles_to(RESOLVE_NEW, KEY_LIVE, 0, 2, 0);
    ck_assert(!got.record.has_tombstone);
}
END_TEST

START_TEST(generation_0_after_the_backup_is_not_unlinked)
{
    index_says("L1 unlinked 0 larder " MD5_A " a:1,b:1", "");
    add_generation_0_at(AFTER);
    reconciles_to(RESOLVE_MOVED, KEY_LIVE, 0, 2, 0);
}
END_TEST

START_TEST(generation_0_after_the_backup_inherits_no_md5)
{
    index_says("L1 live 0 larder " MD5_A " a:1,b:1", "");
    add_generation_0_at(AFTER);
    group.files.items[0].md5[0] = group.files.items[1].md5[0] = 0;
    reconcile();
    ck_assert_int_eq(got.record.state, KEY_LIVE);
    ck_assert_str_eq(got.record.md5, "");
}
END_TEST

/* One replica is newer than the backup, but an older replica shows that the object is the same. */
START_TEST(one_replica_from_before_the_backup_keeps_the_record)
{
    index_says("L1 unlinked 0 larder " MD5_A " a:1,b:1", "");
    backup_ms = BACKUP_MS;
    add_copy(0, 0, "")->created = BEFORE;
    add_copy(2, 0, "")->created = AFTER;
    reconciles_to(RESOLVE_MOVED, KEY_UNLINKED, 0, 2, 0);
    ck_assert_str_eq(got.record.md5, MD5_A);
}
END_TEST

START_TEST(generation_0_from_before_the_backup_stays_deleted)
{
    index_says("", "W1;tombstone 5;garbage 0 larder a:1;");
    add_generation_0_at(BEFORE);
    reconciles_to(RESOLVE_WORK, KEY_DELETED, 0, 0, 2);
}
END_TEST

START_TEST(a_tombstone_on_a_volume_counts_always)
{
    index_says("L1 live 5 larder " MD5_A " a:1,b:1", "");
    add_generation_0_at(AFTER);
    add_mark(&group.tombstones, 2, 0);
    reconciles_to(RESOLVE_DELETED, KEY_DELETED, 0, 0, 2);
}
END_TEST

/* The older version is on a volume that has returned. */
START_TEST(a_deleted_version_beside_a_new_generation_0_is_garbage)
{
    index_says("", "W1;tombstone 5;garbage 5 larder c:1;");
    add_generation_0_at(AFTER);
    add_copy(2, 5, MD5_A)->created = BEFORE;
    reconciles_to(RESOLVE_NEW, KEY_LIVE, 0, 2, 1);
}
END_TEST

/* Generations after 0 come from a clock, which was ahead when it gave 900. The cases: the index has
 * that generation as deleted, or as live. */
START_TEST(a_lower_generation_after_the_backup_wins)
{
    index_says(_i ? "L1 live 900 larder " MD5_A " a:1,b:1" : "",
               _i ? "" : "W1;tombstone 900;garbage 900 larder c:1;");
    backup_ms = BACKUP_MS;
    add_copy(0, 7, MD5_B)->created = AFTER;
    add_mark(&group.tombstones, 1, 3);
    reconciles_to(_i ? RESOLVE_OVERWRITTEN : RESOLVE_NEW, KEY_LIVE, 7, 1, 0);
    ck_assert_uint_eq(got.record.tombstone, 3);
    ck_assert(!got.may_be_old);
}
END_TEST

START_TEST(a_lower_generation_that_may_be_an_orphan_is_reported)
{
    index_says("L1 live 900 larder " MD5_A " a:1,b:1", "");
    backup_ms = BACKUP_MS;
    add_copy(0, 7, MD5_B)->created = BEFORE;
    reconciles_to(RESOLVE_OVERWRITTEN, KEY_LIVE, 7, 1, 0);
    ck_assert(got.may_be_old);
}
END_TEST

/* The cases: the version is in quarantine, or its volume was excluded. */
START_TEST(only_a_newer_file_displaces_a_version_in_doubt)
{
    index_says("L1 live 900 larder " MD5_A " c:1", "");
    backup_ms = BACKUP_MS;
    if (_i)
        unseen = "c:1";
    else
        add_mark(&group.quarantined, 2, 900);

    /* A file from before the backup leaves the record alone. */
    add_copy(0, 7, MD5_B)->created = BEFORE;
    reconcile();
    ck_assert_int_eq(got.change, RESOLVE_KEPT);
    record_free(&got.record);

    /* A file from after the backup replaces the version, although its generation is lower. */
    group.files.items[0].created = AFTER;
    reconcile();
    ck_assert_int_eq(got.change, RESOLVE_OVERWRITTEN);
    ck_assert_uint_eq(got.record.generation, 7);
}
END_TEST

START_TEST(a_generation_that_the_index_lists_as_garbage_stays_obsolete)
{
    index_says("L1 live 900 larder " MD5_A " a:1,b:1", "W1;garbage 7 larder a:1;");
    backup_ms = BACKUP_MS;
    add_copy(0, 7, MD5_B)->created = AFTER;
    reconciles_to(RESOLVE_DELETED, KEY_DELETED, 0, 0, 1);
}
END_TEST

/* --- A volume was left out --- */

START_TEST(a_key_without_files_is_kept_if_a_volume_is_skipped)
{
    unseen = "c:1";
    index_says("L1 live 5 larder " MD5_A " a:1,b:1", "");
    reconcile(); /* The object may have been moved to that volume. */
    ck_assert_int_eq(got.change, RESOLVE_KEPT);
}
END_TEST

START_TEST(a_tombstone_leaves_no_doubt)
{
    unseen = "c:1";
    index_says("L1 live 5 larder " MD5_A " a:1,c:1", "");
    add_mark(&group.tombstones, 1, 5);
    reconcile();
    ck_assert_int_eq(got.change, RESOLVE_DELETED);
    ck_assert_int_eq(got.record.state, KEY_DELETED);
    ck_assert_uint_ge(got.record.garbage.count, 1); /* c:1 may still have a file. */
}
END_TEST

START_TEST(a_replica_on_a_skipped_volume_stays_listed)
{
    unseen = "c:1";
    index_says("L1 live 5 larder " MD5_A " a:1,c:1", "W1;garbage 3 larder c:1;");
    add_copy(0, 5, MD5_A);
    reconciles_to(RESOLVE_WORK, KEY_LIVE, 5, 2, 1);
    record_free(&got.record);
    /* An unseen replica of an older version does not count. */
    add_copy(0, 7, MD5_B);
    reconciles_to(RESOLVE_OVERWRITTEN, KEY_LIVE, 7, 1, 3); /* It becomes garbage too. */
    ck_assert_uint_eq(got.record.garbage.list[1].generation, 5);
    ck_assert_str_eq(got.record.garbage.list[1].location, "c:1");
}
END_TEST

/* The index lists a write in progress as garbage, here generation 7 on "c:1". The cases: nothing
 * contradicts the write, a tombstone covers it, or a later write has replaced it. */
START_TEST(a_write_to_a_skipped_volume_may_be_the_object)
{
    index_says("L1 live 5 larder " MD5_A " a:1", "W1;garbage 7 larder c:1;");
    unseen = "c:1";
    if (_i == 1)
        add_mark(&group.tombstones, 0, 7);
    if (_i == 2)
        add_copy(0, 9, MD5_B);
    reconcile();
    ck_assert_int_eq(got.may_hide_newer, _i == 0);
    ck_assert_int_eq(got.record.garbage.count == 0, _i == 0);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {an_unchanged_key_stays_the_same,
                                  an_unchanged_record_of_minikeyvalue_stays_the_same,
                                  a_key_that_the_index_lacks_is_new,
                                  a_higher_generation_overwrites_the_key,
                                  a_key_without_files_was_deleted,
                                  a_tombstone_makes_a_remaining_replica_garbage,
                                  an_older_version_does_not_come_back,
                                  a_deleted_version_does_not_come_back,
                                  earlier_garbage_may_be_a_replica_now,
                                  a_moved_replica_is_listed_at_its_new_volume,
                                  one_unlinked_replica_unlinks_the_key,
                                  the_index_knows_what_files_do_not_tell,
                                  the_md5_in_the_index_outweighs_the_majority,
                                  garbage_without_a_file_is_dropped,
                                  generation_0_after_the_backup_overwrites_the_key,
                                  generation_0_after_the_backup_ends_a_deletion,
                                  generation_0_after_the_backup_is_not_unlinked,
                                  generation_0_after_the_backup_inherits_no_md5,
                                  one_replica_from_before_the_backup_keeps_the_record,
                                  generation_0_from_before_the_backup_stays_deleted,
                                  a_tombstone_on_a_volume_counts_always,
                                  a_deleted_version_beside_a_new_generation_0_is_garbage,
                                  a_generation_that_the_index_lists_as_garbage_stays_obsolete,
                                  a_lower_generation_that_may_be_an_orphan_is_reported,
                                  a_key_without_files_is_kept_if_a_volume_is_skipped,
                                  a_tombstone_leaves_no_doubt,
                                  a_replica_on_a_skipped_volume_stays_listed,
                                  NULL};
    Suite *suite = suite_create("tool/reconcile");
    TCase *tcase = suite_case(suite, "reconcile", tests);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, quarantined_last_replicas_are_reported, 0,
                        ROW_COUNT(last_copies_rows));
    tcase_add_loop_test(tcase, other_evidence_outweighs_a_quarantined_file, 0,
                        ROW_COUNT(quarantine_rows));
    tcase_add_loop_test(tcase, a_lower_generation_after_the_backup_wins, 0, 2);
    tcase_add_loop_test(tcase, only_a_newer_file_displaces_a_version_in_doubt, 0, 2);
    tcase_add_loop_test(tcase, a_write_to_a_skipped_volume_may_be_the_object, 0, 3);
    return suite_run(suite);
}
