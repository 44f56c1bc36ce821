/* Deletes a copy's expired lists, and then the files that no remaining list names. */
#pragma once

#include "tools/larder/offsite/copy/copy.h"

/* It decides by the lists as it reads them from TARGET, and overwrites each file's `since`. Prints
 * an error and returns false on failure. */
[[nodiscard]] bool prune_copy(struct copy *copy, const struct offsite_target *target,
                              uint64_t keep_seconds);
