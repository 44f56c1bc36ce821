/*
 * Handles the requests that other shards send about a single key. objects/shard_client.c is the
 * sending side.
 *
 * - GET returns the object's record and metadata.
 * - DELETE deletes the object, or one of its versions.
 * - PUT creates an empty object under an internal key.
 * - POST flags the key as suspect, so that its replicas are checked.
 *
 * A request for a key that belongs to another shard is redirected.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/server/http_request.h"
#include "common/protocol/headers.h"
#include "common/protocol/read_slots.h"
#include "common/protocol/routes.h"
#include "master/api/api.h"
#include "master/api/edit_request.h"
#include "master/cluster/cluster.h"
#include "master/context.h"
#include "master/index/trust.h"
#include "master/objects/put/put.h"
#include "master/objects/shard_client.h"
#include "master/objects/stored.h"
#include "master/repair/flag.h"
#include "master/shards/route.h"

struct rpc {
    struct worker *worker;
    struct http_request *req;
    struct stored object;
    struct read_index_wait wait;
    struct put_operation put;
    struct version_result result;
    struct buf text; /* the stored headers of a PUT, or the response body of a GET */
};

/* Responds with `text`, or with the usual text of `st` if that is NULL. HEADER_RESULT names the
 * exact status, because several share one HTTP status. */
static void reply(struct http_request *req, enum status st, const char *text)
{
    if (!text)
        text = status_text(st);
    http_reply_header(req, HEADER_RESULT, shard_client_status_name(st));
    http_reply(req, status_http(st), text, strlen(text));
}

/* Responds, or redirects the request if the key has moved to another shard, and frees `rpc`. */
static void rpc_end(void *arg, enum status st, const char *text, const char *)
{
    struct rpc *rpc = arg;
    bool rerouted = false;
    if (st == ST_WRONG_SHARD || st == ST_SHARD_UNAVAILABLE)
        rerouted = route_if_gone(rpc->worker, rpc->req, &rpc->object.key);
    if (!rerouted)
        reply(rpc->req, st, text);

    stored_free(&rpc->object);
    buf_free(&rpc->text);
    free(rpc);
}

/*
 * Responds to a GET.
 *
 * An open multipart upload is recorded under an internal key. If the response says that this key
 * does not exist, the requesting shard removes the upload's parts. But this index may be an old
 * copy that merely lacks the key. A missing upload is therefore reported as "unavailable" instead
 * of "not found" until a health check of a volume has confirmed that the index is current
 * (trust_is_accepted()).
 */
static void found(void *arg, enum status st)
{
    struct rpc *rpc = arg;
    const struct key *key = &rpc->object.key;
    if (st == ST_NOT_FOUND && !trust_is_accepted(rpc->worker->master) &&
        !strncmp(key->bytes, KEY_UPLOADS, strlen(KEY_UPLOADS)))
        st = ST_SHARD_UNAVAILABLE;
    if (!st && http_request_header(rpc->req, HEADER_NEEDS_MD5) &&
        stored_awaits_md5(rpc->worker->master, &rpc->object))
        st = ST_BUSY;

    if (!st || (st == ST_NOT_FOUND && rpc->object.is_marker))
        st = stored_encode(&rpc->object, &rpc->text);
    rpc_end(rpc, st, st ? NULL : rpc->text.data, NULL);
}

static void find(void *arg, enum status st)
{
    struct rpc *rpc = arg;
    if (st)
        found(rpc, st);
    else
        stored_find_eager(rpc->worker, &rpc->object, found, rpc);
}

/* Looks up the key in an up-to-date index, even with --stale-reads. A stale index could lack a new
 * multipart upload, and the requesting shard would then remove that upload's parts. */
static void read_fresh(struct rpc *rpc)
{
    struct cluster *cluster = rpc->worker->master->cluster;
    const struct key *key = &rpc->object.key;
    rpc->wait = (struct read_index_wait){.loop = rpc->worker->loop,
                                         .done = find,
                                         .arg = rpc,
                                         .slot = read_slot_of_object(key->bytes, key->len)};

    if (!cluster)
        find(rpc, ST_OK);
    else if (cluster_why_no_index(cluster) || cluster_is_attaching(cluster))
        find(rpc, ST_LAGGING);
    else
        read_index_pass(cluster, &rpc->wait, 0);
}

/* Responds to a PUT or a DELETE. If the edit has created or destroyed a version, the body describes
 * that version (shard_client.h). */
static void edited(void *arg, enum status st, const char *why, const char *)
{
    const struct rpc *rpc = arg;
    char text[sizeof SHARD_RPC_ABSENT + sizeof SHARD_RPC_MARKER + VERSION_ID_TEXT];
    if (!st && rpc->result.id.kind) {
        char *end = text;
        if (rpc->result.was_absent && http_request_header(rpc->req, HEADER_REPORT_ABSENT))
            end = stpcpy(end, SHARD_RPC_ABSENT);
        end = stpcpy(end, rpc->result.is_marker ? SHARD_RPC_MARKER : "");
        (void)version_id_text(rpc->result.id, end);
        why = text;
    }

    rpc_end(arg, st, why, NULL);
}

static void submit_edit(struct rpc *rpc)
{
    const struct http_head *head = http_request_head(rpc->req);
    struct edit_operation op = edit_operation_of(rpc->req, edited, rpc);
    op.version = rpc->object.version;
    op.bypass_governance = http_head_header(head, HEADER_BYPASS_GOVERNANCE) != NULL;
    op.result = &rpc->result;

    for (size_t i = 0; i < head->header_count; i++)
        if (strcmp(head->headers[i].name, PROPERTY_TAGS) != 0)
            stored_headers_collect(&rpc->text, head->headers[i].name, head->headers[i].value);
    rpc->put.tags = http_head_header(head, PROPERTY_TAGS);
    rpc->put.type = http_head_header(head, "Content-Type");
    rpc->put.headers = rpc->text.data;
    op.put = head->method == HTTP_PUT ? &rpc->put : NULL;

    edit_submit(rpc->worker, &rpc->object.key, op.put ? &put_flow : &delete_flow, &op);
}

static void serve(struct worker *worker, struct http_request *req, const struct key *key)
{
    enum http_method method = http_request_method(req);
    struct rpc *rpc = xmalloc(sizeof *rpc);
    *rpc = (struct rpc){.worker = worker, .req = req, .object.key = *key};
    const char *version = http_request_header(req, HEADER_VERSION);
    rpc->object.find_marker = http_request_header(req, HEADER_FIND_MARKER) != NULL;

    /* An edit of a history key would bypass the rules for versions, including object locks. */
    struct version_parts parts;
    bool edits_history = (method == HTTP_PUT || method == HTTP_DELETE) &&
                         version_key_split(key->bytes, key->len, &parts);
    if (edits_history || (version && !version_id_parse(&rpc->object.version, version))) {
        rpc_end(rpc, ST_BAD_REQUEST, NULL, NULL);
    } else if (method == HTTP_GET) {
        read_fresh(rpc);
    } else if (method == HTTP_DELETE ||
               (method == HTTP_PUT && key_is_internal(key->bytes, key->len))) {
        submit_edit(rpc);
    } else if (method == HTTP_POST) {
        flag_start(worker, key, FLAG_SUSPECT, NULL, NULL);
        rpc_end(rpc, ST_OK, NULL, NULL);
    } else {
        rpc_end(rpc, ST_BAD_REQUEST, NULL, NULL);
    }
}

void shard_rpc_handle(struct worker *worker, struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    size_t skip = strlen(ROUTE_STORED);
    struct key key;
    enum status st = key_from_path(&key, head->path + skip, head->path_len - skip);
    if (st)
        reply(req, st, NULL);
    else
        route_by_key(worker, req, &key, serve);
}
