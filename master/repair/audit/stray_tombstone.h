/*
 * Removes a tombstone file that another index has left on a volume, for example the index that a
 * takeover replaced. No record lists the file, so nothing else would ever remove it. A rebuild
 * would then apply the tombstone to whatever object the key has by that time.
 */
#ifndef LARDER_MASTER_STRAY_TOMBSTONE_H
#define LARDER_MASTER_STRAY_TOMBSTONE_H

#include "common/base/attr.h"
#include "common/base/status.h"

struct key;
struct worker;

/* Starts to remove the key's tombstone at `location`, and calls `done` with the result. Returns
 * ST_CONFLICT if this index has an unfinished deletion of the key, ST_BUSY if the key is locked,
 * and ST_BAD_REQUEST if the store has no such location. After an error, `done` is not called. */
enum status stray_tombstone_drop(struct worker *worker, const struct key *key, const char *location,
                                 void (*done)(void *arg, enum status st), void *arg) MUST_CHECK;

#endif
