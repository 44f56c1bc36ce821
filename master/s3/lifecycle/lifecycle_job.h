/* The background job that carries out the buckets' lifecycle rules (larder-buckets(7)). */
#pragma once

struct lifecycle_job;
struct worker;

/* Creates the job, which runs on `worker`'s event loop. */
[[nodiscard]] struct lifecycle_job *lifecycle_job_new(struct worker *worker);
/* These take the place of their counterparts in timed_job.h. */
void lifecycle_job_stop(void *arg);
void lifecycle_job_free(void *arg);
