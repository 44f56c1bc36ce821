/*
 * The steps in which `larder disk replace` and `larder join` put empty volumes in the place of lost
 * or refused ones (disk_refusal.h). A job calls them in this order, but may skip the first two.
 *
 * Functions that return false have printed an error, unless their comment says otherwise.
 */
#pragma once

#include "tools/larder/commands/machine/job.h"

/* These return whether the job must still replace this disk, or any disk. They print nothing. */
[[nodiscard]] bool volume_swap_is_due(const struct job *job, const struct disk *disk);
[[nodiscard]] bool volume_swap_is_any_due(const struct job *job);
/* Returns whether a job has set the directory's volume aside, and has not finished. It prints
 * nothing. */
[[nodiscard]] bool volume_swap_has_set_aside(const struct job *job, const char *path);

/* Offers to set aside every volume of this machine that the store refuses. If the operator agrees,
 * it adds their disks to the job, renames the volumes, and calls volume_swap_apply(). */
[[nodiscard]] bool volume_swap_set_aside(struct job *job);
/* Restarts the server, which replaces the disks that are due. If only the operator can start it,
 * this leaves the requests, says so, and returns false. */
[[nodiscard]] bool volume_swap_apply(struct job *job);
/* Starts the service, and waits until the store uses the job's disks. If the store refuses one, it
 * calls volume_swap_set_aside(). */
[[nodiscard]] bool volume_swap_start(struct job *job);
/* Waits until the disks are filled, checks the volumes that were set aside, and prints the verdict.
 * If this machine replaces another, it gives up the old volumes that no disk has replaced. */
[[nodiscard]] bool volume_swap_finish(struct job *job);
