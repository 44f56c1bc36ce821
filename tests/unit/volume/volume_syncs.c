/*
 * Tests shared syncs: when one syncfs serves many files, and which result each file gets, and when.
 *
 * If at least four files of one file system need a sync, the disk's queue normally calls syncfs
 * once instead of fsync for each. syncfs can miss errors, so the queue then checks each file's
 * writeback, and ends with one fsync.
 */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/unit/suite.h"
#include "volume/disk/disk.h"
#include "volume/disk/disk_queue.h"

enum { WRITERS = 24 };

/* A fake disk that knows which writes are durable. A sync covers the writes from before its
 * start. */
static struct {
    pthread_mutex_t lock;
    unsigned written[WRITERS], durable[WRITERS]; /* The last number of each writer. */
    int fds[WRITERS];
    dev_t devices[WRITERS]; /* The device of each file. */
    unsigned syncfs_calls, fsync_calls;
    int syncfs_error;    /* The errno of every syncfs. */
    int writeback_error; /* The errno of the writeback of writer 0's file. */
    int refused_fd;      /* An fsync of this descriptor fails with EIO. */
    bool fsyncs_fail;    /* Every fsync fails with EIO, also the one after a syncfs. */
    bool held;           /* All syncs wait. */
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
    struct stat is;
    return fstat(fd, &is) ? 0 : is.st_dev;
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
    lock();
    int err = fd == disk_state.fds[0] ? disk_state.writeback_error : 0;
    unlock();
    errno = err;
    return err ? -1 : 0;
}

static enum disk_syncfs_use fake_sharing(int fd)
{
    (void)fd;
    return disk_state.sharing;
}

/* Creates a temporary file in the directory. Returns -1 if that is impossible. */
static int make_file(const char *directory)
{
    char name[64];
    (void)snprintf(name, sizeof name, "%s/larder-syncer-XXXXXX", directory);
    int fd = mkstemp(name);
    if (fd >= 0)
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
    disk_state.syncfs_calls = disk_state.fsync_calls = 0;
    disk_state.syncfs_error = disk_state.writeback_error = 0;
    disk_state.refused_fd = -1;
    disk_state.fsyncs_fail = disk_state.held = false;
    disk_state.sharing = DISK_SYNCFS_ALWAYS;
    for (unsigned i = 0; i < WRITERS; i++) {
        disk_state.written[i] = disk_state.durable[i] = 0;
        use_file(i, make_file("/tmp"));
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

enum { EACH = 40, ALL = WRITERS * EACH, PATIENCE_MS = 20000 };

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

static void *write_values(void *arg)
{
    struct writer *w = arg;
    (void)pthread_barrier_wait(w->begin);
    for (unsigned n = 1; n <= EACH; n++) {
        bool used_syncfs;
        lock();
        disk_state.written[w->number] = n;
        unlock();
        int failed = sync_one(disk_state.fds[w->number], &used_syncfs);
        lock();
        w->lost += !failed && disk_state.durable[w->number] < n;
        unlock();
        w->failures += failed != 0;
        w->used_syncfs += used_syncfs;
    }
    return NULL;
}

/* Runs the writers concurrently, and returns the sum of their counts. */
static struct writer run_writers(unsigned count)
{
    pthread_t threads[WRITERS];
    struct writer writers[WRITERS] = {{0}};
    struct writer sum = {0};
    pthread_barrier_t begin;
    ck_assert_int_eq(pthread_barrier_init(&begin, NULL, count), 0);
    for (unsigned i = 0; i < count; i++) {
        writers[i].number = i;
        writers[i].begin = &begin;
        ck_assert_int_eq(pthread_create(&threads[i], NULL, write_values, &writers[i]), 0);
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

START_TEST(many_threads_share_syncfs_calls)
{
    struct writer sum = run_writers(WRITERS);
    ck_assert_uint_eq(sum.lost, 0);
    ck_assert_uint_eq(sum.failures, 0);
    /* The numbers depend on timing. Most writes must be served by syncfs, in far fewer calls. */
    ck_assert_uint_gt(sum.used_syncfs, ALL / 2);
    ck_assert_uint_lt(disk_state.syncfs_calls, ALL / 4);
}
END_TEST

START_TEST(three_threads_use_fsync)
{
    struct writer sum = run_writers(3);
    ck_assert_uint_eq(sum.lost + sum.failures + sum.used_syncfs, 0);
    ck_assert_uint_eq(disk_state.syncfs_calls, 0);
    ck_assert_uint_eq(disk_state.fsync_calls, (uintmax_t)3 * EACH);
}
END_TEST

/* If the file system already merges the fsyncs of different threads, they need no syncfs. */
START_TEST(threads_use_fsync_if_the_file_system_merges_them)
{
    disk_state.sharing = DISK_SYNCFS_PER_THREAD;
    struct writer sum = run_writers(WRITERS);
    ck_assert_uint_eq(sum.lost + sum.failures + sum.used_syncfs, 0);
    ck_assert_uint_eq(disk_state.syncfs_calls, 0);
}
END_TEST

/* Every writer that shared the failed syncfs gets its error. */
START_TEST(failed_syncfs_fails_all)
{
    disk_state.syncfs_error = EIO;
    struct writer sum = run_writers(WRITERS);
    ck_assert_uint_eq(sum.lost, 0);
    ck_assert_uint_gt(sum.failures, 0);
}
END_TEST

/* syncfs can succeed on a file system whose journal was aborted. */
START_TEST(a_failed_fsync_after_syncfs_fails_all)
{
    disk_state.fsyncs_fail = true;
    struct writer sum = run_writers(WRITERS);
    ck_assert_uint_eq(sum.failures, ALL);
}
END_TEST

/* A failed writeback is an error only for its own file. */
START_TEST(lost_bytes_fail_their_file)
{
    disk_state.writeback_error = EIO;
    struct writer sum = run_writers(WRITERS);
    ck_assert_uint_gt(sum.failures, 0);
    ck_assert_uint_le(sum.failures, EACH);
    bool used_syncfs;
    ck_assert_int_eq(sync_one(disk_state.fds[1], &used_syncfs), 0);
}
END_TEST

/* If the kernel cannot report a file's writeback errors, an fsync does. */
START_TEST(an_unknown_writeback_status_is_no_failure)
{
    disk_state.writeback_error = EOPNOTSUPP;
    ck_assert_uint_eq(run_writers(WRITERS).failures, 0);
}
END_TEST

/* Writes and syncs the file of writer 0. Returns NULL on success. */
static void *sync_first(void *arg)
{
    bool used_syncfs;
    lock();
    disk_state.written[0] = 1;
    unlock();
    return sync_one(disk_state.fds[0], &used_syncfs) ? arg : NULL;
}

static void *sync_other(void *arg)
{
    bool used_syncfs;
    return sync_one(disk_state.fds[1], &used_syncfs) ? arg : NULL;
}

static void await_syncfs(void)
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
START_TEST(a_late_write_waits_for_the_next_syncfs)
{
    pthread_t threads[WRITERS];

    disk_state.held = true;
    for (unsigned i = 1; i < WRITERS; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, sync_other, queue), 0);
    await_syncfs(); /* The syncfs has taken note of the writes so far. */

    ck_assert_int_eq(pthread_create(&threads[0], NULL, sync_first, queue), 0);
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
END_TEST

/* --- One thread --- */

static struct disk_sync files[WRITERS];

/* Writes the first `count` files, and syncs them in one call. Their results start out as garbage,
 * which the call must overwrite. */
static void sync_many(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        disk_state.written[i]++;
        files[i] = (struct disk_sync){.fd = disk_state.fds[i], .err = ENOTTY, .whole_fs = i % 2};
    }
    disk_state.syncfs_calls = disk_state.fsync_calls = 0;
    disk_queue_sync(queue, &disk, files, count);
}

/* Checks the results of `count` files from `first` on, and that each success is durable. */
static void check_files(unsigned first, unsigned count, int err, bool used_syncfs)
{
    for (unsigned i = first; i < first + count; i++) {
        ck_assert_int_eq(files[i].err, err);
        ck_assert(files[i].whole_fs == used_syncfs);
        ck_assert(err || disk_state.durable[i] == disk_state.written[i]);
    }
}

/* This also applies if the file system merges fsyncs, because it cannot merge those of one
 * thread. */
START_TEST(files_of_one_thread_are_one_syncfs)
{
    disk_state.sharing = _i == 0 ? DISK_SYNCFS_ALWAYS : DISK_SYNCFS_PER_THREAD;
    sync_many(WRITERS);
    check_files(0, WRITERS, 0, true);
    ck_assert_uint_eq(disk_state.syncfs_calls, 1);
    ck_assert_uint_eq(disk_state.fsync_calls, 1); /* This is the fsync after the syncfs. */
}
END_TEST

START_TEST(few_files_are_fsyncs)
{
    disk_state.sharing = _i == 0 ? DISK_SYNCFS_ALWAYS : DISK_SYNCFS_PER_THREAD;
    sync_many(3);
    check_files(0, 3, 0, false);
    ck_assert_uint_eq(disk_state.syncfs_calls, 0);
    ck_assert_uint_eq(disk_state.fsync_calls, 3);
}
END_TEST

/* A large upload may pause for minutes, and must not rule out syncfs for that long. */
START_TEST(a_large_write_suspends_syncfs_only_for_a_while)
{
    disk_queue_note_large_write(queue);
    sync_many(WRITERS);
    ck_assert_uint_eq(disk_state.syncfs_calls, 0);
    for (int i = 0; i < 2000 && disk_state.syncfs_calls == 0; i++) {
        (void)usleep(10000);
        sync_many(WRITERS);
    }
    ck_assert_uint_eq(disk_state.syncfs_calls, 1);
}
END_TEST

/* The writeback of one file in the middle has failed. */
START_TEST(lost_bytes_fail_one_of_many)
{
    disk_state.writeback_error = EIO;
    for (unsigned i = 0; i < WRITERS; i++)
        files[i] = (struct disk_sync){.fd = disk_state.fds[(i + 4) % WRITERS]};
    disk_queue_sync(queue, &disk, files, WRITERS);
    for (unsigned i = 0; i < WRITERS; i++)
        ck_assert_int_eq(files[i].err, files[i].fd == disk_state.fds[0] ? EIO : 0);
    disk_state.writeback_error = 0;
    sync_many(WRITERS); /* The error does not last. */
    check_files(0, WRITERS, 0, true);
}
END_TEST

/* Only the file whose writeback status is unknown gets an fsync of its own. */
START_TEST(an_unknown_writeback_status_costs_one_fsync)
{
    disk_state.writeback_error = EOPNOTSUPP;
    sync_many(WRITERS);
    check_files(0, WRITERS, 0, true);
    ck_assert_uint_eq(disk_state.fsync_calls, 2); /* The other follows the syncfs. */
}
END_TEST

/* A directory has no data whose writeback could be checked. */
START_TEST(the_writeback_of_a_directory_is_not_checked)
{
    (void)close(disk_state.fds[0]);
    use_file(0, open("/tmp", O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    disk_state.writeback_error = EIO;
    sync_many(WRITERS);
    check_files(0, WRITERS, 0, true);
}
END_TEST

/* One descriptor is invalid, so not even its file system is known. */
START_TEST(unknown_file_fails_alone)
{
    disk_state.refused_fd = -2;
    for (unsigned i = 0; i < WRITERS; i++)
        files[i] = (struct disk_sync){.fd = i == 3 ? -2 : disk_state.fds[i]};
    disk_queue_sync(queue, &disk, files, WRITERS);
    check_files(3, 1, EIO, false);
    /* The later files succeed, each with its own fsync. */
    check_files(4, WRITERS - 4, 0, false);
}
END_TEST

START_TEST(failed_fsync_fails_one_of_few)
{
    disk_state.refused_fd = disk_state.fds[1];
    sync_many(3);
    check_files(0, 1, 0, false);
    check_files(1, 1, EIO, false);
    check_files(2, 1, 0, false);
    ck_assert_uint_eq(disk_state.fsync_calls, 3);
    disk_state.refused_fd = -1;
    sync_many(WRITERS);
    check_files(0, WRITERS, 0, true);
}
END_TEST

START_TEST(failed_syncfs_fails_all_files)
{
    disk_state.sharing = _i == 0 ? DISK_SYNCFS_ALWAYS : DISK_SYNCFS_PER_THREAD;
    disk_state.syncfs_error = EIO;
    sync_many(WRITERS);
    check_files(0, WRITERS, EIO, false);
    disk_state.syncfs_error = 0;
    sync_many(WRITERS); /* The failure may have lost earlier changes to these files. */
    check_files(0, WRITERS, EIO, false);
    sync_many(1); /* A single file fails too. */
    check_files(0, 1, EIO, false);
}
END_TEST

/* Moves the files from `half` on to another file system. Returns false if there is none. */
static bool use_two_file_systems(unsigned half)
{
    for (unsigned i = half; i < WRITERS; i++) {
        int fd = make_file("/dev/shm");
        if (fd < 0)
            return false;
        (void)close(disk_state.fds[i]);
        use_file(i, fd);
    }
    return disk_state.devices[0] != disk_state.devices[half];
}

static void swap_files(unsigned a, unsigned b)
{
    int fd = disk_state.fds[a];
    use_file(a, disk_state.fds[b]);
    use_file(b, fd);
}

/* The files of the two file systems are interleaved. */
START_TEST(mixed_file_systems_are_all_durable)
{
    enum { HALF = WRITERS / 2 };
    if (!use_two_file_systems(HALF))
        return;
    for (unsigned i = 1; i < HALF; i += 2)
        swap_files(i, HALF + i);
    sync_many(WRITERS);
    check_files(0, WRITERS, 0, false);
}
END_TEST

/* If an old kernel has no syncfs, each file gets an fsync, and that call's result. */
START_TEST(without_syncfs_each_is_synced)
{
    disk.sync_all = NULL;
    disk_state.refused_fd = disk_state.fds[7];
    sync_many(WRITERS);
    check_files(0, 7, 0, false);
    check_files(7, 1, EIO, false);
    check_files(8, WRITERS - 8, 0, false);
    ck_assert_uint_eq(disk_state.fsync_calls, WRITERS);
}
END_TEST

/* On an unknown file system, syncfs may succeed without reaching that file system's server. */
START_TEST(unknown_file_systems_have_fsyncs)
{
    disk_state.sharing = DISK_SYNCFS_NEVER;
    sync_many(WRITERS);
    check_files(0, WRITERS, 0, false);
    ck_assert_uint_eq(disk_state.syncfs_calls, 0);
    ck_assert_uint_eq(disk_state.fsync_calls, WRITERS);
}
END_TEST

/* With more than 64 file systems, some share a queue, whose syncfs may be for another file
 * system. */
START_TEST(files_on_another_file_systems_queue_use_fsync)
{
    for (unsigned i = 0; i < WRITERS; i++)
        files[i] = (struct disk_sync){.fd = disk_state.fds[i]};
    disk_queue_sync(disk_queue_of(queues, disk_state.devices[0] + 1), &disk, files, WRITERS);
    ck_assert_uint_eq(disk_state.syncfs_calls, 0);
    ck_assert_uint_eq(disk_state.fsync_calls, WRITERS);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {many_threads_share_syncfs_calls,
                                  three_threads_use_fsync,
                                  threads_use_fsync_if_the_file_system_merges_them,
                                  failed_syncfs_fails_all,
                                  a_failed_fsync_after_syncfs_fails_all,
                                  lost_bytes_fail_their_file,
                                  an_unknown_writeback_status_is_no_failure,
                                  a_late_write_waits_for_the_next_syncfs,
                                  unknown_file_systems_have_fsyncs,
                                  a_large_write_suspends_syncfs_only_for_a_while,
                                  lost_bytes_fail_one_of_many,
                                  an_unknown_writeback_status_costs_one_fsync,
                                  the_writeback_of_a_directory_is_not_checked,
                                  unknown_file_fails_alone,
                                  failed_fsync_fails_one_of_few,
                                  mixed_file_systems_are_all_durable,
                                  files_on_another_file_systems_queue_use_fsync,
                                  without_syncfs_each_is_synced,
                                  NULL};
    Suite *suite = suite_create("volume syncs");
    TCase *tcase = suite_case(suite, "syncs", tests);
    tcase_add_checked_fixture(tcase, setup, teardown);
    /* This runs on a disk that always uses syncfs, and on a disk that merges fsyncs itself. */
    tcase_add_loop_test(tcase, files_of_one_thread_are_one_syncfs, 0, 2);
    tcase_add_loop_test(tcase, few_files_are_fsyncs, 0, 2);
    tcase_add_loop_test(tcase, failed_syncfs_fails_all_files, 0, 2);
    return suite_run(suite);
}
