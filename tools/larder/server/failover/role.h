/*
 * Says what this machine does for the store, and where the store's masters are. Both follow from
 * the roster in the membership record. A store has no roster until it has a cluster secret.
 */
#pragma once

#include "tools/larder/server/machine.h"

enum role {
    ROLE_SOLE,   /* The machine runs the only master. */
    ROLE_MEMBER, /* It runs one master of a cluster. */
    ROLE_VOLUMES /* It runs only volume servers. */
};

/* Returns the disk with the index and DIR/security if it is missing, and otherwise NULL. The
 * machine then runs only volume servers, whatever the roster says. */
const struct disk *role_missing_home(const struct membership *members);
[[nodiscard]] enum role role_of(const struct membership *members);
/* Returns the roster's `log` if this machine runs a master of a cluster, and otherwise 0. */
[[nodiscard]] uint64_t role_cluster_log(const struct membership *members);

/* Returns the address of the master of the roster's `i`th machine, or NULL if that is this machine
 * or runs none. */
const char *role_other_master(const struct membership *members, size_t i);
/* Returns the address of the founder's master or, if the founder has left, of another one. */
const char *role_founder(const struct machine *machine);
/* Sets `machine->master` to this machine's own master, if it runs one. Otherwise it keeps the
 * present address if a master runs there, unless `has_failed` asks for the next one. */
void role_choose_master(struct machine *machine, bool has_failed);
/* Appends the addresses of all masters, this machine's first. They are separated by commas, and
 * each is preceded by `scheme`. */
void role_list_masters(const struct machine *machine, const char *scheme, struct buf *out);
