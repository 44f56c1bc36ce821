/*
 * Handles a GET or HEAD whose query is a *plan* (common/format/erasure/gather_plan.h), which says
 * where the fragments of an object are. A gatherer supplies the bytes of the object or of one
 * fragment, and they are sent to the client. For a *proof*, which checks that the fragments yield
 * the object, only their MD5 is sent.
 *
 * The request does not access a disk directly, and fetches even local fragments over HTTP. A
 * request for a fragment's file never gathers, so servers cannot deadlock by waiting for each
 * other.
 */
#include <stdio.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/base/log.h"
#include "common/base/log_repeat.h"
#include "common/base/memory_budget.h"
#include "common/format/erasure/gather_plan.h"
#include "common/format/network/url.h"
#include "common/gather/gatherer.h"
#include "common/gather/host.h"
#include "common/http/client/http_client.h"
#include "common/http/client/last_modified.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_unsent.h"
#include "common/protocol/headers.h"
#include "volume/config.h"
#include "volume/gather/missing.h"
#include "volume/gather/peers.h"
#include "volume/requests/flow.h"
#include "volume/requests/response.h"
#include "volume/service.h"

enum {
    HEARTBEAT_MS = 1000,
    /* The limit for unsent bytes in the client's socket. It lets the socket accept all bytes of one
     * read from a source, because any bytes that it does not accept have to be copied. */
    UNSENT_MAX = 384 * 1024
};

struct gather {
    struct flow flow;
    const struct service_lane *lane;
    struct gatherer *gatherer;
    /* Describes the object or fragment as if it were a file. Until a fragment is open, only the
     * size is known, and for an object also the MD5. */
    struct store_object object;
    const char *name; /* The part "aa/bb/NAME" of the request's path. */
    enum gather_goal goal;
    bool votes;   /* True if the bytes are guessed from corrupt files (common/gather/vote.h). */
    bool started; /* True once the response headers have been sent. */
    struct buf unsent; /* The bytes that the socket has not accepted, or a proof's last line. */
    /* For an object or a fragment: */
    uint64_t offset, length; /* The range that is being read. */
    size_t sent;             /* The bytes at the start of `unsent` that have been sent since. */
    /* For a proof: */
    struct md5 *md5;
    struct loop_timer *heartbeat;
    bool is_sending; /* A line is on its way to the socket. */
};

/* Frees the request. If a read of the object has found a fragment missing, it reports that
 * first. */
static void gather_free(struct gather *gather)
{
    if (gather->gatherer && gather->goal == GATHER_OBJECT &&
        gatherer_found_missing(gather->gatherer))
        missing_report(gather->lane->missing, gather->name);

    gatherer_free(gather->gatherer);
    buf_free(&gather->unsent);
    md5_free(gather->md5);
    loop_timer_free(gather->heartbeat);
    flow_free(&gather->flow);
}

/* Ends a response that has started. */
static void finish(void *arg, bool complete)
{
    struct gather *gather = arg;
    http_reply_end(gather->flow.req, complete);
    gather_free(gather);
}

static void record_failure(const struct gather *gather, enum status st, struct buf *why)
{
    atomic_fetch_add(&gather->flow.service->counters.gathers_failed, 1);
    gatherer_explain(gather->gatherer, st, why);
    if (!log_is_repeat(gather->flow.path->text, buf_text(why)))
        log_event(LOG_WARN, "gather", "request=%s path=\"%s\" error=\"%s\"",
                  http_request_id(gather->flow.req), gather->flow.path->text, buf_text(why));
}

/*
 * Ends the request after a failure. If the response has not started, a client that wants the object
 * is redirected to a master, and any other request gets an error.
 */
static void fail(struct gather *gather, enum status st)
{
    struct http_request *req = gather->flow.req;
    const char *unreachable = gatherer_unreachable(gather->gatherer);
    SCOPED_BUF why = {};
    record_failure(gather, st, &why);

    /* The failure lasts if too few sources are usable, and none was merely busy or out of reach. */
    bool lasts = st == ST_UNAVAILABLE && !gatherer_missed_source(gather->gatherer);
    pull_note_trouble(&gather->flow, lasts ? GATHER_LASTING : GATHER_PASSING);

    if (gather->started) {
        http_reply_end(req, false);
        gather_free(gather);
        return;
    }

    bool is_redirected = false;
    if (gather->goal == GATHER_OBJECT)
        is_redirected = redirect_to_replica(&gather->flow);
    if (!is_redirected) {
        if (unreachable)
            http_reply_header(req, HEADER_UNREACHABLE, unreachable);
        http_reply_status(req, st, buf_text(&why));
    }
    gather_free(gather);
}

/* --- Sending an object or a fragment --- */

static void send_opened(void *arg);
static bool send_data(void *arg, const char *data, size_t len);
static void send_ended(void *arg, enum status st);

/* Starts to read the range that the response will probably need. The request's conditions may
 * depend on the object's time, which is unknown until a fragment is open, so send_opened() starts
 * again if the range was wrong. For a response without a body, one byte is read to get the
 * metadata. */
static void send_start(struct gather *gather)
{
    static const struct gatherer_sink sink = {send_opened, send_data, send_ended};
    const struct store_object *object = &gather->object;
    struct response_plan plan;
    plan_response(&plan, gather->flow.req, object);

    gather->offset = plan.sends ? plan.offset : 0;
    gather->length = plan.sends ? plan.length : object->size > 0;
    gatherer_read(gather->gatherer, gather->offset, gather->length, &sink, gather);
}

static void send_opened(void *arg)
{
    struct gather *gather = arg;
    struct http_request *req = gather->flow.req;
    const struct store_object *object = &gather->object;
    struct response_plan plan;
    plan_response(&plan, req, object);
    if (plan.sends && (plan.offset != gather->offset || plan.length != gather->length)) {
        send_start(gather);
        return;
    }

    response_headers(&plan, req, object);
    if (plan.sends) {
        http_limit_unsent(req, UNSENT_MAX);
        if (!gather->votes)
            http_reply_header(req, HEADER_VERIFIED, "blocks");
        http_reply_start_length(req, plan.status, plan.length);
        gather->started = true;
        return;
    }

    if (plan.status / 100 == 2) {
        http_reply_start_length(req, plan.status, plan.length);
        http_reply_end(req, true);
    } else {
        response_without_object(&plan, req);
    }
    gather_free(gather);
}

/* Sends the bytes that the socket did not accept, and then lets the gatherer continue. */
static void send_rest(void *arg, bool alive)
{
    struct gather *gather = arg;
    const struct buf *unsent = &gather->unsent;
    if (!alive) {
        finish(gather, false);
        return;
    }

    gather->sent += http_reply_piece_now(gather->flow.req, unsent->data + gather->sent,
                                         unsent->len - gather->sent, send_rest, gather);
    if (gather->sent == unsent->len)
        gatherer_resume(gather->gatherer);
}

/*
 * Sends the gatherer's next bytes. Returns false to pause it until send_rest() has sent the
 * remainder.
 */
static bool send_data(void *arg, const char *data, size_t len)
{
    struct gather *gather = arg;
    /* A vote that lacks a source does not fail, but may yield the wrong bytes. */
    if (gather->votes && gatherer_missed_source(gather->gatherer))
        pull_note_trouble(&gather->flow, GATHER_PASSING);

    size_t sent = http_reply_piece_now(gather->flow.req, data, len, send_rest, gather);
    if (sent == len)
        return true;

    buf_clear(&gather->unsent);
    buf_add(&gather->unsent, data + sent, len - sent);
    gather->sent = 0;
    return false;
}

static void send_ended(void *arg, enum status st)
{
    if (st)
        fail(arg, st);
    else
        finish(arg, true);
}

/* --- The proof --- */

/* Schedules the next heartbeat, or sends the last line if the gatherer has finished and has been
 * freed. Runs whenever the socket is free for another line. */
static void proof_continue(void *arg, bool alive)
{
    struct gather *gather = arg;
    gather->is_sending = false;
    if (!alive || gather->lane->is_stopping)
        finish(gather, false);
    else if (gather->gatherer)
        loop_timer_set(gather->heartbeat, HEARTBEAT_MS);
    else
        http_reply_piece(gather->flow.req, gather->unsent.data, gather->unsent.len, finish, gather);
}

/* Sends an empty line to show that the proof is still in progress. Sending also reveals whether the
 * caller has disconnected. */
static void proof_heartbeat(void *arg)
{
    struct gather *gather = arg;
    gather->is_sending = true;
    http_reply_piece(gather->flow.req, "\n", 1, proof_continue, gather);
}

static void proof_opened(void *arg)
{
    struct gather *gather = arg;
    http_reply_header(gather->flow.req, "Content-Type", "text/plain");
    http_reply_start(gather->flow.req, 200);
    gather->started = true;
    proof_continue(gather, true);
}

static bool proof_data(void *arg, const char *data, size_t len)
{
    struct gather *gather = arg;
    md5_update(gather->md5, data, len);
    return true;
}

static void proof_ended(void *arg, enum status st)
{
    struct gather *gather = arg;
    char md5[MD5_HEX + 1];
    if (!gather->started) {
        fail(gather, st);
        return;
    }

    if (!st)
        st = md5_finish_hex(gather->md5, md5);
    if (st)
        record_failure(gather, st, &gather->unsent);
    else
        buf_adds(&gather->unsent, md5);
    buf_addc(&gather->unsent, '\n');

    gatherer_free(gather->gatherer);
    gather->gatherer = NULL;
    loop_timer_clear(gather->heartbeat);

    if (!gather->is_sending)
        proof_continue(gather, true);
}

static void proof_start(struct gather *gather)
{
    static const struct gatherer_sink sink = {proof_opened, proof_data, proof_ended};
    gather->md5 = md5_new();
    gather->heartbeat = loop_timer_new(gather->lane->loop, proof_heartbeat, gather);
    if (gather->md5)
        gatherer_read(gather->gatherer, 0, gather->object.size, &sink, gather);
    else
        fail(gather, ST_INTERNAL);
}

/* --- The gatherer's host (common/gather/host.h) --- */

/*
 * Returns true if a source may have to spin up its disk. That is so if this volume has --wake-
 * hours, or if a master has recently said that another volume has.
 */
static bool may_sources_sleep(const struct service *service)
{
    enum { MEMORY_MS = 60000 };
    uint64_t noted_ms = service->spin_up_noted_ms;
    return service->config->wake_hours.minutes ||
           (noted_ms && loop_coarse_ms() < noted_ms + MEMORY_MS);
}

static struct http_call *call_source(void *arg, const char *address, const char *path,
                                     const struct http_call_spec *spec)
{
    const struct gather *gather = arg;
    const char *headers[4] = {HEADER_INTERNAL ": 1"};
    for (size_t i = 0; i < 2 && spec->headers && spec->headers[i]; i++)
        headers[i + 1] = spec->headers[i];

    SCOPED_BUF url = {};
    url_begin(&url, address, path);

    struct http_call_spec full = *spec;
    full.url = buf_text(&url);
    full.headers = headers;
    if (may_sources_sleep(gather->flow.service)) {
        full.timeout_ms += full.timeout_ms ? SPIN_UP_MS : 0;
        full.stall_ms += full.stall_ms ? SPIN_UP_MS : 0;
    }

    return http_call_start(gather->lane->client, &full);
}

/* With a cluster secret, any source is allowed, because the request's signature or ticket covers
 * the plan. Otherwise, only the servers in the member list are allowed. */
static const char *refuse_source(void *arg, const char *address)
{
    const struct gather *gather = arg;
    if (secret_is_set() || peers_include(gather->flow.service->peers, address))
        return NULL;
    return "its server is not in this volume's member list";
}

static void take_metadata(void *arg, const struct http_call *call)
{
    struct store_object *object = &((struct gather *)arg)->object;
    SCOPED_BUF headers = {};
    const char *type = http_call_header(call, "Content-Type");

    http_call_each_header(call, stored_headers_collect, &headers);
    (void)snprintf(object->headers, sizeof object->headers, "%s", buf_text(&headers));
    (void)snprintf(object->attributes.type, sizeof object->attributes.type, "%s", type ? type : "");
    object->modified = (time_t)(last_modified_ms(call) / 1000);
}

static bool take_memory(void *arg, size_t bytes)
{
    return memory_budget_take(((struct gather *)arg)->flow.service->budget, bytes);
}

static void release_memory(void *arg, size_t bytes)
{
    memory_budget_release(((struct gather *)arg)->flow.service->budget, bytes);
}

/* Returns ST_BAD_REQUEST unless the request's path names a replica. */
static enum status create_gatherer(struct gather *gather, const struct gather_plan *plan)
{
    struct service *service = gather->flow.service;
    const struct path *path = gather->flow.path;
    struct key key;
    uint64_t generation;
    enum naming naming;
    struct label label;
    size_t prefix;

    enum status st = path_key(path, &key, &prefix);
    if (!st)
        st =
            name_parse(path->text + prefix, path->len - prefix, &key, &generation, &naming, &label);
    if (st)
        return st == ST_NOT_FOUND ? ST_BAD_REQUEST : st;
    if (path->directory || label_is_fragment(label) || naming_is_marker(naming))
        return ST_BAD_REQUEST;

    if (plan->goal == GATHER_FRAGMENT)
        label = (struct label){plan->manifest.code, (uint8_t)plan->fragment};
    else if (gather_plan_lacks_md5(plan))
        memcpy(gather->object.attributes.digest, plan->digest, sizeof plan->digest);
    else
        memcpy(gather->object.attributes.md5, plan->manifest.md5, sizeof plan->manifest.md5);
    gather->object.size = label_file_size(label, plan->manifest.size);
    gather->object.fd = -1;
    gather->name = path->text + prefix + 1;

    /* Held streams may use half as many connections as this server accepts, on the assumption that
     * the sources' servers have the same limit. */
    const struct gather_host host = {.loop = gather->lane->loop,
                                     .slow = service->slow,
                                     .streams_held = &service->counters.streams_held,
                                     .bytes_computed = &service->counters.bytes_computed,
                                     .streams_held_max = service->config->max_connections / 2,
                                     .call = call_source,
                                     .refuse = refuse_source,
                                     .take_metadata = take_metadata,
                                     .take_memory = take_memory,
                                     .release_memory = release_memory,
                                     .arg = gather};
    gather->gatherer = gatherer_new(&host, plan, &key, generation, naming);
    return ST_OK;
}

/* --- The request --- */

/* A proof needs a GET. Only another server may ask for a vote, and not for a range. */
static bool suits_request(const struct gather_plan *plan, const struct http_request *req)
{
    if (plan->goal == GATHER_PROOF && http_request_method(req) != HTTP_GET)
        return false;
    if (!plan->vote)
        return true;
    return http_request_header(req, HEADER_INTERNAL) && !http_request_header(req, "Range");
}

void gather_start(struct service *service, struct http_request *req, struct path *path)
{
    struct gather_plan plan;
    size_t len;
    const char *query = http_request_query(req, &len);
    struct gather *gather = flow_new(sizeof *gather, service, req, path);
    gather->lane = flow_lane(service, req);
    enum status st = ST_BAD_REQUEST;
    if (gather_plan_parse(query, len, &plan) && suits_request(&plan, req))
        st = create_gatherer(gather, &plan);
    if (st) {
        http_reply_status(req, st,
                          st == ST_BAD_REQUEST
                              ? "this is not a valid request to gather fragments; ask the master "
                                "again, and follow its redirect unchanged"
                              : NULL);
        gather_free(gather);
        return;
    }

    atomic_fetch_add(&service->counters.gathers, 1);
    gather->goal = plan.goal;
    gather->votes = plan.vote;
    if (plan.goal == GATHER_PROOF)
        proof_start(gather);
    else
        send_start(gather);
}
