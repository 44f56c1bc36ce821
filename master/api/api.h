/*
 * The functions of the native API that router.c calls: the checks that a request passes first, and
 * the handlers. A handler takes over the request and responds to it, at once or later. It copies
 * the key if it needs the key later.
 */
#pragma once

#include "common/base/status.h"

struct config;
struct edit_flow;
struct http_request;
struct key;
struct master;
struct route;
struct worker;

/* The message for a path that is not a valid key. */
#define INVALID_KEY                                                                                \
    "invalid key: it must have 2 to 1024 bytes, and no NUL bytes or malformed escapes"

/* --- Checks, in the order in which they run --- */

/* Sends the welcome page if a browser requests "/". Returns true if it has responded. */
[[nodiscard]] bool welcome_respond(struct http_request *req);

/* The permission that a route requires if the master has --credentials. */
enum permission {
    PERMIT_ADMIN,    /* the admin permission, without a restriction to prefixes */
    PERMIT_METRICS,  /* the metrics permission, or the same as PERMIT_ADMIN */
    PERMIT_DOWNLOAD, /* download permission for the key in the path */
    PERMIT_READ,     /* read permission for the key or prefix in the path */
    PERMIT_WRITE,    /* write permission for the key, and download permission for a copy's source */
    PERMIT_VOLUME,   /* none if there is no cluster secret; otherwise the same as PERMIT_ADMIN */
    PERMIT_ANYONE
};

/*
 * gate_start_eager() calls `serve` once this member of a master cluster may handle the request.
 * Otherwise it passes on or refuses the request. Do not call it on a master without a cluster.
 *
 * `scope` says what the response depends on. `route` is only passed on to `serve`.
 */
enum gate_scope {
    GATE_STORE,  /* anything in the index, so a read waits for all changes */
    GATE_OBJECT, /* the object in the path, so a read need not wait for changes of other objects */
    GATE_LOCAL   /* this master rather than the index, so a read does not wait */
};
typedef void gate_route(struct worker *worker, struct http_request *req, const struct route *route);
void gate_start_eager(struct worker *worker, struct http_request *req, enum gate_scope scope,
                      gate_route *serve, const struct route *route);
/* Adds the Larder-Sequence header to the response to a write. Call it when responding, because by
 * then the write is in the cluster's log. */
void gate_responding(const struct master *master, struct http_request *req);

/* The query parameters that clients and redirects may add to any request (see allow_list.h). */
#define ANY_PARAMETERS "larder-ticket stale relay redirect "
/* The parameters that any request for a key may have. They include those of a presigned URL,
 * because a master without --credentials serves such a URL as an ordinary request. */
#define KEY_PARAMETERS                                                                             \
    ANY_PARAMETERS "versionId X-Amz-Algorithm X-Amz-Credential X-Amz-Date "                        \
                   "X-Amz-Expires X-Amz-SignedHeaders X-Amz-Signature X-Amz-Security-Token "       \
                   "X-Amz-Content-Sha256 AWSAccessKeyId Expires Signature "

/* Checks the query parameters against the allow list `allowed`, which may be NULL to allow all.
 * Returns false if it has refused the request. */
[[nodiscard]] bool supported_parameters(struct http_request *req, const char *allowed);
/* Checks the parameters of ?list or ?unlinked. Returns false if it has refused the request. */
[[nodiscard]] bool supported_listing(struct http_request *req);
/* Checks the parameters and headers of a request for one key, without reading its body. Returns
 * false if it has refused the request. */
[[nodiscard]] bool supported_on_key(struct http_request *req, const char *allowed);

/* --- Handlers for one key, which must belong to this shard unless stated otherwise --- */

/* Handles GET and HEAD by redirecting the client to a volume server. */
void get_start(struct worker *worker, struct http_request *req, const struct key *key);
/* Handles GET and HEAD by sending the object, or the version that versionId names. The key may
 * belong to any shard. */
void get_relayed(struct worker *worker, struct http_request *req, const struct key *key);
/* Returns whether a read should be handled by get_relayed() rather than get_start(). */
bool relay_is_wanted(const struct config *config, const struct http_request *req);
/* Responds to a read that failed with `st`, and adds the cause if one is known. */
void get_refuse(struct worker *worker, struct http_request *req, enum status st);

/* Handles a PUT that carries the object in its body. */
void put_request_start(struct worker *worker, struct http_request *req, const struct key *key);
/* Handles PUT /KEY?from=SOURCE. A versionId names a version of the source. */
void copy_object_start(struct worker *worker, struct http_request *req, const struct key *key);
/* Handles DELETE, UNLINK or REBALANCE, depending on `flow`. */
void edit_request_start(struct worker *worker, struct http_request *req, const struct key *key,
                        const struct edit_flow *flow);

/* --- Handlers that parse the path themselves --- */

/* Handles GET /PREFIX?list and GET /PREFIX?unlinked. */
void list_start(struct worker *worker, struct http_request *req);
/* Handles GET /PREFIX?list&sizes and GET /PREFIX?list&versions. */
void list_sizes_start(struct worker *worker, struct http_request *req);
/* Handles GET /PREFIX?list&versions&headers. */
void list_headers_start(struct worker *worker, struct http_request *req);
/* Handles GET /admin/catalog, with which another shard fetches this shard's part of a listing. */
void list_sizes_part(struct worker *worker, struct http_request *req);
/* Handles GET /admin/versions, which does the same for a listing of versions. */
void list_versions_part(struct worker *worker, struct http_request *req);
/* Handles GET /PREFIX?list&lineage. */
void lineage_route_start(struct worker *worker, struct http_request *req);
/* Handles GET /PREFIX?watch. */
void watch_start(struct worker *worker, struct http_request *req);
/* Handles GET /admin/events, with which another shard follows this shard's changes. */
void watch_feed(struct worker *worker, struct http_request *req);
/* Handles the requests that other shards send to paths under ROUTE_STORED. */
void shard_rpc_handle(struct worker *worker, struct http_request *req);

/* --- Handlers for fixed paths --- */

/* Handles a PUT of ROUTE_SETTINGS, which changes a bucket's settings. */
void settings_rpc_change(struct worker *worker, struct http_request *req);
/* Handles a PUT of ROUTE_SETTINGS_COPIES, which supplies copies of settings. */
void settings_rpc_copies(struct worker *worker, struct http_request *req);
/* Handles GET /admin/account[?prefix=P]. It authenticates the request itself, because any account
 * may ask. */
void account_start(struct worker *worker, struct http_request *req);

/* --- The access log --- */

/* Counts and logs a request whose response is complete, unless it is routine between servers. */
void api_log_request(const struct master *master, struct http_request *req);
