/* Keys of any shard, for flows that cannot send their client there. */
#ifndef LARDER_MASTER_SHARD_RPC_H
#define LARDER_MASTER_SHARD_RPC_H

#include "master/objects/edit.h"

/* edit_order() at the shard that has the key. Without `order->put` it is deleted; else it is one of
 * the store's own, has no value yet, and gets an empty one. `done` gets no MD5. */
enum status anywhere_order(struct worker *worker, const struct key *key,
                           const struct edit_order *order) MUST_CHECK;

/* Answers what other shards ask below FOREIGN_PATH. */
void anywhere_asked(struct worker *worker, struct http_request *req);

#endif
