/*
 * Which empty directories are removed, and when that is safe. A disk that is short of inodes
 * removes the empty directories of its two trees of the form aa/bb. The objects are in the tree at
 * its top, and the markers of deletions are in .larder/tombstones.
 *
 * volume_dir.h gives each test a volume without a server. `dir` is its directory, and `all` has its
 * open subvolumes. put() stores an object in the subvolume sv00, and the paths for write_file() and
 * exists() are relative to `dir`.
 */
#include <fcntl.h>

#include "tests/unit/rows.h"
#include "tests/unit/volume/volume_dir.h"
#include "volume/disk/parents.h"

enum { SV00 = 1 }; /* The number of that subvolume. */

static struct subvolume *sv00;
static int root; /* The open directory of sv00. */

static void open_sv00(void)
{
    ck_assert_int_eq(put("first", "x"), ST_OK); /* The first object creates the subvolume. */
    sv00 = subvolumes_find(all, SV00);
    enum status status;
    root = subvolume_enter(sv00, SUBVOLUME_DELETE, "test", &status);
    ck_assert_int_ge(root, 0);
}

static void close_sv00(void)
{
    (void)close(root);
}

/* Creates the directory `path` in sv00, with one file in it. */
static void make_directory_with_file(const char *path)
{
    char file[256];
    (void)snprintf(file, sizeof file, "sv00/%s/file", path);
    write_file(file, "x");
}

static void remove_file_from(const char *path)
{
    char file[256];
    (void)snprintf(file, sizeof file, "%s/file", path);
    ck_assert_int_eq(unlinkat(root, file, 0), 0);
}

/* A disk is short if fewer than 2^13 inodes are available, or fewer than both half of all and 2^21.
 * A total of 0 means that the file system has no fixed number. */
START_TEST(a_disk_is_short_of_inodes_below_either_limit)
{
    static const struct {
        const char *name;
        uint64_t available, total;
        bool is_short;
    } rows[] = {
        {"no fixed number", .available = 0, .total = 0, .is_short = false},
        {"none available", .available = 0, .total = 300, .is_short = true},
        {"a tiny disk that is almost unused", .available = 2990, .total = 3000, .is_short = true},
        {"just under half", .available = 16383, .total = 32768, .is_short = true},
        {"exactly half", .available = 16384, .total = 32768, .is_short = false},
        {"a large disk below 2^21", .available = 2000000, .total = 250000000, .is_short = true},
        {"a large disk above 2^21", .available = 3000000, .total = 250000000, .is_short = false}};

    FOR_EACH (row, rows)
        ck_row(subvolume_is_short_of_inodes(row->available, row->total) == row->is_short);
}
END_TEST

START_TEST(only_directories_in_the_two_trees_are_removed)
{
    static const struct {
        const char *name; /* The directory's path in sv00. */
        bool is_removed;
    } rows[] = {{"0a", true},
                {"0b/ff", true},
                {"0c/ff/long-", true},
                {".larder/tombstones", false},
                {".larder/tombstones/0a", true},
                {".larder/tombstones/0b/ff", true},
                {".larder/quarantine", false},
                {".larder/checksums/a", false},
                {"lost+found", false},
                {"sv01", false},
                {"abc", false},
                {"data/0a", false}};

    FOR_EACH (row, rows) {
        /* No directory is removed while it holds a file. */
        make_directory_with_file(row->name);
        ck_row(!parents_remove(sv00, root, row->name));

        remove_file_from(row->name);
        ck_row(parents_remove(sv00, root, row->name) == row->is_removed);
        bool is_gone = faccessat(root, row->name, F_OK, 0) != 0;
        ck_row(is_gone == row->is_removed);
    }
}
END_TEST

/* An operation has the directory of `open_file` open while the test tries to remove 0a/ff. */
START_TEST(an_open_directory_stays)
{
    static const struct {
        const char *name, *open_file;
        bool is_removed;
    } rows[] = {
        {"the same directory", .open_file = "0a/ff/file", .is_removed = false},
        {"a neighbour", .open_file = "0a/fe/file", .is_removed = true},
        {"a longer name with the same start", .open_file = "0a/fff/file", .is_removed = true}};

    FOR_EACH (row, rows) {
        make_directory_with_file("0a/ff");
        ck_row(!parents_remove(sv00, root, "0a/ff"));
        remove_file_from("0a/ff");
        struct parents operation;
        ck_row(parents_open(&operation, sv00, root, row->open_file, /* make */ true, "test") ==
               ST_OK);

        ck_row(parents_remove(sv00, root, "0a/ff") == row->is_removed);
        ck_row(exists("sv00/0a/ff") == !row->is_removed);

        /* Once the directory is closed, it can be removed. */
        ck_row(parents_close(&operation, /* changed */ true) == ST_OK);
        ck_row(parents_remove(sv00, root, "0a/ff"));
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_disk_is_short_of_inodes_below_either_limit,
                                  only_directories_in_the_two_trees_are_removed,
                                  an_open_directory_stays, NULL};
    Suite *suite = suite_create("volume_empty_directories");
    TCase *tcase = dir_case(suite, "empty directories", tests);
    tcase_add_checked_fixture(tcase, open_sv00, close_sv00);
    return suite_run(suite);
}
