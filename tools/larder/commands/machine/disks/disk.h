/* The jobs (job.h) of `larder disk`. Each prints an error and returns false on failure. */
#pragma once

#include "tools/larder/commands/machine/job.h"

[[nodiscard]] bool disk_add(struct job *job);
[[nodiscard]] bool disk_replace(struct job *job);
[[nodiscard]] bool disk_remove(struct job *job);
