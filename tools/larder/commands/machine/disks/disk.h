/* The jobs (job.h) of `larder disk`. Each prints an error and returns false on failure. */
#pragma once

#include "tools/larder/commands/machine/job.h"

bool disk_add(struct job *job) MUST_CHECK;
bool disk_replace(struct job *job) MUST_CHECK;
bool disk_remove(struct job *job) MUST_CHECK;
