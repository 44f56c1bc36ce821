/* Prints what `larder server` tells the operator when the store has started. */
#pragma once

#include "tools/larder/server/machine.h"

struct store_status;

/* Prints the state of the store, its addresses, its security files and a first command to try.
 * `status` is the master's /admin/status, or NULL if the master does not respond. `disks_up`
 * says whether the master uses all of this machine's disks. */
void banner_print(const struct machine *machine, const struct store_status *status, bool disks_up);
/* Prints the line "API: URL", for which test suites wait in the log of MinIO's container. If the
 * store does not serve yet, it prints nothing and returns false. */
[[nodiscard]] bool banner_print_api(struct machine *machine);
/* Prints the result of --setup-only. */
void banner_print_setup(const struct machine *machine);
