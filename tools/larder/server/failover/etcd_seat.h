/*
 * Takes this machine's *seat*, which means that it runs one of the three members of etcd.
 *
 * etcd holds nothing that the masters do not have, so its data is never repaired or restored. A
 * member that has lost its data or changed its address comes back as a new one. The old member is
 * removed before the new one is added, so the quorum stays at two.
 */
#pragma once

#include "tools/larder/server/machine.h"

/* Returns whether the seat in the record is the one that the roster gives this machine, and etcd
 * can be started for it. */
[[nodiscard]] bool etcd_seat_is_valid(const struct machine *machine);
/* Takes one step towards a valid seat, and returns true once the record has one.
 * The caller saves the record before it starts etcd. */
[[nodiscard]] bool etcd_seat_acquire(struct machine *machine);
/* Returns whether the members on the other two machines have a quorum without this one. */
[[nodiscard]] bool etcd_seat_can_be_replaced(struct machine *machine);
/* Returns whether all three members respond and have a quorum. Otherwise it appends the reason,
 * and advice, to `why`. */
[[nodiscard]] bool etcd_seat_all_healthy(struct machine *machine, const struct roster *roster,
                                         struct buf *why);
