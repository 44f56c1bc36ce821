/*
 * Tests what `larder verify` finds for a key, given its record and the files on the volumes.
 *
 * A *record* is the index's entry for a key, and a *generation* numbers the key's versions. A
 * *tombstone* on a volume marks the generations up to its own as deleted. *Garbage* is a file that
 * the record lists for removal. Each test starts with a healthy key of generation 5, whose record
 * is in `info`, and whose two files of 10 bytes, at LOCATION_A and LOCATION_B, are in `group`.
 */
#include "tools/larder/recovery/examine.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/options/options.h"
#include "tests/unit/rows.h"
#include "tests/unit/tool/recovery_notation.h"
#include "tools/larder/api/info.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/scan.h"

#define MD5_A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define MD5_B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

enum place { LOCATION_A, LOCATION_B, LOCATION_C };
static const char *const names[] = {"a:1/sv00", "b:1/sv01", "c:1/sv02"};

static const char *unseen; /* A location that the scan skips, or NULL. */
static struct info info;
static struct scan_group group;
static struct findings findings;

static void add_file(size_t location, uint64_t generation)
{
    const struct scan_file file = {
        .generation = generation, .size = 10, .location = names[location]};
    scan_list_add(&group.files, &file);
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
    setup_key("/key", /*generation=*/5);
}

static void teardown(void)
{
    free(findings.list);
    scan_group_free(&group);
    info_free(&info);
}

static void add_tombstone(size_t location, uint64_t generation)
{
    const struct scan_file tombstone = {.generation = generation, .location = names[location]};
    scan_list_add(&group.tombstones, &tombstone);
}

/* Compares the record, which may be NULL, with `group`. The result is in `findings`. */
static void examine(const struct record *record)
{
    const struct option_list no_volumes = {.items = NULL, .count = 0};
    const struct option_list without = {.items = (char **)(void *)&unseen, .count = unseen ? 1 : 0};
    struct inventory *inventory;
    ck_assert_int_eq(inventory_new(&inventory, &no_volumes, &without), ST_OK);

    const struct version_records records = {.home = record};
    examine_compare(inventory, records, &group, &findings);
    inventory_free(inventory);
}

static void expect_one_finding(enum problem problem, const char *location)
{
    ck_assert_uint_eq(findings.count, 1);
    ck_assert_str_eq(problem_name(findings.list[0].problem), problem_name(problem));
    ck_assert_str_eq(findings.list[0].location, location);
    ck_assert(findings.list[0].detail[0] != 0);
}

TEST(a_healthy_key_has_no_findings)
{
    examine(&info.record);

    ck_assert_uint_eq(findings.count, 0);
}

TEST(an_unlinked_key_has_no_findings)
{
    info.record.state = KEY_UNLINKED;

    examine(&info.record);

    ck_assert_uint_eq(findings.count, 0);
}

TEST(a_missing_replica_is_reported)
{
    group.files.count = 1; /* The file at LOCATION_B is not found. */

    examine(&info.record);

    expect_one_finding(PROBLEM_MISSING, names[LOCATION_B]);
}

TEST(an_older_version_does_not_count_as_the_replica)
{
    group.files.items[LOCATION_B].generation = 4;

    examine(&info.record);

    ck_assert_uint_eq(findings.count, 2); /* The replica is missing, and the old file is extra. */
}

TEST(a_file_that_the_record_lacks_is_extra)
{
    add_file(LOCATION_C, /*generation=*/5);

    examine(&info.record);

    expect_one_finding(PROBLEM_EXTRA, names[LOCATION_C]);
}

TEST(an_old_version_is_extra)
{
    add_file(LOCATION_B, /*generation=*/3);

    examine(&info.record);

    expect_one_finding(PROBLEM_EXTRA, names[LOCATION_B]);
    ck_assert_uint_eq(findings.list[0].generation, 3);
}

TEST(an_old_version_that_is_garbage_is_not_reported)
{
    add_file(LOCATION_B, /*generation=*/3);
    record_add_garbage(&info.record, /*generation=*/3, NAMING_LARDER,
                       replica_at(names[LOCATION_B]));

    examine(&info.record);

    ck_assert_uint_eq(findings.count, 0);
}

TEST(without_a_record_every_file_is_extra)
{
    examine(/*record=*/NULL);

    ck_assert_uint_eq(findings.count, 2);
    ck_assert_int_eq(findings.list[0].problem, PROBLEM_EXTRA);
}

/* Until a PUT is committed, its record lists the new files as garbage. */
TEST(a_put_in_progress_is_no_problem)
{
    info.record.state = KEY_PENDING;
    info.record.location_count = 0;
    for (size_t i = 0; i < 2; i++)
        record_add_garbage(&info.record, /*generation=*/5, NAMING_LARDER, replica_at(names[i]));

    examine(&info.record);

    ck_assert_uint_eq(findings.count, 0);
    info.record.location_count = 2; /* teardown() needs this. */
}

/* Gives the file an attribute that states the size that it should have. */
static void set_size_attribute(struct scan_file *file, uint64_t size)
{
    file->has_expected = true;
    file->expected = size;
}

TEST(without_size_attributes_a_shorter_replica_is_reported)
{
    group.files.items[LOCATION_B].size = 9;

    examine(&info.record);

    expect_one_finding(PROBLEM_SIZE, names[LOCATION_B]);
}

TEST(a_replica_that_differs_from_its_size_attribute_is_reported)
{
    set_size_attribute(&group.files.items[LOCATION_B], 11);

    examine(&info.record);

    expect_one_finding(PROBLEM_SIZE, names[LOCATION_B]);
}

TEST(a_replica_that_matches_its_size_attribute_is_not_reported)
{
    set_size_attribute(&group.files.items[LOCATION_B], 10);

    examine(&info.record);

    ck_assert_uint_eq(findings.count, 0);
}

TEST(an_empty_replica_beside_an_intact_one_is_reported)
{
    group.files.items[LOCATION_A].size = 0;
    set_size_attribute(&group.files.items[LOCATION_B], 10);

    examine(&info.record);

    expect_one_finding(PROBLEM_SIZE, names[LOCATION_A]);
}

TEST(a_replica_with_another_md5_is_reported)
{
    memcpy(group.files.items[LOCATION_A].md5, MD5_B, sizeof MD5_B);

    examine(&info.record);

    expect_one_finding(PROBLEM_MD5, names[LOCATION_A]);
}

TEST(a_replica_without_an_md5_is_not_reported)
{
    group.files.items[LOCATION_A].md5[0] = 0; /* A plain server reports no MD5. */

    examine(&info.record);

    ck_assert_uint_eq(findings.count, 0);
}

TEST(without_an_md5_in_the_index_equal_replicas_are_not_reported)
{
    info.record.md5[0] = 0;

    examine(&info.record);

    ck_assert_uint_eq(findings.count, 0);
}

TEST(without_an_md5_in_the_index_a_differing_replica_is_reported)
{
    info.record.md5[0] = 0;
    memcpy(group.files.items[LOCATION_B].md5, MD5_B, sizeof MD5_B);

    examine(&info.record);

    expect_one_finding(PROBLEM_MD5, names[LOCATION_B]);
}

TEST(an_under_replicated_key_is_reported)
{
    info.record.under_replicated = true;

    examine(&info.record);

    expect_one_finding(PROBLEM_UNDER_REPLICATED, "");
}

TEST(a_tombstone_that_covers_the_live_version_is_reported)
{
    add_tombstone(LOCATION_C, /*generation=*/4);
    add_tombstone(LOCATION_C, /*generation=*/5);

    examine(&info.record);

    expect_one_finding(PROBLEM_TOMBSTONE, names[LOCATION_C]);
}

TEST(a_tombstone_of_an_older_version_is_not_reported)
{
    add_tombstone(LOCATION_C, /*generation=*/4);

    examine(&info.record);

    ck_assert_uint_eq(findings.count, 0);
}

TEST(a_tombstone_of_a_deleted_key_is_not_reported)
{
    group.files.count = 0;
    info.record.state = KEY_DELETED;
    info.record.has_tombstone = true;
    info.record.tombstone = 5;
    add_tombstone(LOCATION_C, /*generation=*/5);

    examine(&info.record);

    ck_assert_uint_eq(findings.count, 0);
}

TEST(another_naming_scheme_is_ignored_if_the_file_names_are_equal)
{
    teardown();
    setup_key("/key", /*generation=*/0);
    info.record.naming = NAMING_MKV; /* A record in minikeyvalue's format has this naming. */

    examine(&info.record);

    ck_assert_uint_eq(findings.count, 0);
}

TEST(another_naming_scheme_is_reported_if_the_file_names_differ)
{
    teardown();
    setup_key("/k?k?k?", /*generation=*/0); /* For this key, the two namings differ. */
    info.record.naming = NAMING_MKV;

    examine(&info.record);

    ck_assert_uint_eq(findings.count, 4); /* Both replicas are missing, and both files are extra. */
}

TEST(an_excluded_location_has_no_findings)
{
    unseen = names[LOCATION_B];
    group.files.count = 1; /* The file at LOCATION_B is not found. */

    examine(&info.record);

    ck_assert_uint_eq(findings.count, 0);
}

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
    {.name = "a complete form", .record = "live 5 A a1 b2 c3", .files = "5 A a1 b2 c3"},
    {.name = "fragments have one name in both schemes",
     .record = "live 0 A mkv a1 b2",
     .files = "0 A a1 b2"},
    {.name = "an unsealed fragment",
     .record = "live 5 A a1 b2 c3",
     .files = "5 A a1 b2, 5 A c3 unsealed",
     .findings = "missing c:1; report, missing c3"},
    {.name = "a fragment of another object",
     .record = "live 5 A a1 b2 c3",
     .files = "5 A a1 b2, 5 B c3",
     .findings = "md5 c:1; report, corrupt c3"},
    {.name = "a truncated bare fragment",
     .record = "live 5 A a1 b2",
     .files = "5 A a1, 5 b2 size=4",
     .findings = "size b:1; unreadable; lacks 2; lacks 3; report, corrupt b2"},
    {.name = "another fragment at the location",
     .record = "live 5 A a1 b2",
     .files = "5 A a1 b3",
     .findings = "missing b:1; extra b:1; unreadable; lacks 2; report, missing b2"},
    {.name = "useless extra fragments",
     .record = "live 5 A a1",
     .files = "5 A a1, 5 B b2, 4 A c3",
     .findings = "few ; extra b:1; extra c:1; unreadable; lacks 2; lacks 3;"},
    {.name = "an index without a manifest",
     .record = "live 5 a1 b2, missing a1 b2",
     .files = "5 a1 b2",
     .findings = "missing a:1; missing b:1; unreadable; lacks 3;"},
    {.name = "a replica has returned",
     .record = "live 5 A a, missing a",
     .files = "5 A a",
     .findings = "report"},
    {.name = "a skipped replica stays missing",
     .record = "live 5 A a d, missing d",
     .files = "5 A a"},
    {.name = "an empty object without attributes", .record = "live 5 E a", .files = "5 a size=0"},
    {.name = "a marker without an MD5",
     .record = "live 5 null-marker a",
     .files = "5 null-marker a"},
    {.name = "an empty file without proof",
     .record = "live 5 a",
     .files = "5 a size=0",
     .findings = "size a:1; unreadable; report, corrupt a"},
    {.name = "the odd replica is named but not marked",
     .record = "live 5 a b c",
     .files = "5 a size=9, 5 b c",
     .findings = "size a:1;"},
    {.name = "garbage explains only its own file",
     .record = "live 5 A a, garbage 3 b",
     .files = "5 A a, 4 B b, 3 B c",
     .findings = "extra b:1; extra c:1;"},
};

static void describe_findings(struct buf *out, const struct record *record)
{
    for (size_t i = 0; i < findings.count; i++)
        buf_addf(out, " %s %s;", problem_name(findings.list[i].problem), findings.list[i].location);
    if (findings.unreadable)
        buf_adds(out, " unreadable;");
    for (struct label label; label_set_take(&findings.lacking, &label);)
        buf_addf(out, " lacks %d;", label.number);
    if (!findings.differs_from_record)
        return;
    buf_adds(out, " report");
    describe_files(out, ", missing", record, findings.bad.missing);
    describe_files(out, ", corrupt", record, findings.bad.corrupt);
}

TEST(files_give_their_findings)
{
    const struct option_list all = {.items = (char **)(void *)volume_names,
                                    .count = countof(volume_names)};
    const struct option_list only_d = {.items = &all.items[all.count - 1], .count = 1};
    struct inventory *inventory;
    OK(inventory_new(&inventory, &all, /*without=*/&only_d));

    FOR_EACH (row, rows) {
        SCOPED_RECORD record = record_from(row->record);
        struct scan_group found = {.key = key_of("/k?k?k?")};
        add_files(&found, row->files);

        const struct version_records records = {.home = &record};
        examine_compare(inventory, records, &found, &findings);

        SCOPED_BUF text = {};
        describe_findings(&text, &record);
        const char *description = buf_text(&text);
        if (description[0] == ' ')
            description++;
        compare_row(row->name, description, row->findings);
        scan_group_free(&found);
    }

    inventory_free(inventory);
    ck_assert_uint_eq(wrong_rows, 0); /* compare_row() has printed and counted them. */
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
