/* The parts of `larder join` that `larder disk replace` uses too. They print their errors. */
#ifndef LARDER_TOOLS_MACHINE_JOIN_H
#define LARDER_TOOLS_MACHINE_JOIN_H

#include "tools/larder/commands/machine/job.h"

/* Brings back a machine that has lost all its disks, with what remains in its configuration. */
bool join_again(struct job *job) MUST_CHECK;
/* Starts the service after disks were replaced, waits until they are filled, and prints the
 * verdict. If this machine replaces another, it gives up the old volumes that no disk has replaced.
 */
bool join_refill(struct job *job) MUST_CHECK;

#endif
