/*
 * A key in flight is waited for, some milliseconds as a rule. A redirect would be as safe, but go
 * in circles between giver and taker.
 */
#include "master/shards/route.h"

#include <stdlib.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/format/scheme.h"
#include "common/http/http_request.h"
#include "master/shards/state.h"

enum { LOOK_MS = 2 };

void route_to_master(struct worker *worker, struct http_request *req, const char *address)
{
    size_t path_len, query_len;
    const char *path = http_request_path(req, &path_len);
    const char *query = http_request_query(req, &query_len);
    struct buf url = BUF_INIT;
    buf_addf(&url, "%s%s%.*s%s%.*s", url_scheme(), address, (int)path_len, path,
             query_len ? "?" : "", (int)query_len, query);
    if (worker->master->credentials) /* which clients do not take along to another host */
        secret_add_ticket(&url, TICKET_FOR_MASTER, http_request_head(req));
    if (buf_ok(&url)) {
        http_reply_field(req, "Location", buf_text(&url));
        http_reply(req, 307, NULL, 0);
    } else {
        http_reply_status(req, ST_NO_MEMORY, NULL);
    }
    buf_free(&url);
}

void route_to_shard(struct worker *worker, struct http_request *req, unsigned shard)
{
    char address[SHARD_ADDRESS], why[SHARDS_WHY];
    if (shards_address(worker->master->shards, shard, address))
        route_to_master(worker, req, address);
    else
        http_reply_status(req, ST_SHARD, shards_why(worker->master->shards, shard, why));
}

bool route_to_first(struct worker *worker, struct http_request *req)
{
    struct shards *shards = worker->master->shards;
    if (!shards_active(shards))
        return false;
    const struct shard_map *map = shards_hold(shards);
    unsigned first = shard_map_first(map), self = map->self;
    shards_release(shards);
    if (first != self)
        route_to_shard(worker, req, self ? first : 0);
    return first != self;
}

void route_answering(struct shards *shards, struct http_request *req)
{
    if (!shards_active(shards))
        return;
    const struct shard_map *map = shards_hold(shards);
    http_reply_fieldf(req, "Larder-Shard", "%u %" PRIu64, map->self, map->number);
    shards_release(shards);
}

/* --- waiting --- */

struct wait {
    struct worker *worker;
    struct key key;            /* without bytes: for a list, */
    uint64_t number;           /* … which came at this list */
    char sent[SHARD_POSITION]; /* … and this batch */
    shards_located *located;   /* or: */
    route_server *serve;
    void *arg; /* for `serve` the request */
    struct loop_timer *timer;
    uint64_t until_ms;
};

static void wait_end(const struct wait *wait, enum status st, unsigned shard)
{
    if (wait->located)
        wait->located(wait->arg, st, shard);
    else if (wait->serve && !st && !shard)
        wait->serve(wait->worker, wait->arg, &wait->key);
    else
        route_to_shard(wait->worker, wait->arg, shard);
}

/* True where it has come to its end. */
static bool wait_look(const struct wait *wait)
{
    struct shards *shards = wait->worker->master->shards;
    unsigned other = wait->key.len ? shards_other(shards, &wait->key) : 0;
    bool passes = other || (wait->key.len && shards_is_here(shards, &wait->key));
    const struct shard_map *map = shards_hold(shards);
    if (!wait->key.len)
        passes = shards_serves(shards) &&
                 (map->number != wait->number || strcmp(map->given, wait->sent) >= 0);
    bool in_vain = shards->restored || loop_now_ms() >= wait->until_ms;
    shards_release(shards);
    if (passes || in_vain)
        wait_end(wait, passes ? ST_OK : ST_SHARD, other);
    return passes || in_vain;
}

static void wait_due(void *arg)
{
    struct wait *wait = arg;
    if (!wait_look(wait)) {
        loop_timer_set(wait->timer, LOOK_MS);
        return;
    }
    loop_timer_free(wait->timer);
    free(wait);
}

static void wait_start(struct wait *first)
{
    first->until_ms = loop_now_ms() + SHARDS_WAIT_MS;
    if (wait_look(first))
        return;
    struct wait *wait = malloc(sizeof *wait);
    first->timer = wait ? loop_timer_new(first->worker->loop, wait_due, wait) : NULL;
    if (!first->timer) {
        free(wait);
        wait_end(first, ST_NO_MEMORY, 0);
        return;
    }
    *wait = *first;
    loop_timer_set(wait->timer, LOOK_MS);
}

void route_by_key(struct worker *worker, struct http_request *req, const struct key *key,
                  route_server *serve)
{
    if (shards_is_here(worker->master->shards, key))
        serve(worker, req, key);
    else
        wait_start(&(struct wait){.worker = worker, .key = *key, .serve = serve, .arg = req});
}

static void ask_again(struct worker *worker, struct http_request *req, const struct key *key UNUSED)
{
    route_to_master(worker, req, worker->master->shards->address);
}

bool route_if_gone(struct worker *worker, struct http_request *req, const struct key *key)
{
    if (shards_is_here(worker->master->shards, key))
        return false;
    route_by_key(worker, req, key, ask_again);
    return true;
}

void shards_locate(struct worker *worker, const struct key *key, shards_located *located, void *arg)
{
    if (shards_is_here(worker->master->shards, key))
        located(arg, ST_OK, 0);
    else
        wait_start(&(struct wait){.worker = worker, .key = *key, .located = located, .arg = arg});
}

/* Later batches are not waited for: their records were right when the list was asked for. */
void shards_settle(struct worker *worker, shards_located *located, void *arg)
{
    struct shards *shards = worker->master->shards;
    if (!shards_active(shards)) {
        located(arg, ST_OK, 0);
        return;
    }
    const struct shard_map *map = shards_hold(shards);
    struct wait wait = {.worker = worker, .number = map->number, .located = located, .arg = arg};
    memcpy(wait.sent, map->sent, SHARD_POSITION);
    shards_release(shards);
    wait_start(&wait);
}
