/*
 * Keeps this machine's copy of the roster (common/format/roster.h) up to date, and changes the
 * roster. Of two rosters, the newer one always wins, wherever it comes from.
 */
#pragma once

#include "tools/larder/server/machine.h"

/* Puts `roster` into the record if it is newer and belongs to this store, and frees it otherwise.
 * It writes nothing. Accepts NULL. */
void roster_client_adopt(struct machine *machine, struct roster *roster);
/* Returns the roster in the index of the master at `address`, or NULL. Sets `*responded` if that
 * master has said whether it has one. */
[[nodiscard]] struct roster *roster_client_fetch(struct machine *machine, const char *address,
                                                 bool *responded);
/* Finds out to which store the master at `address` belongs. The cluster secret does not show
 * that. */
enum peer_store { PEER_STORE_UNKNOWN, PEER_STORE_SAME, PEER_STORE_OTHER };
[[nodiscard]] enum peer_store roster_client_identify(struct machine *machine, const char *address);
/* Asks every known machine for its roster, which takes up to a second for each that is offline.
 * Returns whether any had one, and then leaves its address in `machine->master`. */
bool roster_client_ask_all(struct machine *machine);
/* Fetches the roster from `machine->master`, and now and then from another machine, which may have
 * become the sole master. If this machine is the sole master, it stores a roster that its index
 * lacks. Returns whether the master has the record's roster, so that a change can succeed. */
[[nodiscard]] bool roster_client_refresh(struct machine *machine);
/* Replaces the roster with `next`, unless it has changed since it was fetched, and frees `next`.
 * Returns true, without a request, if the two are equal. It prints nothing. */
[[nodiscard]] bool roster_client_change(struct machine *machine, struct roster *next);

/* Makes this machine the sole master in the record's roster, which is created if necessary. A
 * roster from `by_operator` outranks any that cut-off machines may have agreed on meanwhile. It
 * writes nothing, and roster_client_refresh() later stores the roster in the index. */
void roster_client_make_sole(struct machine *machine, bool by_operator);
