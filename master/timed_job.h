/* What the background jobs that run from a timer have in common. Such a job embeds this struct as
 * its first member. */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

struct worker;

struct timed_job {
    struct worker *worker;
    struct loop_timer *timer;
    bool running; /* Work is in progress, and a shutdown must wait for it. */
    atomic_bool stopped;
};

/* Returns a zeroed job of `size` bytes whose first tick is in `ms`. */
[[nodiscard]] void *timed_job_new(size_t size, struct worker *worker, void (*tick)(void *job),
                                  uint64_t ms);
/* timed_job_stop() prevents further ticks, and timed_job_idle() returns true once the work in
 * progress has ended. Call both on the job's event loop, and free the job after the loop ends. */
void timed_job_stop(void *arg);
[[nodiscard]] bool timed_job_idle(const void *arg);
void timed_job_free(void *arg);
