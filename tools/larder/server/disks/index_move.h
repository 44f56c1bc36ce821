/*
 * Moves a sole master's index off a working disk that --forget gives up. Unlike a rebuild, this
 * keeps the index's identity and history, on which an off-site copy relies.
 *
 * 1. index_move_copy() writes a copy under a temporary name, reads it back, and syncs it.
 * 2. The caller saves the record, which gives up the disk and calls for a rebuild.
 * 3. index_move_finish() renames the copy, and cancels that rebuild.
 *
 * After a crash in step 1, the store is unchanged. After a crash in the short time between steps 2
 * and 3, the index is rebuilt. A copy that may become outdated therefore never has the name of an
 * index. The old index is not deleted.
 *
 * Both functions do nothing if `machine->old_index` is "". They print their errors.
 */
#pragma once

#include "tools/larder/server/machine.h"

/* If the old index cannot be read, this clears `machine->old_index` and returns true. */
[[nodiscard]] bool index_move_copy(struct machine *machine);
[[nodiscard]] bool index_move_finish(struct machine *machine);
