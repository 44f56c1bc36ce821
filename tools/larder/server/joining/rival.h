/*
 * Keeps a machine apart from a *rival*: another store with the same cluster secret at the same
 * addresses. Machines create one if they all start without their disks. Masters, etcd and volume
 * servers accept any peer that has the secret, so the two stores must not run at the same time.
 */
#pragma once

#include "tools/larder/server/processes/processes.h"

/* Returns true if a rival responds, and no other master of this store does. It sends requests only
 * if the machine has met another store's roster since the last call that returned false. */
[[nodiscard]] bool rival_is_running(struct machine *machine);
/* Prints an error, and waits without a deadline until the rival has stopped or a master of this
 * store responds. No process may be running. Returns false if processes_wait() does. */
[[nodiscard]] bool rival_await_end(struct machine *machine, struct processes *processes);
