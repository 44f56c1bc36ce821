/* Support for administrative requests that reach one master but concern all shards. */
#pragma once

#include "master/shards/map/shards.h"

struct http_request;

struct shard_response {
    char address[SHARD_ADDRESS]; /* the address to which the request was sent */
    uint64_t number;             /* its version of the shard list; 0 without a 2xx response */
    struct json *json; /* the body of a 2xx response; NULL if there is none, or it is not JSON */
};

struct shard_responses {
    struct shard_map *map;       /* the map at the start of the broadcast */
    struct shard_response *list; /* one response for each of map->shards */
    /* True if all shards responded, and each has the same version of the shard list as `map`. In
     * that case, the responses together cover every key. */
    bool agree;
    char why[SHARDS_WHY]; /* why a shard failed; "" if all succeeded */
};

/* Receives the result of a broadcast. `responses` is valid only during the call. */
typedef void shards_broadcast_done(void *arg, const struct shard_responses *responses);

/*
 * Sends a request without a body to the leader of every shard, including this one, and then calls
 * `done` once. While keys are moving, the shards that receive keys are asked only after the others
 * have responded. A moving key may therefore be seen twice, but is never missed.
 *
 * The request must be harmless to repeat. `path` is copied, but `method` must remain valid.
 */
void shards_broadcast(struct worker *worker, const char *method, const char *path,
                      unsigned timeout_ms, shards_broadcast_done *done, void *arg);

/* Returns true if the request applies to all shards: the store has shards, and the request has no
 * ?own parameter. */
[[nodiscard]] bool shards_should_broadcast(struct worker *worker, const struct http_request *req);

/* Responds with 200 and `text` once all shards that are up have the current volume list, or after a
 * few seconds. The first shard calls this after it has changed the volumes. */
void shards_reply_when_known(struct worker *worker, struct http_request *req, const char *text);
