/*
 * Checks the volumes that return after a takeover.
 *
 * A volume saves the index's position only every few seconds. It can therefore have the last
 * changes of the history that a takeover has abandoned, and still not be stale (stale.h). The store
 * uses such a volume, because its other files may be needed. But it has the fact `unverified` until
 * this job has removed whatever the index contradicts:
 *
 * - A file of a version that the index does not have is set aside, and not erased.
 * - A tombstone that the index does not know is dropped.
 * - The mark of an UNLINK that the index never received is removed.
 *
 * Meanwhile, the list of members tells a rebuild not to trust the volume (member_list.h). The job
 * runs on the leader, checks one volume at a time, and starts that volume over after any failure.
 */
#pragma once

struct returned;
struct worker;

/* Returns a timed job (timed_job.h). */
[[nodiscard]] struct returned *returned_new(struct worker *worker);
void returned_stop(void *arg);
void returned_free(void *arg);
