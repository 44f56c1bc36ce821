/* Which empty directories are removed, and when that is safe. A disk that is short of inodes
 * removes the empty directories of its two trees of the form aa/bb. The objects are in the tree at
 * its top, and the markers of deletions are in .larder/tombstones. */
#include <fcntl.h>

#include "tests/unit/volume/volume_dir.h"
#include "volume/disk/parents.h"

static struct subvolume *sub;

/* Opens sv00, which then has the empty directory `path`. On the way, it checks that the directory
 * is not removed while it holds a file. */
static int open_with(const char *path)
{
    char file[256];
    enum status st;
    ck_assert_int_eq(put("first", "x"), ST_OK);
    (void)snprintf(file, sizeof file, "sv00/%s/file", path);
    write_file(file, "x");
    sub = subvolumes_find(all, 1);
    int root = subvolume_enter(sub, SUBVOLUME_DELETE, "test", &st);
    ck_assert_int_ge(root, 0);
    ck_assert(!parents_remove(sub, root, path));
    ck_assert_int_eq(unlinkat(root, file + strlen("sv00/"), 0), 0);
    return root;
}

/* A disk is short if fewer than 2^13 inodes are available, or fewer than both half of all and 2^21.
 * A total of 0 means that the file system has no fixed number. */
START_TEST(test_when_a_disk_is_short_of_inodes)
{
    static const struct {
        uint64_t available, total;
        bool is_short;
    } cases[] = {{0, 0, false},
                 {0, 300, true},
                 {2990, 3000, true},
                 {16383, 32768, true},
                 {16384, 32768, false},
                 {2000000, 250000000, true},
                 {3000000, 250000000, false}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        ck_assert_int_eq(subvolume_is_short_of_inodes(cases[i].available, cases[i].total),
                         cases[i].is_short);
}
END_TEST

START_TEST(test_only_directories_in_the_two_trees_are_removed)
{
    static const struct {
        const char *path;
        bool is_removed;
    } cases[] = {{"0a", true},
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

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        int root = open_with(cases[i].path);
        ck_assert_int_eq(parents_remove(sub, root, cases[i].path), cases[i].is_removed);
        ck_assert_int_eq(faccessat(root, cases[i].path, F_OK, 0) != 0, cases[i].is_removed);
        (void)close(root);
    }
}
END_TEST

/* An operation has the directory of `open_file` open while the test tries to remove 0a/ff. */
START_TEST(test_an_open_directory_stays)
{
    static const struct {
        const char *open_file;
        bool is_removed;
    } cases[] = {{"0a/ff/file", false}, {"0a/fe/file", true}, {"0a/fff/file", true}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct parents p;
        int root = open_with("0a/ff");
        ck_assert_int_eq(parents_open(&p, sub, root, cases[i].open_file, true, "test"), ST_OK);
        ck_assert_int_eq(parents_remove(sub, root, "0a/ff"), cases[i].is_removed);
        ck_assert_int_eq(exists("sv00/0a/ff"), !cases[i].is_removed);

        /* Once the directory is closed, it can be removed. */
        ck_assert_int_eq(parents_close(&p, true), ST_OK);
        ck_assert(parents_remove(sub, root, "0a/ff"));
        (void)close(root);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {test_when_a_disk_is_short_of_inodes,
                                  test_only_directories_in_the_two_trees_are_removed,
                                  test_an_open_directory_stays, NULL};
    Suite *suite = suite_create("volume empty directories");
    (void)dir_case(suite, "empty directories", tests);
    return suite_run(suite);
}
