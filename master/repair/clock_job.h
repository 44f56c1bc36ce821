/* The background job that keeps the trusted time (index/clock.h) going, and saves it in the
 * index. */
#pragma once

#include "common/base/attr.h"
#include "common/base/status.h"

struct clock_job;
struct master;
struct worker;

/* These two block. */
enum status clock_load(struct master *master) MUST_CHECK;
enum status clock_save(struct master *master, bool sync) MUST_CHECK;

/* Creates the job (timed_job.h) on `worker`'s event loop. */
struct clock_job *clock_job_new(struct worker *worker) MUST_CHECK;
