/*
 * A restored or outdated index may list objects that have since been deleted, unlinked or replaced.
 * Before such an index serves an object, the volume servers must confirm that the object is still
 * current.
 *
 * Only the volumes on which the index lists a replica are asked, so the check misses these changes:
 *
 * - A change that reached only other volumes, or only volumes that are now down.
 * - New metadata on an object whose bytes are the same.
 * - On plain WebDAV volumes, an unlink, or a new object under the same file name.
 *
 * An object that lacks some replicas may in fact have been deleted, because a delete leaves
 * replicas behind on volumes that are down. An outdated index therefore does not serve it. A
 * restored index serves it unless a disk that lacks a replica has a tombstone for it or another
 * generation of it, or that disk's list of tombstones cannot be read or exceeds about 1 MiB.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct key;
struct worker;

/* Receives the result. Bit N of `replicas` is set if the object was found at the record's replica
 * location N. The status is ST_LAGGING if the object has changed or may have changed, or if the
 * index has no visible object for the key. Otherwise it is ST_UNAVAILABLE if no replica could be
 * confirmed. */
typedef void confirm_done(void *arg, enum status st, uint64_t replicas);

/*
 * Starts to check the replicas of a key, and calls `done` once. The key is copied.
 *
 * Unless trust_must_confirm() is true, the index's record is trusted. A replica that
 * differs from the record then does not cause ST_LAGGING, but is only omitted from `replicas`. The
 * status is ST_UNAVAILABLE if no replica is left.
 */
void confirm_start(struct worker *worker, const struct key *key, confirm_done *done, void *arg);
