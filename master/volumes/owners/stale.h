/*
 * Keeps out volumes that return with files from a past that the store has left.
 *
 * A completed deletion leaves no trace. The store remembers a deletion only for as long as one of
 * its members may still have the file, so a rebuild or a reconciliation that saw the files of any
 * other volume would bring deleted and replaced objects back. A volume is "stale" in two cases:
 *
 * - The store has given it up, or has put another volume in its place.
 * - The store went on without it (`left_behind`), and it has since reported changes that the index
 *   lacks. Those come from a history that was abandoned, by a takeover or because a majority of
 *   etcd was restored from snapshots, or from a snapshot that ran beside the cluster.
 *
 * The master never claims a stale volume, so it erases nothing on it, and the volume has no vote on
 * whether the index is outdated. A volume that is emptied loses its owner, and is no longer stale.
 */
#pragma once

#include "master/volumes/volumes.h"

struct master;

/* Returns true if the volume was given up, and was added again while its server was down. Its old
 * files stay stale until a server has passed a health check under its name. */
static inline bool stale_awaits_check(const struct volume_facts *facts)
{
    return !facts->removed && facts->fresh && facts->local.left_behind && !facts->id[0];
}

/* Returns true if the volume has left the store with its files, and has no successor yet. */
static inline bool stale_left_with_files(const struct volume_facts *facts)
{
    return (facts->removed && !facts->local.drained) || stale_awaits_check(facts);
}

/* Returns true if a disk has recorded changes that this index lacks. The owner of the volume's own
 * directory must be this store. */
bool stale_has_unknown_changes(struct master *master, const struct volume_report *report);

/* These functions take the report of a health check. If they return true, they write the reason and
 * the advice for the operator to `why`. */

/* Returns true if the server has the files of a volume that has left the store. */
[[nodiscard]] bool stale_was_given_up(struct master *master, const struct volume_report *report,
                                      char why[VOLUMES_WHY]);
/* Returns true if the server has the files of a volume whose place another one has taken. If the
 * operator wants to put it back (`replaces`), that is allowed if its files can undo nothing. */
[[nodiscard]] bool stale_was_replaced(struct master *master, const struct volume_report *report,
                                      bool replaces, char why[VOLUMES_WHY]);
/* Returns true if the member `name` is stale. */
[[nodiscard]] bool stale_member(struct master *master, const char *name,
                                const struct volume_report *report, char why[VOLUMES_WHY]);

/* Returns true, and explains it in `why`, if the name had a disk that was given up or replaced. A
 * replacement must then respond at once, because later health checks could not tell the
 * old disk from the member's own. */
[[nodiscard]] bool stale_may_appear(struct master *master, const char *name, char why[VOLUMES_WHY]);

/* Changes the report of the member `name`, so that a single disk which was given up stays down if
 * it returns with its old files. */
void stale_keep_out_disks(struct master *master, const char *name, struct volume_report *report);
