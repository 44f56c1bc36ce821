/* Implements --sole-master, with which a store continues from one machine after it has lost its
 * quorum for good. */
#ifndef LARDER_TOOLS_SOLE_MASTER_H
#define LARDER_TOOLS_SOLE_MASTER_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "tools/larder/server/machine.h"

/* Makes this machine the sole master, unless another master responds. Its index is marked as
 * restored, or will be rebuilt if it is unusable. No program may be running. */
bool sole_master_begin(struct machine *machine) MUST_CHECK;

#endif
