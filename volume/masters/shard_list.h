/*
 * The shards of the store, as an owner has told them (larder-protocol(7), 'Owners with shards'), in
 * DIR/.larder/shards. Who has left by that list owns nothing here. Any thread.
 */
#ifndef LARDER_VOLUME_SHARD_LIST_H
#define LARDER_VOLUME_SHARD_LIST_H

#include "common/base/attr.h"
#include "common/base/status.h"
#include "volume/disk/owner.h"

struct access_list;
struct shard_list;

/* Both outlive it. NULL: no memory. Blocks. */
struct shard_list *shard_list_new(struct subvolumes *disks, struct access_list *masters) MUST_CHECK;
void shard_list_free(struct shard_list *shards);

/* Appends the list; nothing without one. True where the access list lacks its masters. */
bool shard_list_get(struct shard_list *shards, struct buf *out);

/* Takes the list that `by` tells from `peer`. ST_CONFLICT: `why` says it. Blocks. */
enum status shard_list_set(struct shard_list *shards, const char *text, const struct epoch *epoch,
                           const char *peer, char why[OWNERS_WHY]) MUST_CHECK;

/* False, with `why`, where the list speaks against the claim. */
bool shard_list_admits(struct shard_list *shards, const struct owner_claim *claim,
                       char why[OWNERS_WHY]) MUST_CHECK;

/* The volume has another owner, or none: forgets the list of a store that it has left. Blocks. */
void shard_list_follow_owner(struct shard_list *shards);

/* Takes the disks from shards that have left. Every second, since disks come and go. Blocks. */
void shard_list_enforce(struct shard_list *shards);

#endif
