/*
 * A background job that reads a bucket's settings from the volumes if the index's copy is missing
 * or outdated (buckets/table.h). That happens after `larder rebuild` and `larder verify --repair`.
 * The job runs on the first event loop.
 */
#pragma once

struct worker;

/* Creates the job (timed_job.h) on `worker`'s event loop. */
[[nodiscard]] struct settings_refill *settings_refill_new(struct worker *worker);
void settings_refill_free(void *job);
