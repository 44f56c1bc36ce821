/* Decides whether the store can do without a machine, for `larder ok-to-stop`. It does no I/O. */
#pragma once

#include "tools/larder/commands/maintenance/departure.h"

/* If several obstacles apply, the first of them is reported. */
enum stop_obstacle {
    STOP_NONE,
    STOP_UNKNOWN,        /* The store cannot tell which objects depend on the machine. */
    STOP_LAST_REPLICAS,  /* Some objects do. */
    STOP_SINGLE_WRITES,  /* The next upload may be acknowledged with only one replica. */
    STOP_NO_MARGIN,      /* The statement `survives` does not cover the machine. */
    STOP_CRITICAL,       /* The store needs the machine's master, its etcd or its volumes. */
    STOP_TOO_FEW_VOLUMES /* The other volumes would be too few for uploads. */
};

/* In these functions, `machine` has all volumes of one machine. */

[[nodiscard]] enum stop_obstacle stop_rules_obstacle(const struct departure *store,
                                                     const struct volume_choice *machine,
                                                     const struct last_keys *last);
/* Returns whether the store reads from any of the machine's volumes. */
[[nodiscard]] bool stop_rules_is_in_use(const struct volume_choice *machine);
/* Returns whether a coded object may have no fragment to spare without the machine. A corrupt
 * block could then not be repaired. */
[[nodiscard]] bool stop_rules_needs_scrub(const struct departure *store,
                                          const struct volume_choice *machine);
