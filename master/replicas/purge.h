/*
 * This module removes a key's garbage replicas from the volumes, and writes or removes the key's
 * tombstone there. The caller holds the key's lock, and commits the changed record afterwards.
 * Before the purge writes a tombstone, it commits the record too.
 */
#pragma once

#include "common/base/status.h"

struct key;
struct record;
struct worker;

/*
 * Deletes the replicas in `rec->garbage` that are due and on available volumes. A replica leaves
 * the list once it is known to be gone for good. `careful` is meant for background work: it skips
 * volumes that came up only recently, and deletes at most a few dozen replicas. Only a careful
 * purge deals with files of the current version, and may take them back (surplus.h).
 *
 * If garbage remains and the key has a tombstone, the tombstone is written to available volumes, so
 * that a rebuilt index has it too. If the garbage includes an overwritten version, the purge tries
 * that first. If it fails, one readable form of the last version stays until the overwritten files
 * are gone. If no garbage remains, the tombstone is removed from the volumes.
 *
 * `key` and `rec` must stay valid until `done` is called, which happens once. If this function
 * returns an error, `done` is not called.
 */
[[nodiscard]] enum status purge_start(struct worker *worker, const char *request,
                                      const struct key *key, struct record *rec, bool careful,
                                      void (*done)(void *arg), void *arg);
