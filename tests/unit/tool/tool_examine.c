/*
 * Tests what `larder verify` finds for a key, given its record and the files on the volumes.
 *
 * A *record* is the index's entry for a key, and a *generation* numbers the key's versions. A
 * *tombstone* on a volume marks the generations up to its own as deleted. *Garbage* is a file that
 * the record lists for removal. Each test starts with a healthy key of generation 5, whose record
 * is in `info`, and whose two files of 10 bytes are in `group`.
 */
#include "tools/larder/recovery/examine.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/options/options.h"
#include "tests/unit/tool/recovery_notation.h"
#include "tools/larder/api/info.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/scan.h"

#define MD5_A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define MD5_B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

static const char *const names[] = {"a:1/sv00", "b:1/sv01", "c:1/sv02"};

static const char *unseen; /* A location that was left out, or NULL. */
static struct info info;
static struct scan_group group;
static struct findings findings;

static void add_file(size_t location, uint64_t generation)
{
    const struct scan_file file = {
        .generation = generation, .size = 10, .location = names[location]};
    ck_assert_int_eq(scan_list_add(&group.files, &file), ST_OK);
}

/* Sets up a healthy live key with replicas at the first two locations. */
static void setup_key(const char *key, uint64_t generation)
{
    info_init(&info);
    memset(&group, 0, sizeof group);
    memset(&findings, 0, sizeof findings);
    unseen = NULL;
    ck_assert_int_eq(key_from_bytes(&info.key, key, strlen(key)), ST_OK);
    group.key = info.key;
    info.record.state = KEY_LIVE;
    info.record.generation = generation;
    memcpy(info.record.md5, MD5_A, sizeof MD5_A);
    for (size_t i = 0; i < 2; i++) {
        ck_assert_int_eq(record_add_file(&info.record, replica_at(names[i])), ST_OK);
        add_file(i, generation);
        memcpy(group.files.items[i].md5, MD5_A, sizeof MD5_A);
    }
}

static void setup(void)
{
    setup_key("/key", 5);
}

static void teardown(void)
{
    free(findings.list);
    scan_group_free(&group);
    info_free(&info);
}

static void add_tombstone(uint64_t generation)
{
    const struct scan_file tombstone = {.generation = generation, .location = names[2]};
    ck_assert_int_eq(scan_list_add(&group.tombstones, &tombstone), ST_OK);
}

static void compare_as(const struct info *record)
{
    const struct option_list nothing = {NULL, 0};
    const struct option_list without = {(char **)(void *)&unseen, unseen != NULL};
    struct inventory *inventory;
    ck_assert_int_eq(inventory_new(&inventory, &nothing, &without), ST_OK);
    const struct version_records records = {record ? &record->record : NULL, NULL};
    ck_assert_int_eq(examine_compare(inventory, records, &group, &findings), ST_OK);
    inventory_free(inventory);
}

/* Compares the record with the files, and expects exactly this one finding. */
static void expect(enum problem problem, const char *location)
{
    compare_as(&info);
    ck_assert_uint_eq(findings.count, 1);
    ck_assert_str_eq(problem_name(findings.list[0].problem), problem_name(problem));
    ck_assert_str_eq(findings.list[0].location, location);
    ck_assert(findings.list[0].detail[0] != 0);
}

static void expect_nothing(void)
{
    compare_as(&info);
    ck_assert_uint_eq(findings.count, 0);
}

START_TEST(a_healthy_key_has_no_findings)
{
    expect_nothing();
    info.record.state = KEY_UNLINKED;
    expect_nothing();
}
END_TEST

START_TEST(a_missing_replica_is_reported)
{
    group.files.count = 1;
    expect(PROBLEM_MISSING, names[1]);
}
END_TEST

START_TEST(another_version_in_its_place_does_not_help)
{
    group.files.items[1].generation = 4;
    compare_as(&info);
    ck_assert_uint_eq(findings.count, 2); /* The replica is missing, and the old file is extra. */
}
END_TEST

START_TEST(a_file_that_the_record_lacks_is_extra)
{
    add_file(2, 5);
    expect(PROBLEM_EXTRA, names[2]);
}
END_TEST

START_TEST(an_old_version_is_extra_unless_it_is_to_be_removed)
{
    add_file(1, 3);
    expect(PROBLEM_EXTRA, names[1]);
    ck_assert_uint_eq(findings.list[0].generation, 3);
    ck_assert_int_eq(record_add_garbage(&info.record, 3, NAMING_LARDER, replica_at(names[1])),
                     ST_OK);
    expect_nothing();
}
END_TEST

START_TEST(without_a_record_every_file_is_extra)
{
    compare_as(NULL);
    ck_assert_uint_eq(findings.count, 2);
    ck_assert_int_eq(findings.list[0].problem, PROBLEM_EXTRA);
}
END_TEST

/* Until a PUT is committed, its record lists the new files as garbage. */
START_TEST(a_put_in_progress_is_no_problem)
{
    info.record.state = KEY_PENDING;
    info.record.location_count = 0;
    for (size_t i = 0; i < 2; i++)
        ck_assert_int_eq(record_add_garbage(&info.record, 5, NAMING_LARDER, replica_at(names[i])),
                         ST_OK);
    expect_nothing();
    info.record.location_count = 2; /* teardown() needs this. */
}
END_TEST

/* A file's `expected` is the size in its attributes. Without that, the replicas are compared with
 * each other. */
START_TEST(a_replica_of_the_wrong_size_is_reported)
{
    group.files.items[1].size = 9;
    expect(PROBLEM_SIZE, names[1]);
    group.files.items[1].size = 10;
    group.files.items[1].has_expected = true;
    group.files.items[1].expected = 11;
    expect(PROBLEM_SIZE, names[1]);
    group.files.items[1].expected = 10;
    expect_nothing();
    group.files.items[0].size = 0;
    expect(PROBLEM_SIZE, names[0]);
}
END_TEST

START_TEST(a_replica_with_another_md5_is_reported)
{
    memcpy(group.files.items[0].md5, MD5_B, sizeof MD5_B);
    expect(PROBLEM_MD5, names[0]);
    group.files.items[0].md5[0] = 0; /* A plain server reports no MD5. */
    expect_nothing();
}
END_TEST

START_TEST(without_an_md5_in_the_index_copies_are_compared)
{
    info.record.md5[0] = 0;
    expect_nothing();
    memcpy(group.files.items[1].md5, MD5_B, sizeof MD5_B);
    expect(PROBLEM_MD5, names[1]);
}
END_TEST

START_TEST(an_under_replicated_key_is_reported)
{
    info.record.under_replicated = true;
    expect(PROBLEM_UNDER_REPLICATED, "");
}
END_TEST

START_TEST(a_tombstone_that_covers_the_live_version_is_reported)
{
    add_tombstone(4);
    expect_nothing();
    add_tombstone(5);
    expect(PROBLEM_TOMBSTONE, names[2]);
}
END_TEST

START_TEST(a_tombstone_of_a_deleted_key_is_as_it_should_be)
{
    group.files.count = 0;
    info.record.state = KEY_DELETED;
    info.record.has_tombstone = true;
    info.record.tombstone = 5;
    add_tombstone(5);
    expect_nothing();
}
END_TEST

START_TEST(the_naming_scheme_matters_only_if_the_file_names_differ)
{
    teardown();
    setup_key("/key", 0);
    info.record.naming = NAMING_MKV; /* A record in minikeyvalue's format has this naming. */
    expect_nothing();
    teardown();
    setup_key("/k?k?k?", 0); /* For this key, the two namings differ. */
    info.record.naming = NAMING_MKV;
    compare_as(&info);
    ck_assert_uint_eq(findings.count, 4); /* Both replicas are missing, and both files are extra. */
}
END_TEST

START_TEST(an_excluded_location_has_no_findings)
{
    unseen = names[1];
    group.files.count = 1;
    expect_nothing();
}
END_TEST

/* The texts are in the notation of recovery_notation.h. A number is a generation. A and B are two
 * contents, E is the empty one, and a file without any of them has no attributes. "a" is a replica
 * on the volume a:1, and "a2" is fragment 2 of the code 2+1 there. The volume d:1 is excluded.
 *
 * In the findings, "few" means under-replicated, and "lacks N" names a fragment that would help an
 * unreadable object. "report" means that the record must be corrected, and is followed by the files
 * that it should mark as bad. */
static const struct row {
    const char *name, *record, *files, *findings;
} rows[] = {
    {"a complete form", .record = "live 5 A a1 b2 c3", .files = "5 A a1 b2 c3"},
    {"fragments have one name in both schemes", .record = "live 0 A mkv a1 b2",
     .files = "0 A a1 b2"},
    {"an unsealed fragment", .record = "live 5 A a1 b2 c3", .files = "5 A a1 b2, 5 A c3 unsealed",
     .findings = "missing c:1; report, missing c3"},
    {"a fragment of another object", .record = "live 5 A a1 b2 c3", .files = "5 A a1 b2, 5 B c3",
     .findings = "md5 c:1; report, corrupt c3"},
    {"a truncated bare fragment", .record = "live 5 A a1 b2", .files = "5 A a1, 5 b2 size=4",
     .findings = "size b:1; unreadable; lacks 2; lacks 3; report, corrupt b2"},
    {"another fragment at the location", .record = "live 5 A a1 b2", .files = "5 A a1 b3",
     .findings = "missing b:1; extra b:1; unreadable; lacks 2; report, missing b2"},
    {"useless extra fragments", .record = "live 5 A a1", .files = "5 A a1, 5 B b2, 4 A c3",
     .findings = "few ; extra b:1; extra c:1; unreadable; lacks 2; lacks 3;"},
    {"an index without a manifest", .record = "live 5 a1 b2, missing a1 b2", .files = "5 a1 b2",
     .findings = "missing a:1; missing b:1; unreadable; lacks 3;"},
    {"a replica has returned", .record = "live 5 A a, missing a", .files = "5 A a",
     .findings = "report"},
    {"a skipped replica stays missing", .record = "live 5 A a d, missing d", .files = "5 A a"},
    {"an empty object without attributes", .record = "live 5 E a", .files = "5 a size=0"},
    {"a marker without an MD5", .record = "live 5 null-marker a", .files = "5 null-marker a"},
    {"an empty file without proof", .record = "live 5 a", .files = "5 a size=0",
     .findings = "size a:1; unreadable; report, corrupt a"},
    {"the odd replica is named but not marked", .record = "live 5 a b c",
     .files = "5 a size=9, 5 b c", .findings = "size a:1;"},
    {"garbage explains only its own file", .record = "live 5 A a, garbage 3 b",
     .files = "5 A a, 4 B b, 3 B c", .findings = "extra b:1; extra c:1;"},
};

static void describe_findings(struct buf *out, const struct record *record)
{
    for (size_t i = 0; i < findings.count; i++)
        buf_addf(out, " %s %s;", problem_name(findings.list[i].problem), findings.list[i].location);
    buf_adds(out, findings.unreadable ? " unreadable;" : "");
    for (struct label label; label_set_take(&findings.lacking, &label);)
        buf_addf(out, " lacks %d;", label.number);
    if (!findings.differs_from_record)
        return;
    buf_adds(out, " report");
    describe_files(out, ", missing", record, findings.bad.missing);
    describe_files(out, ", corrupt", record, findings.bad.corrupt);
}

START_TEST(files_give_their_findings)
{
    const struct option_list all = {(char **)(void *)volume_names, 4}, last = {all.items + 3, 1};
    struct inventory *inventory;
    OK(inventory_new(&inventory, &all, &last));

    for (const struct row *row = rows; row < rows + COUNT(rows); row++) {
        SCOPED_BUF text = BUF_INIT;
        SCOPED_RECORD record = record_from(row->record);
        struct scan_group found = {.key = key_of("/k?k?k?")};
        add_files(&found, row->files);
        OK(examine_compare(inventory, (struct version_records){&record, NULL}, &found, &findings));
        describe_findings(&text, &record);
        compare_row(row->name, buf_text(&text) + (text.len > 0), row->findings);
        scan_group_free(&found);
    }

    inventory_free(inventory);
    ck_assert_uint_eq(wrong_rows, 0);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_healthy_key_has_no_findings,
                                  a_missing_replica_is_reported,
                                  another_version_in_its_place_does_not_help,
                                  a_file_that_the_record_lacks_is_extra,
                                  an_old_version_is_extra_unless_it_is_to_be_removed,
                                  without_a_record_every_file_is_extra,
                                  a_put_in_progress_is_no_problem,
                                  a_replica_of_the_wrong_size_is_reported,
                                  a_replica_with_another_md5_is_reported,
                                  without_an_md5_in_the_index_copies_are_compared,
                                  an_under_replicated_key_is_reported,
                                  a_tombstone_that_covers_the_live_version_is_reported,
                                  a_tombstone_of_a_deleted_key_is_as_it_should_be,
                                  the_naming_scheme_matters_only_if_the_file_names_differ,
                                  an_excluded_location_has_no_findings,
                                  files_give_their_findings,
                                  NULL};
    Suite *suite = suite_create("tool/examine");
    tcase_add_checked_fixture(suite_case(suite, "examine", tests), setup, teardown);
    return suite_run(suite);
}
