/* The background job that carries out the buckets' lifecycle rules (larder-buckets(7)). */
#ifndef LARDER_MASTER_S3_LIFECYCLE_JOB_H
#define LARDER_MASTER_S3_LIFECYCLE_JOB_H

#include <stdbool.h>

#include "common/base/attr.h"

struct lifecycle_job;
struct worker;

/* Creates the job, which runs on `worker`'s event loop. Returns NULL if out of memory. */
struct lifecycle_job *lifecycle_job_new(struct worker *worker) MUST_CHECK;
/* lifecycle_job_stop() prevents further work, and lifecycle_job_idle() returns true once the work
 * in progress has ended. Call both on the job's event loop. Call lifecycle_job_free() after that
 * loop has stopped. */
void lifecycle_job_stop(void *arg);
bool lifecycle_job_idle(const void *arg);
void lifecycle_job_free(void *arg);

#endif
