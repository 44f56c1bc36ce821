/*
 * An order: shard_edit_submit → tried_here → where the key is another shard's: order_end.
 * At that shard: shard_rpc_handle → serve → visit_end. It answers for its own keys
 * only, and redirects for others.
 */
#include <stdlib.h>
#include <string.h>

#include "common/format/stored_headers.h"
#include "common/http/http_request.h"
#include "master/api/api.h"
#include "master/api/edit_request.h"
#include "master/cluster/cluster.h"
#include "master/context.h"
#include "master/objects/put.h"
#include "master/objects/shard_client.h"
#include "master/objects/stored.h"
#include "master/repair/flag.h"
#include "master/shards/route.h"

struct visit {
    struct worker *worker;
    struct http_request *req;
    struct stored value;
    struct read_index_wait wait;
    struct put_operation put;
    struct buf text; /* the fields of that, or the answer */
};

static void reply(struct http_request *req, enum status st, const char *text)
{
    if (!text)
        text = status_text(st);
    http_reply_header(req, SHARD_RPC_RESULT, shard_client_status_name(st));
    http_reply(req, status_http(st), text, strlen(text));
}

static void visit_end(void *arg, enum status st, const char *text, const char *md5 UNUSED)
{
    struct visit *visit = arg;
    bool may_have_moved = st == ST_WRONG_SHARD || st == ST_SHARD_UNAVAILABLE;
    if (!may_have_moved || !route_if_gone(visit->worker, visit->req, &visit->value.key))
        reply(visit->req, st, text);
    stored_free(&visit->value);
    buf_free(&visit->text);
    free(visit);
}

/* An index that no volume has accepted may be an old copy, which lacks the marks of open uploads.
 */
static void found(void *arg, enum status st)
{
    struct visit *visit = arg;
    const struct key *key = &visit->value.key;
    if (st == ST_NOT_FOUND && !visit->worker->master->vouched &&
        !strncmp(key->bytes, KEY_UPLOADS, strlen(KEY_UPLOADS)))
        st = ST_SHARD_UNAVAILABLE;
    if (!st)
        st = stored_encode(&visit->value, &visit->text);
    visit_end(visit, st, st ? NULL : visit->text.data, NULL);
}

static void find(void *arg, enum status st)
{
    struct visit *visit = arg;
    if (st)
        found(visit, st);
    else
        stored_find(visit->worker, &visit->value, found, visit);
}

/* Also with --stale-reads: parts are removed on the word that their upload is gone. */
static void read_fresh(struct visit *visit)
{
    struct cluster *cluster = visit->worker->master->cluster;
    visit->wait =
        (struct read_index_wait){.loop = visit->worker->loop, .through = find, .arg = visit};
    if (!cluster)
        find(visit, ST_OK);
    else if (cluster_why_void(cluster) || cluster_is_attaching(cluster))
        find(visit, ST_LAGGING);
    else
        read_index_pass(cluster, &visit->wait, 0);
}

static void change(struct visit *visit)
{
    const struct http_head *head = http_request_head(visit->req);
    struct edit_operation order = edit_operation_of(visit->req, visit_end, visit);
    for (size_t i = 0; i < head->header_count; i++)
        stored_headers_collect(&visit->text, head->fields[i].name, head->fields[i].value);
    visit->put.type = http_head_header(head, "Content-Type");
    visit->put.fields = visit->text.data;
    order.put = head->method == HTTP_PUT ? &visit->put : NULL;
    if (!buf_ok(&visit->text) ||
        edit_submit(visit->worker, &visit->value.key, order.put ? &put_flow : &delete_flow, &order))
        visit_end(visit, ST_NO_MEMORY, NULL, NULL);
}

static void serve(struct worker *worker, struct http_request *req, const struct key *key)
{
    enum http_method method = http_request_method(req);
    struct visit *visit = malloc(sizeof *visit);
    if (!visit) {
        reply(req, ST_NO_MEMORY, NULL);
        return;
    }
    *visit = (struct visit){.worker = worker, .req = req, .value.key = *key};
    if (method == HTTP_GET)
        read_fresh(visit);
    else if (method == HTTP_DELETE || (method == HTTP_PUT && key_is_internal(key->bytes, key->len)))
        change(visit);
    else if (method == HTTP_POST)
        visit_end(visit, flag_start(worker, key, FLAG_SUSPECT, NULL, NULL) ? ST_OK : ST_NO_MEMORY,
                  NULL, NULL);
    else
        visit_end(visit, ST_BAD_REQUEST, NULL, NULL);
}

void shard_rpc_handle(struct worker *worker, struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    size_t skip = strlen(SHARD_RPC_PATH);
    struct key key;
    enum status st = key_from_path(&key, head->path + skip, head->path_len - skip);
    if (st)
        reply(req, st, NULL);
    else
        route_by_key(worker, req, &key, serve);
}
