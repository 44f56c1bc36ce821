/* Chooses how many event loops a server runs by default. */
#pragma once

#include <stdint.h>

/* Returns one loop per core, but at most 64, and few enough to leave most descriptors to
 * clients. */
unsigned cores_loops_for(long cores, uint64_t descriptors);
/* Applies that rule to the cores on which this process may run, and to its hard limit on open
 * files. */
unsigned cores_default_loops(void);
