/*
 * Finds the volumes that a backup or a command line does not know, in the list of members that the
 * master keeps on every volume (larder-files(5), 'Members'). These functions block.
 */
#ifndef LARDER_TOOLS_MEMBERS_H
#define LARDER_TOOLS_MEMBERS_H

#include "common/base/attr.h"
#include "common/base/status.h"

struct client;
struct inventory;
struct option_list;

/* Adds the volumes of the store that the client's master lacks to that master. It also removes
 * those that have left the store since that index was saved. It prints the cause of a failure. */
enum status members_update(struct client *client, const struct option_list *without) MUST_CHECK;

/* Makes inventory_call() fail if a volume of the store is neither in the inventory nor left out,
 * unless it responds and holds no object. */
enum status members_require(struct inventory *inventory) MUST_CHECK;

#endif
