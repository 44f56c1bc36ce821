/*
 * Sends requests about a key to the shard that has the key. It locates that shard, and follows
 * redirects if the key has moved on.
 *
 * The result is taken only from the Larder-Result header, never from the HTTP status. A 404 from
 * some other server therefore cannot be mistaken for a missing key.
 */
#include "master/objects/shard_client.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/format/objects/properties.h"
#include "common/http/client/http_client.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/context.h"
#include "master/index/trust.h"
#include "master/objects/put/put.h"
#include "master/shards/map/shards.h"

enum {
    READ_MS = 8000,
    CHANGE_MS =
        80000 /* An edit may wait for its key, and then for a warning (one_machine_uploads.h). */
};

static const char *const status_names[] = {
#define STATUS_NAME(name, http, text) #name,
    STATUS_LIST(STATUS_NAME)
#undef STATUS_NAME
};

struct shard_request {
    struct worker *worker;
    struct key key;
    struct buf path, lines;
    const char *fields[2]; /* The call's headers, which are `lines` and a NULL. */
    struct http_call_spec spec;
    struct loop_message message;
    unsigned shard, hops; /* The shard that was asked first, and the redirects since then. */
    shard_client_done *done;
    void *arg;
};

/* The names of statuses are part of the protocol between shards, so a status whose identifier has
 * changed keeps its old name on the wire. If two statuses share a name, the receiver takes the one
 * that comes first in status.h. */
const char *shard_client_status_name(enum status st)
{
    static const char *const old_names[countof(status_names)] = {
        [ST_HEADER_UNSIGNED] = "ST_FIELD_UNSIGNED",
        [ST_METADATA_TOO_LARGE] = "ST_FIELDS_TOO_LARGE",
        [ST_NOT_LEADER] = "ST_NOT_WRITER",
        [ST_OUTCOME_UNKNOWN] = "ST_UNKNOWN",
        [ST_NO_METADATA] = "ST_UNKNOWN",
        [ST_SHARD_UNAVAILABLE] = "ST_SHARD",
        [ST_WRONG_SHARD] = "ST_SHARD"};
    return old_names[st] ? old_names[st] : status_names[st];
}

static void finish(struct shard_request *request, enum status st, const char *text)
{
    char why[SHARDS_WHY];
    if (!text && st == ST_LAGGING)
        text = trust_why(request->worker->master, why);
    if (!text)
        text = st == ST_SHARD_UNAVAILABLE && !request->hops
                   ? shards_why(request->worker->master->shards, request->shard, why)
                   : status_text(st);

    request->done(request->arg, st, text);
    buf_free(&request->path);
    buf_free(&request->lines);
    free(request);
}

static void responded(void *arg, struct http_call *call, enum status st)
{
    struct shard_request *request = arg;
    size_t len;

    /* The first response must prove that it comes from the shard that was asked. */
    bool from_shard = !st && (request->hops || shards_response_version(call, request->shard));
    const char *result = from_shard ? http_call_header(call, HEADER_RESULT) : NULL;
    for (size_t i = 0; result && i < countof(status_names); i++)
        if (!strcmp(result, shard_client_status_name((enum status)i))) {
            finish(request, (enum status)i, http_call_body(call, &len));
            return;
        }

    /* Without a result, the response may be a redirect to the key's new shard. */
    request->spec.url = from_shard ? http_call_header(call, "Location") : NULL;
    if (http_may_have_arrived(st) && !http_is_harmless_to_repeat(&request->spec)) {
        finish(request, ST_OUTCOME_UNKNOWN, NULL);
        return;
    }

    if (request->spec.url)
        request->hops++;
    if (!request->spec.url || request->hops == SHARD_RPC_HOPS) {
        finish(request, ST_SHARD_UNAVAILABLE, NULL);
        return;
    }

    http_call_start(request->worker->client, &request->spec);
}

/* Sends the request to the key's shard. `shard` is 0 if the key has moved to this shard meanwhile,
 * and the master then sends the request to itself. */
static void located(void *arg, enum status st, unsigned shard)
{
    struct shard_request *request = arg;
    request->shard = shard || st ? shard : shards_self(request->worker->master->shards);
    if (st) {
        finish(request, st, NULL);
        return;
    }

    if (!shards_call(request->worker, request->shard, &request->spec))
        finish(request, ST_SHARD_UNAVAILABLE, NULL);
}

static void locate(void *arg)
{
    struct shard_request *request = arg;
    shards_locate_eager(request->worker, &request->key, located, request);
}

static const char *write_path(struct buf *path, const struct key *key)
{
    buf_adds(path, ROUTE_STORED);
    key_encode(path, key->bytes, key->len);
    return path->data;
}

void shard_client_request(struct worker *worker, const char *method, const struct key *key,
                          const char *lines, shard_client_done *done, void *arg)
{
    struct shard_request *request = xmalloc(sizeof *request);
    *request = (struct shard_request){.worker = worker,
                                      .key = *key,
                                      .message = {.fn = locate, .arg = request},
                                      .done = done,
                                      .arg = arg};

    /* The header lines are joined with CRLF, and passed to the call as one header. */
    for (const char *at = lines, *end; (end = strchr(at, '\n')); at = end + 1)
        buf_addf(&request->lines, "%s%.*s", at == lines ? "" : "\r\n", (int)(end - at), at);
    request->fields[0] = request->lines.data;

    request->spec =
        (struct http_call_spec){.method = method,
                                .url = write_path(&request->path, key),
                                .headers = request->fields,
                                .done = responded,
                                .arg = request,
                                .timeout_ms = strcmp(method, "GET") ? CHANGE_MS : READ_MS};
    loop_post(worker->loop, &request->message);
}

static void ignore(void *, struct http_call *, enum status)
{
}

void shard_client_mark_suspect(struct worker *worker, unsigned shard, const struct key *key)
{
    SCOPED_BUF path = {};
    const struct http_call_spec spec = {.method = "POST",
                                        .url = write_path(&path, key),
                                        .repeatable = true,
                                        .done = ignore,
                                        .timeout_ms = READ_MS};
    shards_call(worker, shard, &spec);
}

/* An edit that is tried locally if the key is here, and sent to another shard otherwise. */
struct shard_edit {
    struct worker *worker;
    struct key key;
    struct edit_operation op;
};

static void shard_edit_end(void *arg, enum status st, const char *why)
{
    struct shard_edit *edit = arg;
    edit->op.done(edit->op.arg, st, why, "");
    free(edit);
}

static void remote_edit_done(void *arg, enum status st, const char *text)
{
    const struct shard_edit *edit = arg;
    bool was_absent = !st && !strncmp(text, SHARD_RPC_ABSENT, strlen(SHARD_RPC_ABSENT));
    if (was_absent)
        text += strlen(SHARD_RPC_ABSENT);

    struct version_result result = {
        .was_absent = was_absent,
        .is_marker = !st && !strncmp(text, SHARD_RPC_MARKER, strlen(SHARD_RPC_MARKER))};
    if (!st && edit->op.result &&
        version_id_parse(&result.id, text + (result.is_marker ? strlen(SHARD_RPC_MARKER) : 0)))
        *edit->op.result = result;
    shard_edit_end(arg, st, text);
}

static void send_edit(struct shard_edit *edit)
{
    const struct edit_operation *op = &edit->op;
    SCOPED_BUF lines = {};
    char id[VERSION_ID_TEXT];

    if (op->version.kind)
        buf_addf(&lines, HEADER_VERSION ": %s\n", version_id_text(op->version, id));
    if (!op->put)
        buf_adds(&lines, HEADER_REPORT_ABSENT ": 1\n");
    if (op->bypass_governance)
        buf_adds(&lines, HEADER_BYPASS_GOVERNANCE ": 1\n");
    if (op->match)
        buf_addf(&lines, "If-Match: %s\n", op->match);
    if (op->none_match)
        buf_addf(&lines, "If-None-Match: %s\n", op->none_match);
    if (op->unmodified)
        buf_addf(&lines, "If-Unmodified-Since: %s\n", op->unmodified);

    if (op->put) {
        meta_add_type(&lines, op->put->type);
        buf_adds(&lines, op->put->headers ? op->put->headers : "");
        if (op->put->tags && *op->put->tags)
            buf_addf(&lines, PROPERTY_TAGS ": %s\n", op->put->tags);
    }

    shard_client_request(edit->worker, op->put ? "PUT" : "DELETE", &edit->key, buf_text(&lines),
                         remote_edit_done, edit);
}

static void local_edit_done(void *arg, enum status st, const char *why, const char *)
{
    if (st != ST_WRONG_SHARD)
        shard_edit_end(arg, st, why);
    else
        send_edit(arg);
}

void shard_edit_submit(struct worker *worker, const struct key *key,
                       const struct edit_operation *op)
{
    struct shard_edit *edit = xmalloc(sizeof *edit);
    *edit = (struct shard_edit){worker, *key, *op};
    struct edit_operation local = *op;
    local.done = local_edit_done;
    local.arg = edit;

    if (shards_other(worker->master->shards, key))
        send_edit(edit);
    else
        edit_submit(worker, key, op->put ? &put_flow : &delete_flow, &local);
}
