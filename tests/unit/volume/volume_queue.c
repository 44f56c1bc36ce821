/*
 * Tests how a disk's jobs are batched into runs: which thread runs each job, and which loop
 * completes it.
 *
 * A run is one batch of jobs, which a thread of the disk's queue performs. It first works on files,
 * and then waits for the disk, at which point the next run may start. Each job then completes on
 * its event loop. A test stops the runs at either stage with a gate.
 *
 * The fixture provides two running loops, and four fake disks whose gates are open. Jobs are
 * numbered. Those with even numbers complete on loop 0, and the others on loop 1. After each test,
 * the fixture checks that every accepted job has completed exactly once, on its own loop.
 */
#include "volume/disk/disk_queue.h"

#include <pthread.h>
#include <string.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/base/pool.h"
#include "common/base/thread.h"
#include "tests/unit/fake.h"
#include "tests/unit/suite.h"

enum {
    LOOPS = 2,
    DEVICES = 4,
    JOBS = 2000,
    ALL_RUNS = 1000000, /* This is more than the number of runs. */
    PATIENCE_MS = 20000
};

struct job {
    struct pool_job job;
    unsigned device;
    bool is_accepted; /* The queue has accepted the job. */
    unsigned ended;   /* The number of calls of `done`. */
};

/* A run passes two gates of a fake disk. At each, it waits until the test lets that many runs
 * pass. */
struct gate {
    unsigned may_pass;
    unsigned arrived; /* The number of runs that have arrived. */
};
struct fake_disk {
    struct gate files;              /* The run is working on files. */
    struct gate disk;               /* The run is waiting for the disk. */
    unsigned running, most_running; /* The runs in progress, now and at most. */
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
static unsigned runs_begun;           /* The number of runs that have begun. */
static unsigned ended, on_wrong_loop; /* The jobs that have ended, and those on a wrong thread. */
static unsigned order[LOOPS][JOBS], ended_of[LOOPS]; /* Each loop's completed jobs. */

static struct job jobs[JOBS];
static struct loop *loops[LOOPS];
static pthread_t loop_threads[LOOPS];
static struct disk_queues *queues;

/* --- What the queue calls --- */

static _Atomic uint64_t now_ms = 1; /* This clock advances only if a test says so. */

FAKE(uint64_t, loop_now_ms, void)
{
    return now_ms;
}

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
    struct run *run = &runs[runs_begun++];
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
    disk->running++;
    if (disk->running > disk->most_running)
        disk->most_running = disk->running;
    pass(&disk->files);
    (void)pthread_mutex_unlock(&lock);

    const struct disk_turn turn = disk_queue_begin_turn(queue, count);
    disk_queue_yield(queue); /* The run now waits for the disk, so the next run may start. */

    (void)pthread_mutex_lock(&lock);
    pass(&disk->disk);
    disk->running--;
    (void)pthread_mutex_unlock(&lock);
    disk_queue_end_turn(queue, turn);
}

static void job_ended(void *arg)
{
    struct job *job = arg;
    unsigned number = (unsigned)(job - jobs);
    unsigned own_loop = number % LOOPS;
    (void)pthread_mutex_lock(&lock);
    if (!pthread_equal(pthread_self(), loop_threads[own_loop]))
        on_wrong_loop++;
    if (job->ended++ == 0)
        order[own_loop][ended_of[own_loop]++] = number;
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
    job->is_accepted =
        disk_queue_add_to_batch(disk_queue_of(queues, device), &job->job, /* deferred */ false);
    return job->is_accepted;
}

/* Consecutive jobs for one disk, which is disk 0 unless `device` is given. */
struct job_range {
    unsigned first, count, device;
};
#define RANGE(...) ((struct job_range){__VA_ARGS__})

/* Submits the jobs in order, and checks that each is accepted. */
static void submit_jobs(struct job_range range)
{
    for (unsigned number = range.first; number < range.first + range.count; number++)
        ck_assert(submit(number, range.device));
}

/* Lets the next `count` runs pass the gate. */
static void let_pass(struct gate *gate, unsigned count)
{
    (void)pthread_mutex_lock(&lock);
    gate->may_pass = count;
    (void)pthread_cond_broadcast(&changed);
    (void)pthread_mutex_unlock(&lock);
}

static void close_gate(struct gate *gate)
{
    let_pass(gate, 0);
}

static void open_gate(struct gate *gate)
{
    let_pass(gate, ALL_RUNS);
}

/* Waits until the counter has reached `value`. */
static void wait_for_count(const unsigned *number, unsigned value)
{
    const struct timespec until = thread_deadline(PATIENCE_MS);
    (void)pthread_mutex_lock(&lock);
    while (*number < value)
        if (!thread_wait(&changed, &lock, &until))
            break;
    unsigned reached = *number;
    (void)pthread_mutex_unlock(&lock);
    ck_assert_uint_ge(reached, value);
}

/* Waits until this many jobs have completed since the start of the test. */
static void wait_for_ended_jobs(unsigned count)
{
    wait_for_count(&ended, count);
}

/* Waits for the run with this index to begin, and checks that it has these jobs, in this order. */
static void expect_run(unsigned index, struct job_range range)
{
    wait_for_count(&runs_begun, index + 1);
    ck_assert_uint_eq(runs[index].device, range.device);
    ck_assert_uint_eq(runs[index].count, range.count);
    for (unsigned i = 0; i < range.count; i++)
        ck_assert_uint_eq(runs[index].numbers[i], range.first + i);
}

static void *run_loop(void *arg)
{
    loop_run(arg);
    return NULL;
}

static void setup(void)
{
    thread_condition_init(&changed);
    memset(disks, 0, sizeof disks);
    memset(jobs, 0, sizeof jobs);
    memset(ended_of, 0, sizeof ended_of);
    runs_begun = 0;
    ended = 0;
    on_wrong_loop = 0;
    for (unsigned i = 0; i < DEVICES; i++) {
        disks[i].files.may_pass = ALL_RUNS;
        disks[i].disk.may_pass = ALL_RUNS;
    }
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
        ck_assert_uint_eq(jobs[i].ended, jobs[i].is_accepted);
    ck_assert_uint_eq(on_wrong_loop, 0);
    (void)pthread_cond_destroy(&changed);
}

/* Jobs that arrive while one thread works on files go to the next thread, once the first thread
 * waits for the disk. */
TEST(waiting_jobs_form_one_run)
{
    create_queues(/* threads */ 2, JOBS);
    close_gate(&disks[0].files);
    close_gate(&disks[0].disk);

    submit_jobs(RANGE(.first = 0, .count = 1));
    expect_run(0, RANGE(.first = 0, .count = 1));

    /* The nine waiting jobs form one run on a second thread. */
    submit_jobs(RANGE(.first = 1, .count = 9));
    let_pass(&disks[0].files, 1);
    expect_run(1, RANGE(.first = 1, .count = 9));
    ck_assert_uint_eq(disks[0].running, 2);
    ck_assert(!pthread_equal(runs[0].thread, runs[1].thread));

    open_gate(&disks[0].files);
    open_gate(&disks[0].disk);
    wait_for_ended_jobs(10);
    ck_assert_uint_eq(runs_begun, 2);
    /* Loop 1 has the five jobs with odd numbers. */
    ck_assert_uint_eq(ended_of[1], 5);
    for (unsigned i = 0; i < 5; i++) /* A loop also completes a run's jobs in order. */
        ck_assert_uint_eq(order[1][i], 1 + i * LOOPS);
}

/* A job's kind is its `run` function, which the queue compares but does not call. */
static void other_kind(void *)
{
}

/* Queues a job for disk 0, without starting a run. */
static void submit_deferred(unsigned number, void (*kind)(void *arg))
{
    struct job *job = &jobs[number];
    job->job = (struct pool_job){
        .run = kind, .arg = job, .done = job_ended, .loop = loops[number % LOOPS]};
    job->is_accepted =
        disk_queue_add_to_batch(disk_queue_of(queues, 0), &job->job, /* deferred */ true);
    ck_assert(job->is_accepted);
}

TEST(kinds_of_jobs_are_not_mixed)
{
    create_queues(/* threads */ 1, JOBS);

    /* Jobs of two kinds arrive alternately. */
    submit_deferred(0, NULL);
    submit_deferred(3, other_kind);
    submit_deferred(1, NULL);
    submit_deferred(4, other_kind);
    submit_deferred(2, NULL);

    /* Each kind gets a run of its own. */
    close_gate(&disks[0].files);
    disk_queues_start_deferred(queues);
    expect_run(0, RANGE(.first = 0, .count = 3));

    /* Job 2 was the last in the queue, and has left it. A new job must therefore follow job 4. */
    submit_jobs(RANGE(.first = 5, .count = 1));
    open_gate(&disks[0].files);
    expect_run(1, RANGE(.first = 3, .count = 2));
    expect_run(2, RANGE(.first = 5, .count = 1));
    wait_for_ended_jobs(6);
}

/* A long queue gets a second thread, even if the first thread is not waiting for the disk yet. */
TEST(a_long_queue_gets_a_second_thread)
{
    create_queues(/* threads */ 2, JOBS);
    close_gate(&disks[0].files);
    submit_jobs(RANGE(.first = 0, .count = 1));
    expect_run(0, RANGE(.first = 0, .count = 1));
    submit_jobs(RANGE(.first = 1, .count = 4 * DISK_QUEUE_BATCH));
    wait_for_count(&disks[0].files.arrived, 2);
    open_gate(&disks[0].files);
    wait_for_ended_jobs(1 + 4 * DISK_QUEUE_BATCH);
    ck_assert_uint_eq(disks[0].most_running, 2);
}

/* If all threads are busy, no further thread starts. The first thread to finish takes the next
 * run. */
TEST(threads_are_bounded)
{
    create_queues(/* threads */ 2, JOBS);
    close_gate(&disks[0].disk);

    /* Both threads wait for the disk. */
    submit_jobs(RANGE(.first = 0, .count = 1));
    wait_for_count(&disks[0].disk.arrived, 1);
    submit_jobs(RANGE(.first = 1, .count = 1));
    wait_for_count(&disks[0].disk.arrived, 2);

    submit_jobs(RANGE(.first = 2, .count = 7));
    let_pass(&disks[0].disk, 1);
    expect_run(2, RANGE(.first = 2, .count = 7));

    open_gate(&disks[0].disk);
    wait_for_ended_jobs(9);
    ck_assert_uint_eq(disks[0].most_running, 2);
}

/* Lets job 0 take as long as a slow flush. Job 1 then waits for the disk, and job 2 for job 1. */
static void begin_turn_on_slow_disk(void)
{
    enum { FLUSH_MS = 8, CHANCE_TO_START_US = 20000 };
    create_queues(/* threads */ 2, JOBS);
    close_gate(&disks[0].disk);

    submit_jobs(RANGE(.first = 0, .count = 1));
    wait_for_count(&disks[0].disk.arrived, 1);
    now_ms += FLUSH_MS;
    let_pass(&disks[0].disk, 1);
    wait_for_ended_jobs(1);

    submit_jobs(RANGE(.first = 1, .count = 1));
    wait_for_count(&disks[0].disk.arrived, 2);
    submit_jobs(RANGE(.first = 2, .count = 1));
    (void)usleep(CHANCE_TO_START_US);
}

TEST(runs_take_turns_on_a_slow_disk)
{
    begin_turn_on_slow_disk();
    submit_jobs(RANGE(.first = 3, .count = 2));

    open_gate(&disks[0].disk);

    expect_run(2, RANGE(.first = 2, .count = 3));
    wait_for_ended_jobs(5);
    ck_assert_uint_eq(disks[0].most_running, 1);
}

TEST(a_run_that_hangs_loses_its_turn)
{
    begin_turn_on_slow_disk();

    now_ms += DISK_TURN_MAX_MS;

    expect_run(2, RANGE(.first = 2, .count = 1));
    open_gate(&disks[0].disk);
    wait_for_ended_jobs(3);
}

TEST(a_long_queue_does_not_wait_for_its_turn)
{
    enum { LONG_QUEUE = 16 };
    begin_turn_on_slow_disk();

    submit_jobs(RANGE(.first = 3, .count = LONG_QUEUE - 1));

    expect_run(2, RANGE(.first = 2, .count = LONG_QUEUE));
    open_gate(&disks[0].disk);
    wait_for_ended_jobs(2 + LONG_QUEUE);
}

/* A disk that hangs holds up no other disk, however many jobs wait for it. */
TEST(other_disks_continue_while_a_disk_hangs)
{
    create_queues(/* threads */ 2, JOBS);

    close_gate(&disks[0].disk);
    close_gate(&disks[1].files);
    submit_jobs(RANGE(.first = 0, .count = 100, .device = 0));
    submit_jobs(RANGE(.first = 100, .count = 100, .device = 1));

    /* Jobs for disks 2 and 3 complete while the first two disks hang. */
    for (unsigned done = 0; done < 100; done += 2) {
        submit_jobs(RANGE(.first = 200 + done, .count = 1, .device = 2));
        wait_for_ended_jobs(done + 1);
        submit_jobs(RANGE(.first = 200 + done + 1, .count = 1, .device = 3));
        wait_for_ended_jobs(done + 2);
    }

    open_gate(&disks[0].disk);
    open_gate(&disks[1].files);
    wait_for_ended_jobs(300);
    for (unsigned n = 0; n < runs_begun; n++)
        ck_assert_uint_lt(runs[n].device, DEVICES); /* No run has jobs of several disks. */
}

TEST(a_job_beyond_the_bound_is_refused)
{
    enum { WAITING = 5, REFUSED_JOB = 1 + WAITING, OTHER_DISKS_JOB, SECOND_ROUND };
    create_queues(/* threads */ 2, WAITING);
    close_gate(&disks[0].files);
    submit_jobs(RANGE(.first = 0, .count = 1));
    expect_run(0, RANGE(.first = 0, .count = 1)); /* This job has left the queue. */

    /* The queue fills up, and refuses the next job. */
    submit_jobs(RANGE(.first = 1, .count = WAITING));
    ck_assert(!submit(REFUSED_JOB, /* device */ 0));

    /* Each disk has its own bound. */
    submit_jobs(RANGE(.first = OTHER_DISKS_JOB, .count = 1, .device = 1));
    unsigned completed = 1;
    wait_for_ended_jobs(completed);

    /* The accepted jobs complete, but the refused job does not. */
    open_gate(&disks[0].files);
    completed += 1 + WAITING;
    wait_for_ended_jobs(completed);
    ck_assert_uint_eq(jobs[REFUSED_JOB].ended, 0);

    /* The empty queue accepts that job. */
    submit_jobs(RANGE(.first = REFUSED_JOB, .count = 1));
    completed++;
    wait_for_ended_jobs(completed);

    /* The same bound still applies afterwards. */
    close_gate(&disks[0].files);
    submit_jobs(RANGE(.first = SECOND_ROUND, .count = 1));
    wait_for_count(&disks[0].files.arrived, 4); /* This is the disk's fourth run. */
    submit_jobs(RANGE(.first = SECOND_ROUND + 1, .count = WAITING));
    ck_assert(!submit(SECOND_ROUND + 1 + WAITING, /* device */ 0));
    open_gate(&disks[0].files);
    completed += 1 + WAITING;
    wait_for_ended_jobs(completed);
}

TEST(a_long_queue_is_split_into_full_runs)
{
    create_queues(/* threads */ 1, JOBS);
    close_gate(&disks[0].files);
    submit_jobs(RANGE(.first = 0, .count = 1));
    expect_run(0, RANGE(.first = 0, .count = 1));
    submit_jobs(RANGE(.first = 1, .count = 2 * DISK_QUEUE_BATCH + 3));
    open_gate(&disks[0].files);
    wait_for_ended_jobs(1 + 2 * DISK_QUEUE_BATCH + 3);
    expect_run(1, RANGE(.first = 1, .count = DISK_QUEUE_BATCH));
    expect_run(2, RANGE(.first = 1 + DISK_QUEUE_BATCH, .count = DISK_QUEUE_BATCH));
    expect_run(3, RANGE(.first = 1 + 2 * DISK_QUEUE_BATCH, .count = 3));
    ck_assert_uint_eq(runs_begun, 4);
}

enum { SUBMITTERS = 2, BUSY_DISKS = 3, THREADS_PER_DISK = 3 };

struct submitter {
    pthread_t thread;
    unsigned first_job;
    unsigned refused;
};

/* Submits every second job, to each of the busy disks in turn. */
static void *submit_every_second_job(void *arg)
{
    struct submitter *submitter = arg;
    unsigned device = 0;
    for (unsigned number = submitter->first_job; number < JOBS; number += SUBMITTERS) {
        if (!submit(number, device))
            submitter->refused++;
        device = (device + 1) % BUSY_DISKS;
    }
    return NULL;
}

/* Two threads submit jobs to three disks, for two loops. teardown() checks that each job completes
 * once. */
TEST(every_job_completes_exactly_once)
{
    create_queues(THREADS_PER_DISK, JOBS);

    struct submitter submitters[SUBMITTERS] = {{.first_job = 0}, {.first_job = 1}};
    for (unsigned i = 0; i < SUBMITTERS; i++)
        ck_assert_int_eq(
            pthread_create(&submitters[i].thread, NULL, submit_every_second_job, &submitters[i]),
            0);
    for (unsigned i = 0; i < SUBMITTERS; i++) {
        ck_assert_int_eq(pthread_join(submitters[i].thread, NULL), 0);
        ck_assert_uint_eq(submitters[i].refused, 0);
    }
    wait_for_ended_jobs(JOBS);

    /* Every job was part of one run, and no disk had more than three threads. */
    unsigned noted = 0;
    for (unsigned n = 0; n < runs_begun; n++) {
        ck_assert_uint_lt(runs[n].device, DEVICES);
        noted += runs[n].count;
    }
    ck_assert_uint_eq(noted, JOBS);
    for (unsigned i = 0; i < BUSY_DISKS; i++)
        ck_assert_uint_le(disks[i].most_running, THREADS_PER_DISK);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
