/*
 * Sends the store's alerts and its heartbeat. Once a minute, a thread fetches the status, and sends
 * what is due (rule.h). The thread exists only once `alert` or `heartbeat` has been set.
 *
 * Every machine follows the problems, so that a new leader knows which have been reported. Only the
 * leader's machine sends. If the store has no leader, every machine does. The other machines
 * also send the latest message if the status shows that a machine cannot deliver.
 */
#pragma once

#include "tools/larder/server/machine.h"

struct alerts;

/* Starts a check if one is due, and updates `machine->alert_failure`. It does not block. Call it
 * every second or so. `*alerts` is NULL at first. */
void alerts_update(struct alerts **alerts, struct machine *machine);
/* Stops the thread. It accepts NULL. */
void alerts_free(struct alerts *alerts);
