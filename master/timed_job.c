/* See timed_job.h. */
#include "master/timed_job.h"

#include <stdlib.h>

#include "common/base/loop.h"

void *timed_job_new(size_t size, struct loop *loop, void (*tick)(void *job))
{
    struct timed_job *job = calloc(1, size);
    if (job && (job->timer = loop_timer_new(loop, tick, job)))
        return job;
    free(job);
    return NULL;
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
    loop_timer_free(((struct timed_job *)arg)->timer);
    free(arg);
}
