/*
 * Sends an operator's request to all shards and collects the responses. A broadcast has two rounds:
 * first the shards that are not receiving keys, then the destinations of the current move.
 * advance() starts each round when the previous one has ended.
 *
 * This file also delays the response to a volume change until the other shards have the change.
 */
#include "master/shards/broadcast.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/http/server/http_request.h"
#include "master/cluster/cluster.h"
#include "master/context.h"
#include "master/shards/shard_requests.h"

enum { SPREAD_MS = 4000, SPREAD_POLL_MS = 20 };

struct broadcast {
    struct worker *worker;
    struct http_call_spec spec;
    struct loop_message start;
    shards_broadcast_done *done;
    void *arg;
    unsigned rounds; /* the number of rounds that have begun, at most two */
    size_t pending;  /* the number of requests in progress */
    struct shard_responses responses;
    /* Each request's `arg` points to one of these slots. The slot's index identifies the shard. */
    struct broadcast *slots[SHARDS_MAX];
    char path[];
};

static void advance(void *arg);

static void on_response(void *arg, struct http_call *call, enum status st)
{
    struct broadcast **slot = arg, *broadcast = *slot;
    struct shard_responses *responses = &broadcast->responses;
    struct shard_response *response = &responses->list[slot - broadcast->slots];
    unsigned name = responses->map->shards[slot - broadcast->slots].name;
    uint64_t number = st ? 0 : shards_response_version(call, name);
    size_t len = 0;

    const char *body = number ? http_call_body(call, &len) : "";
    if (number && http_call_status(call) / 100 == 2) {
        response->number = number;
        response->json = json_parse(body, len, NULL);
    } else if (len) {
        (void)snprintf(responses->why, SHARDS_WHY, "shard %u (%s): %.*s", name, response->address,
                       (int)strcspn(body, "\r\n"), body);
    }

    broadcast->pending--;
    advance(broadcast);
}

/* Sends the request to the shard at index `i` of the map. If that shard is down, its response
 * stays empty, and advance() reports that shard as the failure. */
static void send_request(struct broadcast *broadcast, size_t i)
{
    struct master *master = broadcast->worker->master;
    const struct shard_map *map = broadcast->responses.map;
    char *address = broadcast->responses.list[i].address;
    char leader[CLUSTER_ADDRESS_MAX];
    SCOPED_BUF url = {};
    if (!map->self || !shards_address(master->shards, map->shards[i].name, address))
        return;

    /* For this master's own shard, the request goes to the leader if that is another master. */
    if (map->shards[i].name == map->self && master->cluster &&
        cluster_leader(master->cluster, leader))
        (void)snprintf(address, SHARD_ADDRESS, "%.*s", SHARD_ADDRESS - 1, leader);

    url_begin(&url, address, broadcast->path);
    broadcast->slots[i] = broadcast;
    broadcast->spec.url = buf_text(&url);
    broadcast->spec.arg = &broadcast->slots[i];
    http_call_start(broadcast->worker->client, &broadcast->spec);
    broadcast->pending++;
}

static void finish(struct broadcast *broadcast)
{
    const struct shard_responses *responses = &broadcast->responses;
    broadcast->done(broadcast->arg, responses);
    for (size_t i = 0; i < responses->map->count; i++)
        json_free(responses->list[i].json);
    free(responses->list);
    free(responses->map);
    free(broadcast);
}

/* Starts the next round once no request is in progress, and reports the result after the second.
 * Round 0 asks the shards that receive no keys, and round 1 those that do. */
static void advance(void *arg)
{
    struct broadcast *broadcast = arg;
    struct shard_responses *responses = &broadcast->responses;
    const struct shard_map *map = responses->map;

    for (; !broadcast->pending && broadcast->rounds < 2; broadcast->rounds++)
        for (size_t i = 0; i < map->count; i++)
            if (shard_map_receives(map, map->shards[i].name) == (broadcast->rounds == 1))
                send_request(broadcast, i);
    if (broadcast->pending)
        return;

    responses->agree = true;
    for (size_t i = 0; i < map->count; i++) {
        uint64_t number = responses->list[i].number;
        responses->agree &= number && number == map->number;
        if (!number && !responses->why[0])
            (void)shards_why(broadcast->worker->master->shards, map->shards[i].name,
                             responses->why);
    }
    finish(broadcast);
}

void shards_broadcast(struct worker *worker, const char *method, const char *path,
                      unsigned timeout_ms, shards_broadcast_done *done, void *arg)
{
    struct broadcast *broadcast = xmalloc(sizeof *broadcast + strlen(path) + 1);

    const struct shard_map *map = shards_hold(worker->master->shards);
    *broadcast = (struct broadcast){
        .worker = worker,
        .spec = {.method = method,
                 .repeatable = true,
                 .done = on_response,
                 .timeout_ms = timeout_ms},
        .start = {.fn = advance, .arg = broadcast},
        .done = done,
        .arg = arg,
        .responses = {.map = shard_map_copy(map, map->count),
                      .list = xcalloc(map->count, sizeof(struct shard_response))}};
    shards_release(worker->master->shards);

    memcpy(broadcast->path, path, strlen(path) + 1);
    loop_post(worker->loop, &broadcast->start);
}

bool shards_should_broadcast(struct worker *worker, const struct http_request *req)
{
    return shards_active(worker->master->shards) && !http_request_has(req, "own");
}

/* --- waiting for heartbeats to spread a volume change --- */

struct reply {
    struct shards *shards;
    struct http_request *req;
    struct loop_timer *timer;
    uint64_t until_ms;
    struct buf text;
};

/* Responds once all shards that are up have the volume list, or when the time is up. */
static void poll_reply(void *arg)
{
    struct reply *reply = arg;
    if (loop_now_ms() < reply->until_ms && shards_with_old_volumes(reply->shards, false)) {
        loop_timer_set(reply->timer, SPREAD_POLL_MS);
        return;
    }

    unsigned outdated = shards_with_old_volumes(reply->shards, true);
    if (outdated)
        buf_addf(&reply->text,
                 "\nShard %u does not have this change yet; it will get it when it responds",
                 outdated);

    http_reply_status(reply->req, ST_OK, buf_text(&reply->text));
    loop_timer_free(reply->timer);
    buf_free(&reply->text);
    free(reply);
}

void shards_reply_when_known(struct worker *worker, struct http_request *req, const char *text)
{
    struct shards *shards = worker->master->shards;
    if (!shards_active(shards)) {
        http_reply_status(req, ST_OK, text);
        return;
    }

    struct reply *reply = xmalloc(sizeof *reply);
    *reply = (struct reply){.shards = shards,
                            .req = req,
                            .timer = loop_timer_new(worker->loop, poll_reply, reply),
                            .until_ms = loop_now_ms() + SPREAD_MS};
    buf_adds(&reply->text, text);
    poll_reply(reply);
}
