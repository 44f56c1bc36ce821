/* What a shard whose index counts as restored may take in, and must give up. */
#ifndef LARDER_MASTER_RESTORED_H
#define LARDER_MASTER_RESTORED_H

#include "master/shards/map/shards.h"

/* Whether it knows which keys it holds, and (unless NULL) this is one. True without shards. */
bool shards_is_placed(struct shards *shards, const struct key *key) MUST_CHECK;

/* Drops a batch of the entries whose keys it does not hold; their files are left alone. `done` is
 * called once. ST_OK: none is left. ST_BUSY: call it again. ST_SHARD_UNAVAILABLE: it is not placed.
 */
void shards_purge(struct worker *worker, void (*done)(void *arg, enum status st), void *arg);

#endif
