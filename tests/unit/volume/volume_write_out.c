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
static char calls[256];          /* The names of the calls so far, with a space between them. */
static const char *failing_call; /* The name of the call that fails with EIO, or NULL. */
static unsigned calls_before_failure; /* How many calls of that name succeed before one fails. */

/* Records a call, and returns its result. */
static int note(const char *call)
{
    size_t len = strlen(calls);
    int added = snprintf(calls + len, sizeof calls - len, "%s%s", len ? " " : "", call);
    ck_assert_uint_lt(len + (size_t)added, sizeof calls);

    if (failing_call && strcmp(call, failing_call) == 0 && calls_before_failure-- == 0) {
        errno = EIO;
        return -1;
    }
    return 0;
}

static int noted_write_out(int)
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

static int noted_sync_all(int)
{
    return note("sync-all");
}

static int noted_check(int)
{
    return note("check");
}

static enum disk_syncfs_use always_use_syncfs(int)
{
    return DISK_SYNCFS_ALWAYS;
}

static bool fake_orders_data(int)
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
    calls_before_failure = 0;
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

TEST(a_new_file_with_an_intent_is_synced_after_its_rename)
{
    struct store_op op = write_with_intent("aa/bb/new");

    expect_successful_write(&op, "write-out rename sync-file sync-directory");
    ck_assert(exists("sv00/aa/bb/new"));
}

TEST(a_file_is_synced_first_if_the_journal_does_not_order_data)
{
    struct store_op op = write_with_intent("aa/bb/new");
    journal_orders_data = false;

    expect_successful_write(&op, "sync-file rename sync-directory");
    ck_assert(exists("sv00/aa/bb/new"));
}

TEST(a_file_without_an_intent_is_synced_first)
{
    struct store_op op = write_with_intent("aa/bb/new");
    op.has_intent = false;

    expect_successful_write(&op, "sync-file rename sync-directory");
    ck_assert(exists("sv00/aa/bb/new"));
}

TEST(a_file_that_replaces_another_is_synced_first)
{
    struct store_op op = write_with_intent("aa/bb/old");

    expect_successful_write(&op, "sync-file rename sync-directory");
    ck_assert(!exists("sv00/aa/bb/new"));
}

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

LOOP_TEST(a_failed_call_ends_the_write_and_marks_the_disk_as_failed, ROW_COUNT(failures))
{
    struct store_op op = write_with_intent("aa/bb/new");
    failing_call = failures[_i].failing_call;

    ck_assert_int_eq(put_at(&op, "data", /* type */ NULL), ST_IO);

    ck_assert_str_eq(calls, failures[_i].expected_calls);
    ck_assert(disk_has_failed());
    ck_assert_int_eq(exists("sv00/aa/bb/new"), failures[_i].file_exists);
}

/* --- Batches --- */

enum { BATCH = 5 }; /* Even without one of its files, such a batch is synced with one syncfs. */

struct batch {
    struct store_op ops[BATCH];
    struct writing_end ends[BATCH];
    struct writing_item items[BATCH];
};

/* Prepares a batch of new files with intents. */
static void prepare_batch(struct batch *batch)
{
    static const char *const files[BATCH] = {"aa/bb/0", "aa/bb/1", "aa/bb/2", "aa/bb/3", "aa/bb/4"};
    *batch = (struct batch){};
    for (unsigned i = 0; i < BATCH; i++)
        batch->ops[i] = write_with_intent(files[i]);

    disk.sync_all = noted_sync_all;
    disk.wait_writeback = noted_check;
    disk.syncfs_use = always_use_syncfs;
}

static void write_batch(struct batch *batch)
{
    for (unsigned i = 0; i < BATCH; i++) {
        struct writing_item *item = &batch->items[i];
        item->end = &batch->ends[i];
        ck_assert_int_eq(writing_begin(&item->writing, &batch->ops[i]), ST_OK);
        ck_assert_int_eq(writing_add(item->writing, "data", 4), ST_OK);
    }
    writing_finish_many(batch->items, BATCH);
}

static unsigned count_stored(const struct batch *batch)
{
    unsigned count = 0;
    for (unsigned i = 0; i < BATCH; i++)
        count += batch->items[i].result == ST_OK;
    return count;
}

#define FOUR_TIMES(call) call call call call
#define FIVE_TIMES(call) FOUR_TIMES(call) call
/* A syncfs is followed by one fsync, and by a check of each file; see disk_queue.c. */
#define ONE_COMMIT                                                                                 \
    FIVE_TIMES("write-out ") FIVE_TIMES("rename ") "sync-all sync-file" FIVE_TIMES(" check")
#define TWO_COMMITS                                                                                \
    "sync-all sync-file" FIVE_TIMES(" check") FIVE_TIMES(" rename") " sync-all sync-directory"

TEST(a_batch_is_written_out_before_any_rename_and_synced_once)
{
    struct batch batch;
    prepare_batch(&batch);

    write_batch(&batch);

    ck_assert_str_eq(calls, ONE_COMMIT);
    ck_assert_uint_eq(count_stored(&batch), BATCH);
}

TEST(a_batch_is_synced_first_if_one_file_has_no_intent)
{
    struct batch batch;
    prepare_batch(&batch);
    batch.ops[BATCH - 1].has_intent = false;

    write_batch(&batch);

    ck_assert_str_eq(calls, TWO_COMMITS);
    ck_assert_uint_eq(count_stored(&batch), BATCH);
}

TEST(a_batch_is_synced_first_if_one_file_replaces_another)
{
    struct batch batch;
    prepare_batch(&batch);
    batch.ops[BATCH - 1].file = "aa/bb/old";

    write_batch(&batch);

    ck_assert_str_eq(calls, TWO_COMMITS);
    ck_assert_uint_eq(count_stored(&batch), BATCH);
}

TEST(a_file_with_a_wrong_md5_fails_alone)
{
    struct batch batch;
    prepare_batch(&batch);
    batch.ends[2].expected = MD5_OF_EMPTY;

    write_batch(&batch);

    ck_assert_str_eq(calls, FOUR_TIMES("write-out ")
                                FOUR_TIMES("rename ") "sync-all sync-file" FOUR_TIMES(" check"));
    ck_assert_int_eq(batch.items[2].result, ST_DIGEST);
    ck_assert(!exists("sv00/aa/bb/2"));
    ck_assert_uint_eq(count_stored(&batch), BATCH - 1);
}

/* An I/O error fails the disk, so none of the batch's files may be acknowledged. */
static const struct {
    const char *failing_call;
    unsigned calls_before_failure;
    bool third_file_exists;
} batch_failures[] = {
    {.failing_call = "write-out", .calls_before_failure = 2, .third_file_exists = false},
    {.failing_call = "rename", .calls_before_failure = 2, .third_file_exists = false},
    {.failing_call = "sync-all", .calls_before_failure = 0, .third_file_exists = true},
    {.failing_call = "sync-file", .calls_before_failure = 0, .third_file_exists = true},
    {.failing_call = "check", .calls_before_failure = 2, .third_file_exists = true},
};

LOOP_TEST(an_io_error_in_a_batch_fails_all_its_files, ROW_COUNT(batch_failures))
{
    struct batch batch;
    prepare_batch(&batch);
    failing_call = batch_failures[_i].failing_call;
    calls_before_failure = batch_failures[_i].calls_before_failure;

    write_batch(&batch);

    ck_assert(disk_has_failed());
    ck_assert_uint_eq(count_stored(&batch), 0);
    ck_assert_int_eq(exists("sv00/aa/bb/2"), batch_failures[_i].third_file_exists);
}

static int start_without_space(int, uint64_t, uint64_t)
{
    errno = ENOSPC;
    return -1;
}

/* A lone file meets this error in its write-out, which counts as a sync. */
TEST(a_write_out_that_cannot_start_marks_the_disk_as_failed)
{
    struct batch batch;
    prepare_batch(&batch);
    disk.start_writeback = start_without_space;

    write_batch(&batch);

    ck_assert(disk_has_failed());
    ck_assert_int_eq(batch.items[0].result, ST_NO_SPACE);
    ck_assert_uint_eq(count_stored(&batch), 0);
}

/* --- The disk's state and options --- */

/* Makes the disk need a probe whenever no thread waits for it. A backdated wait counts as a slow
 * sync. */
static void begin_slow_series(struct disk_queue *queue)
{
    uint64_t began_ms = disk_queue_wait_begin(queue);
    disk_queue_wait_end(queue, began_ms - SLOW_SYNC_MS);
}

static unsigned watched_starts; /* How many calls of start_writeback counted as waits. */

static int count_watched_start(int, uint64_t, uint64_t)
{
    struct disk_queue *queue = subvolume_queue(subvolumes_find(all, SV00));
    begin_slow_series(queue);
    watched_starts += !disk_queue_needs_probe(queue);
    return 0;
}

/* On a disk that hangs, that call can block. Only a wait that is counted reveals the stall. */
TEST(the_start_of_a_write_out_counts_as_a_wait_for_the_disk)
{
    struct batch batch;
    prepare_batch(&batch);
    disk.start_writeback = count_watched_start;

    write_batch(&batch);

    ck_assert_uint_eq(watched_starts, BATCH);
}

/* Only the file's sync waits for a flush. If the fast calls around it counted, a disk with slow
 * flushes would never have two slow syncs in a row. */
TEST(fast_calls_do_not_end_a_slow_series)
{
    struct disk_queue *queue = subvolume_queue(subvolumes_find(all, SV00));
    struct disk_sync directory = {.fd = open(dir, O_RDONLY), .is_committed = true};
    begin_slow_series(queue);

    ck_assert_int_eq(disk_queue_write_out(queue, &disk, directory.fd), 0);
    disk_queue_sync(queue, &disk, &directory, 1);

    ck_assert(disk_queue_needs_probe(queue));
    ck_assert_int_eq(close(directory.fd), 0);
}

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

TEST(only_some_ext4_options_allow_a_write_out)
{
    FOR_EACH (row, mounts)
        ck_row(journal_ext4_options_suit(row->options, row->fast_commits) == row->suits);
}

int main(void)
{
    return run_tests_with_fixture(open_with_noted_calls, teardown);
}
