/* A fake thread pool, whose jobs run when the test says so. */
#pragma once

#include "common/base/pool.h"
#include "tests/flow/fakes/fake_base.h"

static struct {
    struct pool_job *job; /* The job that is waiting. */
    bool full;
} fake_pool;

bool pool_submit(struct pool *, struct pool_job *job)
{
    ck_assert_ptr_null(fake_pool.job);
    if (fake_pool.full)
        return false;
    fake_pool.job = job;
    return true;
}

void pool_continue(struct pool *, struct pool_job *job)
{
    ck_assert_ptr_null(fake_pool.job);
    fake_pool.job = job;
}

/* Runs the waiting job, and completes it. */
static inline void pool_runs(void)
{
    struct pool_job *job = fake_pool.job;
    ck_assert_ptr_nonnull(job);
    fake_pool.job = NULL;
    job->run(job->arg);
    job->done(job->arg);
}
