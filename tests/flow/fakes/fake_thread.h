/* Background threads that take turns on the fake clock. Only one thread runs at a time, until it
 * pauses, so every run of a test has the same order of events. */
#pragma once

#include <semaphore.h>

#include "common/base/thread.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/unit/fake.h"

enum { FAKE_THREADS = 16 };

static struct fake_thread {
    struct thread *thread; /* NULL once it has exited. */
    void *(*run)(void *arg);
    void *arg;
    sem_t turn;
    uint64_t due_ms;
    bool is_pausing; /* thread_wake() ends its wait. */
    bool is_held;
} fake_threads[FAKE_THREADS], *fake_running;
static sem_t fake_test_turn;

static inline struct fake_thread *fake_thread_of(const struct thread *thread)
{
    for (size_t i = 0; i < FAKE_THREADS; i++)
        if (fake_threads[i].thread == thread)
            return &fake_threads[i];
    return NULL;
}

static inline void fake_pass_turn(sem_t *to, sem_t *own)
{
    if (to)
        (void)sem_post(to);
    while (sem_wait(own))
        continue;
}

static inline void fake_resume(struct fake_thread *fake)
{
    fake_running = fake;
    fake_pass_turn(&fake->turn, &fake_test_turn);
    fake_running = NULL;
}

static inline struct fake_thread *fake_next_due(uint64_t until_ms)
{
    struct fake_thread *next = NULL;
    for (struct fake_thread *fake = fake_threads; fake < fake_threads + FAKE_THREADS; fake++) {
        if (!fake->thread || fake->is_held)
            continue;
        if (fake->due_ms < fake_now || (fake->is_pausing && fake->thread->woken))
            fake->due_ms = fake_now;
        if (fake->due_ms <= until_ms && (!next || fake->due_ms < next->due_ms))
            next = fake;
    }
    return next;
}

/* Blocks the caller, which is the test or a thread, for `ms` of fake time. The other threads run
 * meanwhile. */
static inline void elapse(uint64_t ms)
{
    uint64_t until_ms = fake_now + ms;
    if (fake_running) {
        fake_running->due_ms = until_ms;
        fake_pass_turn(&fake_test_turn, &fake_running->turn);
        return;
    }
    unsigned turns = 0;
    for (struct fake_thread *next; (next = fake_next_due(until_ms));) {
        ck_assert_msg(++turns < 10000, "a thread never rests");
        fake_now = next->due_ms;
        fake_resume(next);
    }
    fake_now = until_ms;
}

static inline void *fake_thread_main(void *arg)
{
    struct fake_thread *fake = arg;
    fake_pass_turn(NULL, &fake->turn);
    (void)fake->run(fake->arg);
    fake->thread = NULL;
    (void)sem_post(&fake_test_turn);
    return NULL;
}

typeof(thread_spawn) __real_thread_spawn;
typeof(thread_stop) __real_thread_stop;

FAKE(bool, thread_spawn, struct thread *thread, void *(*run)(void *arg), void *arg)
{
    static bool has_begun;
    struct fake_thread *fake = fake_thread_of(NULL);
    ck_assert(fake && (has_begun || !sem_init(&fake_test_turn, 0, 0)));
    has_begun = true;
    *fake = (struct fake_thread){.thread = thread, .run = run, .arg = arg};
    return !sem_init(&fake->turn, 0, 0) && __real_thread_spawn(thread, fake_thread_main, fake);
}

FAKE(bool, thread_pause, struct thread *thread, unsigned ms)
{
    fake_running->is_pausing = true;
    if (!thread->stopping)
        elapse(ms);
    fake_running->is_pausing = thread->woken = false;
    return thread->stopping;
}

FAKE(void, thread_stop, struct thread *thread)
{
    thread->stopping = true;
    for (struct fake_thread *fake; (fake = fake_thread_of(thread));)
        fake_resume(fake);
    __real_thread_stop(thread);
}
