/*
 * Decides which records a shard with a restored index may accept, and removes the records that
 * belong to other shards.
 */
#pragma once

#include "master/shards/map/shards.h"

/* Returns true if the shard has recovered its positions, which record how far the current move has
 * got (SHARD_PLACED in shard_map.h). Unless `key` is NULL, the key must also belong in this shard's
 * index. Always returns true in a store without shards. */
[[nodiscard]] bool shards_is_placed(struct shards *shards, const struct key *key);

/* Deletes a batch of the index entries that belong to other shards, without touching their files.
 * Calls `done` once: with ST_OK if no such entries remain, ST_BUSY if the caller must call again,
 * or ST_SHARD_UNAVAILABLE if the shard has not recovered its positions. */
void shards_purge(struct worker *worker, void (*done)(void *arg, enum status st), void *arg);
