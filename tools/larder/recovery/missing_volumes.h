/*
 * Finds volumes that are missing from a restored index or from --volumes. It uses the member list
 * that the master stores on every volume; see larder-files(5), 'Members'. These functions block.
 */
#pragma once

#include "common/base/status.h"

struct buf;
struct client;
struct inventory;
struct option_list;

/* Updates the volumes of a master whose index was restored. Adds the volumes that joined the store
 * after the backup, and removes those that left it. Also updates their zones and weights. Prints an
 * error on failure. */
[[nodiscard]] enum status members_update(struct client *client, const struct option_list *without);

/* Tells such a master which single disks are given up by now. `client` must hold the lease of a
 * reconciliation. Fails if one of them is mounted. Prints an error on failure. */
[[nodiscard]] enum status members_update_disks(struct client *client,
                                               const struct inventory *inventory);

/* Looks for volumes that are on the member list but not in the inventory. If there is one, a later
 * inventory_probe() fails, unless the user has excluded that volume with --without. A volume that
 * responds and holds no objects, such as a drained one, is not required. The volumes in the
 * inventory get their zones and weights from the list.
 *
 * Prints an error and fails if the inventory has the old files of a volume that was given up.
 * Appends the names of the volumes that stay given up to `given_up`, each followed by a NUL. */
[[nodiscard]] enum status members_require(struct inventory *inventory, struct buf *given_up);

/* Tells the inventory which volumes have missed a takeover, and have not been checked since
 * (unverified.h). */
[[nodiscard]] enum status members_find_unverified(struct inventory *inventory);

/* Tells an inventory from a master which other volumes the store has given up. Records may also
 * name volumes that have just joined, or that the master has never been told of. */
[[nodiscard]] enum status members_find_given_up(struct inventory *inventory);
