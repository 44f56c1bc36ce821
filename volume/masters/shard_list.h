/*
 * Keeps the list of the store's shards in DIR/.larder/shards (larder-protocol(7), 'Owners with
 * shards'). A master that owns the volume sends the list. A shard that has left according to the
 * list loses its ownership of the disks. All functions may be called on any thread.
 */
#pragma once

#include "common/base/status.h"
#include "volume/disk/owner.h"

struct access_list;
struct shard_list;

/* Loads the list. Both arguments must outlive the result. Blocks. */
[[nodiscard]] struct shard_list *shard_list_new(struct subvolumes *disks,
                                                struct access_list *masters);
void shard_list_free(struct shard_list *shards);

/* Appends the list, if there is one, to `out`. Returns true if a known master should be asked to
 * send the list again, because the access list may lack the shards' masters. That is the case if
 * the store has shards and the current list came from the disk or from an unknown peer. */
bool shard_list_get(struct shard_list *shards, struct buf *out);

/* Replaces the list with `text`, which the master with this epoch sent from `peer`. Returns
 * ST_BAD_REQUEST or ST_CONFLICT, with a message in `why`, if the list is refused. Blocks. */
[[nodiscard]] enum status shard_list_set(struct shard_list *shards, const char *text,
                                         const struct epoch *epoch, const char *peer,
                                         char why[OWNERS_WHY]);

/* Checks a master's claim to own a disk (volume/disk/owner.h) against the list. Returns false, with
 * a message in `why`, if the master's shard has left the store, or if the store has shards and the
 * master does not belong to one. */
[[nodiscard]] bool shard_list_admits(struct shard_list *shards, const struct owner_claim *claim,
                                     char why[OWNERS_WHY]);

/* Deletes the list if the volume no longer belongs to the list's store. Call it after the volume's
 * owner has changed. Blocks. */
void shard_list_follow_owner(struct shard_list *shards);

/* Takes the disks away from shards that have left. Call it every second, because disks can be
 * mounted at any time. Blocks. */
void shard_list_enforce(struct shard_list *shards);
