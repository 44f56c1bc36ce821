/*
 * A background job that undoes each DeleteBucket that has failed or died after it stored its mark
 * (buckets/deletion_mark.h). The job runs on the leader of the shard that stores the settings.
 */
#pragma once

#include "common/base/attr.h"

struct worker;

/* Creates the job (timed_job.h) on `worker`'s event loop. */
struct deletion_undo *deletion_undo_new(struct worker *worker) MUST_CHECK;
