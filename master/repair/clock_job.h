/* The background job that keeps the trusted time (index/clock.h) going, and saves it in the
 * index. */
#pragma once

#include "common/base/status.h"

struct clock_job;
struct master;
struct worker;

/* These two block. */
[[nodiscard]] enum status clock_load(struct master *master);
[[nodiscard]] enum status clock_save(struct master *master, bool sync);

/* Creates the job (timed_job.h) on `worker`'s event loop. */
[[nodiscard]] struct clock_job *clock_job_new(struct worker *worker);
