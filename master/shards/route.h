/* Redirects clients to the master or shard that can serve their request. */
#pragma once

#include "master/shards/map/shards.h"

struct buf;
struct http_request;

/* This parameter precedes a ticket's holder, and ends with the request's era (http/key_era.h). */
#define TICKET_ERA "larder-ticket=era."

/* Writes the URL of the same request at `address`, with a ticket if the store has credentials.
 * Returns false if the ticket cannot be signed. The URL must not be used then. */
[[nodiscard]] bool route_url(struct worker *worker, struct http_request *req, const char *address,
                             struct buf *url);

/* Responds with a 307 to the same URI at `address`. A chunked request gets 411 instead, unless it
 * asks for a redirect. Pass a client's change of a key on with api/pass_on.h. */
void route_to_master(struct worker *worker, struct http_request *req, const char *address);

/* Copies the address of a shard's master. Responds with 503, and returns false, if the shard is
 * down or `shard` is 0. */
[[nodiscard]] bool route_find_address(struct worker *worker, struct http_request *req,
                                      unsigned shard, char address[SHARD_ADDRESS]);

/* Redirects to a shard's master, or responds like route_find_address(). */
void route_to_shard(struct worker *worker, struct http_request *req, unsigned shard);

/* Redirects to the first shard. Returns false, without responding, if this is the first shard. */
[[nodiscard]] bool route_to_first(struct worker *worker, struct http_request *req);

/* route_by_key() calls `serve` if this shard owns the key, and otherwise responds with a redirect
 * or an error. If the key is in flight, it waits first. */
typedef void route_server(struct worker *worker, struct http_request *req, const struct key *key);
void route_by_key(struct worker *worker, struct http_request *req, const struct key *key,
                  route_server *serve);
/* Works like route_by_key(), but calls `send` instead of route_to_shard(). */
typedef void route_sender(struct worker *worker, struct http_request *req, unsigned shard);
void route_by_key_with(struct worker *worker, struct http_request *req, const struct key *key,
                       route_server *serve, route_sender *send);

/* Checks whether the key has moved away while `serve` was reading the index. If so, takes over the
 * request to redirect the client, and returns true. */
[[nodiscard]] bool route_if_gone(struct worker *worker, struct http_request *req,
                                 const struct key *key);

/* Adds the header "Larder-Shard: NAME VERSION" to a response if the store has shards. NAME is this
 * shard's name, and VERSION is the version of its shard list. */
void route_add_shard_header(struct shards *shards, struct http_request *req);
