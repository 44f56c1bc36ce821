/*
 * When a file is synced after its rename instead of before it, and what a failure then leaves.
 *
 * The usual order is to sync a temporary file, rename it, and sync the directory. A write-out only
 * sends the file's data to the disk, and can replace the first sync if three conditions hold. The
 * file system's journal must make that data durable before the rename. The write must have an
 * intent, which means that the master removes the file unless it is acknowledged. And the write
 * must not replace a file.
 */
#include <errno.h>
#include <fcntl.h>

#include "common/protocol/features.h"
#include "tests/unit/volume/volume_dir.h"
#include "volume/disk/journal.h"

#define EPOCH "0123456789abcdef0123456789abcdef"

static struct disk disk;
static bool is_ordered;
/* One letter for each call: Write-out, Rename, File sync, Directory sync. */
static char calls[32], failing;

/* Records a call, and fails it if it is the `failing` one. */
static int note(char call)
{
    size_t len = strlen(calls);
    ck_assert_uint_lt(len + 1, sizeof calls);
    calls[len] = call;
    errno = EIO;
    return call == failing ? -1 : 0;
}

static int noted_write_out(int fd UNUSED)
{
    return note('W');
}

static int noted_rename(int from_dir, const char *from, int to_dir, const char *to)
{
    return note('R') ? -1 : renameat(from_dir, from, to_dir, to);
}

static int noted_sync(int fd)
{
    struct stat info;
    ck_assert_int_eq(fstat(fd, &info), 0);
    return note(S_ISDIR(info.st_mode) ? 'D' : 'F');
}

static bool fake_orders_data(int fd UNUSED)
{
    return is_ordered;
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
    failing = 0;
    is_ordered = true;
}

static struct store_op from_master(const char *file)
{
    struct store_op op = at(file);
    op.epoch = (struct epoch){.id = EPOCH};
    return op;
}

static const struct {
    const char *calls;                   /* The expected calls, in order. */
    bool unordered, no_intent, replaces; /* Each breaks one of the three conditions. */
    char failing;
} writes[] = {
    {"WRFD", .failing = 0},    {"FRD", .unordered = true}, {"FRD", .no_intent = true},
    {"FRD", .replaces = true}, {"W", .failing = 'W'},      {"WR", .failing = 'R'},
    {"WRF", .failing = 'F'},   {"WRFD", .failing = 'D'},
};

START_TEST(a_write_makes_its_calls_in_order)
{
    const char *file = writes[_i].replaces ? "aa/bb/old" : "aa/bb/new";
    struct store_op op = from_master(file);
    op.has_intent = !writes[_i].no_intent;
    is_ordered = !writes[_i].unordered;
    failing = writes[_i].failing;
    ck_assert_int_eq(put_at(&op, "data", NULL), failing ? ST_IO : ST_OK);
    ck_assert_str_eq(calls, writes[_i].calls);
    /* Any failure marks the disk as failed. The new file exists if its rename has succeeded. */
    ck_assert_int_eq(subvolume_failed(subvolumes_find(all, 1)), failing != 0);
    ck_assert_int_eq(exists("sv00/aa/bb/new"),
                     !writes[_i].replaces && failing != 'W' && failing != 'R');
}
END_TEST

/* Only the file's sync waits for a flush. If the fast calls around it counted, a disk with slow
 * flushes would never have two slow syncs in a row. */
START_TEST(fast_calls_do_not_end_a_slow_series)
{
    struct disk_queue *queue = subvolume_queue(subvolumes_find(all, 1));
    struct disk_sync directory = {.fd = open(dir, O_RDONLY), .is_committed = true};
    /* A backdated wait counts as a slow sync. The disk needs a probe as long as that series
     * lasts. */
    disk_queue_wait_end(queue, disk_queue_wait_begin(queue) - SLOW_SYNC_MS);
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
    const char *options, *fast_commits;
    bool suits;
} mounts[] = {
    {"rw\ndelalloc\nbarrier\ndata=ordered\n", NO_FAST_COMMITS, true},
    {"rw\nnobarrier\ndata=ordered\n", NO_FAST_COMMITS, false},
    {"rw\nbarrier\ndata=writeback\n", NO_FAST_COMMITS, false},
    {"rw\nbarrier\ndata=journal\n", NO_FAST_COMMITS, false},
    {"rw\nbarrier\n", NO_FAST_COMMITS, false},
    {"rw\njournal_async_commit\nbarrier\ndata=ordered\n", NO_FAST_COMMITS, false},
    {"rw\nbarrier\ndata=ordered\n", "fc stats:\n10 commits\n0 ineligible\n", false},
    {"rw\nbarrier\ndata=ordered\n", "fc stats:\n0 commits\n20 ineligible\n", false},
    {"rw\nbarrier\ndata=ordered\n", "", false},
    {"", NO_FAST_COMMITS, false},
};

START_TEST(only_some_ext4_options_allow_a_write_out)
{
    ck_assert_int_eq(journal_ext4_options_suit(mounts[_i].options, mounts[_i].fast_commits),
                     mounts[_i].suits);
}
END_TEST

int main(void)
{
    const TTest *tests[] = {fast_calls_do_not_end_a_slow_series, NULL};
    Suite *suite = suite_create("volume write-out");
    TCase *tcase = suite_case(suite, "write-out", tests);
    tcase_add_checked_fixture(tcase, open_with_noted_calls, teardown);
    tcase_add_loop_test(tcase, a_write_makes_its_calls_in_order, 0, sizeof writes / sizeof *writes);
    tcase_add_loop_test(tcase, only_some_ext4_options_allow_a_write_out, 0,
                        sizeof mounts / sizeof *mounts);
    return suite_run(suite);
}
