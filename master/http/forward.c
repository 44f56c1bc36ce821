/*
 * Forwards a request to another master; see forward.h.
 *
 * forward_start_eager() starts the call. body_received() and supply_body() pass on the body.
 * response_received() collects the response, and call_done() gives it to the endpoint.
 *
 * If the leader has stopped and the request certainly did not reach it, send_again() sends it to
 * the next leader. A request that may have arrived is never repeated, because it could take effect
 * twice.
 */
#include "master/http/forward.h"

#include <stdio.h>
#include <string.h>

#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/http/client/http_client.h"
#include "common/http/server/http_memory.h"
#include "common/http/server/http_request.h"
#include "master/cluster/cluster.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/http/request_log.h"

enum {
    WATCH_MS = 500,
    RETRY_MS = 100,
    /* This timeout must be longer than the receiving master's waits for a key lock and for its
       volume servers. */
    STALL_MS = 300000,
    RESPONSE_MAX = 16 * 1024 * 1024
};

void forward_clear(struct forward *forward)
{
    if (forward->call)
        http_call_cancel(forward->call);
    loop_timer_free(forward->watch);
    buf_free(&forward->piece);
    buf_free(&forward->response);
}

static void fail(struct forward *forward, enum status st, const char *why)
{
    forward->endpoint->failed(forward->arg, st, why);
}

/* Accepts the next piece of the client's body, but only once the previous piece has been sent. */
static size_t body_received(void *arg, const char *data, size_t len)
{
    struct forward *forward = arg;
    if (forward->sent < forward->piece.len)
        return 0;

    forward->sent = 0;
    buf_truncate(&forward->piece, 0);
    buf_add(&forward->piece, data, len);
    if (forward->call)
        http_call_resume(forward->call);
    return len;
}

static void body_ended(void *arg, enum status st)
{
    struct forward *forward = arg;
    forward->ended = true;
    if (st)
        fail(forward, st, NULL);
    else if (forward->call)
        http_call_resume(forward->call);
}

static size_t supply_body(void *arg, char *to, size_t max)
{
    struct forward *forward = arg;
    size_t left = forward->piece.len - forward->sent;
    size_t len = left < max ? left : max;
    if (!len)
        return forward->ended ? 0 : HTTP_READ_PAUSE;

    memcpy(to, forward->piece.data + forward->sent, len);
    forward->sent += len;
    forward->supplied = true;
    if (len == left && !forward->ended)
        http_request_resume_body(forward->req);
    return len;
}

static bool response_received(void *arg, const char *data, size_t len)
{
    struct forward *forward = arg;
    if (forward->endpoint->receiving)
        forward->endpoint->receiving(forward, len);
    buf_add(&forward->response, data, len);
    return forward->response.len < RESPONSE_MAX &&
           http_memory_admit_response(forward->req, forward->response.len);
}

static void fail_at_destination(struct forward *forward, enum status st, const char *what,
                                const char *advice)
{
    char why[HEALTH_TEXT];
    if (forward->shard)
        (void)snprintf(why, sizeof why, "shard %u (%s) %s; %s", forward->shard, forward->address,
                       what, advice);
    else
        (void)snprintf(why, sizeof why, "the leader (%s) %s; %s", forward->address, what, advice);
    fail(forward, st, why);
}

void forward_give_up(struct forward *forward, const char *what, const char *advice)
{
    fail_at_destination(forward, ST_NOT_LEADER, what, advice);
}

void forward_lost(struct forward *forward, const char *what)
{
    if (request_log_is_read(http_request_head(forward->req)))
        forward_give_up(forward, what, "try again");
    else
        fail_at_destination(forward, ST_OUTCOME_UNKNOWN, what, status_text(ST_OUTCOME_UNKNOWN));
}

/* Ends the forwarding, unless the request certainly did not arrive and can still be repeated. In
 * that case, the timer calls send_again(). */
static void call_done(void *arg, struct http_call *call, enum status st)
{
    struct forward *forward = arg;
    forward->call = NULL;
    loop_timer_clear(forward->watch);

    if (!st)
        forward->endpoint->responded(forward, call);
    else if (http_may_have_arrived(st))
        forward_lost(forward, "did not respond");
    else if (!forward->supplied && loop_now_ms() < forward->retry_until_ms)
        loop_timer_set(forward->watch, RETRY_MS);
    else
        forward_give_up(forward, "did not respond", "try again");
}

/* Like cluster_leader(), but the leader may be this master. */
static bool find_leader(struct cluster *cluster, char address[CLUSTER_ADDRESS_MAX])
{
    if (!cluster_may_write(cluster))
        return cluster_leader(cluster, address);

    (void)snprintf(address, CLUSTER_ADDRESS_MAX, "%s", cluster_address(cluster));
    return true;
}

bool forward_find_leader(struct forward *forward)
{
    return find_leader(forward->worker->master->cluster, forward->address);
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
    const struct master *master = forward->worker->master;
    char now[SHARD_ADDRESS];
    if (!forward->shard)
        return find_leader(master->cluster, now) && strcmp(now, forward->address) != 0;
    bool up = shards_address(master->shards, forward->shard, now);
    return now[0] && (!up || strcmp(now, forward->address) != 0);
}

/* Fails the request and returns false if forwarding would expose the client's encryption key. */
static bool check_privacy(struct forward *forward)
{
    if (!forward->has_client_key || url_scheme_is_tls())
        return true;

    struct address address;
    if (!address_parse_listener(&address, forward->address) && address_is_loopback(address.host))
        return true;

    fail(forward, ST_BAD_REQUEST,
         "Another master must handle this request, but the encryption key cannot be forwarded "
         "without TLS. Turn on TLS for the store; see larder-security(7)");
    return false;
}

/* Starts the call and the timer that watches it. Returns false if it has failed the request. */
static bool start_call(struct forward *forward)
{
    SCOPED_BUF url = {}, lines = {};
    if (!forward->endpoint->describe(forward, &url, &lines)) {
        fail(forward, ST_INTERNAL, NULL);
        return false;
    }

    const char *const headers[] = {lines.data, NULL};
    const struct http_call_spec spec = {
        .method = http_request_method_name(forward->req),
        .url = url.data,
        .headers = headers,
        .no_signing = forward->endpoint->no_signing,
        .has_body = !http_request_no_length(forward->req),
        .body_length = forward->deposited_ms ? 0 : http_request_body_length(forward->req),
        .read = supply_body,
        .write = response_received,
        .done = call_done,
        .arg = forward,
        .stall_ms = STALL_MS};
    forward->call = http_call_start(forward->worker->client, &spec);
    loop_timer_set(forward->watch, WATCH_MS);
    return true;
}

/* Sends the request to the current leader, or waits until there is one. If this master has become
 * the leader, it forwards the request to itself, because it has already begun to read the body. */
static void send_again(struct forward *forward)
{
    if (!forward_find_leader(forward)) {
        if (loop_now_ms() >= forward->retry_until_ms)
            forward_give_up(forward, "did not respond", "try again");
        else
            loop_timer_set(forward->watch, RETRY_MS);
        return;
    }
    if (check_privacy(forward))
        (void)start_call(forward);
}

/* Runs every WATCH_MS, so that a frozen destination is detected long before STALL_MS has passed. If
 * no call is in progress, it retries the request instead. */
static void check_destination(void *arg)
{
    struct forward *forward = arg;
    if (!forward->call) {
        send_again(forward);
    } else if (!is_lost(forward)) {
        loop_timer_set(forward->watch, WATCH_MS);
    } else if (!forward->shard && forward->replaced_ms < forward->endpoint->handover_ms) {
        forward->replaced_ms += WATCH_MS;
        loop_timer_set(forward->watch, WATCH_MS);
    } else {
        forward_lost(forward,
                     forward->shard ? "did not respond" : "was replaced before it responded");
    }
}

void forward_start_eager(struct forward *forward)
{
    static const struct http_body_sink sink = {body_received, body_ended};
    if (!check_privacy(forward))
        return;

    forward->watch = loop_timer_new(forward->worker->loop, check_destination, forward);
    if (!start_call(forward))
        return;

    /* A request that has been held for a leader already gets only the rest of that time. */
    if (forward->deposited_ms)
        forward->retry_until_ms = forward->deposited_ms + CLUSTER_HOLD_MS;
    else if (!forward->shard)
        forward->retry_until_ms = http_request_started_ms(forward->req) + CLUSTER_HOLD_MS;

    if (!forward->ended)
        http_request_read_body(forward->req, &sink, forward);
}
