/* Tests how a disk's jobs are batched into runs: which thread runs each job, and which loop
 * completes it. */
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
struct place {
    unsigned may_pass;
    unsigned come; /* The number of runs that have arrived. */
};
struct disk_twin {
    struct place files; /* The run is working on files. */
    struct place disk;  /* The run is waiting for the disk. */
    unsigned inside, most_inside;
};

struct run {
    unsigned device, count;
    pthread_t thread;
    unsigned numbers[DISK_QUEUE_BATCH]; /* The numbers of the run's jobs. */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* This guards the next variables. */
static pthread_cond_t changed;
static struct disk_twin disks[DEVICES];
static struct run runs[JOBS];
static unsigned begun, ended, misled; /* Runs; jobs; jobs that ended on the wrong loop's thread. */
static unsigned order[LOOPS][JOBS], ended_of[LOOPS];

static struct job jobs[JOBS];
static struct loop *loops[LOOPS];
static pthread_t loop_threads[LOOPS];
static struct disk_queues *queues;

/* --- What the queue calls --- */

/* The caller holds the lock. */
static void pass(struct place *place)
{
    place->come++;
    (void)pthread_cond_broadcast(&changed);
    while (place->may_pass == 0)
        (void)pthread_cond_wait(&changed, &lock);
    place->may_pass--;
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
    struct disk_twin *disk = &disks[first->device];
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
        misled++;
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

static void let_pass(struct place *place, unsigned count)
{
    (void)pthread_mutex_lock(&lock);
    place->may_pass = count;
    (void)pthread_cond_broadcast(&changed);
    (void)pthread_mutex_unlock(&lock);
}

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
    begun = ended = misled = 0;
    for (unsigned i = 0; i < DEVICES; i++)
        disks[i].files.may_pass = disks[i].disk.may_pass = FREELY;
    for (unsigned i = 0; i < LOOPS; i++) {
        loops[i] = loop_new();
        ck_assert_ptr_nonnull(loops[i]);
        ck_assert_int_eq(pthread_create(&loop_threads[i], NULL, run_loop, loops[i]), 0);
    }
}

/* Sets the most threads that may run a disk's jobs, and the most jobs that may wait. */
static void use(unsigned threads, size_t waiting)
{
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
    ck_assert_uint_eq(misled, 0);
    (void)pthread_cond_destroy(&changed);
}

/* Jobs that arrive while one thread works on files go to the next thread, once the first thread
 * waits for the disk. */
START_TEST(those_that_wait_are_run_together)
{
    use(2, JOBS);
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
    ck_assert_uint_eq(ended_of[1], 5);
    for (unsigned i = 0; i < 5; i++) /* A loop also completes a run's jobs in order. */
        ck_assert_uint_eq(order[1][i], 1 + i * LOOPS);
}
END_TEST

static void other_kind(void *arg UNUSED)
{
}

START_TEST(kinds_of_jobs_are_not_mixed)
{
    use(1, JOBS);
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
START_TEST(much_is_shared_by_threads)
{
    use(2, JOBS);
    let_pass(&disks[0].files, 0);
    submit_all(0, 1, 0);
    check_run(0, 0, 1);
    submit_all(1, 4 * DISK_QUEUE_BATCH, 0);
    await(&disks[0].files.come, 2);
    let_pass(&disks[0].files, FREELY);
    await(&ended, 1 + 4 * DISK_QUEUE_BATCH);
    ck_assert_uint_eq(disks[0].most_inside, 2);
}
END_TEST

/* If all threads are busy, no further thread starts. The first thread to finish takes the next
 * run. */
START_TEST(threads_are_bounded)
{
    use(2, JOBS);
    let_pass(&disks[0].disk, 0);

    /* Both threads wait for the disk. */
    submit_all(0, 1, 0);
    await(&disks[0].disk.come, 1);
    submit_all(1, 1, 0);
    await(&disks[0].disk.come, 2);

    submit_all(2, 7, 0);
    let_pass(&disks[0].disk, 1);
    check_run(2, 2, 7);

    let_pass(&disks[0].disk, FREELY);
    await(&ended, 9);
    ck_assert_uint_eq(disks[0].most_inside, 2);
}
END_TEST

/* A disk that hangs holds up no other disk, however many jobs wait for it. */
START_TEST(others_go_on_while_a_disk_hangs)
{
    use(2, JOBS);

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
        ck_assert_uint_lt(runs[n].device, DEVICES);
}
END_TEST

START_TEST(waiting_has_a_bound)
{
    enum { WAITING = 5 };
    use(2, WAITING);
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
    await(&disks[0].files.come, 4);
    submit_all(11 + WAITING, WAITING, 0);
    ck_assert(!submit(11 + 2 * WAITING, 0));
    let_pass(&disks[0].files, FREELY);
    await(&ended, 4 + 2 * WAITING);
}
END_TEST

START_TEST(too_many_for_one_run_are_several)
{
    use(1, JOBS);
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
START_TEST(every_job_once)
{
    use(3, JOBS);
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
    const TTest *const tests[] = {those_that_wait_are_run_together,
                                  kinds_of_jobs_are_not_mixed,
                                  much_is_shared_by_threads,
                                  threads_are_bounded,
                                  others_go_on_while_a_disk_hangs,
                                  waiting_has_a_bound,
                                  too_many_for_one_run_are_several,
                                  every_job_once,
                                  NULL};
    Suite *suite = suite_create("volume queue");
    tcase_add_checked_fixture(suite_case(suite, "queue", tests), setup, teardown);
    return suite_run(suite);
}
