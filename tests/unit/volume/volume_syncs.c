/*
 * Tests shared syncs: when one syncfs serves many files, and which result each file gets, and when.
 *
 * If at least four files of one file system need a sync, the disk's queue normally calls syncfs
 * once instead of fsync for each. syncfs can miss errors, so the queue then checks each file's
 * writeback, and ends with one fsync.
 *
 * The fixture provides 24 writers with one file each in /tmp, the queue of that file system, and a
 * fake disk. That disk allows syncfs and fails no call, until a test changes `disk_state`.
 */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/unit/rows.h"
#include "volume/disk/disk.h"
#include "volume/disk/disk_queue.h"

enum { WRITERS = 24, TOO_FEW_FOR_SYNCFS = 3 };

/* A fake disk that knows which writes are durable. A sync covers the writes from before its
 * start. */
static struct {
    pthread_mutex_t lock;
    unsigned written[WRITERS]; /* The number of each writer's last write. */
    unsigned durable[WRITERS]; /* The number of its last write that a sync has covered. */
    int fds[WRITERS];
    dev_t devices[WRITERS]; /* The device of each file. */
    unsigned syncfs_calls, fsync_calls;
    int syncfs_error;              /* The errno of every syncfs. */
    int writeback_errors[WRITERS]; /* The errno of the writeback of each file. */
    int refused_fd;                /* An fsync of this descriptor fails with EIO. */
    bool fsyncs_fail;              /* Every fsync fails with EIO, also the one after a syncfs. */
    bool held;                     /* All syncs wait. */
    enum disk_syncfs_use sharing;
} disk_state = {.lock = PTHREAD_MUTEX_INITIALIZER};

static struct disk disk;
static struct disk_queues *queues;
static struct disk_queue *queue;

static void lock(void)
{
    (void)pthread_mutex_lock(&disk_state.lock);
}

static void unlock(void)
{
    (void)pthread_mutex_unlock(&disk_state.lock);
}

/* The caller holds the lock. */
static void wait_while_held(void)
{
    while (disk_state.held) {
        unlock();
        (void)usleep(500);
        lock();
    }
}

static int fake_sync(int fd)
{
    int result = 0;
    (void)usleep(500);
    lock();
    wait_while_held();
    disk_state.fsync_calls++;
    for (unsigned i = 0; i < WRITERS; i++)
        if (disk_state.fds[i] == fd)
            disk_state.durable[i] = disk_state.written[i];
    if (disk_state.fsyncs_fail || fd == disk_state.refused_fd) {
        errno = EIO;
        result = -1;
    }
    unlock();
    return result;
}

static dev_t device_of(int fd)
{
    struct stat info;
    return fstat(fd, &info) ? 0 : info.st_dev;
}

/* Makes earlier writes durable, but not concurrent writes or those on another file system. */
static int fake_sync_all(int fd)
{
    unsigned seen[WRITERS];
    dev_t device = device_of(fd);
    lock();
    disk_state.syncfs_calls++;
    for (unsigned i = 0; i < WRITERS; i++)
        seen[i] = disk_state.devices[i] == device ? disk_state.written[i] : 0;
    wait_while_held();
    unlock();
    (void)usleep(500);
    lock();
    errno = disk_state.syncfs_error;
    for (unsigned i = 0; i < WRITERS && !errno; i++)
        if (disk_state.durable[i] < seen[i])
            disk_state.durable[i] = seen[i];
    unlock();
    return errno ? -1 : 0;
}

static int fake_wait_writeback(int fd)
{
    int err = 0;
    lock();
    for (unsigned i = 0; i < WRITERS; i++)
        if (disk_state.fds[i] == fd)
            err = disk_state.writeback_errors[i];
    unlock();
    errno = err;
    return err ? -1 : 0;
}

static enum disk_syncfs_use fake_sharing(int fd)
{
    (void)fd;
    return disk_state.sharing;
}

static int make_temporary_file(void)
{
    char name[] = "/tmp/larder-syncer-XXXXXX";
    int fd = mkstemp(name);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(unlink(name), 0);
    return fd;
}

/* Makes the writer use this file from now on. */
static void use_file(unsigned writer, int fd)
{
    ck_assert_int_ge(fd, 0);
    disk_state.fds[writer] = fd;
    disk_state.devices[writer] = device_of(fd);
}

static void setup(void)
{
    disk = disk_real;
    disk.sync = fake_sync;
    disk.sync_all = fake_sync_all;
    disk.wait_writeback = fake_wait_writeback;
    disk.syncfs_use = fake_sharing;

    disk_state.syncfs_calls = 0;
    disk_state.fsync_calls = 0;
    disk_state.syncfs_error = 0;
    disk_state.refused_fd = -1;
    disk_state.fsyncs_fail = false;
    disk_state.held = false;
    disk_state.sharing = DISK_SYNCFS_ALWAYS;
    for (unsigned i = 0; i < WRITERS; i++) {
        disk_state.written[i] = 0;
        disk_state.durable[i] = 0;
        disk_state.writeback_errors[i] = 0;
        use_file(i, make_temporary_file());
    }

    queues = disk_queues_new(1, 1, NULL);
    ck_assert_ptr_nonnull(queues);
    queue = disk_queue_of(queues, disk_state.devices[0]);
}

static void teardown(void)
{
    disk_queues_free(queues);
    for (unsigned i = 0; i < WRITERS; i++)
        (void)close(disk_state.fds[i]);
}

/* --- Several threads --- */

enum { WRITES_PER_WRITER = 40, ALL_WRITES = WRITERS * WRITES_PER_WRITER, PATIENCE_MS = 20000 };

/* Syncs one file, and returns an errno or 0. */
static int sync_one(int fd, bool *used_syncfs)
{
    struct disk_sync file = {.fd = fd};
    disk_queue_sync(queue, &disk, &file, 1);
    *used_syncfs = file.whole_fs;
    return file.err;
}

struct writer {
    pthread_barrier_t *begin; /* All writers start together. */
    unsigned number;
    unsigned failures;
    unsigned lost;        /* The writes that were reported as durable, but were not. */
    unsigned used_syncfs; /* How often a sync covered the entire file system. */
};

static void *write_and_sync_repeatedly(void *arg)
{
    struct writer *writer = arg;
    (void)pthread_barrier_wait(writer->begin);
    for (unsigned n = 1; n <= WRITES_PER_WRITER; n++) {
        bool used_syncfs;
        lock();
        disk_state.written[writer->number] = n;
        unlock();
        int failed = sync_one(disk_state.fds[writer->number], &used_syncfs);
        lock();
        writer->lost += !failed && disk_state.durable[writer->number] < n;
        unlock();
        writer->failures += failed != 0;
        writer->used_syncfs += used_syncfs;
    }
    return NULL;
}

/* Runs the writers concurrently, and returns the sum of their counts. */
static struct writer run_writers(unsigned count)
{
    pthread_t threads[WRITERS];
    struct writer writers[WRITERS] = {{0}};
    struct writer sum = {};
    pthread_barrier_t begin;
    ck_assert_int_eq(pthread_barrier_init(&begin, NULL, count), 0);
    for (unsigned i = 0; i < count; i++) {
        writers[i].number = i;
        writers[i].begin = &begin;
        ck_assert_int_eq(pthread_create(&threads[i], NULL, write_and_sync_repeatedly, &writers[i]),
                         0);
    }
    for (unsigned i = 0; i < count; i++) {
        ck_assert_int_eq(pthread_join(threads[i], NULL), 0);
        sum.failures += writers[i].failures;
        sum.lost += writers[i].lost;
        sum.used_syncfs += writers[i].used_syncfs;
    }
    (void)pthread_barrier_destroy(&begin);
    return sum;
}

TEST(many_threads_share_syncfs_calls)
{
    struct writer sum = run_writers(WRITERS);
    ck_assert_uint_eq(sum.lost, 0);
    ck_assert_uint_eq(sum.failures, 0);
    /* The numbers depend on timing. Most writes must be served by syncfs, in far fewer calls. */
    ck_assert_uint_gt(sum.used_syncfs, ALL_WRITES / 2);
    ck_assert_uint_lt(disk_state.syncfs_calls, ALL_WRITES / 4);
}

TEST(three_threads_use_fsync)
{
    struct writer sum = run_writers(TOO_FEW_FOR_SYNCFS);

    ck_assert_uint_eq(sum.lost, 0);
    ck_assert_uint_eq(sum.failures, 0);
    ck_assert_uint_eq(sum.used_syncfs, 0);
    ck_assert_uint_eq(disk_state.syncfs_calls, 0);
    ck_assert_uint_eq(disk_state.fsync_calls, (uintmax_t)TOO_FEW_FOR_SYNCFS * WRITES_PER_WRITER);
}

/* If the file system already merges the fsyncs of different threads, they need no syncfs. */
TEST(threads_use_fsync_if_the_file_system_merges_them)
{
    disk_state.sharing = DISK_SYNCFS_PER_THREAD;
    struct writer sum = run_writers(WRITERS);

    ck_assert_uint_eq(sum.lost, 0);
    ck_assert_uint_eq(sum.failures, 0);
    ck_assert_uint_eq(sum.used_syncfs, 0);
    ck_assert_uint_eq(disk_state.syncfs_calls, 0);
}

TEST(a_failed_syncfs_fails_the_threads_that_share_it)
{
    disk_state.syncfs_error = EIO;
    struct writer sum = run_writers(WRITERS);
    ck_assert_uint_eq(sum.lost, 0);
    ck_assert_uint_gt(sum.failures, 0);
}

/* syncfs can succeed on a file system whose journal was aborted. */
TEST(a_failed_fsync_after_syncfs_fails_all)
{
    disk_state.fsyncs_fail = true;
    struct writer sum = run_writers(WRITERS);
    ck_assert_uint_eq(sum.failures, ALL_WRITES);
}

TEST(a_failed_writeback_fails_only_the_thread_of_its_file)
{
    disk_state.writeback_errors[0] = EIO;
    struct writer sum = run_writers(WRITERS);
    ck_assert_uint_gt(sum.failures, 0);
    ck_assert_uint_le(sum.failures, WRITES_PER_WRITER);
    bool used_syncfs;
    ck_assert_int_eq(sync_one(disk_state.fds[1], &used_syncfs), 0);
}

/* If the kernel cannot report a file's writeback errors, an fsync does. */
TEST(an_unknown_writeback_status_is_no_failure)
{
    disk_state.writeback_errors[0] = EOPNOTSUPP;
    struct writer sum = run_writers(WRITERS);
    ck_assert_uint_eq(sum.failures, 0);
}

/* Writes and syncs the file of writer 0. Returns NULL on success. */
static void *write_and_sync_file_0(void *arg)
{
    bool used_syncfs;
    lock();
    disk_state.written[0] = 1;
    unlock();
    return sync_one(disk_state.fds[0], &used_syncfs) ? arg : NULL;
}

/* Returns NULL on success. */
static void *sync_file_1(void *arg)
{
    bool used_syncfs;
    return sync_one(disk_state.fds[1], &used_syncfs) ? arg : NULL;
}

static void wait_until_a_syncfs_has_begun(void)
{
    unsigned syncfs_calls = 0;
    for (unsigned ms = 0; ms < PATIENCE_MS && syncfs_calls == 0; ms++) {
        (void)usleep(1000);
        lock();
        syncfs_calls = disk_state.syncfs_calls;
        unlock();
    }
    ck_assert_uint_eq(syncfs_calls, 1);
}

/* A write that arrives during a syncfs must wait for the next syncfs. */
TEST(a_late_write_waits_for_the_next_syncfs)
{
    pthread_t threads[WRITERS];

    /* These threads start a syncfs, which the fake disk keeps from returning. */
    disk_state.held = true;
    for (unsigned i = 1; i < WRITERS; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, sync_file_1, queue), 0);
    wait_until_a_syncfs_has_begun(); /* The syncfs has taken note of the writes so far. */

    /* That syncfs does not cover the write to file 0. */
    ck_assert_int_eq(pthread_create(&threads[0], NULL, write_and_sync_file_0, queue), 0);
    lock();
    disk_state.held = false;
    unlock();

    for (unsigned i = 0; i < WRITERS; i++) {
        void *failed;
        ck_assert_int_eq(pthread_join(threads[i], &failed), 0);
        ck_assert_ptr_null(failed);
    }

    ck_assert_uint_eq(disk_state.durable[0], 1);
}

/* --- One thread --- */

static struct disk_sync files[WRITERS]; /* The arguments and results of the last call. */

/* Writes the first `count` files, and syncs them in one call. Their results start out as garbage,
 * which the call must overwrite. Afterwards, `disk_state` counts only the syncs of this call. */
static void write_and_sync(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        disk_state.written[i]++;
        files[i] = (struct disk_sync){.fd = disk_state.fds[i], .err = ENOTTY, .whole_fs = i % 2};
    }
    disk_state.syncfs_calls = 0;
    disk_state.fsync_calls = 0;
    disk_queue_sync(queue, &disk, files, count);
}

enum sync_call { BY_FSYNC, BY_SYNCFS };

/* Checks that the file's sync has succeeded through this call, and that its writes are durable. */
static void expect_synced(unsigned file, enum sync_call call)
{
    ck_assert_int_eq(files[file].err, 0);
    ck_assert_int_eq(files[file].whole_fs, call == BY_SYNCFS);
    ck_assert_uint_eq(disk_state.durable[file], disk_state.written[file]);
}

static void expect_all_synced(unsigned count, enum sync_call call)
{
    for (unsigned file = 0; file < count; file++)
        expect_synced(file, call);
}

static void expect_io_error(unsigned file)
{
    ck_assert_int_eq(files[file].err, EIO);
    ck_assert(!files[file].whole_fs);
}

static void expect_only_io_errors(unsigned count)
{
    for (unsigned file = 0; file < count; file++)
        expect_io_error(file);
}

/* A loop test runs once with each of these. The second stands for a file system that merges the
 * fsyncs of different threads. It cannot merge those of one thread, so the results are the same. */
static const enum disk_syncfs_use syncfs_uses[] = {DISK_SYNCFS_ALWAYS, DISK_SYNCFS_PER_THREAD};

LOOP_TEST(many_files_of_one_thread_share_one_syncfs, ROW_COUNT(syncfs_uses))
{
    disk_state.sharing = syncfs_uses[_i];

    write_and_sync(WRITERS);

    expect_all_synced(WRITERS, BY_SYNCFS);
    ck_assert_uint_eq(disk_state.syncfs_calls, 1);
    ck_assert_uint_eq(disk_state.fsync_calls, 1); /* This is the fsync after the syncfs. */
}

LOOP_TEST(three_files_get_one_fsync_each, ROW_COUNT(syncfs_uses))
{
    disk_state.sharing = syncfs_uses[_i];

    write_and_sync(TOO_FEW_FOR_SYNCFS);

    expect_all_synced(TOO_FEW_FOR_SYNCFS, BY_FSYNC);
    ck_assert_uint_eq(disk_state.syncfs_calls, 0);
    ck_assert_uint_eq(disk_state.fsync_calls, TOO_FEW_FOR_SYNCFS);
}

/* A large upload may pause for minutes, and must not rule out syncfs for that long. */
TEST(a_large_write_suspends_syncfs_only_for_a_while)
{
    enum { PAUSE_MS = 10 };
    disk_queue_note_large_write(queue);
    write_and_sync(WRITERS);
    ck_assert_uint_eq(disk_state.syncfs_calls, 0);

    for (int ms = 0; ms < PATIENCE_MS && disk_state.syncfs_calls == 0; ms += PAUSE_MS) {
        (void)usleep(PAUSE_MS * 1000);
        write_and_sync(WRITERS);
    }
    ck_assert_uint_eq(disk_state.syncfs_calls, 1);
}

TEST(a_failed_writeback_fails_only_its_own_file)
{
    enum { BAD_FILE = 20 };
    disk_state.writeback_errors[BAD_FILE] = EIO;

    write_and_sync(WRITERS);

    ck_assert_int_eq(files[BAD_FILE].err, EIO);
    for (unsigned file = 0; file < WRITERS; file++)
        if (file != BAD_FILE)
            ck_assert_int_eq(files[file].err, 0);

    /* The queue does not remember the error. */
    disk_state.writeback_errors[BAD_FILE] = 0;
    write_and_sync(WRITERS);
    expect_all_synced(WRITERS, BY_SYNCFS);
}

/* Only the file whose writeback status is unknown gets an fsync of its own. */
TEST(an_unknown_writeback_status_costs_one_fsync)
{
    disk_state.writeback_errors[0] = EOPNOTSUPP;

    write_and_sync(WRITERS);

    expect_all_synced(WRITERS, BY_SYNCFS);
    ck_assert_uint_eq(disk_state.fsync_calls, 2); /* The other fsync follows the syncfs. */
}

/* A directory has no data whose writeback could be checked. */
TEST(the_writeback_of_a_directory_is_not_checked)
{
    (void)close(disk_state.fds[0]);
    use_file(0, open("/tmp", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    disk_state.writeback_errors[0] = EIO;

    write_and_sync(WRITERS);

    expect_all_synced(WRITERS, BY_SYNCFS);
}

/* The file system of an invalid descriptor is unknown, so the files cannot share a syncfs. */
TEST(an_invalid_descriptor_fails_alone)
{
    enum { BAD_FILE = 3, INVALID_FD = -2 };
    for (unsigned file = 0; file < WRITERS; file++)
        files[file] = (struct disk_sync){.fd = disk_state.fds[file]};
    files[BAD_FILE].fd = INVALID_FD;
    disk_state.refused_fd = INVALID_FD;

    disk_queue_sync(queue, &disk, files, WRITERS);

    expect_io_error(BAD_FILE);
    for (unsigned file = BAD_FILE + 1; file < WRITERS; file++)
        expect_synced(file, BY_FSYNC);
}

TEST(a_failed_fsync_fails_only_its_own_file)
{
    disk_state.refused_fd = disk_state.fds[1];

    write_and_sync(TOO_FEW_FOR_SYNCFS);

    expect_synced(0, BY_FSYNC);
    expect_io_error(1);
    expect_synced(2, BY_FSYNC);
    ck_assert_uint_eq(disk_state.fsync_calls, TOO_FEW_FOR_SYNCFS);

    /* The queue does not remember the error. */
    disk_state.refused_fd = -1;
    write_and_sync(WRITERS);
    expect_all_synced(WRITERS, BY_SYNCFS);
}

LOOP_TEST(a_failed_syncfs_fails_its_files_and_later_syncs, ROW_COUNT(syncfs_uses))
{
    disk_state.sharing = syncfs_uses[_i];
    disk_state.syncfs_error = EIO;
    write_and_sync(WRITERS);
    expect_only_io_errors(WRITERS);

    /* The disk works again, but the failure may have lost earlier changes to these files. */
    disk_state.syncfs_error = 0;
    write_and_sync(WRITERS);
    expect_only_io_errors(WRITERS);

    /* A single file, which needs no syncfs, fails too. */
    write_and_sync(1);
    expect_io_error(0);
}

/* A syncfs would cover only one of the file systems. */
TEST(files_on_two_file_systems_get_one_fsync_each)
{
    /* Every second file becomes a memfd. The kernel keeps those on an internal file system, so the
     * test needs no second mount. */
    for (unsigned file = 1; file < WRITERS; file += 2) {
        (void)close(disk_state.fds[file]);
        use_file(file, memfd_create("larder-syncer", MFD_CLOEXEC));
        ck_assert_uint_ne(disk_state.devices[file], disk_state.devices[0]);
    }

    write_and_sync(WRITERS);

    expect_all_synced(WRITERS, BY_FSYNC);
}

/* An old kernel has no syncfs. */
TEST(without_syncfs_each_file_gets_the_result_of_its_own_fsync)
{
    enum { BAD_FILE = 7 };
    disk.sync_all = NULL;
    disk_state.refused_fd = disk_state.fds[BAD_FILE];

    write_and_sync(WRITERS);

    expect_io_error(BAD_FILE);
    for (unsigned file = 0; file < WRITERS; file++)
        if (file != BAD_FILE)
            expect_synced(file, BY_FSYNC);
    ck_assert_uint_eq(disk_state.fsync_calls, WRITERS);
}

/* On an unknown file system, syncfs may succeed without reaching that file system's server. */
TEST(files_on_an_unknown_file_system_get_one_fsync_each)
{
    disk_state.sharing = DISK_SYNCFS_NEVER;

    write_and_sync(WRITERS);

    expect_all_synced(WRITERS, BY_FSYNC);
    ck_assert_uint_eq(disk_state.syncfs_calls, 0);
    ck_assert_uint_eq(disk_state.fsync_calls, WRITERS);
}

/* With more than 64 file systems, some share a queue, whose syncfs may be for another file
 * system. */
TEST(files_on_another_file_systems_queue_use_fsync)
{
    dev_t other_device = disk_state.devices[0] + 1;
    struct disk_queue *other_queue = disk_queue_of(queues, other_device);
    for (unsigned file = 0; file < WRITERS; file++)
        files[file] = (struct disk_sync){.fd = disk_state.fds[file]};

    disk_queue_sync(other_queue, &disk, files, WRITERS);

    ck_assert_uint_eq(disk_state.syncfs_calls, 0);
    ck_assert_uint_eq(disk_state.fsync_calls, WRITERS);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
