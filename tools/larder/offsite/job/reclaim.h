/*
 * Frees the space that unfinished attempts have taken in a full TARGET. It deletes the files that
 * the store no longer has, and that only checkpoints name, if any list does. It removes no night.
 */
#pragma once

#include "tools/larder/offsite/job/copy_job.h"

/* Follows a night that has listed TARGET, and has added any hold. `allowed` is the value of
 * --allow-deletions, with which the user also gives up the files that only rounds have copied.
 * Returns false, after printing why, on failure. */
[[nodiscard]] bool reclaim_space(struct copy_job *job, uint64_t allowed);
