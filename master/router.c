/*
 * Dispatches the requests on the master's native port to the handlers in api/ and admin/, which do
 * not depend on each other. One table, routes[], says for each route which requests it matches,
 * which query parameters and which permission it takes, and which function handles it.
 *
 * A request goes through these steps, each of which may respond to it:
 *
 * 1. A CORS preflight, or a browser's request for the welcome page, gets its response.
 * 2. With --credentials, the request is authenticated and authorized (api/permit.c). For a key or a
 *    prefix, the authorization follows the wait of step 3.
 * 3. In a master cluster, a write is passed on to the leader, and a read waits until the index is
 *    up to date (api/gate.c).
 * 4. A removed shard refuses clients if the store has credentials. Unsupported parameters and
 *    headers are refused (api/supported.c).
 * 5. A request for a key of another shard is passed on to that shard (api/pass_on.c).
 * 6. The handler runs.
 *
 * No client's key can start with /admin/. An unknown path there gets a 404, so adding a route never
 * hides an existing key.
 */
#include "master/router.h"

#include <stdcountof.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_latency.h"
#include "common/http/server/http_server.h"
#include "common/protocol/key_ring_report.h"
#include "common/protocol/routes.h"
#include "common/protocol/store_backup.h"
#include "master/admin/activity.h"
#include "master/admin/admin.h"
#include "master/admin/offsite_route.h"
#include "master/admin/status/totals_page.h"
#include "master/admin/status/traffic_page.h"
#include "master/api/api.h"
#include "master/api/pass_on.h"
#include "master/api/permit.h"
#include "master/context.h"
#include "master/http/cors.h"
#include "master/objects/edit.h"
#include "master/s3/endpoint.h"
#include "master/shards/map/shards.h"
#include "master/shards/route.h"
#include "master/shards/shard_requests.h"

/* Sets of methods. HEAD is handled like GET, and the HTTP server leaves out the body. A route for
 * POST accepts PUT too. */
enum {
    GET = 1 << HTTP_GET | 1 << HTTP_HEAD,
    PUT = 1 << HTTP_PUT,
    POST = 1 << HTTP_POST | PUT,
    DELETE = 1 << HTTP_DELETE,
    UNLINK = 1 << HTTP_UNLINK,
    REBALANCE = 1 << HTTP_REBALANCE,
    ANY = (2 << HTTP_OTHER) - 1
};

struct route {
    unsigned methods;
    enum permission permission;
    /* A name that starts with '/' is a path under /admin/, and matches all paths below it if it
     * also ends with '/'. Any other name is a query parameter that selects the route for a key or
     * a prefix. The empty name matches every key. */
    const char *name;
    /* The handler. It is NULL if the route has `on_key` instead. */
    void (*start)(struct worker *worker, struct http_request *req);
    const char *parameters; /* the allow list of query parameters, or NULL to allow all */
    route_server *on_key;   /* the handler of a route for one key; it runs on the key's shard */
    /* This /admin/ route waits until the index is up to date, like a read of a key. */
    bool reads_index;
};

static void list_keys(struct worker *worker, struct http_request *req)
{
    bool detailed = http_request_has(req, "sizes") || http_request_has(req, "versions");
    if (!supported_listing(req))
        return;

    if (http_request_has(req, "unlinked"))
        list_start(worker, req);
    else if (http_request_has(req, "totals"))
        totals_page_list(worker, req);
    else if (http_request_has(req, "lineage"))
        lineage_route_start(worker, req);
    else if (detailed)
        list_sizes_start(worker, req);
    else
        list_start(worker, req);
}

static void delete_key(struct worker *worker, struct http_request *req, const struct key *key)
{
    edit_request_start(worker, req, key, &delete_flow);
}

static void unlink_key(struct worker *worker, struct http_request *req, const struct key *key)
{
    edit_request_start(worker, req, key, &unlink_flow);
}

static void rebalance_key(struct worker *worker, struct http_request *req, const struct key *key)
{
    edit_request_start(worker, req, key, &rebalance_flow);
}

static void refuse_method(struct worker *, struct http_request *req, const struct key *)
{
    http_reply_header(req, "Allow", "GET, HEAD, PUT, DELETE, UNLINK, REBALANCE");
    http_reply_status(req, ST_METHOD,
                      "this method does not apply to a key. Use PUT to store an object, as in "
                      "'curl -L -T FILE URL', GET to read it, and DELETE to delete it");
}

/* Responds to an unknown path under /admin/. Unlike that of a missing key, this 404 has a body. */
static void refuse_path(struct worker *, struct http_request *req)
{
    static const char text[] =
        "there is no such route, and no key can begin with /admin/. Routes are written in lower "
        "case, with hyphens and without a final slash, as in " ROUTE_ADD_VOLUME
        "; see larder-api(7)\n";
    http_reply_header(req, "Content-Type", "text/plain");
    http_reply(req, 404, text, sizeof text - 1);
}

/* The allow list of an /admin/ route that changes something. allow_list.h explains its syntax. */
#define ON_ADMIN(more) .parameters = ANY_PARAMETERS "own? " more

/* The first route that matches is used. The routes for keys come first because they are the hot
 * path, and the last of them matches every key. */
static const struct route routes[] = {
    {GET, PERMIT_READ, "unlinked", .start = list_keys},
    {GET, PERMIT_READ, "list", .start = list_keys},
    {GET, PERMIT_READ, "watch", .start = watch_start},
    {GET, PERMIT_READ, "record", .on_key = keys_record},
    {GET, PERMIT_DOWNLOAD, "", .on_key = get_start},
    {PUT, PERMIT_WRITE, "from", .parameters = KEY_PARAMETERS "from unlinked? ", copy_object_start},
    {PUT, PERMIT_WRITE, "", .parameters = KEY_PARAMETERS "from ", put_request_start},
    {DELETE, PERMIT_WRITE, "unlink", .parameters = KEY_PARAMETERS "unlink? ", unlink_key},
    {DELETE, PERMIT_WRITE, "", .parameters = KEY_PARAMETERS "unlink? ", delete_key},
    {UNLINK, PERMIT_WRITE, "", .parameters = KEY_PARAMETERS "unlink? ", unlink_key},
    {REBALANCE, PERMIT_ADMIN, "", .parameters = KEY_PARAMETERS, rebalance_key},
    {ANY, PERMIT_WRITE, "", .on_key = refuse_method},

    {GET, PERMIT_ANYONE, ROUTE_HEALTH, .start = admin_health},
    {GET, PERMIT_ANYONE, ROUTE_READY, .start = admin_ready},
    /* These two handlers authenticate the request and check its permissions themselves. */
    {GET, PERMIT_ANYONE, ROUTE_ACCOUNT, .start = account_start},
    {ANY, PERMIT_ANYONE, ROUTE_BUCKETS "/", .start = s3_handle_buckets},
    {GET, PERMIT_ADMIN, ROUTE_STATUS, .start = status_page_start},
    {GET, PERMIT_METRICS, ROUTE_METRICS, .start = status_page_metrics},
    {GET, PERMIT_ADMIN, ROUTE_TRAFFIC, .start = status_page_traffic},
    {GET, PERMIT_ADMIN, ROUTE_VOLUMES, .start = admin_volumes},
    {GET, PERMIT_ADMIN, ROUTE_VOLUME_KEYS, volume_changes_count, .reads_index = true},
    {GET, PERMIT_ADMIN, ROUTE_KEYS, keys_start, .reads_index = true},
    {GET, PERMIT_ADMIN, ROUTE_TOTALS, totals_page_admin, .reads_index = true},
    {GET, PERMIT_ADMIN, ROUTE_DIGEST, .start = admin_digest},
    {GET, PERMIT_ADMIN, ROUTE_EPOCH, .start = epoch_route_start},
    {GET, PERMIT_ADMIN, ROUTE_CHECKPOINT, .start = checkpoint_start},
    {GET, PERMIT_ADMIN, ROUTE_CATALOG, .start = list_sizes_part},
    {GET, PERMIT_ADMIN, ROUTE_VERSIONS, .start = list_versions_part},
    {GET, PERMIT_ADMIN, ROUTE_EVENTS, .start = watch_feed},
    {GET, PERMIT_ADMIN, ROUTE_SHARDS, .start = shards_show},
    /* api/permit.c also requires the keys permission for this path. */
    {GET, PERMIT_ADMIN, ROUTE_ACCOUNTS, accounts_show,
     ON_ADMIN("revision? export? links? key-ring? sealed? "), .reads_index = true},
    {POST, PERMIT_ADMIN, ROUTE_ACCOUNTS, accounts_edit,
     ON_ADMIN(
         "merge access? group? links? rotate? discard? import? key-ring? force? tagged? sealed? ")},
    /* api/permit.c has rules of its own for these two paths. */
    {GET, PERMIT_ADMIN, ROUTE_STORE_BACKUP, store_backup_start, .reads_index = true},
    {GET, PERMIT_ADMIN, ROUTE_OFFSITE, offsite_route_start, .reads_index = true},
    {POST, PERMIT_ADMIN, ROUTE_OFFSITE, offsite_route_start,
     ON_ADMIN("name schedule age failing? forget? ")},
    {GET, PERMIT_ADMIN, ROUTE_OIDC, .start = oidc_show},
    {POST, PERMIT_ADMIN, ROUTE_OIDC_CODE, oidc_redeem_code, ON_ADMIN("")},
    {POST, PERMIT_ADMIN, ROUTE_END_SESSIONS, oidc_end_sessions, ON_ADMIN("")},
    {GET, PERMIT_ADMIN, ROUTE_MACHINES, .start = machines_show},
    {POST, PERMIT_ADMIN, ROUTE_MACHINES, machines_change, ON_ADMIN("log revision ")},
    {POST, PERMIT_ADMIN, ROUTE_SHARDS, admin_shards, ON_ADMIN("join? remove? ")},
    {POST, PERMIT_ADMIN, ROUTE_ADD_VOLUME, volume_changes_add, ON_ADMIN("replace? zone weight ")},
    {POST, PERMIT_ADMIN, ROUTE_DRAIN, volume_changes_drain, ON_ADMIN("stop? ")},
    {POST, PERMIT_ADMIN, ROUTE_REMOVE_VOLUME, volume_changes_remove, ON_ADMIN("lost? remember? ")},
    {POST, PERMIT_ADMIN, ROUTE_REPAIR, admin_repair, ON_ADMIN("")},
    {POST, PERMIT_ADMIN, ROUTE_SCRUB, admin_scrub, ON_ADMIN("")},
    {POST, PERMIT_ADMIN, ROUTE_DROP_EVENTS, admin_drop_events, ON_ADMIN("")},
    {POST, PERMIT_ADMIN, ROUTE_CONFIRM_CLOCK, admin_confirm_clock, ON_ADMIN("")},
    {POST, PERMIT_ADMIN, ROUTE_FINDINGS, findings_start,
     ON_ADMIN("key generation fingerprint missing corrupt tombstone extra written label "
              "arrival code files md5 size time revival ")},
    {POST, PERMIT_ADMIN, ROUTE_ACKNOWLEDGE_LOSS, losses_acknowledge, ON_ADMIN("key ")},
    {POST, PERMIT_ADMIN, ROUTE_RECONCILE, reconcile_start,
     ON_ADMIN("begin? end? renew? leave? trusted unverified ")},
    {POST, PERMIT_ADMIN, ROUTE_SETTINGS, settings_rpc_change, ON_ADMIN("hops clear? ")},
    {POST, PERMIT_ADMIN, ROUTE_SETTINGS_COPIES, .start = settings_rpc_copies},
    {POST, PERMIT_ADMIN, ROUTE_TAKE, .start = admin_take},
    /*
     * These two routes are open to anyone if there is no cluster secret, because volume servers
     * then cannot sign their requests. That is harmless:
     *
     * - /admin/damaged only triggers a check.
     * - /admin/replica-info describes a replica only to a caller that knows the identity (the
     *   unique ID) of the volume server that stores it. Any client that can get that ID can also
     *   read the replica from that server.
     */
    {POST, PERMIT_VOLUME, ROUTE_DAMAGED, .start = admin_damaged},
    {POST, PERMIT_VOLUME, ROUTE_REPLICA_INFO, .start = replica_info_start},
    {ANY, PERMIT_ADMIN, ROUTE_STORED "/", .start = shard_rpc_handle},
};

static bool has_method(const struct http_head *head, unsigned methods)
{
    return methods >> head->method & 1;
}

/*
 * Returns whether the request is for an /admin/ route rather than for a key or a prefix.
 *
 * Internal keys, under which the S3 endpoint stores buckets and uploads (s3/names.h), also start
 * with /admin/. A GET ?record or a REBALANCE of an internal key counts as a request for a key,
 * because the commands that check or move all keys need these two requests.
 */
static bool is_admin(const struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    if (!key_is_admin(head->path, head->path_len))
        return false;

    bool maintenance =
        has_method(head, GET) ? http_request_has(req, "record") : has_method(head, REBALANCE);
    return !maintenance || !key_is_internal(head->path, head->path_len);
}

/* Returns the route for a path under /admin/. If the path exists only for other methods, this
 * returns one of those routes, and dispatch() refuses the method. */
static const struct route *find_admin_route(const struct http_head *head)
{
    static const struct route unknown = {ANY, PERMIT_ADMIN, "/", .start = refuse_path};
    const struct route *found = &unknown;
    for (const struct route *route = routes; route < routes + countof(routes); route++) {
        size_t len = strlen(route->name);
        bool matches = route->name[0] == '/' && len <= head->path_len &&
                       memcmp(route->name, head->path, len) == 0 &&
                       (len == head->path_len || route->name[len - 1] == '/');
        if (!matches)
            continue;
        if (has_method(head, route->methods))
            return route;
        found = route;
    }
    return found;
}

/* Returns the first route for the request's method and query. The loop ends at the latest at the
 * route that matches every key. */
static const struct route *find_key_route(const struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    const struct route *route = routes;
    while (!has_method(head, route->methods) ||
           (route->name[0] && !(head->query_len && http_request_has(req, route->name))))
        route++;
    return route;
}

/* Reads the key from the path. If that is invalid, this responds, and returns false. */
static bool read_key(struct http_request *req, struct key *key)
{
    const struct http_head *head = http_request_head(req);
    enum status st = key_from_path(key, head->path, head->path_len);
    /* "/%61dmin/x" is the same key as "/admin/x", so it is reserved as well. */
    if (!st && key_is_admin(key->bytes, key->len) && !key_is_admin(head->path, head->path_len))
        st = ST_NOT_FOUND;

    if (st == ST_BAD_REQUEST && head->path_len == 1)
        http_reply_status(req, st,
                          "this is the master of a larder store, and the URL has no key. PUT /KEY "
                          "stores an object, GET /KEY reads it (use curl -L), and GET /?list lists "
                          "the keys; see larder-api(7)");
    else if (st)
        http_reply_status(req, st, st == ST_BAD_REQUEST ? INVALID_KEY : NULL);
    return !st;
}

static void dispatch_key(struct worker *worker, struct http_request *req, const struct route *route)
{
    /* Each of these steps responds if it refuses the request. */
    struct key key;
    if (!read_key(req, &key))
        return;
    if (!supported_on_key(req, route->parameters))
        return;

    if (route->on_key == get_start && relay_is_wanted(worker->master->config, req))
        /* In a relayed read, the master sends the object itself, for a client that does not follow
         * redirects (relay.h). That client cannot be redirected to the key's shard either. */
        get_relayed(worker, req, &key);
    else
        route_by_key_with(worker, req, &key, route->on_key, pass_on_to_shard);
}

/* Returns whether the request comes from another shard, or was allowed by one. A ticket does not
 * show that in a cluster, where a follower of this shard may have added it. */
static bool is_from_other_shard(const struct master *master, const struct http_head *head)
{
    return master->cluster ? secret_has_signed(head) : secret_is_set() && secret_is_claimed(head);
}

static void dispatch(struct worker *worker, struct http_request *req, const struct route *route)
{
    struct shards *shards = worker->master->shards;
    bool for_keys = route->name[0] != '/';
    char why[SHARDS_WHY];
    if (for_keys)
        atomic_fetch_add_explicit(&worker->requests, 1, memory_order_relaxed);

    if (for_keys && shards_refuse_clients(shards) &&
        !is_from_other_shard(worker->master, http_request_head(req))) {
        http_reply_status(req, ST_SHARD_UNAVAILABLE, shards_why(shards, 0, why));
    } else if (route->on_key) {
        dispatch_key(worker, req, route);
    } else if (!has_method(http_request_head(req), route->methods)) {
        bool post = route->methods == POST;
        http_reply_header(req, "Allow", post ? "POST, PUT" : "GET, HEAD"); /* RFC 9110, 15.5.6 */
        http_reply_status(req, ST_METHOD, post ? "use POST here" : "use GET here");
    } else if (supported_parameters(req, route->parameters)) {
        route->start(worker, req);
    }
}

/* Returns whether a read is served without waiting for an up-to-date index. That applies to paths
 * under /admin/, with two exceptions: routes that set `reads_index`, and requests with the
 * parameter "rows". Another shard uses "rows" to ask for index entries (see merge.h). */
static bool is_local(const struct http_request *req, const struct route *route)
{
    const struct http_head *head = http_request_head(req);
    /* `larder server` asks for these two every second, and does not mind older ones. */
    bool polls = route->start == accounts_show &&
                 (http_request_has(req, "revision") || http_request_has(req, KEY_RING_QUERY));
    return key_is_admin(head->path, head->path_len) && head->path_len > strlen(KEY_ADMIN) &&
           (!route->reads_index || polls) && !http_request_has(req, "rows");
}

/* Returns whether a follower handles this POST itself, because it does not change the store. */
static bool needs_no_leader(const struct route *route)
{
    return route->start == admin_confirm_clock || route->start == oidc_redeem_code;
}

/* Returns whether this master handles the request at once, however old its index is. */
static bool stays_here(const struct http_request *req, const struct route *route)
{
    return needs_no_leader(route) ||
           (has_method(http_request_head(req), GET) && is_local(req, route));
}

/* Passes the request through the gate (api/gate.c) if this master is in a cluster, and then
 * dispatches it. */
static void pass_gate(struct worker *worker, struct http_request *req, const struct route *route)
{
    if (!worker->master->cluster || needs_no_leader(route)) {
        dispatch(worker, req, route);
        return;
    }

    /* A leader holds another shard's write like a client's, until it is sure that it still
     * leads. */
    bool for_client = route->start == shard_rpc_handle &&
                      !has_method(http_request_head(req), GET) && master_may_write(worker->master);
    enum gate_scope scope = route->permission == PERMIT_DOWNLOAD ? GATE_OBJECT : GATE_STORE;
    gate_start_eager(worker, req, is_local(req, route) && !for_client ? GATE_LOCAL : scope,
                     dispatch, route);
}

void router_handle(struct http_request *req, void *arg)
{
    struct worker *worker = arg;
    activity_note_request(http_request_head(req));
    if (cors_respond(worker->master->config, req))
        return;
    if (welcome_respond(req))
        return;

    const struct route *route =
        is_admin(req) ? find_admin_route(http_request_head(req)) : find_key_route(req);
    if (worker->master->credentials)
        permit_start_eager(
            worker, req, route->permission,
            &(struct permit_next){pass_gate, dispatch, route, stays_here(req, route)});
    else if (cors_is_foreign_change(req) && !cors_origin(worker->master->config, req))
        http_reply_status(req, ST_FORBIDDEN, CORS_FOREIGN_CHANGE);
    else if (cors_is_unknown_host(worker->master->config, req))
        http_reply_status(req, ST_FORBIDDEN, CORS_UNKNOWN_HOST);
    else
        pass_gate(worker, req, route);
}

/* Returns the class under which the request's latency is recorded. */
static enum http_kind latency_kind(const struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    if (key_is_admin(head->path, head->path_len))
        return HTTP_KIND_ADMIN;

    const struct route *route = find_key_route(req);
    if (route->on_key)
        return http_kind_of_method(req);
    return route->start == watch_start ? HTTP_KIND_OTHER : HTTP_KIND_LIST;
}

void router_responding(struct http_request *req, void *arg)
{
    struct worker *worker = arg;
    gate_responding(worker->master, req);
    route_add_shard_header(worker->master->shards, req);
    http_latency_record(worker->latency, latency_kind(req), req);
}
