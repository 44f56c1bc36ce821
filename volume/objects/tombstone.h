/*
 * A tombstone is a small file which records that a key was deleted, and at which generation. It
 * prevents an old replica that turns up later from bringing the key back. All functions block and
 * must run on a thread pool.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"
#include "volume/objects/store.h"

struct buf;
struct key;
struct tombstone_walk;

/* Writes a tombstone for `key` on the operation's disk, creating the disk's directory if necessary.
 * An existing tombstone with the same or a larger generation is kept, and a corrupt one is
 * replaced. After ST_OK, the tombstone is durable, even if it already existed. See
 * store_begin_change() for errors. */
[[nodiscard]] enum status tombstone_put(const struct store_op *op, const struct key *key,
                                        uint64_t generation);

/* Removes the key's tombstone durably, whatever its generation. Returns ST_NOT_FOUND if there was
 * none, and its absence is then durable too. See store_begin_change() for further errors. */
[[nodiscard]] enum status tombstone_drop(const struct store_op *op, const struct key *key);

/* Starts a walk over the tombstones of a disk. The walk is empty if the disk has never been written
 * to. `op` must outlive the walk. After an error there is nothing to free. */
[[nodiscard]] enum status tombstone_walk_begin(struct tombstone_walk **walk,
                                               const struct store_op *op);
/* Appends about 64 KiB of the JSON response to /admin/tombstones, and sets *more to false after the
 * last piece. A tombstone that is added or dropped during the walk may or may not appear. After an
 * error, the walk can only be freed. */
[[nodiscard]] enum status tombstone_walk_next(struct tombstone_walk *walk, struct buf *out,
                                              bool *more);
/* Accepts NULL. */
void tombstone_walk_free(struct tombstone_walk *walk);
