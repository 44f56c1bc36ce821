/*
 * Tombstones: small files that keep the deletion of a key, so that no copy which turns up later is
 * believed. Everything here blocks, and runs on the pool.
 */
#ifndef LARDER_VOLUME_TOMBSTONE_H
#define LARDER_VOLUME_TOMBSTONE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "volume/objects/store.h"

struct buf;
struct key;
struct tombstone_walk;

/* Keeps a tombstone for the key in the subvolume of `at` (whose `file` is only for the log), which
 * is made where it is missing. One of a larger or the same generation stays; one that is damaged is
 * replaced. Durable when it returns ST_OK, also where it was there already. ST_NOT_LEADER: see
 * store_begin_change(). */
enum status tombstone_put(const struct store_at *op, const struct key *key,
                          uint64_t generation) MUST_CHECK;

/* Forgets it, durably, whatever its generation. ST_NOT_FOUND where there is none (that, too, is
 * durable); ST_NOT_LEADER. */
enum status tombstone_drop(const struct store_at *op, const struct key *key) MUST_CHECK;

/* Begins to go through the tombstones of a subvolume; none where nothing was ever written. `at`
 * must outlive the walk. On any result but ST_OK there is nothing to free. */
enum status tombstone_walk_begin(struct tombstone_walk **walk,
                                 const struct store_at *op) MUST_CHECK;
/* Appends the next part of {"tombstones": […]}, the JSON of /admin/tombstones, of about 64 KiB;
 * *more is false when that was the end. After an error the walk can only be freed. One that is made
 * or dropped meanwhile may be in it or not. */
enum status tombstone_walk_next(struct tombstone_walk *walk, struct buf *out,
                                bool *more) MUST_CHECK;
/* NULL is fine. */
void tombstone_walk_free(struct tombstone_walk *walk);

#endif
