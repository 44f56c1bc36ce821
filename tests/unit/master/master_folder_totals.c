/*
 * Tests the totals of buckets and folders: what is counted where, pages, and the table's limits.
 *
 * Each test fills the empty table `totals`, and reads pages of it. A page has the total of a
 * prefix, and a row for each folder directly in it. The page is `complete` if its total is known,
 * and `listed` if every such folder has a row on some page.
 */
#include "master/repair/census/folder_totals.h"

#include <stdio.h>

#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "common/format/objects/version.h"
#include "master/index/cache/intern.h"
#include "master/s3/names.h"
#include "tests/unit/suite.h"

enum { ROWS = 3, UNSIZED = -1, GENERATION = 1 };
/* How many of a row's figures the caller may see. Those of current objects come first. */
enum { SHOW_ALL = TOTAL_FIGURES, SHOW_CURRENT_OBJECTS = TOTAL_VERSIONS };

static struct folder_totals *totals;
static struct totals_row rows[ROWS];

static void add_named(const char *key, int size, enum naming naming)
{
    const struct record_view record = {.naming = naming};
    const struct meta meta = {.stored_size = (uint64_t)size, .headers = ""};
    folder_totals_add(totals, key, strlen(key), &record, size == UNSIZED ? NULL : &meta);
}

static void add(const char *key, int size)
{
    add_named(key, size, NAMING_LARDER);
}

static struct key key_of(const char *text)
{
    struct key key;
    ck_assert_int_eq(key_from_bytes(&key, text, strlen(text)), ST_OK);
    return key;
}

static void add_noncurrent_version(const char *name, int size)
{
    struct key key = key_of(name);
    ck_assert_int_eq(version_key(&key, &key, (struct version_id){VERSION_OBJECT, GENERATION}),
                     ST_OK);
    add(key.bytes, size);
}

static void add_delete_marker(const char *name)
{
    struct key key = key_of(name);
    ck_assert_int_eq(version_key(&key, &key, (struct version_id){VERSION_MARKER, GENERATION}),
                     ST_OK);
    add_named(key.bytes, 0, NAMING_MARKER);
}

/* A sidecar is an internal object that holds later changes to the tags and lock of a version. */
static void add_sidecar(const char *name, int size)
{
    struct key key = key_of(name);
    ck_assert_int_eq(version_sidecar_key(&key, &key, GENERATION), ST_OK);
    add(key.bytes, size);
}

/* Adds an open multipart upload with one part of this size. */
static void add_upload(const char *text, int size)
{
    struct key key = key_of(text);
    struct key upload;
    ck_assert(names_upload(&upload, &key, "0123456789abcdef0123456789abcdef"));
    struct key part;
    names_part(&part, &upload, 1);
    add(part.bytes, size);
    add(upload.bytes, 0);
}

/* Reads up to ROWS folders into the global `rows`, beginning at the folder `start`. */
static struct totals_page read_page(const char *prefix, const char *start, size_t shown)
{
    struct totals_page page = {
        .prefix = prefix, .start = start, .shown = shown, .limit = ROWS, .rows = rows};
    folder_totals_read(totals, &page);
    return page;
}

static void setup(void)
{
    totals = folder_totals_new();
    ck_assert_ptr_nonnull(totals);
}

static void teardown(void)
{
    folder_totals_free(totals);
}

/* Fills the table with every kind of key in the bucket "abc", and one object outside any bucket. */
static void count_mixed_store(void)
{
    add("/abc/f/deep/x", 1);
    add("/abc/f/y", UNSIZED);
    add("/abc/z", 2);
    add(NAMES_BUCKETS "/abc", 0);   /* The marker that says that the bucket exists. */
    add(KEY_INTERNAL "c/abc", 999); /* The bucket's settings. No size of 999 may count. */
    add_noncurrent_version("/abc/old/x", 10);
    add_delete_marker("/abc/z");
    add_sidecar("/abc/z", 999);
    add_upload("/abc/new", 100);
    add("/loose", 1000);
    folder_totals_finish(totals);
}

/* The figures of "abc" in that store. */
static const uint64_t figures_of_abc[TOTAL_FIGURES] = {
    [TOTAL_OBJECTS] = 3,      [TOTAL_BYTES] = 1 + 2,      [TOTAL_UNSIZED] = 1,
    [TOTAL_VERSIONS] = 1,     [TOTAL_VERSION_BYTES] = 10, [TOTAL_PARTS] = 1,
    [TOTAL_PART_BYTES] = 100, [TOTAL_UPLOADS] = 1};

TEST(the_root_lists_the_bucket_and_also_counts_the_object_outside_it)
{
    count_mixed_store();

    struct totals_page page = read_page("/", "", SHOW_ALL);

    ck_assert(page.complete);
    ck_assert(page.listed);
    ck_assert_uint_eq(page.total[TOTAL_BYTES], figures_of_abc[TOTAL_BYTES] + 1000);
    ck_assert_uint_eq(page.count, 1);
    ck_assert_mem_eq(rows[0].figures, figures_of_abc, sizeof figures_of_abc);
}

TEST(a_bucket_lists_its_folders_including_one_with_only_noncurrent_versions)
{
    count_mixed_store();

    struct totals_page page = read_page("/abc/", "", SHOW_ALL);

    ck_assert_mem_eq(page.total, figures_of_abc, sizeof figures_of_abc);
    ck_assert_uint_eq(page.count, 2);
    ck_assert_str_eq(rows[0].prefix, "/abc/f/");
    ck_assert_uint_eq(rows[0].figures[TOTAL_OBJECTS], 2);
    ck_assert_str_eq(rows[1].prefix, "/abc/old/");
}

TEST(a_folder_is_hidden_from_a_caller_who_may_see_nothing_in_it)
{
    count_mixed_store();

    struct totals_page page = read_page("/abc/", "", SHOW_CURRENT_OBJECTS);

    ck_assert_uint_eq(page.count, 1);
    ck_assert_str_eq(rows[0].prefix, "/abc/f/");
}

TEST(a_prefix_of_a_bucket_name_matches_nothing)
{
    count_mixed_store();

    struct totals_page page = read_page("/ab/", "", SHOW_ALL);

    ck_assert(page.complete);
    ck_assert_uint_eq(page.count, 0);
    ck_assert_uint_eq(page.total[TOTAL_OBJECTS], 0);
}

TEST(pages_are_in_key_order)
{
    add(NAMES_BUCKETS "/empty", 0);
    add("/b-c/x", 1);
    add("/b/x", 1);
    add("/c/x", 1);
    add("/z/x", 1);
    folder_totals_finish(totals);

    /* The second page continues where the first has ended. */
    struct totals_page page = read_page("/", "", SHOW_ALL);
    ck_assert_str_eq(rows[0].prefix, "/b-c/");
    ck_assert_str_eq(page.next, "/empty/");
    page = read_page("/", "/empty/", SHOW_ALL);
    ck_assert_uint_eq(page.count, 2);
    ck_assert_str_eq(page.next, "");

    /* A caller who sees only current objects gets no row for the empty bucket. */
    page = read_page("/", "", SHOW_CURRENT_OBJECTS);
    ck_assert_str_eq(page.next, "/z/");
}

TEST(totals_stay_right_beyond_the_limits)
{
    char key[2 * TOTALS_PREFIX_MAX];

    /* Exceed the limits on folders per bucket, on a prefix's length, and on buckets. The table
     * holds INTERN_MAX (65,535) buckets, so the last two do not fit. */
    for (int i = 0; i < 2 * TOTALS_PER_BUCKET; i++) {
        (void)snprintf(key, sizeof key, "/a/%d/x", i);
        add(key, 1);
    }
    (void)snprintf(key, sizeof key, "/b/%0*d/x", TOTALS_PREFIX_MAX, 0);
    add(key, 1);
    for (int i = 0; i < INTERN_MAX; i++) {
        (void)snprintf(key, sizeof key, "/c%05d/x", i);
        add(key, 1);
    }
    add_noncurrent_version("/c00000/f/x", 5);
    folder_totals_finish(totals);

    /* The totals are right (`complete`), although not every folder has a row (`listed`). */
    struct totals_page page = read_page("/", "", SHOW_ALL);
    ck_assert(page.complete);
    ck_assert(!page.listed);
    ck_assert_uint_eq(page.total[TOTAL_OBJECTS], 2 * TOTALS_PER_BUCKET + 1 + INTERN_MAX);
    page = read_page("/a/", "", SHOW_ALL);
    ck_assert(page.complete);
    ck_assert(!page.listed);
    ck_assert_uint_eq(page.count, 0);
    ck_assert_uint_eq(page.total[TOTAL_OBJECTS], (uint64_t)2 * TOTALS_PER_BUCKET);
    ck_assert(!read_page("/b/", "", SHOW_ALL).listed);

    /* A bucket within the limits is still listed, and one beyond them is incomplete. */
    page = read_page("/c00000/", "", SHOW_ALL);
    ck_assert(page.listed);
    ck_assert(page.count == 1);
    ck_assert(page.total[TOTAL_VERSION_BYTES] == 5);
    ck_assert(!read_page("/c65534/", "", SHOW_ALL).complete);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
