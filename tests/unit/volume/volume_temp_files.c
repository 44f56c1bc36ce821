/*
 * A temporary file that could not be removed is removed by a later check of its disk, which
 * subvolumes_check() runs.
 *
 * volume_dir.h gives each test a volume without a server. `dir` is its directory, `all` has its
 * open subvolumes, and `queues` has its disk queues. put(FILE, TEXT) stores a file in the subvolume
 * sv00, and at(FILE) returns the location of such a file. The paths for exists() and write_file()
 * are relative to `dir`.
 */
#include <dirent.h>
#include <errno.h>

#include "common/format/objects/key.h"
#include "tests/unit/volume/volume_dir.h"
#include "volume/objects/tombstone.h"

/* A `struct disk` is the volume's table of file operations. disk_unsynced has the real operations,
 * without syncs. `fake_disk` is a copy in which the two functions below are replaced. */
static struct disk fake_disk;
static bool read_only; /* While this is set, renames and removals fail with EROFS. */

static int fake_rename(int from_dir, const char *from, int to_dir, const char *to)
{
    errno = EROFS;
    return read_only ? -1 : disk_unsynced.rename(from_dir, from, to_dir, to);
}

static int fake_unlink(int root, const char *path)
{
    errno = EROFS;
    return read_only ? -1 : disk_unsynced.unlink(root, path);
}

static void restart_with_fake_disk(void)
{
    char *error;
    dir_close();
    fake_disk = disk_unsynced;
    fake_disk.rename = fake_rename;
    fake_disk.unlink = fake_unlink;
    struct subvolumes_options options = {.dir = dir, .disk = &fake_disk, .queues = queues};
    ck_assert_int_eq(subvolumes_open(&all, &options, &error), ST_OK);
    subvolumes_check(all);
}

/* The first object creates the subvolume sv00. */
static void create_subvolume_on_fake_disk(void)
{
    restart_with_fake_disk();
    ck_assert_int_eq(put("first", "x"), ST_OK);
}

static unsigned count_temp_files(void)
{
    char path[128];
    (void)snprintf(path, sizeof path, "%s/sv00/.larder/tmp", dir);
    DIR *list = opendir(path);
    ck_assert_ptr_nonnull(list);
    unsigned count = 0;
    for (const struct dirent *entry; (entry = readdir(list));)
        count += entry->d_name[0] != '.';
    (void)closedir(list);
    return count;
}

TEST(a_failed_puts_file_is_removed_but_not_another_uploads)
{
    struct writing *slow_upload;
    struct writing_end end = {};
    create_subvolume_on_fake_disk();
    struct store_op where = at("slow");
    ck_assert_int_eq(writing_begin(&slow_upload, &where), ST_OK);

    read_only = true;
    ck_assert_int_eq(put("failed", "x"), ST_READ_ONLY);
    subvolumes_check(all);
    ck_assert_uint_eq(count_temp_files(), 2); /* Each of the two uploads has a file. */

    read_only = false;
    subvolumes_check(all);
    ck_assert_uint_eq(count_temp_files(), 1);

    /* The remaining file is that of the slow upload, which can still finish. */
    ck_assert_int_eq(writing_add(slow_upload, "x", 1), ST_OK);
    ck_assert_int_eq(writing_finish(slow_upload, &end), ST_OK);
    ck_assert(exists("sv00/slow"));
}

/* A tombstone is a file that records the deletion of a key. It too begins as a temporary file. */
TEST(a_failed_tombstones_file_is_removed)
{
    const struct key key = {.bytes = "/k", .len = 2};
    const uint64_t generation = 1;
    create_subvolume_on_fake_disk();
    /* Only the subvolume matters. The tombstone is named after the key, so "-" is unused. */
    const struct store_op sv00 = at("-");

    read_only = true;
    ck_assert_int_eq(tombstone_put(&sv00, &key, generation), ST_READ_ONLY);
    subvolumes_check(all);
    ck_assert_uint_eq(count_temp_files(), 1);

    read_only = false;
    subvolumes_check(all);
    ck_assert_uint_eq(count_temp_files(), 0);
}

TEST(a_file_from_before_a_read_only_start_is_removed)
{
    create_subvolume_on_fake_disk();
    write_file("sv00/.larder/tmp/0123456789abcdef-1", "left");

    read_only = true;
    restart_with_fake_disk();
    subvolumes_check(all);
    ck_assert_uint_eq(count_temp_files(), 1);

    read_only = false;
    subvolumes_check(all);
    ck_assert_uint_eq(count_temp_files(), 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
