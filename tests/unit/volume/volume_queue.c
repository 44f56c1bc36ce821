/*
 * Tests how a disk's jobs are batched into runs: which thread runs each job, and which loop
 * completes it.
 *
 * A run is one batch of jobs, which a thread of the disk's queue performs. It first works on files,
 * and then waits for the disk, at which point the next run may start. Each job then completes on
 * its event loop. A test stops the runs at either stage with a gate.
 */
#include "volume/disk/disk_queue.h"

#include <pthread.h>
#include <string.h>

#include "common/base/loop.h"
#include "common/base/pool.h"
#include "common/base/thread.h"
#include "tests/unit/suite.h"

enum {
    LOOPS = 2,
    DEVICES = 4,
    JOBS = 2000,
    FREELY = 1000000, /* This is more than the number of runs. */
    PATIENCE_MS = 20000
};

struct job {
    struct pool_job job;
    unsigned device;
    bool taken;     /* The queue has accepted the job. */
    unsigned ended; /* The number of calls of `done`. */
};

/* A run passes two gates of a fake disk. At each, it waits until the test lets that many runs
 * pass. */
struct gate {
    unsigned may_pass;
    unsigned arrived; /* The number of runs that have arrived. */
};
struct fake_disk {
    struct gate files;            /* The run is working on files. */
    struct gate disk;             /* The run is waiting for the disk. */
    unsigned inside, most_inside; /* The runs in progress, now and at most. */
};

struct run {
    unsigned device, count;
    pthread_t thread;
    unsigned numbers[DISK_QUEUE_BATCH]; /* The numbers of the run's jobs. */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* This guards the next variables. */
static pthread_cond_t changed;
static struct fake_disk disks[DEVICES];
static struct run runs[JOBS];
static unsigned begun;                /* The number of runs that have begun. */
static unsigned ended, on_wrong_loop; /* The jobs that have ended, and those on a wrong thread. */
static unsigned order[LOOPS][JOBS], ended_of[LOOPS]; /* Each loop's completed jobs. */

static struct job jobs[JOBS];
static struct loop *loops[LOOPS];
static pthread_t loop_threads[LOOPS];
static struct disk_queues *queues;

/* --- What the queue calls --- */

/* The caller holds the lock. */
static void pass(struct gate *gate)
{
    gate->arrived++;
    (void)pthread_cond_broadcast(&changed);
    while (gate->may_pass == 0)
        (void)pthread_cond_wait(&changed, &lock);
    gate->may_pass--;
}

/* The caller holds the lock. A run with jobs of several devices is recorded as having no device. */
static void note_run(void *const *args, unsigned count)
{
    const struct job *first = args[0];
    struct run *run = &runs[begun++];
    run->device = first->device;
    run->count = count;
    run->thread = pthread_self();
    for (unsigned i = 0; i < count && i < DISK_QUEUE_BATCH; i++) {
        const struct job *job = args[i];
        run->numbers[i] = (unsigned)(job - jobs);
        if (job->device != run->device)
            run->device = DEVICES;
    }
}

static void run_jobs(void *const *args, unsigned count, struct disk_queue *queue)
{
    const struct job *first = args[0];
    struct fake_disk *disk = &disks[first->device];
    (void)pthread_mutex_lock(&lock);
    note_run(args, count);
    if (++disk->inside > disk->most_inside)
        disk->most_inside = disk->inside;
    pass(&disk->files);
    (void)pthread_mutex_unlock(&lock);
    disk_queue_yield(queue);
    (void)pthread_mutex_lock(&lock);
    pass(&disk->disk);
    disk->inside--;
    (void)pthread_mutex_unlock(&lock);
}

static void job_ended(void *arg)
{
    struct job *job = arg;
    unsigned number = (unsigned)(job - jobs);
    unsigned mine = number % LOOPS;
    (void)pthread_mutex_lock(&lock);
    if (!pthread_equal(pthread_self(), loop_threads[mine]))
        on_wrong_loop++;
    if (job->ended++ == 0)
        order[mine][ended_of[mine]++] = number;
    ended++;
    (void)pthread_cond_broadcast(&changed);
    (void)pthread_mutex_unlock(&lock);
}

/* --- What the tests do --- */

static bool submit(unsigned number, unsigned device)
{
    struct job *job = &jobs[number];
    job->device = device;
    job->job = (struct pool_job){.arg = job, .done = job_ended, .loop = loops[number % LOOPS]};
    job->taken = disk_queue_add_to_batch(disk_queue_of(queues, device), &job->job, false);
    return job->taken;
}

/* Submits `count` jobs in order, beginning with `first`. */
static void submit_all(unsigned first, unsigned count, unsigned device)
{
    for (unsigned i = first; i < first + count; i++)
        ck_assert(submit(i, device));
}

/* Lets the next `count` runs pass the gate. 0 closes it, and FREELY opens it for good. */
static void let_pass(struct gate *gate, unsigned count)
{
    (void)pthread_mutex_lock(&lock);
    gate->may_pass = count;
    (void)pthread_cond_broadcast(&changed);
    (void)pthread_mutex_unlock(&lock);
}

/* Waits until the counter has reached `value`. */
static void await(const unsigned *number, unsigned value)
{
    const struct timespec until = thread_deadline(PATIENCE_MS);
    (void)pthread_mutex_lock(&lock);
    while (*number < value)
        if (!thread_wait(&changed, &lock, &until))
            break;
    unsigned is = *number;
    (void)pthread_mutex_unlock(&lock);
    ck_assert_uint_ge(is, value);
}

/* Checks that the n-th run had these jobs, in this order. */
static void check_run(unsigned n, unsigned first, unsigned count)
{
    await(&begun, n + 1);
    ck_assert_uint_eq(runs[n].device, jobs[first].device);
    ck_assert_uint_eq(runs[n].count, count);
    for (unsigned i = 0; i < count; i++)
        ck_assert_uint_eq(runs[n].numbers[i], first + i);
}

static void *run_loop(void *arg)
{
    loop_run(arg);
    return NULL;
}

static void setup(void)
{
    ck_assert(thread_condition_init(&changed));
    memset(disks, 0, sizeof disks);
    memset(jobs, 0, sizeof jobs);
    memset(ended_of, 0, sizeof ended_of);
    begun = ended = on_wrong_loop = 0;
    for (unsigned i = 0; i < DEVICES; i++)
        disks[i].files.may_pass = disks[i].disk.may_pass = FREELY;
    for (unsigned i = 0; i < LOOPS; i++) {
        loops[i] = loop_new();
        ck_assert_ptr_nonnull(loops[i]);
        ck_assert_int_eq(pthread_create(&loop_threads[i], NULL, run_loop, loops[i]), 0);
    }
}

/* Sets the most threads that may run a disk's jobs, and the most jobs that may wait. */
static void create_queues(unsigned threads, size_t waiting)
{
    /* Only a quarter of a queue's threads may run batches. */
    queues = disk_queues_new(4 * threads, waiting, run_jobs);
    ck_assert_ptr_nonnull(queues);
}

/* Checks that each accepted job has completed exactly once, on its own loop. */
static void teardown(void)
{
    disk_queues_free(queues);
    for (unsigned i = 0; i < LOOPS; i++) {
        loop_stop(loops[i]);
        ck_assert_int_eq(pthread_join(loop_threads[i], NULL), 0);
        loop_free(loops[i]);
    }
    for (unsigned i = 0; i < JOBS; i++)
        ck_assert_uint_eq(jobs[i].ended, jobs[i].taken);
    ck_assert_uint_eq(on_wrong_loop, 0);
    (void)pthread_cond_destroy(&changed);
}

/* Jobs that arrive while one thread works on files go to the next thread, once the first thread
 * waits for the disk. */
START_TEST(waiting_jobs_form_one_run)
{
    create_queues(2, JOBS);
    let_pass(&disks[0].files, 0);
    let_pass(&disks[0].disk, 0);

    submit_all(0, 1, 0);
    check_run(0, 0, 1);

    /* The nine waiting jobs form one run on a second thread. */
    submit_all(1, 9, 0);
    let_pass(&disks[0].files, 1);
    check_run(1, 1, 9);
    ck_assert_uint_eq(disks[0].inside, 2);
    ck_assert(!pthread_equal(runs[0].thread, runs[1].thread));

    let_pass(&disks[0].files, FREELY);
    let_pass(&disks[0].disk, FREELY);
    await(&ended, 10);
    ck_assert_uint_eq(begun, 2);
    /* Loop 1 has the five jobs with odd numbers. */
    ck_assert_uint_eq(ended_of[1], 5);
    for (unsigned i = 0; i < 5; i++) /* A loop also completes a run's jobs in order. */
        ck_assert_uint_eq(order[1][i], 1 + i * LOOPS);
}
END_TEST

/* A job's kind is its `run` function, which the queue compares but does not call. */
static void other_kind(void *arg UNUSED)
{
}

START_TEST(kinds_of_jobs_are_not_mixed)
{
    create_queues(1, JOBS);
    struct disk_queue *queue = disk_queue_of(queues, 0);
    static const unsigned arrival[] = {0, 3, 1, 4, 2};

    /* Jobs of two kinds arrive alternately. */
    for (unsigned i = 0; i < 5; i++) {
        struct job *job = &jobs[arrival[i]];
        job->job = (struct pool_job){.run = i % 2 ? other_kind : NULL,
                                     .arg = job,
                                     .done = job_ended,
                                     .loop = loops[arrival[i] % LOOPS]};
        job->taken = disk_queue_add_to_batch(queue, &job->job, true);
    }

    /* Each kind gets a run of its own. */
    let_pass(&disks[0].files, 0);
    disk_queues_start_deferred(queues);
    check_run(0, 0, 3);
    submit_all(5, 1, 0); /* The last job has left the list, so this one must follow number 4. */
    let_pass(&disks[0].files, FREELY);
    check_run(1, 3, 2);
    check_run(2, 5, 1);
    await(&ended, 6);
}
END_TEST

/* A long queue gets a second thread, even if the first thread is not waiting for the disk yet. */
START_TEST(a_long_queue_gets_a_second_thread)
{
    create_queues(2, JOBS);
    let_pass(&disks[0].files, 0);
    submit_all(0, 1, 0);
    check_run(0, 0, 1);
    submit_all(1, 4 * DISK_QUEUE_BATCH, 0);
    await(&disks[0].files.arrived, 2);
    let_pass(&disks[0].files, FREELY);
    await(&ended, 1 + 4 * DISK_QUEUE_BATCH);
    ck_assert_uint_eq(disks[0].most_inside, 2);
}
END_TEST

/* If all threads are busy, no further thread starts. The first thread to finish takes the next
 * run. */
START_TEST(threads_are_bounded)
{
    create_queues(2, JOBS);
    let_pass(&disks[0].disk, 0);

    /* Both threads wait for the disk. */
    submit_all(0, 1, 0);
    await(&disks[0].disk.arrived, 1);
    submit_all(1, 1, 0);
    await(&disks[0].disk.arrived, 2);

    submit_all(2, 7, 0);
    let_pass(&disks[0].disk, 1);
    check_run(2, 2, 7);

    let_pass(&disks[0].disk, FREELY);
    await(&ended, 9);
    ck_assert_uint_eq(disks[0].most_inside, 2);
}
END_TEST

/* A disk that hangs holds up no other disk, however many jobs wait for it. */
START_TEST(other_disks_continue_while_a_disk_hangs)
{
    create_queues(2, JOBS);

    let_pass(&disks[0].disk, 0);
    let_pass(&disks[1].files, 0);
    for (unsigned device = 0; device < 2; device++)
        submit_all(100 * device, 100, device);

    /* Jobs for the other disks complete while two disks hang. */
    for (unsigned i = 200; i < 300; i++) {
        submit_all(i, 1, 2 + i % 2);
        await(&ended, i - 199);
    }

    let_pass(&disks[0].disk, FREELY);
    let_pass(&disks[1].files, FREELY);
    await(&ended, 300);
    for (unsigned n = 0; n < begun; n++)
        ck_assert_uint_lt(runs[n].device, DEVICES); /* No run has jobs of several disks. */
}
END_TEST

START_TEST(a_job_beyond_the_bound_is_refused)
{
    enum { WAITING = 5 };
    create_queues(2, WAITING);
    let_pass(&disks[0].files, 0);
    submit_all(0, 1, 0);
    check_run(0, 0, 1); /* This job has left the queue. */

    /* A job beyond the bound is refused, and never completes. */
    submit_all(1, WAITING, 0);
    ck_assert(!submit(1 + WAITING, 0));
    submit_all(2 + WAITING, 1, 1); /* Each disk has its own bound. */
    await(&ended, 1);
    let_pass(&disks[0].files, FREELY);
    await(&ended, 2 + WAITING);
    ck_assert_uint_eq(jobs[1 + WAITING].ended, 0);

    submit_all(1 + WAITING, 1, 0); /* The queue has its full capacity again. */
    await(&ended, 3 + WAITING);

    /* The bound still applies afterwards. */
    let_pass(&disks[0].files, 0);
    submit_all(10 + WAITING, 1, 0);
    await(&disks[0].files.arrived, 4); /* This is the disk's fourth run. */
    submit_all(11 + WAITING, WAITING, 0);
    ck_assert(!submit(11 + 2 * WAITING, 0));
    let_pass(&disks[0].files, FREELY);
    await(&ended, 4 + 2 * WAITING);
}
END_TEST

START_TEST(a_long_queue_is_split_into_full_runs)
{
    create_queues(1, JOBS);
    let_pass(&disks[0].files, 0);
    submit_all(0, 1, 0);
    check_run(0, 0, 1);
    submit_all(1, 2 * DISK_QUEUE_BATCH + 3, 0);
    let_pass(&disks[0].files, FREELY);
    await(&ended, 1 + 2 * DISK_QUEUE_BATCH + 3);
    check_run(1, 1, DISK_QUEUE_BATCH);
    check_run(2, 1 + DISK_QUEUE_BATCH, DISK_QUEUE_BATCH);
    check_run(3, 1 + 2 * DISK_QUEUE_BATCH, 3);
    ck_assert_uint_eq(begun, 4);
}
END_TEST

static void *submit_half(void *arg)
{
    unsigned half = *(unsigned *)arg;
    unsigned refused = 0;
    for (unsigned i = half; i < JOBS; i += 2)
        refused += !submit(i, i / 2 % 3);
    *(unsigned *)arg = refused;
    return NULL;
}

/* Two threads submit jobs to three disks, for two loops. teardown() checks that each job completes
 * once. */
START_TEST(every_job_completes_exactly_once)
{
    create_queues(3, JOBS);
    pthread_t threads[2];
    unsigned halves[2] = {0, 1};

    for (unsigned i = 0; i < 2; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, submit_half, &halves[i]), 0);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(pthread_join(threads[i], NULL), 0);
        ck_assert_uint_eq(halves[i], 0);
    }
    await(&ended, JOBS);

    /* Every job was part of one run, and no disk had more than three threads. */
    unsigned noted = 0;
    for (unsigned n = 0; n < begun; n++) {
        ck_assert_uint_lt(runs[n].device, DEVICES);
        noted += runs[n].count;
    }
    ck_assert_uint_eq(noted, JOBS);
    for (unsigned i = 0; i < 3; i++)
        ck_assert_uint_le(disks[i].most_inside, 3);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {waiting_jobs_form_one_run,
                                  kinds_of_jobs_are_not_mixed,
                                  a_long_queue_gets_a_second_thread,
                                  threads_are_bounded,
                                  other_disks_continue_while_a_disk_hangs,
                                  a_job_beyond_the_bound_is_refused,
                                  a_long_queue_is_split_into_full_runs,
                                  every_job_completes_exactly_once,
                                  NULL};
    Suite *suite = suite_create("volume queue");
    tcase_add_checked_fixture(suite_case(suite, "queue", tests), setup, teardown);
    return suite_run(suite);
}
