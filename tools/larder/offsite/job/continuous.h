/* Keeps a copy within seconds of its store. */
#pragma once

#include "tools/larder/offsite/job/copy_job.h"

/* Runs until a signal arrives, and then returns true. After any failure that is not an object's, it
 * prints why and returns false. A process can call this only once. */
[[nodiscard]] bool continuous_run(struct copy_job *job);
