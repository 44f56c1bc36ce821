/* Reads the servers' own files (settings/table.h), which --master-config and --volume-config
 * name. */
#pragma once

#include "tools/larder/server/machine.h"

/* Sets `master_lines`, `volume_lines` and `has_master_pipe`. It fails only if --master-config
 * cannot be read, or for a mistake in a line that `larder server` acts on itself. It leaves other
 * mistakes to the servers. */
[[nodiscard]] bool own_files_read(struct machine *machine);
