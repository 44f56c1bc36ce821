/* Makes a *night*: it compares the whole store with the copy, copies what is missing, and prunes.
 */
#pragma once

#include "tools/larder/offsite/job/copy_job.h"

/* Reopens the job's copy, and leaves it open. `allowed_deletions` is for holds_assess(). The
 * result is never JOB_BROKEN, because the night then begins again. */
[[nodiscard]] enum job_result night_make(struct copy_job *job, uint64_t allowed_deletions);
