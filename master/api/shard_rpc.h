/* Keys of any shard, for flows that cannot send their client there. */
#ifndef LARDER_MASTER_SHARD_RPC_H
#define LARDER_MASTER_SHARD_RPC_H

#include "master/objects/edit.h"

/* edit_submit() at the shard that has the key. Without `order->put` it is deleted; else it is one
 * of the store's own, has no value yet, and gets an empty one. `done` gets no MD5. */
enum status shard_edit_submit(struct worker *worker, const struct key *key,
                              const struct edit_operation *order) MUST_CHECK;

/* Answers what other shards ask below SHARD_RPC_PATH. */
void shard_rpc_handle(struct worker *worker, struct http_request *req);

#endif
