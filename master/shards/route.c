/* Redirects requests to the master or shard that can serve them. */
#include "master/shards/route.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/format/network/scheme.h"
#include "common/format/network/url.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_trace.h"
#include "common/protocol/encrypted_reads.h"
#include "common/protocol/headers.h"
#include "master/shards/map/state.h"

/* Appends the client's access key and its era to the URL, for the ticket that follows. A request
 * that already has a signature or a ticket gets no name.
 *
 * The ticket names the sender because the next master counts and logs the request. Also, the source
 * of a copy may change before the ticket is used, so the master that makes the copy decides again
 * (api/permit.h). */
static void name_sender(struct http_request *req, struct buf *url)
{
    if (!secret_is_set() || secret_is_claimed(http_request_head(req)))
        return;
    url_put_flag(url, TICKET_ERA);
    buf_addf(url, "%" PRIu64, http_request_trace(req)->key_era);
    secret_add_holder(url, http_request_trace(req)->user);
}

bool route_url(struct worker *worker, struct http_request *req, const char *address,
               struct buf *url)
{
    size_t path_len, query_len;
    const char *path = http_request_path(req, &path_len);
    const char *query = http_request_query(req, &query_len);
    buf_addf(url, "%s%s%.*s%s%.*s", url_scheme(), address, (int)path_len, path,
             query_len ? "?" : "", (int)query_len, query);

    if (!worker->master->credentials)
        return true;

    /* Clients drop their credentials on a redirect to another host. Add a ticket, a short-lived
     * signature in the URL, which authorizes the request instead. */
    name_sender(req, url);
    return secret_add_ticket(url, TICKET_FOR_MASTER, http_request_head(req));
}

void route_to_master(struct worker *worker, struct http_request *req, const char *address)
{
    /* A client may follow the redirect with only the rest of a body of unknown length. */
    if (http_request_body_length(req) < 0 && !http_request_has(req, REDIRECT_PARAMETER)) {
        http_reply_status(req, ST_LENGTH_REQUIRED,
                          "another master must handle this request, but a chunked body cannot "
                          "follow a redirect. Send the request with a Content-Length");
        return;
    }

    SCOPED_BUF url = {};
    if (!route_url(worker, req, address, &url)) {
        http_reply_status(req, ST_INTERNAL, NULL);
        return;
    }

    http_reply_header(req, "Location", buf_text(&url));
    http_request_trace(req)->is_passed_on = true;
    http_reply(req, 307, NULL, 0);
}

bool route_find_address(struct worker *worker, struct http_request *req, unsigned shard,
                        char address[SHARD_ADDRESS])
{
    char why[SHARDS_WHY];
    if (shards_address(worker->master->shards, shard, address))
        return true;

    http_reply_status(req, ST_SHARD_UNAVAILABLE, shards_why(worker->master->shards, shard, why));
    return false;
}

void route_to_shard(struct worker *worker, struct http_request *req, unsigned shard)
{
    char address[SHARD_ADDRESS];
    if (route_find_address(worker, req, shard, address))
        route_to_master(worker, req, address);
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

void route_add_shard_header(struct shards *shards, struct http_request *req)
{
    if (!shards_active(shards))
        return;
    const struct shard_map *map = shards_hold(shards);
    http_reply_headerf(req, HEADER_SHARD, "%u %" PRIu64, map->self, map->number);
    shards_release(shards);
}

/* --- routing by key --- */

/* A request whose key is in flight. */
struct waiting_request {
    struct worker *worker;
    struct http_request *req;
    struct key key;
    route_server *serve;
    route_sender *send;
};

static void located(void *arg, enum status st, unsigned shard)
{
    struct waiting_request *waiting = arg;
    if (st || shard)
        waiting->send(waiting->worker, waiting->req, shard);
    else
        waiting->serve(waiting->worker, waiting->req, &waiting->key);
    free(waiting);
}

static void wait_for_key(struct worker *worker, struct http_request *req, const struct key *key,
                         route_server *serve, route_sender *send)
{
    struct waiting_request *waiting = xmalloc(sizeof *waiting);
    *waiting = (struct waiting_request){
        .worker = worker, .req = req, .key = *key, .serve = serve, .send = send};
    shards_locate_eager(worker, key, located, waiting);
}

void route_by_key_with(struct worker *worker, struct http_request *req, const struct key *key,
                       route_server *serve, route_sender *send)
{
    unsigned other;
    if (!shards_find(worker->master->shards, key, &other))
        wait_for_key(worker, req, key, serve, send);
    else if (other)
        send(worker, req, other);
    else
        serve(worker, req, key);
}

void route_by_key(struct worker *worker, struct http_request *req, const struct key *key,
                  route_server *serve)
{
    route_by_key_with(worker, req, key, serve, route_to_shard);
}

/* Handles a key that turns out to be on this shard after all. The redirect makes the client repeat
 * its request here. */
static void redirect_to_self(struct worker *worker, struct http_request *req, const struct key *)
{
    route_to_master(worker, req, worker->master->shards->address);
}

bool route_if_gone(struct worker *worker, struct http_request *req, const struct key *key)
{
    if (shards_is_here(worker->master->shards, key))
        return false;
    route_by_key(worker, req, key, redirect_to_self);
    return true;
}
