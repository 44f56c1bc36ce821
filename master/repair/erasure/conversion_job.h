/* The background job that converts objects on the leader (conversion.h). It is a timed job
 * (timed_job.h), and must run on the janitor's event loop. */
#pragma once

struct conversion_job;
struct worker;

/* Without --erasure, the job never runs. */
[[nodiscard]] struct conversion_job *conversion_job_new(struct worker *worker);
/* Stops the job, and also ends the conversions that REBALANCE has started. */
void conversion_job_stop(void *arg);
void conversion_job_free(void *arg);
