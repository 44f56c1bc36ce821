/* Tests the scratch database of a scan, which returns its entries key by key, in order. */
#include "tools/larder/recovery/scan.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/format/placement/placement.h"
#include "tests/unit/suite.h"

static char dir[64];
static char path[80];
static struct scan *scan;
static const struct location locations[] = {
    {0, "a:1"}, {1, "b:1"}, {1, "b:1/sv00"}, {2, "c:1"}, {3, "d:1"}};
enum { LOCATIONS = countof(locations) };

static void setup(void)
{
    (void)snprintf(dir, sizeof dir, "/tmp/tool-scan-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    (void)snprintf(path, sizeof path, "%s/scan", dir);
    ck_assert_int_eq(scan_open(&scan, path, locations, LOCATIONS), ST_OK);
}

static void teardown(void)
{
    struct stat there;
    scan_discard(scan);
    ck_assert_int_ne(stat(path, &there), 0);
    ck_assert_int_eq(rmdir(dir), 0);
}

static struct key make_key(const void *bytes, size_t len)
{
    struct key key;
    ck_assert_int_eq(key_from_bytes(&key, bytes, len), ST_OK);
    return key;
}

static void put(const char *text, uint64_t generation, uint32_t location)
{
    struct key key = make_key(text, strlen(text));
    const struct scan_file file = {.generation = generation, .size = 1};
    ck_assert_int_eq(scan_add(scan, SCAN_FILE, &key, location, &file), ST_OK);
}

static void mark(enum scan_kind kind, const char *text, uint64_t generation, uint32_t location)
{
    struct key key = make_key(text, strlen(text));
    const struct scan_file file = {.generation = generation};
    ck_assert_int_eq(scan_add(scan, kind, &key, location, &file), ST_OK);
}

static void expect(struct scan_reader *reader, struct scan_group *group, const char *text,
                   size_t files, size_t tombstones)
{
    ck_assert_int_eq(scan_next(reader, group), ST_OK);
    ck_assert_str_eq(group->key.bytes, text);
    ck_assert_uint_eq(group->files.count, files);
    ck_assert_uint_eq(group->tombstones.count, tombstones);
}

TEST(keys_come_in_bytewise_order_with_all_that_is_theirs)
{
    put("/b", 0, 1);
    put("/a/b", 0, 0);
    put("/a", 7, 3);
    put("/a", 0, 2);
    put("/a\x01", 0, 0);
    put("/a", 7, 1);
    mark(SCAN_TOMBSTONE, "/a", 6, 4);
    put("/\xff", 0, 0);
    mark(SCAN_TOMBSTONE, "/c", 1, 1);
    ck_assert_int_eq(scan_flush(scan), ST_OK);

    struct scan_reader *reader = scan_reader_new(scan);
    struct scan_group group = {};

    /* A key's files are ordered by generation, and then by location. */
    expect(reader, &group, "/a", 3, 1);
    ck_assert_uint_eq(group.files.items[0].generation, 0);
    ck_assert_str_eq(group.files.items[1].location, locations[1].name);
    ck_assert_str_eq(group.files.items[2].location, locations[3].name);
    ck_assert_uint_eq(group.tombstones.items[0].generation, 6);
    ck_assert_str_eq(group.tombstones.items[0].location, locations[4].name);

    expect(reader, &group, "/a\x01", 1, 0);
    expect(reader, &group, "/a/b", 1, 0);
    expect(reader, &group, "/b", 1, 0);
    expect(reader, &group, "/c", 0, 1);
    expect(reader, &group, "/\xff", 1, 0);

    ck_assert_int_eq(scan_next(reader, &group), ST_NOT_FOUND);
    scan_group_free(&group);
    scan_reader_free(reader);
}

TEST(everything_of_a_file_comes_back)
{
    struct key key = make_key("/k", 2);
    const struct scan_file file = {.generation = UINT64_MAX - 1,
                                   .size = 1ULL << 62,
                                   .expected = (1ULL << 62) + 1,
                                   .created = 1790000000123,
                                   .naming = NAMING_MKV,
                                   .has_expected = true,
                                   .unlinked = true,
                                   .md5 = "0123456789abcdef0123456789abcdef"};
    ck_assert_int_eq(scan_add(scan, SCAN_FILE, &key, 2, &file), ST_OK);
    ck_assert_int_eq(scan_flush(scan), ST_OK);

    struct scan_reader *reader = scan_reader_new(scan);
    struct scan_group group = {};
    ck_assert_int_eq(scan_lookup(reader, &key, &group), ST_OK);
    ck_assert_uint_eq(group.files.count, 1);

    const struct scan_file *back = &group.files.items[0];
    ck_assert_uint_eq(back->generation, file.generation);
    ck_assert_uint_eq(back->size, file.size);
    ck_assert_uint_eq(back->expected, file.expected);
    ck_assert_uint_eq(back->created, file.created);
    ck_assert_str_eq(back->location, locations[2].name);
    ck_assert_uint_eq(back->volume, locations[2].volume);
    ck_assert_int_eq(back->naming, file.naming);
    ck_assert(back->has_expected && back->unlinked);
    ck_assert_str_eq(back->md5, file.md5);

    scan_group_free(&group);
    scan_reader_free(reader);
}

/* Quarantined entries do not count as files, and the newest comes last. */
TEST(what_is_in_quarantine)
{
    struct scan_group group = {};
    mark(SCAN_QUARANTINED, "/q", 7, 2);
    mark(SCAN_QUARANTINED, "/q", 300, 1);
    mark(SCAN_QUARANTINED, "/q", 5, 3);
    put("/r", 9, 1);
    ck_assert_int_eq(scan_flush(scan), ST_OK);

    struct scan_reader *reader = scan_reader_new(scan);
    expect(reader, &group, "/q", 0, 0);
    ck_assert_uint_eq(group.quarantined.count, 3);
    ck_assert_uint_eq(group.quarantined.items[2].generation, 300);
    ck_assert_str_eq(group.quarantined.items[2].location, locations[1].name);

    expect(reader, &group, "/r", 1, 0);
    ck_assert_uint_eq(group.quarantined.count, 0);

    scan_reader_free(reader);
    scan_group_free(&group);
}

TEST(a_lookup_finds_just_its_key)
{
    put("/a", 0, 0);
    put("/ab", 0, 0);
    put("/a", 1, 0);
    ck_assert_int_eq(scan_flush(scan), ST_OK);

    struct scan_reader *reader = scan_reader_new(scan);
    struct scan_group group = {};
    struct key key = make_key("/a", 2);
    ck_assert_int_eq(scan_lookup(reader, &key, &group), ST_OK);
    ck_assert_uint_eq(group.files.count, 2);

    /* A key that has no entries gets an empty group. */
    key = make_key("/aa", 3);
    ck_assert_int_eq(scan_lookup(reader, &key, &group), ST_OK);
    ck_assert_uint_eq(group.files.count, 0);
    ck_assert_str_eq(group.key.bytes, "/aa");

    scan_group_free(&group);
    scan_reader_free(reader);
}

/* The keys have every length and every byte, and fill more than one batch. */
TEST(many_keys)
{
    enum { COUNT = 3000 };
    char bytes[KEY_MAX];
    for (size_t i = 0; i < COUNT; i++) {
        size_t len = 2 + i % (KEY_MAX - 1);
        memset(bytes, (int)(1 + i % 255), sizeof bytes);
        bytes[0] = '/';
        struct key key = make_key(bytes, len);
        const struct scan_file file = {.generation = i, .size = 1};
        ck_assert_int_eq(scan_add(scan, SCAN_FILE, &key, 2, &file), ST_OK);
    }
    ck_assert_int_eq(scan_flush(scan), ST_OK);

    struct scan_reader *reader = scan_reader_new(scan);
    struct scan_group group = {};
    struct key last = {.len = 0};
    size_t files = 0;
    while (scan_next(reader, &group) == ST_OK) {
        ck_assert_int_lt(strcmp(last.bytes, group.key.bytes), 0);
        last = group.key;
        files += group.files.count;
    }
    ck_assert_uint_eq(files, COUNT);

    scan_group_free(&group);
    scan_reader_free(reader);
}

TEST(suspects_are_a_list_of_their_own)
{
    struct key a = make_key("/a", 2);
    struct key b = make_key("/b", 2);
    put("/c", 0, 0);
    ck_assert_int_eq(scan_add_suspect(scan, &b), ST_OK);
    ck_assert_int_eq(scan_add_suspect(scan, &a), ST_OK);
    ck_assert_int_eq(scan_add_suspect(scan, &b), ST_OK);
    ck_assert_int_eq(scan_flush(scan), ST_OK);

    /* The suspects come in order, and each comes once. */
    struct scan_reader *reader = scan_reader_new(scan);
    struct key key;
    ck_assert_int_eq(scan_next_suspect(reader, &key), ST_OK);
    ck_assert_str_eq(key.bytes, "/a");
    ck_assert_int_eq(scan_next_suspect(reader, &key), ST_OK);
    ck_assert_str_eq(key.bytes, "/b");
    ck_assert_int_eq(scan_next_suspect(reader, &key), ST_NOT_FOUND);
    scan_reader_free(reader);

    /* They do not appear among the files. */
    struct scan_group group = {};
    reader = scan_reader_new(scan);
    expect(reader, &group, "/c", 1, 0);
    scan_group_free(&group);
    scan_reader_free(reader);
}

TEST(a_second_run_at_the_same_time_is_refused)
{
    struct scan *second;
    ck_assert_int_eq(scan_open(&second, path, locations, LOCATIONS), ST_LOCKED);
    ck_assert_ptr_null(second);
    /* The refusal has not harmed the first run. */
    put("/a", 0, 0);
    ck_assert_int_eq(scan_flush(scan), ST_OK);
}

TEST(an_interrupted_run_is_begun_anew)
{
    put("/old", 0, 0);
    ck_assert_int_eq(scan_flush(scan), ST_OK);

    pid_t child = fork();
    ck_assert_int_ge(child, 0);
    char other[100];
    (void)snprintf(other, sizeof other, "%s/other", dir);
    if (child == 0) {
        struct scan *left;
        _exit(scan_open(&left, other, locations, LOCATIONS) == ST_OK
                  ? 0
                  : 1); /* It exits without closing. */
    }
    int status;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);

    /* The next run can open what the child has left, and finds it empty. */
    struct scan *again;
    ck_assert_int_eq(scan_open(&again, other, locations, LOCATIONS), ST_OK);
    struct scan_reader *reader = scan_reader_new(again);
    struct scan_group group = {};
    ck_assert_int_eq(scan_next(reader, &group), ST_NOT_FOUND);

    scan_group_free(&group);
    scan_reader_free(reader);
    scan_discard(again);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
