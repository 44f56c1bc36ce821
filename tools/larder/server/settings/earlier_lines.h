/* Completes a membership record of release 1.7.0 or earlier, which lacks the machine's lines. */
#pragma once

#include "tools/larder/server/machine.h"

/* Puts the lines of the last start into the record, so that the store keeps its settings unless
 * `lines`, which are this start's, were edited since. */
void earlier_lines_recall(struct machine *machine, const char *const lines[SHARED_SETTINGS]);
