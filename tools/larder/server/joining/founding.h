/*
 * Implements --machines, with which a machine whose directories are empty needs no token. It asks
 * its peers (peers.h) for their roster until one of these is true:
 *
 * - A peer has a store. The machine builds a token from that roster and the cluster secret, from
 *   which the store's CA is derived, and joins like any other (join.h). If the peers have
 *   different stores, it prefers one that knows it, and otherwise needs one that has more
 *   than half of the peers that may have a store.
 * - All peers respond that they have none (empty_reply.h), and this machine is the first in the
 *   sorted list. It creates the store, which refuses writes until its cluster has formed.
 *
 * A peer that does not respond may have a store, so silence never leads to a new one. The response
 * proves that this peer has the same secret and the same list, so only one machine can be first.
 */
#pragma once

#include "tools/larder/server/machine.h"

enum founding_end {
    FOUNDING_DECIDED, /* The machine joins if `machine->token` names a store. */
    FOUNDING_STOPPED, /* A signal has ended the wait. */
    FOUNDING_MOUNTED, /* A disk has been mounted, so the machine may not be empty after all. */
    FOUNDING_REFUSED, /* The options are invalid. */
    FOUNDING_FAILED
};

/* Waits without a deadline, and writes nothing. The record must have the settings already. */
[[nodiscard]] enum founding_end founding_decide(struct machine *machine);
/* Returns whether this is a machine that joins while --machines is still creating the store. */
[[nodiscard]] bool founding_is_cofounder(const struct machine *machine);
/* Sets `machine->token` for the store that has this roster, which it takes over. */
[[nodiscard]] bool founding_make_token(struct machine *machine, struct roster *roster);
/* Asks each peer once, and sets `machine->token` for the first store that lists this machine. It
 * prints nothing if there is no such store. The record must have the settings already. */
[[nodiscard]] bool founding_fetch_token(struct machine *machine);
/* Warns if --machines is too short for the store, or the store's CA was not derived. */
void founding_warn(const struct machine *machine);
/* Replaces `machine->token` with just the cluster secret in --secret, and its derived CA. */
[[nodiscard]] bool founding_derive_secrets(struct machine *machine);
