/*
 * Finds the quarantined files whose objects a recovery of the index may have forgotten.
 *
 * A file that a release up to 1.4.0 quarantined does not show whether its object was deleted
 * later. A rebuild therefore gives it no record (resolve.h). Such a file is "uncertain" until an
 * operator removes it, and `larder lost` and `larder verify` name its key.
 */
#pragma once

#include "common/base/status.h"
#include "tools/larder/recovery/history.h"

struct client;
struct inventory;
struct scan_file;

#define UNCERTAIN_HELP "larder-recovery(7), 'A key is uncertain'"

/* Returns whether the index knows what became of a quarantined file with this home key. */
[[nodiscard]] bool uncertain_is_explained(const struct key *home, struct version_records records,
                                          const struct scan_file *file);

/* Receives an uncertain file, of which only the name and the location are set. */
typedef void uncertain_visit(void *arg, const struct key *home, const struct scan_file *file);

/* Calls `visit` for each uncertain file on the volumes that are online, and that `inventory` does
 * not exclude. `inventory` may be NULL. Prints an error if a server cannot be asked. */
[[nodiscard]] enum status uncertain_find(struct client *client, const struct inventory *inventory,
                                         uncertain_visit *visit, void *arg);
