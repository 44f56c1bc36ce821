/* Sends clients to the master that has what they ask for. */
#ifndef LARDER_MASTER_ROUTE_H
#define LARDER_MASTER_ROUTE_H

#include "master/shards/map/shards.h"

struct http_request;

/* 307 to the same URI there. A client that waits for 100 Continue sends his body there only. */
void route_to_master(struct worker *worker, struct http_request *req, const char *address);

/* The same for a shard; 503 where it is down, or is 0. */
void route_to_shard(struct worker *worker, struct http_request *req, unsigned shard);

/* True where this is not the first shard, and the request was sent there. */
bool route_to_first(struct worker *worker, struct http_request *req) MUST_CHECK;

/* Calls `serve` where the key is this shard's; else the request is answered. */
typedef void route_server(struct worker *worker, struct http_request *req, const struct key *key);
void route_by_key(struct worker *worker, struct http_request *req, const struct key *key,
                  route_server *serve);

/* For `serve`, when it has read the index: true where the key has left meanwhile, and the client
 * was sent after it. */
bool route_if_gone(struct worker *worker, struct http_request *req,
                   const struct key *key) MUST_CHECK;

/* Adds "Larder-Shard: NAME LIST" to an answer that begins, where there are shards. */
void route_answering(struct shards *shards, struct http_request *req);

#endif
