/* The totals of buckets and folders: what is counted where, pages, and the limits of the table. */
#include "master/repair/census/folder_totals.h"

#include <stdio.h>

#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "common/format/objects/version.h"
#include "master/index/cache/intern.h"
#include "master/s3/names.h"
#include "tests/unit/suite.h"

enum { ROWS = 3, UNSIZED = -1 };

static struct folder_totals *totals;
static struct totals_row rows[ROWS];

static void add_named(const char *key, int size, enum naming naming)
{
    folder_totals_add(
        totals, key, strlen(key), &(struct record_view){.naming = naming},
        size == UNSIZED ? NULL : &(struct meta){.stored_size = (uint64_t)size, .headers = ""});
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

/* Adds a noncurrent version of a key, a delete marker, or a sidecar, which holds later changes to
 * the tags and the lock of a version. */
static void add_version(const char *text, enum version_kind kind, int size)
{
    struct key key = key_of(text);
    ck_assert_int_eq(kind == VERSION_SIDECAR
                         ? version_sidecar_key(&key, &key, 1)
                         : version_key(&key, &key, (struct version_id){kind, 1}),
                     ST_OK);
    add_named(key.bytes, size, kind == VERSION_MARKER ? NAMING_MARKER : NAMING_LARDER);
}

/* Adds an open multipart upload with one part of this size. */
static void add_upload(const char *text, int size)
{
    struct key key = key_of(text), upload, part;
    ck_assert(names_upload(&upload, &key, "0123456789abcdef0123456789abcdef"));
    names_part(&part, &upload, 1);
    add(part.bytes, size);
    add(upload.bytes, 0);
}

/* Reads up to ROWS folders into `rows`. The caller may see the first `shown` figures. TOTAL_FIGURES
 * means all, and TOTAL_VERSIONS means only those of current objects, which hides the folders that
 * have none. */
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

START_TEST(objects_versions_and_uploads_are_kept_apart)
{
    add("/abc/f/deep/x", 1);
    add("/abc/f/y", UNSIZED);
    add("/abc/z", 2);
    add(NAMES_BUCKETS "/abc", 0);   /* The marker that says that the bucket exists. */
    add(KEY_INTERNAL "c/abc", 999); /* The bucket's settings. No size of 999 may count. */
    add_version("/abc/old/x", VERSION_OBJECT, 10);
    add_version("/abc/z", VERSION_MARKER, 0);
    add_version("/abc/z", VERSION_SIDECAR, 999);
    add_upload("/abc/new", 100);
    add("/loose", 1000);
    folder_totals_finish(totals);

    /* The root lists the bucket, and its total includes the object outside any bucket. */
    const uint64_t expected[TOTAL_FIGURES] = {
        [TOTAL_OBJECTS] = 3,      [TOTAL_BYTES] = 3,          [TOTAL_UNSIZED] = 1,
        [TOTAL_VERSIONS] = 1,     [TOTAL_VERSION_BYTES] = 10, [TOTAL_PARTS] = 1,
        [TOTAL_PART_BYTES] = 100, [TOTAL_UPLOADS] = 1};
    struct totals_page page = read_page("/", "", TOTAL_FIGURES);
    ck_assert(page.complete && page.listed);
    ck_assert_uint_eq(page.total[TOTAL_BYTES], 1003);
    ck_assert_uint_eq(page.count, 1);
    ck_assert_mem_eq(rows[0].figures, expected, sizeof expected);

    /* A bucket lists its folders, including one that has only old versions. */
    page = read_page("/abc/", "", TOTAL_FIGURES);
    ck_assert_mem_eq(page.total, expected, sizeof expected);
    ck_assert_uint_eq(page.count, 2);
    ck_assert_str_eq(rows[0].prefix, "/abc/f/");
    ck_assert_uint_eq(rows[0].figures[TOTAL_OBJECTS], 2);
    ck_assert_str_eq(rows[1].prefix, "/abc/old/");
    ck_assert_uint_eq(read_page("/abc/", "", TOTAL_VERSIONS).count, 1);

    /* A prefix of the bucket's name matches nothing. */
    page = read_page("/ab/", "", TOTAL_FIGURES);
    ck_assert(page.complete && !page.count && !page.total[TOTAL_OBJECTS]);
}
END_TEST

START_TEST(pages_are_in_key_order)
{
    add(NAMES_BUCKETS "/empty", 0);
    add("/b-c/x", 1);
    add("/b/x", 1);
    add("/c/x", 1);
    add("/z/x", 1);
    folder_totals_finish(totals);

    /* The second page continues where the first has ended. */
    struct totals_page page = read_page("/", "", TOTAL_FIGURES);
    ck_assert_str_eq(rows[0].prefix, "/b-c/");
    ck_assert_str_eq(page.next, "/empty/");
    page = read_page("/", "/empty/", TOTAL_FIGURES);
    ck_assert(page.count == 2 && !page.next[0]);

    /* A caller who sees only current objects gets no row for the empty bucket. */
    page = read_page("/", "", TOTAL_VERSIONS);
    ck_assert_str_eq(page.next, "/z/");
}
END_TEST

START_TEST(totals_stay_right_beyond_the_limits)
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
    add_version("/c00000/f/x", VERSION_OBJECT, 5);
    folder_totals_finish(totals);

    /* The totals are right (`complete`), although not every folder has a row (`listed`). */
    struct totals_page page = read_page("/", "", TOTAL_FIGURES);
    ck_assert(page.complete && !page.listed);
    ck_assert_uint_eq(page.total[TOTAL_OBJECTS], 2 * TOTALS_PER_BUCKET + 1 + INTERN_MAX);
    page = read_page("/a/", "", TOTAL_FIGURES);
    ck_assert(page.complete && !page.listed && !page.count);
    ck_assert_uint_eq(page.total[TOTAL_OBJECTS], (uint64_t)2 * TOTALS_PER_BUCKET);
    ck_assert(!read_page("/b/", "", TOTAL_FIGURES).listed);

    /* A bucket within the limits is still listed, and one beyond them is incomplete. */
    page = read_page("/c00000/", "", TOTAL_FIGURES);
    ck_assert(page.listed && page.count == 1 && page.total[TOTAL_VERSION_BYTES] == 5);
    ck_assert(!read_page("/c65534/", "", TOTAL_FIGURES).complete);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("master_folder_totals");
    TCase *tcase = suite_case(suite, "totals",
                              (const TTest *const[]){objects_versions_and_uploads_are_kept_apart,
                                                     pages_are_in_key_order,
                                                     totals_stay_right_beyond_the_limits, NULL});
    tcase_add_checked_fixture(tcase, setup, teardown);
    return suite_run(suite);
}
