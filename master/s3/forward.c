/*
 * Forwards S3 requests to another master, because S3 clients do not follow redirects. A follower
 * forwards changes to its leader, and any master forwards changes to the shard that has the key. If
 * the key has meanwhile moved to another shard, the receiving master forwards the request in turn.
 * It does not redirect the sending master, which would then have to send the body a second time.
 *
 * Masters have each other's address only for the native API, so the request is wrapped and sent to
 * that port. Its path is prefixed with S3_FORWARDED, and each header name with WRAP. The receiving
 * master unwraps the request, and checks the client's signature itself.
 *
 * s3_forward() starts the call. body_received() and supply_body() relay the body one piece at a
 * time. response_received() collects the response, and call_done() sends it to the client.
 *
 * If the leader has stopped and the request certainly did not reach it, send_again() sends it to
 * the next leader. A request that may have arrived is never repeated, because it could take effect
 * twice.
 */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/payload.h"
#include "common/access/secret.h"
#include "common/format/scheme.h"
#include "common/http/http_client.h"
#include "master/config.h"
#include "master/context.h"
#include "master/objects/health.h"
#include "master/objects/shard_client.h"
#include "master/s3/endpoint.h"
#include "master/s3/lifecycle.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"
#include "master/shards/map/shards.h"

#define WRAP   "S3-"
#define HOPS   "Larder-Hops"
#define BUCKET "Larder-Bucket"
#define CLIENT "Larder-Client"

enum {
    WATCH_MS = 500,
    RETRY_MS = 100,
    /* This timeout must be longer than the receiving master's waits for a key lock and for its
       volume servers. */
    STALL_MS = 300000,
    RESPONSE_MAX = 16 * 1024 * 1024
};

struct forward {
    struct s3 *s3;
    unsigned shard; /* The destination shard, or 0 for the leader of this shard. */
    char address[SHARD_ADDRESS];
    struct http_call *call;
    struct loop_timer *watch;
    struct buf piece; /* The piece of the body that is being relayed. */
    size_t sent;      /* The number of bytes of `piece` that have been sent. */
    bool ended;       /* The client's body has been read completely. */
    bool supplied;    /* Part of the body has been given to a call, and cannot be sent again. */
    uint64_t retry_until_ms;
    struct buf response;
};

static void forward_clear(void *state)
{
    struct forward *forward = state;
    if (forward->call)
        http_call_cancel(forward->call);
    loop_timer_free(forward->watch);
    buf_free(&forward->piece);
    buf_free(&forward->response);
}

static size_t body_received(void *arg, const char *data, size_t len)
{
    struct forward *forward = arg;
    if (forward->sent < forward->piece.len)
        return 0;
    buf_truncate(&forward->piece, forward->sent = 0);
    buf_add(&forward->piece, data, len);
    if (forward->call)
        http_call_resume(forward->call);
    return len;
}

static void body_ended(void *arg, enum status st)
{
    struct forward *forward = arg;
    forward->ended = true;
    if (s3_check(forward->s3, st, NULL) && forward->call)
        http_call_resume(forward->call);
}

static size_t supply_body(void *arg, char *to, size_t max)
{
    struct forward *forward = arg;
    size_t left = forward->piece.len - forward->sent;
    size_t len = left < max ? left : max;
    if (!buf_ok(&forward->piece))
        return HTTP_READ_ABORT;
    if (!len)
        return forward->ended ? 0 : HTTP_READ_PAUSE;
    memcpy(to, forward->piece.data + forward->sent, len);
    forward->sent += len;
    forward->supplied = true;
    if (len == left && !forward->ended)
        http_request_resume_body(forward->s3->req);
    return len;
}

static void copy_header(void *req, const char *name, const char *value)
{
    if (!strcasecmp(name, "ETag") || !strcasecmp(name, "Location") ||
        !strcasecmp(name, "x-amz-version-id") || !strcasecmp(name, "x-amz-delete-marker") ||
        !strcasecmp(name, "x-amz-copy-source-version-id") ||
        !strcasecmp(name, "x-amz-expiration") || !strcasecmp(name, S3_TRANSITION_SIZE) ||
        !strcasecmp(name, "x-amz-server-side-encryption") || !strcasecmp(name, "Larder-Error") ||
        !strncasecmp(name, "x-amz-abort-", strlen("x-amz-abort-")) ||
        !strncasecmp(name, "x-amz-checksum-", strlen("x-amz-checksum-")))
        http_reply_header(req, name, value);
}

static bool response_received(void *arg, const char *data, size_t len)
{
    struct forward *forward = arg;
    /* The headers are copied now, because a slow response is started before it is complete. */
    if (len && !forward->response.len)
        http_call_each_header(forward->call, copy_header, forward->s3->req);
    if (!http_call_header(forward->call, "Content-Length"))
        s3_may_take_long(forward->s3);
    buf_add(&forward->response, data, len);
    return buf_ok(&forward->response) && forward->response.len < RESPONSE_MAX;
}

/* Fails the request with a message that says `what` the destination did, and gives `advice`. */
static void give_up(struct forward *forward, const char *what, const char *advice)
{
    char why[HEALTH_TEXT];
    if (forward->shard)
        (void)snprintf(why, sizeof why, "shard %u (%s) %s; %s", forward->shard, forward->address,
                       what, advice);
    else
        (void)snprintf(why, sizeof why, "the leader (%s) %s; %s", forward->address, what, advice);
    s3_fail(forward->s3, ST_NOT_LEADER, why);
}

/* Returns the advice for a request that got no response, although it may have arrived. */
static const char *advice_after_loss(const struct forward *forward)
{
    enum http_method method = forward->s3->sent->method;
    return method == HTTP_GET || method == HTTP_HEAD ? "try again"
                                                     : status_text(ST_OUTCOME_UNKNOWN);
}

static void call_done(void *arg, struct http_call *call, enum status st)
{
    struct forward *forward = arg;
    struct s3 *s3 = forward->s3;
    const char *text = buf_text(&forward->response);
    forward->call = NULL;
    loop_timer_clear(forward->watch);
    if (st && !http_may_have_arrived(st) && !forward->supplied &&
        loop_now_ms() < forward->retry_until_ms) {
        loop_timer_set(forward->watch, RETRY_MS);
        return;
    }
    if (st || !http_call_header(call, "x-amz-request-id")) {
        if (http_may_have_arrived(st) || (!st && http_call_status(call) >= 500))
            give_up(forward, "did not respond", advice_after_loss(forward));
        else if (st || forward->shard)
            give_up(forward, "did not respond", "try again");
        else
            give_up(forward, "did not accept the request", "make sure that it runs with --s3");
        return;
    }
    if (!strncmp(text, S3_DECLARATION, strlen(S3_DECLARATION)))
        text += strlen(S3_DECLARATION);
    /* In an error response, replace the request ID with the one in this master's x-amz-request-id
     * header. */
    const char *id = strstr(text, "<RequestId>");
    buf_add(&s3->xml, text, id ? (size_t)(id - text) : strlen(text));
    if (id)
        buf_addf(&s3->xml, "<RequestId>%s</RequestId></Error>", http_request_id(s3->req));
    if (!forward->response.len)
        http_call_each_header(call, copy_header, s3->req);
    s3_respond(s3, http_call_status(call));
}

/* Like cluster_leader(), but the leader may be this master. */
static bool find_leader(struct cluster *cluster, char address[CLUSTER_ADDRESS_MAX])
{
    if (!cluster_may_write(cluster))
        return cluster_leader(cluster, address);
    (void)snprintf(address, CLUSTER_ADDRESS_MAX, "%s", cluster_address(cluster));
    return true;
}

/*
 * Returns whether the destination is down or has been replaced by another master.
 *
 * A shard that was removed from the store during the request does not count as lost, although
 * shards_address() no longer has an address for it. Its master has already been sent the request,
 * and will forward it to the shard that now has the key.
 */
static bool is_lost(const struct forward *forward)
{
    const struct master *master = forward->s3->worker->master;
    char now[SHARD_ADDRESS];
    if (!forward->shard)
        return find_leader(master->cluster, now) && strcmp(now, forward->address) != 0;
    bool up = shards_address(master->shards, forward->shard, now);
    return now[0] && (!up || strcmp(now, forward->address) != 0);
}

static struct http_call *start_call(struct forward *forward)
{
    const struct s3 *s3 = forward->s3;
    const struct http_head *head = s3->sent;
    struct buf url = BUF_INIT, lines = BUF_INIT;
    buf_addf(&url, "%s%s" S3_FORWARDED "%.*s?%.*s", url_scheme(), forward->address,
             (int)head->path_len, head->path, (int)head->query_len, head->query);
    for (size_t i = 0; i < head->header_count; i++)
        buf_addf(&lines, "%s" WRAP "%s: %s", i ? "\r\n" : "", head->headers[i].name,
                 head->headers[i].value);
    if (s3->hops || shards_active(s3->worker->master->shards))
        buf_addf(&lines, "%s" HOPS ": %u\r\n" BUCKET ": /%s", lines.len ? "\r\n" : "", s3->hops + 1,
                 s3->host_bucket);
    if (s3->peer)
        buf_addf(&lines, "%s" CLIENT ": %s", lines.len ? "\r\n" : "", s3->peer);
    const char *const headers[] = {lines.data, NULL};
    const struct http_call_spec spec = {.method = head->method_name,
                                        .url = url.data,
                                        .headers = headers,
                                        .has_body = !http_request_no_length(s3->req),
                                        .body_length = http_request_body_length(s3->req),
                                        .read = supply_body,
                                        .write = response_received,
                                        .done = call_done,
                                        .arg = forward,
                                        .stall_ms = STALL_MS};
    struct http_call *call =
        buf_ok(&url) && buf_ok(&lines) ? http_call_start(s3->worker->client, &spec) : NULL;
    buf_free(&url);
    buf_free(&lines);
    return call;
}

/* If this master has become the leader, it forwards the request to itself, because it has already
 * begun to read the body. */
static void send_again(struct forward *forward)
{
    bool known = find_leader(forward->s3->worker->master->cluster, forward->address);
    if (!known && loop_now_ms() >= forward->retry_until_ms)
        give_up(forward, "did not respond", "try again");
    else if (known && !(forward->call = start_call(forward)))
        s3_fail(forward->s3, ST_NO_MEMORY, NULL);
    else
        loop_timer_set(forward->watch, known ? WATCH_MS : RETRY_MS);
}

/* Runs every WATCH_MS, so that a frozen destination is detected long before STALL_MS has passed. */
static void check_destination(void *arg)
{
    struct forward *forward = arg;
    if (!forward->call)
        send_again(forward);
    else if (!is_lost(forward))
        loop_timer_set(forward->watch, WATCH_MS);
    else
        give_up(forward, forward->shard ? "did not respond" : "was replaced before it responded",
                advice_after_loss(forward));
}

static void begin(struct forward *forward, unsigned shard)
{
    static const struct http_body_sink sink = {body_received, body_ended};
    struct s3 *s3 = forward->s3;
    struct master *master = s3->worker->master;
    char text[HEALTH_TEXT], why[SHARDS_WHY];
    forward->shard = shard;
    forward->piece = s3->document;
    s3->document = (struct buf)BUF_INIT;
    if (s3->hops >= SHARD_RPC_HOPS) {
        s3_fail(s3, ST_SHARD_UNAVAILABLE, NULL);
    } else if (shard && !shards_address(master->shards, shard, forward->address)) {
        s3_fail(s3, ST_SHARD_UNAVAILABLE, shards_why(master->shards, shard, why));
    } else if (!shard && ((s3->unwrapped && !s3->hops) ||
                          !cluster_leader(master->cluster, forward->address))) {
        enum status st = cluster_refusal(master->cluster);
        s3_fail(s3, st, health_explain(master, st, text));
    } else if (!(forward->watch = loop_timer_new(s3->worker->loop, check_destination, forward)) ||
               !(forward->call = start_call(forward))) {
        s3_fail(s3, ST_NO_MEMORY, NULL);
    } else {
        /* A request that has been held for a leader already gets only the rest of that time. */
        forward->retry_until_ms = shard ? 0 : http_request_started_ms(s3->req) + CLUSTER_HOLD_MS;
        loop_timer_set(forward->watch, WATCH_MS);
        if (!forward->ended)
            http_request_read_body(s3->req, &sink, forward);
    }
}

void s3_forward(struct s3 *s3, unsigned shard)
{
    struct forward *forward = s3_state(s3, sizeof *forward, forward_clear);
    if (forward)
        begin(forward, shard);
}

/* Forwards the request to the key's shard. If that turns out to be the local shard, this master
 * forwards the request to itself. */
static void located(void *arg, enum status st, unsigned shard)
{
    struct forward *forward = arg;
    if (!shard)
        shard = shards_self(forward->s3->worker->master->shards);
    if (st || !shard)
        s3_fail(forward->s3, st ? st : ST_SHARD_UNAVAILABLE, NULL);
    else
        begin(forward, shard);
}

void s3_follow_key(struct s3 *s3, const struct key *key)
{
    const struct key key_copy = *key; /* `key` may be part of the state that s3_state() frees. */
    bool was_read = s3->payload && payload_has_started(s3->payload);
    if (was_read && (int64_t)s3->document.len != http_request_body_length(s3->req)) {
        s3_fail(s3, ST_WRONG_SHARD, "the key moved to another shard during the request; try again");
        return;
    }
    struct forward *forward = s3_state(s3, sizeof *forward, forward_clear);
    if (!forward)
        return;
    forward->ended = was_read;
    shards_locate_eager(s3->worker, &key_copy, located, forward);
}

/* --- Receiving a forwarded request --- */

/* The client's signature does not cover the HOPS and BUCKET headers. In a store with credentials, a
 * request with HOPS must therefore be signed with the cluster secret. */
bool s3_is_wrapped(const struct worker *worker, const struct http_request *req)
{
    const struct master *master = worker->master;
    const struct http_head *head = http_request_head(req);
    bool clustered = master->config->s3 && master->cluster;
    if ((!clustered && !shards_active(master->shards)) ||
        strncmp(head->path, S3_FORWARDED "/", strlen(S3_FORWARDED "/")) != 0)
        return false;
    if (!http_head_header(head, HOPS))
        return clustered;
    return !master->credentials || (secret_is_set() && !secret_refusal(head, TICKET_FOR_MASTER));
}

bool s3_unwrap(struct s3 *s3)
{
    const char *hops = s3_header(s3, HOPS), *bucket = s3_header(s3, BUCKET);
    if (hops && bucket && *bucket) {
        s3->hops = (unsigned)strtoul(hops, NULL, 10);
        (void)snprintf(s3->host_bucket, sizeof s3->host_bucket, "%s", bucket + 1);
    }
    /* Only another master may say who the client is. Without a secret, none can be told apart. */
    if (!secret_is_set() || secret_has_signed(s3->head))
        s3->peer = secret_is_set() ? s3_header(s3, CLIENT) : NULL;
    struct http_head *head = malloc(sizeof *head);
    if (!head) {
        s3_fail(s3, ST_NO_MEMORY, NULL);
        return false;
    }
    *head = *s3->head;
    head->path += strlen(S3_FORWARDED);
    head->path_len -= strlen(S3_FORWARDED);
    head->header_count = 0;
    for (size_t i = 0; i < s3->head->header_count; i++) {
        const struct http_header *header = &s3->head->headers[i];
        if (!strncmp(header->name, WRAP, strlen(WRAP)))
            head->headers[head->header_count++] =
                (struct http_header){header->name + strlen(WRAP), header->value};
    }
    s3->head = s3->sent = s3->unwrapped = head;
    return true;
}
