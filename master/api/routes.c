/*
 * From a request to its flow; the one place that knows which method and which query mean what.
 * /admin/ is not a place for keys, whichever way it is written. What changes a key begins in
 * edit.c, whatever it is.
 */
#include "master/api/routes.h"

#include <stdbool.h>
#include <string.h>

#include "common/format/key.h"
#include "common/http/http_latency.h"
#include "common/http/http_server.h"
#include "master/api/copy_object.h"
#include "master/api/flows.h"
#include "master/api/gate.h"
#include "master/api/permit.h"
#include "master/api/shard_rpc.h"
#include "master/api/supported.h"
#include "master/api/welcome.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/cors.h"
#include "master/http/input.h"
#include "master/http/relay.h"
#include "master/index/index.h"
#include "master/objects/edit.h"
#include "master/objects/shard_client.h"
#include "master/shards/route.h"

static void route_copy(struct worker *worker, struct http_request *req, const struct key *key)
{
    struct key from;
    if (input_key(req, "from", &from))
        copy_object_start(worker, req, key, &from);
    else
        http_reply_status(req, ST_BAD_REQUEST, "from= takes the key that is to be copied");
}

static void route_change(struct worker *worker, struct http_request *req, const struct key *key)
{
    const struct edit_flow *flow = NULL;
    switch (http_request_method(req)) {
    case HTTP_PUT:
        if (http_request_has(req, "from")) {
            route_copy(worker, req, key);
            return;
        }
        flow = &put_flow;
        break;
    case HTTP_DELETE:
        flow = http_request_has(req, "unlink") ? &unlink_flow : &delete_flow;
        break;
    case HTTP_UNLINK:
        flow = &unlink_flow;
        break;
    case HTTP_REBALANCE:
        flow = &rebalance_flow;
        break;
    default:
        http_reply_header(req, "Allow", "GET, HEAD, PUT, DELETE, UNLINK, REBALANCE");
        http_reply_status(req, ST_METHOD, NULL);
        return;
    }
    edit_start(worker, req, key, flow);
}

static void route_key(struct worker *worker, struct http_request *req, const struct key *key)
{
    enum http_method method = http_request_method(req);
    if (method != HTTP_GET && method != HTTP_HEAD)
        route_change(worker, req, key);
    else if (http_request_has(req, "record"))
        keys_record(worker, req, key);
    else
        get_start(worker, req, key);
}

static bool asks_for_list(const struct http_request *req)
{
    return http_request_has(req, "list") || http_request_has(req, "unlinked");
}

/* HEAD as GET; the server leaves the body off. */
static void route(struct worker *worker, struct http_request *req)
{
    size_t len;
    const char *path = http_request_path(req, &len);
    enum http_method method = http_request_method(req);
    bool reads = method == HTTP_GET || method == HTTP_HEAD;
    /* The tools that look after all keys come to the store's own, too. */
    bool tends_own = key_is_internal(path, len) &&
                     (reads ? http_request_has(req, "record") : method == HTTP_REBALANCE);
    if (len >= 7 && memcmp(path, "/admin/", 7) == 0 && !tends_own) {
        if (!strncmp(path, SHARD_RPC_PATH "/", strlen(SHARD_RPC_PATH "/")))
            shard_rpc_handle(worker, req);
        else if (supported_on_admin(req))
            admin_start(worker, req);
        return;
    }
    atomic_fetch_add_explicit(&worker->requests, 1, memory_order_relaxed);
    if (reads && asks_for_list(req)) {
        bool sizes = http_request_has(req, "sizes") && !http_request_has(req, "unlinked");
        (sizes ? list_sizes_start : list_start)(worker, req);
        return;
    }
    if (reads && http_request_has(req, "watch")) {
        watch_start(worker, req);
        return;
    }
    struct key key;
    enum status st = key_from_path(&key, path, len);
    /* "/%61dmin/x" is the same key as "/admin/x", so it is reserved as well. */
    if (!st && key.len >= 7 && memcmp(key.bytes, "/admin/", 7) == 0 && !tends_own)
        st = ST_NOT_FOUND;
    if (!st && !supported_on_key(req))
        return;
    if (st)
        http_reply_status(req, st,
                          st == ST_BAD_REQUEST
                              ? "a key has 2 to 1024 bytes, no NUL, and no broken escapes"
                              : NULL);
    else if (reads && relay_is_wanted(worker->master->config, req) &&
             !http_request_has(req, "record"))
        get_relayed(worker, req, &key); /* of any shard: such clients follow no redirects */
    else
        route_by_key(worker, req, &key, route_key);
}

void routes_handle(struct http_request *req, void *arg)
{
    struct worker *worker = arg;
    if (cors_answer(worker->master->config, req) || welcome_answer(req))
        return;
    if (worker->master->credentials && !permit_request(worker->master, req))
        return;
    if (worker->master->cluster)
        gate_start(worker, req, route);
    else
        route(worker, req);
}

static enum http_kind kind_of(const struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    enum http_kind kind = http_kind_of_method(req);
    if (head->path_len >= 7 && memcmp(head->path, "/admin/", 7) == 0)
        return HTTP_KIND_ADMIN;
    if (!head->query_len || (kind != HTTP_KIND_GET && kind != HTTP_KIND_HEAD))
        return kind;
    if (asks_for_list(req))
        return HTTP_KIND_LIST;
    return http_request_has(req, "watch") ? HTTP_KIND_OTHER : kind;
}

void routes_answering(struct http_request *req, void *arg)
{
    struct worker *worker = arg;
    gate_answering(req, worker);
    route_answering(worker->master->shards, req);
    http_latency_note(worker->latency, kind_of(req), req);
}
