/* A temporary file that could not be removed is removed by a later check of its disk. */
#include <dirent.h>
#include <errno.h>

#include "common/format/objects/key.h"
#include "tests/unit/volume/volume_dir.h"
#include "volume/objects/tombstone.h"

static struct disk disk;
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

/* Restarts the volume with the fake renames and removals. */
static void reopen(void)
{
    char *error;
    dir_close();
    disk = disk_unsynced;
    disk.rename = fake_rename;
    disk.unlink = fake_unlink;
    struct subvolumes_options options = {.dir = dir, .disk = &disk, .queues = queues};
    ck_assert_int_eq(subvolumes_open(&all, &options, &error), ST_OK);
    subvolumes_check(all);
}

/* The first object creates the subvolume sv00. */
static void begin(void)
{
    reopen();
    ck_assert_int_eq(put("first", "x"), ST_OK);
}

static unsigned temp_files(void)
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

/* One temporary file must stay until the disk is writable. The `others` must stay after that. This
 * makes the disk writable again. */
static void check_one_is_removed(unsigned others)
{
    subvolumes_check(all);
    ck_assert_uint_eq(temp_files(), others + 1);
    read_only = false;
    subvolumes_check(all);
    ck_assert_uint_eq(temp_files(), others);
}

START_TEST(test_a_failed_puts_file_is_removed_but_not_another_uploads)
{
    struct writing *upload;
    struct writing_end end = {0};
    begin();
    struct store_op where = at("slow");
    ck_assert_int_eq(writing_begin(&upload, &where), ST_OK);
    read_only = true;
    ck_assert_int_eq(put("failed", "x"), ST_READ_ONLY);
    check_one_is_removed(1);
    ck_assert_int_eq(writing_add(upload, "x", 1), ST_OK);
    ck_assert_int_eq(writing_finish(upload, &end), ST_OK);
    ck_assert(exists("sv00/slow"));
}
END_TEST

/* A tombstone is a file that records the deletion of a key. It too begins as a temporary file. */
START_TEST(test_a_failed_tombstones_file_is_removed)
{
    const struct key key = {.bytes = "/k", .len = 2};
    begin();
    const struct store_op where = at("-");
    read_only = true;
    ck_assert_int_eq(tombstone_put(&where, &key, 1), ST_READ_ONLY);
    check_one_is_removed(0);
}
END_TEST

START_TEST(test_a_file_from_before_a_read_only_start_is_removed)
{
    begin();
    write_file("sv00/.larder/tmp/0123456789abcdef-1", "left");
    read_only = true;
    reopen();
    check_one_is_removed(0);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("volume temp files");
    dir_case(suite, "removal",
             (const TTest *const[]){test_a_failed_puts_file_is_removed_but_not_another_uploads,
                                    test_a_failed_tombstones_file_is_removed,
                                    test_a_file_from_before_a_read_only_start_is_removed, NULL});
    return suite_run(suite);
}
