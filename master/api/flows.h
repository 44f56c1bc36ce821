/*
 * The flows that answer requests: each is one file, begins with its _start, and ends by answering
 * the request. `req` belongs to the flow from the call on.
 */
#ifndef LARDER_MASTER_FLOWS_H
#define LARDER_MASTER_FLOWS_H

struct edit_flow;
struct http_request;
struct key;
struct worker;

void get_start(struct worker *worker, struct http_request *req, const struct key *key);
/* The same without a redirect (relay.c). */
void get_relayed(struct worker *worker, struct http_request *req, const struct key *key);
/* What changes a key: for edit_start(). */
extern const struct edit_flow put_flow, delete_flow, unlink_flow, rebalance_flow;
/* GET /prefix?list and ?unlinked; takes the prefix and the parameters from the request itself. */
void list_start(struct worker *worker, struct http_request *req);
void list_sizes_start(struct worker *worker, struct http_request *req);
/* GET /prefix?watch; the same. */
void watch_start(struct worker *worker, struct http_request *req);

/* --- below /admin/ --- */

void admin_start(struct worker *worker, struct http_request *req);
/* GET /admin/status and /admin/metrics. */
void status_page_start(struct worker *worker, struct http_request *req);
void status_page_metrics(struct worker *worker, struct http_request *req);
/* GET /admin/keys, and GET /KEY?record. */
void keys_start(struct worker *worker, struct http_request *req);
void keys_record(struct worker *worker, struct http_request *req, const struct key *key);
/* GET /admin/catalog. */
void list_sizes_part(struct worker *worker, struct http_request *req);
/* GET /admin/events. */
void watch_feed(struct worker *worker, struct http_request *req);
/* GET /admin/checkpoint. */
void checkpoint_start(struct worker *worker, struct http_request *req);
/* POST /admin/findings. */
void findings_start(struct worker *worker, struct http_request *req);
/* POST /admin/reconcile. */
void reconcile_start(struct worker *worker, struct http_request *req);
/*
 * Which volumes the store uses: requests whose body is a volume's base URL (or its name).
 *   POST /admin/add-volume             uses it from now on: see join.c
 *   POST /admin/drain[?stop]           moves its copies elsewhere; `stop` takes that back
 *   POST /admin/remove-volume[?lost]   takes it out: only when it is drained and empty, or `lost`
 * All of it is in the index, and survives a restart.
 */
void membership_add(struct worker *worker, struct http_request *req);
void membership_drain(struct worker *worker, struct http_request *req);
void membership_remove(struct worker *worker, struct http_request *req);
/* GET /admin/volume-keys?volume=NAME: {"keys": N}, how many visible keys have a copy there. */
void membership_count(struct worker *worker, struct http_request *req);
/* Of membership_add(): `address` is normalized (placement_volume_name()), and copied; the body has
 * been read. */
void join_start(struct worker *worker, struct http_request *req, const char *address);

#endif
