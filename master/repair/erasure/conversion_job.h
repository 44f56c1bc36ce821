/* The background job that converts objects on the leader (conversion.h). It is a timed job
 * (timed_job.h), and must run on the janitor's event loop. */
#pragma once

#include "common/base/attr.h"

struct conversion_job;
struct worker;

/* Without --erasure, the job never runs. */
struct conversion_job *conversion_job_new(struct worker *worker) MUST_CHECK;
/* Stops the job, and also ends the conversions that REBALANCE has started. */
void conversion_job_stop(void *arg);
void conversion_job_free(void *arg);
