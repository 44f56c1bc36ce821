/*
 * Chooses the host that this machine advertises, and follows changes of its addresses. The machine
 * uses the address that the store knows whenever it has that address.
 */
#pragma once

#include "tools/larder/server/machine.h"

/* Returns whether --advertise decides the host. It needs `machine->listen`. */
[[nodiscard]] bool own_address_is_given(const struct machine *machine);
/* Chooses the host for this start, and says if it has changed. If a machine that has run before
 * cannot start without its network, this waits some seconds for it. */
[[nodiscard]] bool own_address_choose(const struct machine *machine, char host[NETWORK_HOST_SIZE]);
/* Call this regularly while the machine runs. Returns true, after saying why, if the machine must
 * start again to use another address. */
[[nodiscard]] bool own_address_has_changed(const struct machine *machine);
/* Prints advice to standard output if the store has yet to accept the machine's new address. */
void own_address_advise(const struct machine *machine);
