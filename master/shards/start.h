/* A shard from its start to its end: for server.c, in this order. */
#ifndef LARDER_MASTER_START_H
#define LARDER_MASTER_START_H

#include "master/shards/map/shards.h"

struct config;
struct master;

/* NULL: no memory. */
struct shards *shards_new(struct master *master) MUST_CHECK;

/* When the index is open: sees to --join, which blocks, and takes the store's settings for the
 * options that were not given. What fails is logged. */
enum status shards_open(struct shards *shards, struct config *config) MUST_CHECK;

/* When the workers listen, before their threads run. */
enum status shards_start(struct shards *shards) MUST_CHECK;

/* On the first loop. */
void shards_stop(void *job);
bool shards_idle(const void *job) MUST_CHECK;

/* When the loops have ended, and the index is closed. NULL is fine. */
void shards_free(struct shards *shards);

#endif
