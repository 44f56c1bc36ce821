/*
 * When a file is synced after its rename instead of before it, and what a failure then leaves.
 *
 * The usual order is to sync a temporary file, rename it, and sync the directory. A write-out only
 * sends the file's data to the disk, and can replace the first sync if three conditions hold. The
 * file system's journal must make that data durable before the rename. The write must have an
 * intent, which means that the master removes the file unless it is acknowledged. And the write
 * must not replace a file.
 *
 * The fixture opens a volume without a server (volume_dir.h), whose subvolume sv00 has the file
 * aa/bb/old. Its fake disk records every write-out, rename and sync in `calls`.
 */
#include <errno.h>
#include <fcntl.h>

#include "common/protocol/features.h"
#include "tests/unit/rows.h"
#include "tests/unit/volume/volume_dir.h"
#include "volume/disk/journal.h"

#define EPOCH "0123456789abcdef0123456789abcdef"

enum { SV00 = 1 }; /* The number of that subvolume. */

static struct disk disk;
static bool journal_orders_data;
static char calls[128];          /* The names of the calls so far, with a space between them. */
static const char *failing_call; /* The name of the call that fails with EIO, or NULL. */

/* Records a call, and returns its result. */
static int note(const char *call)
{
    size_t len = strlen(calls);
    int added = snprintf(calls + len, sizeof calls - len, "%s%s", len ? " " : "", call);
    ck_assert_uint_lt(len + (size_t)added, sizeof calls);

    if (failing_call && strcmp(call, failing_call) == 0) {
        errno = EIO;
        return -1;
    }
    return 0;
}

static int noted_write_out(int fd UNUSED)
{
    return note("write-out");
}

static int noted_rename(int from_dir, const char *from, int to_dir, const char *to)
{
    if (note("rename"))
        return -1;
    return renameat(from_dir, from, to_dir, to);
}

static int noted_sync(int fd)
{
    struct stat info;
    ck_assert_int_eq(fstat(fd, &info), 0);
    return note(S_ISDIR(info.st_mode) ? "sync-directory" : "sync-file");
}

static bool fake_orders_data(int fd UNUSED)
{
    return journal_orders_data;
}

static void open_with_noted_calls(void)
{
    char *error;
    disk = disk_unsynced;
    disk.write_out = noted_write_out;
    disk.rename = noted_rename;
    disk.sync = noted_sync;
    disk.orders_data = fake_orders_data;
    dir_make();
    write_file("sv00/aa/bb/old", "old");
    /* This makes EPOCH, which identifies a run of a master, the owner of the disk. */
    write_file("sv00/.larder/" OWNER_FILE, EPOCH " " EPOCH " 1 volume:1/sv00 master:1\n");
    struct subvolumes_options options = {.dir = dir, .disk = &disk, .queues = queues};
    ck_assert_int_eq(subvolumes_open(&all, &options, &error), ST_OK);
    subvolumes_check(all);
    memset(calls, 0, sizeof calls);
    failing_call = NULL;
    journal_orders_data = true;
}

/* Returns a write from the disk's owner, with an intent. */
static struct store_op write_with_intent(const char *file)
{
    struct store_op op = at(file);
    op.epoch = (struct epoch){.id = EPOCH};
    op.has_intent = true;
    return op;
}

static bool disk_has_failed(void)
{
    return subvolume_failed(subvolumes_find(all, SV00));
}

static void expect_successful_write(const struct store_op *op, const char *expected_calls)
{
    ck_assert_int_eq(put_at(op, "data", /* type */ NULL), ST_OK);
    ck_assert_str_eq(calls, expected_calls);
    ck_assert(!disk_has_failed());
}

START_TEST(a_new_file_with_an_intent_is_synced_after_its_rename)
{
    struct store_op op = write_with_intent("aa/bb/new");

    expect_successful_write(&op, "write-out rename sync-file sync-directory");
    ck_assert(exists("sv00/aa/bb/new"));
}
END_TEST

START_TEST(a_file_is_synced_first_if_the_journal_does_not_order_data)
{
    struct store_op op = write_with_intent("aa/bb/new");
    journal_orders_data = false;

    expect_successful_write(&op, "sync-file rename sync-directory");
    ck_assert(exists("sv00/aa/bb/new"));
}
END_TEST

START_TEST(a_file_without_an_intent_is_synced_first)
{
    struct store_op op = write_with_intent("aa/bb/new");
    op.has_intent = false;

    expect_successful_write(&op, "sync-file rename sync-directory");
    ck_assert(exists("sv00/aa/bb/new"));
}
END_TEST

START_TEST(a_file_that_replaces_another_is_synced_first)
{
    struct store_op op = write_with_intent("aa/bb/old");

    expect_successful_write(&op, "sync-file rename sync-directory");
    ck_assert(!exists("sv00/aa/bb/new"));
}
END_TEST

/* The new file exists if its rename has succeeded. */
static const struct {
    const char *failing_call, *expected_calls;
    bool file_exists;
} failures[] = {
    {.failing_call = "write-out", .expected_calls = "write-out", .file_exists = false},
    {.failing_call = "rename", .expected_calls = "write-out rename", .file_exists = false},
    {.failing_call = "sync-file",
     .expected_calls = "write-out rename sync-file",
     .file_exists = true},
    {.failing_call = "sync-directory",
     .expected_calls = "write-out rename sync-file sync-directory",
     .file_exists = true},
};

START_TEST(a_failed_call_ends_the_write_and_marks_the_disk_as_failed)
{
    struct store_op op = write_with_intent("aa/bb/new");
    failing_call = failures[_i].failing_call;

    ck_assert_int_eq(put_at(&op, "data", /* type */ NULL), ST_IO);

    ck_assert_str_eq(calls, failures[_i].expected_calls);
    ck_assert(disk_has_failed());
    ck_assert_int_eq(exists("sv00/aa/bb/new"), failures[_i].file_exists);
}
END_TEST

/* Only the file's sync waits for a flush. If the fast calls around it counted, a disk with slow
 * flushes would never have two slow syncs in a row. */
START_TEST(fast_calls_do_not_end_a_slow_series)
{
    struct disk_queue *queue = subvolume_queue(subvolumes_find(all, SV00));
    struct disk_sync directory = {.fd = open(dir, O_RDONLY), .is_committed = true};
    /* A backdated wait counts as a slow sync. The disk needs a probe as long as that series
     * lasts. */
    uint64_t began_ms = disk_queue_wait_begin(queue);
    disk_queue_wait_end(queue, began_ms - SLOW_SYNC_MS);

    ck_assert_int_eq(disk_queue_write_out(queue, &disk, directory.fd), 0);
    disk_queue_sync(queue, &disk, &directory, 1);

    ck_assert(disk_queue_needs_probe(queue));
    ck_assert_int_eq(close(directory.fd), 0);
}
END_TEST

#define NO_FAST_COMMITS "fc stats:\n0 commits\n0 ineligible\n0 numblks\n"

/* The texts are those of `options` and `fc_info` in /proc/fs/ext4/DEVICE. A write-out needs
 * barriers and data=ordered, and neither asynchronous commits nor any count of fast commits. */
static const struct {
    const char *name, *options, *fast_commits;
    bool suits;
} mounts[] = {
    {"barriers and ordered data", .options = "rw\ndelalloc\nbarrier\ndata=ordered\n",
     .fast_commits = NO_FAST_COMMITS, .suits = true},
    {"no barriers", .options = "rw\nnobarrier\ndata=ordered\n", .fast_commits = NO_FAST_COMMITS,
     .suits = false},
    {"data=writeback", .options = "rw\nbarrier\ndata=writeback\n", .fast_commits = NO_FAST_COMMITS,
     .suits = false},
    {"data=journal", .options = "rw\nbarrier\ndata=journal\n", .fast_commits = NO_FAST_COMMITS,
     .suits = false},
    {"no data mode", .options = "rw\nbarrier\n", .fast_commits = NO_FAST_COMMITS, .suits = false},
    {"asynchronous commits", .options = "rw\njournal_async_commit\nbarrier\ndata=ordered\n",
     .fast_commits = NO_FAST_COMMITS, .suits = false},
    {"fast commits", .options = "rw\nbarrier\ndata=ordered\n",
     .fast_commits = "fc stats:\n10 commits\n0 ineligible\n", .suits = false},
    {"ineligible fast commits", .options = "rw\nbarrier\ndata=ordered\n",
     .fast_commits = "fc stats:\n0 commits\n20 ineligible\n", .suits = false},
    {"unknown fast commits", .options = "rw\nbarrier\ndata=ordered\n", .fast_commits = "",
     .suits = false},
    {"unknown options", .options = "", .fast_commits = NO_FAST_COMMITS, .suits = false},
};

START_TEST(only_some_ext4_options_allow_a_write_out)
{
    FOR_EACH (row, mounts)
        ck_row(journal_ext4_options_suit(row->options, row->fast_commits) == row->suits);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_new_file_with_an_intent_is_synced_after_its_rename,
                                  a_file_is_synced_first_if_the_journal_does_not_order_data,
                                  a_file_without_an_intent_is_synced_first,
                                  a_file_that_replaces_another_is_synced_first,
                                  fast_calls_do_not_end_a_slow_series,
                                  only_some_ext4_options_allow_a_write_out,
                                  NULL};
    Suite *suite = suite_create("volume_write_out");
    TCase *tcase = suite_case(suite, "write-out", tests);
    tcase_add_checked_fixture(tcase, open_with_noted_calls, teardown);
    tcase_add_loop_test(tcase, a_failed_call_ends_the_write_and_marks_the_disk_as_failed, 0,
                        ROW_COUNT(failures));
    return suite_run(suite);
}
