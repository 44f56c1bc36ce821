/*
 * This module claims the disks of one volume for this master, based on the owners that health
 * checks report. All calls must come from the event loop of the health checks.
 */
#pragma once

#include "master/volumes/owners/votes.h"

struct claims;
struct webdav_owner;
struct volume_report;
struct worker;

/* Creates the claim state for one volume. `webdav` belongs to the caller, and is used to write the
 * owner if the volume is a WebDAV volume. `settled(arg)` is called when the volume should be
 * checked again, because claims have succeeded or the volume has accepted the shard list. */
[[nodiscard]] struct claims *claims_new(struct worker *worker, struct webdav_owner *webdav,
                                        void (*settled)(void *arg), void *arg);
/* Cancels the requests in progress and frees `claims`. */
void claims_free(struct claims *claims);

/*
 * Examines the owners in a health report of volume `name`, and starts claiming the disks that are
 * available. Records in the report which disks must not be used, and why. Returns true if this
 * master may use the volume. A volume that does not track owners needs no claim.
 *
 * `starting` means that no volume has accepted this index since the master started. It matters if a
 * newer copy of the index has written to a disk:
 *
 * - With `starting`, this index is considered outdated. The disk stays readable, and none of the
 *   volume's disks is claimed.
 * - Without `starting`, the disk is marked as foreign and is not used.
 */
bool claims_check(struct claims *claims, const char *name, struct volume_report *report,
                  bool starting);

/* Stops later calls to claims_check() from claiming anything. `why` is the result of find_hold(),
 * and must stay valid until the next claims_check() has returned. NULL ends the hold. */
void claims_hold(struct claims *claims, const char *why);
/* Returns what the last report indicates about this index. */
enum vote claims_vote(const struct claims *claims);
/* Returns true if the last report showed that this master owns the volume's top directory (its
 * --dir), which has an owner just as each disk does. */
[[nodiscard]] bool claims_owns(const struct claims *claims);

/* Returns true if the last report showed a disk to which a newer copy of this index has written. */
[[nodiscard]] bool claims_found_newer(const struct claims *claims);
/* Returns true if no claim or release is in progress. */
[[nodiscard]] bool claims_idle(const struct claims *claims);

/* Starts releasing this master's disks, which still belong to the store afterwards. claims_idle()
 * returns true when that has finished. */
void claims_release(struct claims *claims);
/* Releases the disks of a volume that was removed from the store. Its empty disks are left without
 * any owner. Does nothing while a claim is in progress, so call it regularly. */
void claims_end(struct claims *claims);
