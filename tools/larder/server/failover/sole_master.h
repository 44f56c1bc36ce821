/* Implements --sole-master, with which a store continues from one machine after it has lost its
 * quorum for good, and checks the index of a sole master that may come from a snapshot. */
#pragma once

#include "tools/larder/server/machine.h"

/* Makes this machine the sole master, unless another master responds. Its index is marked as
 * restored, or will be rebuilt if it is unusable. No program may be running. */
[[nodiscard]] bool sole_master_begin(struct machine *machine);
/* Marks the index as an outdated copy if its roster is older than `announced`. The master must not
 * be running. */
[[nodiscard]] bool sole_master_check_index(const struct machine *machine,
                                           const struct roster *announced);

/*
 * If too few disks survive for a write, `larder take-over` lowers --min-replicas with a file beside
 * the index. That lasts until the store has a disk for each replica, or a cluster.
 */

/* Writes that file. The disk need not be open. */
[[nodiscard]] bool sole_master_lower_minimum(const struct disk *home, unsigned minimum);
/* Sets `machine->lowered_minimum` from the file. Call it before the master starts. */
void sole_master_load_minimum(struct machine *machine);
/* Ends the lowering if that is due. `usable` is the number of volumes that are up. */
void sole_master_restore_minimum(struct machine *machine, size_t usable);
