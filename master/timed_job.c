/* Creates, stops and frees the background jobs that run from a timer. */
#include "master/timed_job.h"

#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "master/context.h"

void *timed_job_new(size_t size, struct worker *worker, void (*tick)(void *job), uint64_t ms)
{
    struct timed_job *job = xcalloc(1, size);
    job->timer = loop_timer_new(worker->loop, tick, job);
    job->worker = worker;
    loop_timer_set(job->timer, ms);
    return job;
}

void timed_job_stop(void *arg)
{
    struct timed_job *job = arg;
    job->stopped = true;
    loop_timer_clear(job->timer);
}

bool timed_job_idle(const void *arg)
{
    return !((const struct timed_job *)arg)->running;
}

void timed_job_free(void *arg)
{
    if (arg)
        loop_timer_free(((struct timed_job *)arg)->timer);
    free(arg);
}
