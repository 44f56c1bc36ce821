/*
 * A disk fails its read test only if several files fail, and none can be read.
 *
 * The read test finds a dead disk by reading past the kernel's caches. It reads the identity file,
 * .larder/id, and searches for another file if that fails. The file that has worked is the
 * `substitute`, with which the next read test begins.
 *
 * From volume_dir.h, dir_make() creates the directory `dir`, write_file() writes a file below it,
 * and dir_open() opens it as a volume, whose subvolumes are then in `all`.
 */
#include "volume/disk/read_test.h"

#include <errno.h>
#include <fcntl.h>

#include "tests/unit/rows.h"
#include "tests/unit/volume/volume_dir.h"
#include "volume/disk/subvolume.h"

#define EVERY_PATH ""
#define NO_PATH    "nothing"

static const char *bad_paths; /* A direct read fails if its path contains this text. */
static int error;             /* The errno of those failures. */
static unsigned failures;     /* Their number, without those for EINVAL and ENOENT. */

/* Fails the direct reads of `bad_paths`. For other paths it drops O_DIRECT, which the file system
 * of the test may lack. */
int __real_openat(int dir_fd, const char *path, int flags, ...);
int __wrap_openat(int dir_fd, const char *path, int flags, ...);
int __wrap_openat(int dir_fd, const char *path, int flags, ...)
{
    if (!(flags & O_DIRECT) || !strstr(path, bad_paths))
        return __real_openat(dir_fd, path, flags & ~O_DIRECT, 0600);
    if (error != EINVAL && error != ENOENT)
        failures++;
    errno = error;
    return -1;
}

/* _FORTIFY_SOURCE may call this instead. */
int __wrap___openat_2(int dir_fd, const char *path, int flags);
int __wrap___openat_2(int dir_fd, const char *path, int flags)
{
    return __wrap_openat(dir_fd, path, flags);
}

static const struct {
    const char *name, *bad_paths;
    int error;
    unsigned objects;
    enum read_result expected;
} rows[] = {
    {"a healthy disk", .bad_paths = NO_PATH, .error = EIO, .objects = 1, .expected = READ_PASSED},
    {"one bad sector", .bad_paths = "/id", .error = EIO, .objects = 1, .expected = READ_PASSED},
    {"a bad directory", .bad_paths = ".larder", .error = EIO, .objects = 20,
     .expected = READ_PASSED},
    {"a dead disk", .bad_paths = EVERY_PATH, .error = EIO, .objects = 1, .expected = READ_FAILED},
    {"a dead disk with many files", .bad_paths = EVERY_PATH, .error = EIO, .objects = 20,
     .expected = READ_FAILED},
    {"a bad medium", .bad_paths = EVERY_PATH, .error = ENODATA, .objects = 1,
     .expected = READ_FAILED},
    {"no second file", .bad_paths = EVERY_PATH, .error = EIO, .objects = 0, .expected = READ_EMPTY},
    {"no direct I/O", .bad_paths = EVERY_PATH, .error = EINVAL, .objects = 1,
     .expected = READ_PASSED},
    {"objects without an identity", .bad_paths = "/id", .error = ENOENT, .objects = 1,
     .expected = READ_PASSED},
    {"a new disk", .bad_paths = "/id", .error = ENOENT, .objects = 0, .expected = READ_EMPTY},
    {"no descriptors", .bad_paths = EVERY_PATH, .error = EMFILE, .objects = 1,
     .expected = READ_UNKNOWN},
};

/* Writes the identity file, the objects, and as many further files in .larder. It also writes an
 * empty lock file, which must never count as read. */
static void fill_disk(unsigned objects)
{
    char path[32];
    write_file(".larder/id", "identity");
    write_file(".larder/lock", "");
    for (unsigned i = 0; i < objects; i++) {
        (void)snprintf(path, sizeof path, "%02x/00/object", i);
        write_file(path, "content");
        (void)snprintf(path, sizeof path, ".larder/%u", i);
        write_file(path, "content");
    }
}

TEST(only_a_disk_that_reads_nothing_fails)
{
    FOR_EACH (row, rows) {
        SCOPED_BUF substitute = {};
        dir_make();
        fill_disk(row->objects);
        int fd = open(dir, O_RDONLY | O_DIRECTORY);
        bad_paths = row->bad_paths;
        error = row->error;

        failures = 0;
        ck_row(read_test_run(fd, ".", &substitute) == row->expected);
        ck_row(failures <= 8); /* The search stops at FAILURES_MAX in read_test.c. */

        /* The next test avoids the bad sectors. */
        failures = 0;
        ck_row(read_test_run(fd, ".", &substitute) == row->expected);
        if (row->expected == READ_PASSED)
            ck_row(failures == 0);

        (void)close(fd);
        dir_remove();
    }
}

/* The search gives up after 10,000 entries. Links are the cheapest way to make that many. */
TEST(a_search_that_gives_up_does_not_prove_a_disk_empty)
{
    SCOPED_BUF substitute = {};
    bad_paths = EVERY_PATH;
    error = EIO;
    dir_make();
    fill_disk(/* objects */ 0);
    int fd = open(dir, O_RDONLY | O_DIRECTORY);
    for (int i = 0; i < 10000; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%d", i);
        ck_assert_int_eq(linkat(fd, ".larder/lock", fd, name, 0), 0);
    }

    ck_assert_int_eq(read_test_run(fd, ".", &substitute), READ_UNKNOWN);
    (void)close(fd);
    dir_remove();
}

/* Runs the periodic check of a disk, and returns the time of its last valid read test, or 0. */
static uint64_t run_periodic_check(void)
{
    struct subvolume_report report;
    struct subvolume *sub = subvolumes_find(all, 0);
    ck_assert(subvolume_tend(sub));
    subvolume_report(sub, &report);
    return report.tested_ms;
}

TEST(a_read_test_without_a_free_descriptor_does_not_count)
{
    bad_paths = EVERY_PATH;
    error = EMFILE;
    dir_make();
    write_file("sv00/aa/bb/object", "content");
    dir_open();
    uint64_t tested_ms = run_periodic_check();
    ck_assert_uint_eq(tested_ms, 0);

    bad_paths = NO_PATH;
    tested_ms = run_periodic_check();
    ck_assert_uint_gt(tested_ms, 0);

    dir_close();
    dir_remove();
}

int main(void)
{
    return run_tests();
}
