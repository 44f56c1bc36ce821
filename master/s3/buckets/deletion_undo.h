/*
 * A background job that undoes each DeleteBucket that has failed or died after it stored its mark
 * (buckets/deletion_mark.h). The job runs on the leader of the shard that stores the settings.
 */
#pragma once

struct worker;

/* Creates the job (timed_job.h) on `worker`'s event loop. */
[[nodiscard]] struct deletion_undo *deletion_undo_new(struct worker *worker);
