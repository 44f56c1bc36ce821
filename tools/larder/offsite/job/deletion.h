/* Deletes the lists and files that pruning has chosen. */
#pragma once

#include "tools/larder/offsite/copy/copy.h"
#include "tools/larder/offsite/job/prune_rules.h"

/* Durably deletes the expired lists, and only then the *doomed* files, whose `since` is not 0. It
 * leaves them for a later run while TARGET has a reader (readers.h). Returns false, after printing
 * why, on failure. */
[[nodiscard]] bool deletion_run(struct copy *copy, const enum list_fate *fates);
