/* What the background jobs that run from a timer have in common. Such a job embeds this struct as
 * its first member. */
#ifndef LARDER_MASTER_TIMED_JOB_H
#define LARDER_MASTER_TIMED_JOB_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"

struct loop;

struct timed_job {
    struct loop_timer *timer;
    bool running; /* Work is in progress, and a shutdown must wait for it. */
    atomic_bool stopped;
};

/* Returns a zeroed job of `size` bytes whose timer is not set yet, or NULL if out of memory. */
void *timed_job_new(size_t size, struct loop *loop, void (*tick)(void *job)) MUST_CHECK;
/* timed_job_stop() prevents further ticks, and timed_job_idle() returns true once the work in
 * progress has ended. Call both on the job's event loop, and free the job after that has stopped.
 */
void timed_job_stop(void *arg);
bool timed_job_idle(const void *arg) MUST_CHECK;
void timed_job_free(void *arg);

#endif
