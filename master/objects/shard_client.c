/*
 * The path: shard_client_request → locate → located → answered: a redirect is followed → finish.
 *
 * Only the field RESULT says what came of it, so nobody else's 404 is taken for a missing key.
 */
#include "master/objects/shard_client.h"

#include <stdlib.h>
#include <string.h>

#include "common/http/http_client.h"
#include "master/context.h"
#include "master/objects/put.h"
#include "master/shards/map/shards.h"

enum { READ_MS = 8000, CHANGE_MS = 45000 /* longer than an order waits for its key */ };

static const char *const results[] = {
#define RESULT_NAME(name, http, text) #name,
    STATUS_LIST(RESULT_NAME)
#undef RESULT_NAME
};

struct question {
    struct worker *worker;
    struct key key;
    struct buf path, lines;
    const char *fields[2];
    struct http_call_spec spec;
    struct loop_message message;
    unsigned shard, hops;
    shard_client_done *done;
    void *arg;
};

/* The names of statuses are part of the protocol between shards, so a status whose identifier has
 * changed keeps its old name on the wire. */
const char *shard_client_status_name(enum status st)
{
    static const char *const old_names[sizeof results / sizeof results[0]] = {
        [ST_HEADER_UNSIGNED] = "ST_FIELD_UNSIGNED",
        [ST_METADATA_TOO_LARGE] = "ST_FIELDS_TOO_LARGE",
        [ST_NOT_LEADER] = "ST_NOT_WRITER",
        [ST_OUTCOME_UNKNOWN] = "ST_UNKNOWN",
        [ST_NO_METADATA] = "ST_UNKNOWN",
        [ST_SHARD_UNAVAILABLE] = "ST_SHARD",
        [ST_WRONG_SHARD] = "ST_SHARD"};
    return old_names[st] ? old_names[st] : results[st];
}

static void finish(struct question *question, enum status st, const char *text)
{
    char why[SHARDS_WHY];
    if (!text && st == ST_LAGGING)
        text = shards_why_untrusted(question->worker->master->shards, why);
    if (!text)
        text = st == ST_SHARD_UNAVAILABLE && !question->hops
                   ? shards_why(question->worker->master->shards, question->shard, why)
                   : status_text(st);
    question->done(question->arg, st, text);
    buf_free(&question->path);
    buf_free(&question->lines);
    free(question);
}

static void answered(void *arg, struct http_call *call, enum status st)
{
    struct question *question = arg;
    size_t len;
    bool heard = !st && (question->hops || shards_answered(call, question->shard));
    const char *result = heard ? http_call_header(call, SHARD_RPC_RESULT) : NULL;
    for (size_t i = 0; result && i < sizeof results / sizeof results[0]; i++)
        if (!strcmp(result, shard_client_status_name((enum status)i))) {
            finish(question, (enum status)i, http_call_body(call, &len));
            return;
        }
    question->spec.url = heard ? http_call_header(call, "Location") : NULL;
    if (!question->spec.url || ++question->hops == SHARD_RPC_HOPS)
        finish(question, ST_SHARD_UNAVAILABLE, NULL);
    else if (!http_call_start(question->worker->client, &question->spec))
        finish(question, ST_NO_MEMORY, NULL);
}

/* Where the key has come here meanwhile, this master asks itself. */
static void located(void *arg, enum status st, unsigned shard)
{
    struct question *question = arg;
    question->shard = shard || st ? shard : shards_self(question->worker->master->shards);
    if (st || !shards_call(question->worker, question->shard, &question->spec, &st))
        finish(question, st, NULL);
}

static void locate(void *arg)
{
    struct question *question = arg;
    if (buf_ok(&question->path) && buf_ok(&question->lines))
        shards_locate(question->worker, &question->key, located, question);
    else
        finish(question, ST_NO_MEMORY, NULL);
}

static const char *write_path(struct buf *path, const struct key *key)
{
    buf_adds(path, SHARD_RPC_PATH);
    key_encode(path, key->bytes, key->len);
    return path->data;
}

enum status shard_client_request(struct worker *worker, const char *method, const struct key *key,
                                 const char *lines, shard_client_done *done, void *arg)
{
    struct question *question = malloc(sizeof *question);
    if (!question)
        return ST_NO_MEMORY;
    *question = (struct question){.worker = worker,
                                  .key = *key,
                                  .message = {.fn = locate, .arg = question},
                                  .done = done,
                                  .arg = arg};
    for (const char *at = lines, *end; (end = strchr(at, '\n')); at = end + 1)
        buf_addf(&question->lines, "%s%.*s", at == lines ? "" : "\r\n", (int)(end - at), at);
    question->fields[0] = question->lines.data;
    question->spec =
        (struct http_call_spec){.method = method,
                                .url = write_path(&question->path, key),
                                .fields = question->fields,
                                .done = answered,
                                .arg = question,
                                .timeout_ms = strcmp(method, "GET") ? CHANGE_MS : READ_MS};
    loop_post(worker->loop, &question->message);
    return ST_OK;
}

static void ignore(void *arg UNUSED, struct http_call *call UNUSED, enum status st UNUSED)
{
}

void shard_client_mark_suspect(struct worker *worker, unsigned shard, const struct key *key)
{
    struct buf path = BUF_INIT;
    enum status st;
    const struct http_call_spec spec = {
        .method = "POST", .url = write_path(&path, key), .done = ignore, .timeout_ms = READ_MS};
    if (buf_ok(&path))
        (void)!shards_call(worker, shard, &spec, &st);
    buf_free(&path);
}

/* An edit that is tried locally if the key is here, and sent to another shard otherwise. */
struct shard_edit {
    struct worker *worker;
    struct key key;
    struct edit_operation order;
};

static void order_end(void *arg, enum status st, const char *why)
{
    struct shard_edit *edit = arg;
    edit->order.done(edit->order.arg, st, why, "");
    free(edit);
}

static enum status send_order(struct shard_edit *edit)
{
    const struct edit_operation *order = &edit->order;
    struct buf lines = BUF_INIT;
    if (order->match)
        buf_addf(&lines, "If-Match: %s\n", order->match);
    if (order->none_match)
        buf_addf(&lines, "If-None-Match: %s\n", order->none_match);
    if (order->unmodified)
        buf_addf(&lines, "If-Unmodified-Since: %s\n", order->unmodified);
    if (order->put) {
        meta_add_type(&lines, order->put->type);
        buf_adds(&lines, order->put->fields ? order->put->fields : "");
    }
    enum status st = ST_NO_MEMORY;
    if (buf_ok(&lines))
        st = shard_client_request(edit->worker, order->put ? "PUT" : "DELETE", &edit->key,
                                  buf_text(&lines), order_end, edit);
    buf_free(&lines);
    return st;
}

static void tried_here(void *arg, enum status st, const char *why, const char *md5 UNUSED)
{
    if (st != ST_WRONG_SHARD)
        order_end(arg, st, why);
    else if (send_order(arg))
        order_end(arg, ST_NO_MEMORY, NULL);
}

enum status shard_edit_submit(struct worker *worker, const struct key *key,
                              const struct edit_operation *order)
{
    struct shard_edit *edit = malloc(sizeof *edit);
    if (!edit)
        return ST_NO_MEMORY;
    *edit = (struct shard_edit){worker, *key, *order};
    struct edit_operation local = *order;
    local.done = tried_here;
    local.arg = edit;
    enum status st = shards_other(worker->master->shards, key)
                         ? send_order(edit)
                         : edit_submit(worker, key, order->put ? &put_flow : &delete_flow, &local);
    if (st)
        free(edit);
    return st;
}
