/*
 * A blocking client for etcd's JSON gateway. It encodes requests, tries the endpoints in order, and
 * records outages for the log and the status page.
 */
#include "master/cluster/etcd.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/http/client/http_fetch.h"
#include "master/cluster/etcd_return.h"

enum {
    /* These timeouts are long, because each one costs a new TLS handshake, which makes a busy
     * machine busier still. */
    CONNECT_MS = 1500,
    ATTEMPT_MS = 1500, /* the timeout for one endpoint if others remain to be tried */
    SILENT_MS = 300,   /* an endpoint is avoided once a probe has waited this long */
    RETURN_MS = 100,   /* the timeout for the test in etcd_return_to_own() */
    BODY_MAX = 64 * 1024 * 1024
};

/* A client sends one request at a time, so it holds the buffers for that request and its
 * response. */
struct etcd {
    char *const *endpoints;
    size_t count, current;
    struct etcd_return returning;
    const struct http_tls_files *tls;
    const _Atomic uint64_t *unanswered_ms;
    struct http_fetcher *fetcher;
    struct buf request;
    struct buf body; /* the response body */
    struct etcd_response response;
};

struct etcd *etcd_new(char *const *endpoints, size_t count, const struct http_tls_files *tls,
                      const _Atomic uint64_t *unanswered_ms)
{
    struct etcd *etcd = xcalloc(1, sizeof *etcd);
    etcd->fetcher = http_fetcher_new();
    if (!etcd->fetcher) {
        free(etcd);
        return NULL;
    }

    etcd->endpoints = endpoints;
    etcd->count = count;
    etcd->tls = tls;
    etcd->unanswered_ms = unanswered_ms;
    return etcd;
}

void etcd_free(struct etcd *etcd)
{
    if (!etcd)
        return;
    http_fetcher_free(etcd->fetcher);
    buf_free(&etcd->request);
    buf_free(&etcd->body);
    etcd_response_free(&etcd->response);
    free(etcd);
}

void etcd_interrupt(struct etcd *etcd)
{
    http_fetcher_interrupt(etcd->fetcher);
}

void etcd_resume(struct etcd *etcd)
{
    http_fetcher_resume(etcd->fetcher);
}

const struct etcd_response *etcd_last(const struct etcd *etcd)
{
    return &etcd->response;
}

/* --- problems with etcd --- */

/* The problems seen by all clients in this process. `outage` and `full` are separate because etcd
 * still serves reads when it has reached its quota. An empty string means that there is no
 * problem. */
static pthread_mutex_t trouble_lock = PTHREAD_MUTEX_INITIALIZER;
static char outage[ETCD_PROBLEM_MAX]; /* set if etcd gives no valid response */
static char full[ETCD_PROBLEM_MAX];   /* set if etcd rejects writes for lack of space */
static bool emptied;                  /* true if etcd responds but has lost the log */
static bool managed;                  /* true after etcd_note_managed() */

void etcd_note_managed(void)
{
    managed = true;
}

void etcd_note_emptied(bool is_emptied)
{
    SCOPED_LOCK(&trouble_lock);
    if (is_emptied && !emptied)
        log_event(LOG_ERROR, "etcd", "event=log-gone error=\"" ETCD_EMPTIED "\" advice=\"%s\"",
                  managed ? "Restart this master. If none serves then, " ETCD_MANAGED_ADVICE
                          : ETCD_EMPTIED_ADVICE);
    emptied = is_emptied;
}

bool etcd_is_emptied(void)
{
    SCOPED_LOCK(&trouble_lock);
    return emptied && !*outage;
}

bool etcd_is_full(void)
{
    SCOPED_LOCK(&trouble_lock);
    return *full;
}

bool etcd_problem(char text[ETCD_PROBLEM_MAX])
{
    SCOPED_LOCK(&trouble_lock);
    const char *problem = full;
    if (*outage)
        problem = outage;
    else if (emptied)
        problem = ETCD_EMPTIED;
    (void)snprintf(text, ETCD_PROBLEM_MAX, "%s", problem);
    return *text != 0;
}

/* The kinds of request. The first two are safe to send again if there was no response. */
enum request {
    /* served by one etcd member, so its result does not show whether etcd as a whole works */
    READ_LOCAL,
    READ,
    CHANGE,
    GROWTH /* a change that etcd rejects when it has reached its quota */
};

/* Updates the recorded problems with the final result of a request. `http` is the HTTP status, or 0
 * if there was no response. An outage is logged at most twice: once for a missing response, and
 * once for an invalid one. */
static void note_result(const char *endpoint, enum request kind, enum status st, int http,
                        const struct etcd_response *response)
{
    enum trouble { NO_TROUBLE, MISSING_RESPONSE, INVALID_RESPONSE };
    static enum trouble logged;
    bool failed =
        st == ST_UNAVAILABLE || st == ST_OUTCOME_UNKNOWN || response->code == ETCD_INVALID;
    if (kind == READ_LOCAL)
        return;

    SCOPED_LOCK(&trouble_lock);
    bool was_full = *full;
    enum trouble trouble = NO_TROUBLE;
    if (failed)
        trouble = http ? INVALID_RESPONSE : MISSING_RESPONSE;

    if (!failed)
        *outage = 0;
    else if (response->code)
        (void)snprintf(outage, sizeof outage, "etcd at %.100s refused the request: %s", endpoint,
                       response->message);
    else
        (void)snprintf(outage, sizeof outage, "%s", response->message);

    if (st == ST_NO_SPACE)
        (void)snprintf(full, sizeof full, "etcd at %.100s rejects writes: %s", endpoint,
                       response->message);
    else if (!st && kind == GROWTH)
        *full = 0;

    if (trouble > logged)
        log_event(LOG_WARN, "etcd",
                  "event=etcd-does-not-answer error=\"%s\" doing=\"serving only stale reads until "
                  "etcd responds\"",
                  outage);
    else if (!trouble && logged)
        log_event(LOG_INFO, "etcd", "event=etcd-answers");
    if (!trouble || trouble > logged)
        logged = trouble;

    if (*full && !was_full)
        log_event(LOG_WARN, "etcd",
                  "event=refused-by-etcd error=\"%s\" doing=\"reads only\" advice=\"%s\"", full,
                  managed ? "wait while the masters free up space"
                          : "free space with etcdctl compact, defrag and alarm disarm");
}

/* Sets the error message for an endpoint that did not respond, or whose response did not come from
 * etcd. */
static void explain(struct etcd_response *response, const char *endpoint, enum status st, int http)
{
    char *to = response->message;
    size_t size = sizeof response->message;
    if (st == ST_UNAVAILABLE)
        (void)snprintf(to, size, "no connection to etcd at %.100s", endpoint);
    else if (st == ST_PEER_TIMEOUT)
        (void)snprintf(to, size, "etcd at %.100s did not respond in time", endpoint);
    else if (st == ST_BUSY || st == ST_NO_MEMORY)
        (void)snprintf(to, size, "no connection to etcd at %.100s: this master is out of %s",
                       endpoint, st == ST_BUSY ? "file descriptors" : "memory");
    else if (st)
        (void)snprintf(to, size, "etcd at %.100s sent an incomplete response", endpoint);
    else if (http == 404)
        (void)snprintf(
            to, size,
            "%.100s has no JSON gateway (404): set 'enable-grpc-gateway: true' in etcd's "
            "config file, and use its client port",
            endpoint);
    else
        (void)snprintf(to, size,
                       "%.100s does not respond like etcd (status %d): use etcd's client port, "
                       "with https:// if it uses TLS",
                       endpoint, http);
}

/* --- sending --- */

/* Collects the response body. The limit keeps a server that is not etcd from exhausting memory. */
static bool write_body(void *arg, const char *data, size_t len)
{
    struct etcd *etcd = arg;
    buf_add(&etcd->body, data, len);
    return etcd->body.len <= BODY_MAX;
}

/* Converts an error from etcd to one of the statuses listed in etcd.h. */
static enum status error_status(const struct etcd_response *response)
{
    switch (response->code) {
    case ETCD_EXHAUSTED:
        return strstr(response->message, "space") ? ST_NO_SPACE : ST_UNAVAILABLE;
    case ETCD_NOT_FOUND:
        return ST_NOT_FOUND;
    case ETCD_INVALID:
    case ETCD_OUT_OF_RANGE:
        return ST_PEER;
    default: /* after a timeout or a change of etcd's leader, the request may still take effect */
        return ST_OUTCOME_UNKNOWN;
    }
}

/* Posts etcd->request to the current endpoint, and returns the status of http_fetch(). */
static enum status post(struct etcd *etcd, const char *path, uint64_t timeout_ms)
{
    static const char *const headers[] = {"Content-Type: application/json", NULL};
    const char *endpoint = etcd->endpoints[etcd->current];
    SCOPED_BUF url = {};
    buf_addf(&url, "%s/v3/%s", endpoint, path);
    const struct http_call_spec spec = {
        .method = "POST",
        .url = buf_text(&url),
        .headers = headers,
        .no_signing = true,
        .tls_files = etcd->tls,
        .has_body = true,
        .body_length = (int64_t)etcd->request.len,
        .body = etcd->request.data,
        .write = write_body,
        .arg = etcd,
        .connect_timeout_ms = CONNECT_MS,
        .timeout_ms = (unsigned)timeout_ms,
    };

    buf_clear(&etcd->body);
    return http_fetch(etcd->fetcher, &spec);
}

void etcd_select(struct etcd *etcd, size_t i)
{
    etcd->current = i;
}

size_t etcd_selected(const struct etcd *etcd)
{
    return etcd->current;
}

struct json *etcd_call(struct etcd *etcd, const char *path, const char *request, unsigned ms)
{
    buf_clear(&etcd->request);
    buf_adds(&etcd->request, request);
    if (post(etcd, path, ms) || http_fetch_status(etcd->fetcher) != 200)
        return NULL;
    return json_parse(buf_text(&etcd->body), etcd->body.len, NULL);
}

bool etcd_succeeds(struct etcd *etcd, const char *path, const char *request, unsigned ms)
{
    SCOPED_JSON *response = etcd_call(etcd, path, request, ms);
    return response != NULL;
}

static _Atomic uint64_t pinned_cluster; /* 0 if any cluster is accepted */

void etcd_pin_cluster(const struct etcd *etcd)
{
    pinned_cluster = etcd->response.cluster_id;
}

/* Returns ST_UNAVAILABLE, and replaces the response with an error message, if the response comes
 * from another etcd cluster than the pinned one. */
static enum status check_cluster(struct etcd_response *response, const char *endpoint)
{
    if (!pinned_cluster || !response->cluster_id || response->cluster_id == pinned_cluster)
        return ST_OK;
    etcd_response_free(response);
    (void)snprintf(response->message, sizeof response->message,
                   "etcd at %.100s belongs to another cluster: mount that machine's disks, or "
                   "restart this master if etcd was replaced",
                   endpoint);
    return ST_UNAVAILABLE;
}

/* Sends the request once to the current endpoint. Returns ST_CLOSED if it was interrupted. */
static enum status try_endpoint(struct etcd *etcd, const char *path, uint64_t timeout_ms)
{
    const char *endpoint = etcd->endpoints[etcd->current];
    struct etcd_response *response = &etcd->response;
    enum status st = post(etcd, path, timeout_ms);
    etcd_response_free(response);

    /* If no connection was made, the request certainly had no effect. Otherwise the outcome is
     * unknown, because a connection that broke may have delivered the whole request. */
    if (st) {
        const char *why = http_fetch_why(etcd->fetcher);
        enum http_fault fault = http_fetch_fault(etcd->fetcher);
        if (managed && (fault == HTTP_FAULT_UNKNOWN_CA || fault == HTTP_FAULT_OTHER_STORE))
            (void)snprintf(response->message, sizeof response->message,
                           "etcd at %.100s " ETCD_OTHER_SECRETS, endpoint);
        else if (http_fault_is_tls(fault))
            (void)snprintf(response->message, sizeof response->message, "etcd at %.100s: %s",
                           endpoint, why);
        else
            explain(response, endpoint, st, 0);
        if (st == ST_CLOSED)
            return st;
        return st == ST_UNAVAILABLE || st == ST_NO_MEMORY ? ST_UNAVAILABLE : ST_OUTCOME_UNKNOWN;
    }

    st = etcd_response_parse(response, buf_text(&etcd->body), etcd->body.len);
    if (!st)
        return response->code ? error_status(response) : check_cluster(response, endpoint);

    int http = http_fetch_status(etcd->fetcher);
    explain(response, endpoint, ST_OK, http);

    /* Only a 404 proves that the request was not executed, because it means that there is no
     * gateway. */
    return http == 404 ? ST_UNAVAILABLE : ST_OUTCOME_UNKNOWN;
}

/* Returns true if endpoint `i` has not passed a probe that began more than SILENT_MS ago
 * (etcd_health.c). */
static bool is_silent(const struct etcd *etcd, size_t i, uint64_t now)
{
    uint64_t since = etcd->unanswered_ms ? etcd->unanswered_ms[i] : 0;
    return since && since + SILENT_MS < now;
}

/* Returns true if the current endpoint is unresponsive, and another one is not. */
static bool should_skip(const struct etcd *etcd, uint64_t now)
{
    for (size_t i = 0; is_silent(etcd, etcd->current, now) && i < etcd->count; i++)
        if (!is_silent(etcd, i, now))
            return true;
    return false;
}

/* Sends etcd->request to the endpoints in order, to each at most once. A change that may have taken
 * effect is not sent again, because only the caller can decide whether that is safe. */
static enum status send(struct etcd *etcd, const char *path, enum request kind, unsigned ms)
{
    bool reads = kind <= READ; /* The request is safe to repeat; see enum request. */
    uint64_t deadline_ms = loop_now_ms() + ms;
    enum status st = ST_UNAVAILABLE;
    const char *endpoint = etcd->endpoints[etcd->current];
    etcd_response_free(&etcd->response);

    for (size_t i = 0; i < etcd->count; i++) {
        uint64_t now = loop_now_ms();
        if (now >= deadline_ms)
            break;
        if (should_skip(etcd, now)) {
            etcd->current = (etcd->current + 1) % etcd->count;
            continue;
        }

        /* If this attempt uses up the time, the next request begins with the next endpoint. */
        uint64_t share = deadline_ms - now;
        if (i + 1 < etcd->count && share > ATTEMPT_MS)
            share = ATTEMPT_MS;
        endpoint = etcd->endpoints[etcd->current];
        st = try_endpoint(etcd, path, share);

        if (st == ST_CLOSED)
            return reads ? ST_UNAVAILABLE : ST_OUTCOME_UNKNOWN;

        bool failed = st == ST_UNAVAILABLE || st == ST_OUTCOME_UNKNOWN;
        if (failed)
            etcd->current = (etcd->current + 1) % etcd->count;
        bool may_repeat = st == ST_UNAVAILABLE || (reads && st == ST_OUTCOME_UNKNOWN);
        if (!may_repeat)
            break;
    }

    if (st && !etcd->response.message[0])
        /* The deadline passed before any attempt was made. */
        explain(&etcd->response, endpoint, ST_PEER_TIMEOUT, 0);
    note_result(endpoint, kind, st, http_fetch_status(etcd->fetcher), &etcd->response);
    return reads && st == ST_OUTCOME_UNKNOWN ? ST_UNAVAILABLE : st;
}

/* --- requests as JSON --- */

/* Appends a JSON member in base64, which the gateway uses for all bytes. */
static void add_bytes(struct buf *out, const char *name, const void *bytes, size_t len)
{
    json_put_raw(out, name, "\""); /* Base64 needs no escaping, so it is written in place. */
    base64_add(out, bytes, len);
    buf_addc(out, '"');
}

static void add_text(struct buf *out, const char *name, const char *text)
{
    add_bytes(out, name, text, strlen(text));
}

/* Appends a JSON member with a 64-bit number, which the gateway represents as a string. */
static void add_number(struct buf *out, const char *name, int64_t number)
{
    char digits[24];
    (void)snprintf(digits, sizeof digits, "%" PRId64, number);
    json_put_text(out, name, digits);
}

/* Starts a new request that names a key or a range of keys. */
static void begin_range(struct buf *out, const char *key, const char *end)
{
    buf_clear(out);
    json_begin(out);
    add_text(out, "key", key);
    if (end)
        add_text(out, "range_end", end);
}

enum status etcd_range(struct etcd *etcd, const struct etcd_range *range, unsigned ms)
{
    struct buf *out = &etcd->request;
    begin_range(out, range->key, range->end);
    if (range->limit)
        add_number(out, "limit", range->limit);
    if (range->local)
        json_put_bool(out, "serializable", true);
    if (range->revision)
        add_number(out, "revision", range->revision);
    json_close_object(out);
    return send(etcd, "kv/range", range->local ? READ_LOCAL : READ, ms);
}

/* Returns the state of this machine's member of etcd, which is endpoint 0. */
static enum own_member own_member(const struct etcd *etcd, uint64_t now)
{
    if (!etcd->current)
        return OWN_IN_USE;
    if (is_silent(etcd, 0, now))
        return OWN_SICK;
    return etcd->unanswered_ms[0] ? OWN_PROBED : OWN_HEALTHY;
}

/* The test is a linearizable read, which a member serves only after it has stored and applied all
 * earlier commits. Unlike an append, a read that times out leaves nothing uncertain. Only a master
 * of `larder server` pins its cluster, and its first endpoint is its own member, if it has one. */
void etcd_return_to_own(struct etcd *etcd)
{
    uint64_t now = loop_now_ms();
    if (!pinned_cluster || !etcd->unanswered_ms)
        return;
    if (!etcd_return_is_due(&etcd->returning, own_member(etcd, now), now))
        return;

    size_t other = etcd->current;
    etcd->current = 0;
    begin_range(&etcd->request, "/", NULL);
    json_close_object(&etcd->request);
    if (try_endpoint(etcd, "kv/range", RETURN_MS))
        etcd->current = other;
}

enum status etcd_delete(struct etcd *etcd, const char *key, const char *end, unsigned ms)
{
    begin_range(&etcd->request, key, end);
    json_close_object(&etcd->request);
    return send(etcd, "kv/deleterange", CHANGE, ms);
}

/* Appends a test for equality. The member names are those in etcd's rpc.proto. */
static void add_compare(struct buf *out, const struct etcd_compare *compare)
{
    json_open_object(out, NULL);
    json_put_text(out, "result", "EQUAL");
    add_text(out, "key", compare->key);
    if (compare->test == ETCD_VALUE) {
        json_put_text(out, "target", "VALUE");
        add_text(out, "value", compare->value);
    } else if (compare->test == ETCD_CREATED) {
        json_put_text(out, "target", "CREATE");
        add_number(out, "create_revision", compare->number);
    } else {
        json_put_text(out, "target", "LEASE");
        add_number(out, "lease", compare->number);
    }
    json_close_object(out);
}

static void add_put(struct buf *out, const struct etcd_put *put)
{
    json_open_object(out, NULL);
    json_open_object(out, "request_put");
    add_text(out, "key", put->key);
    add_bytes(out, "value", put->value, put->value_len ? put->value_len : strlen(put->value));
    if (put->lease)
        add_number(out, "lease", put->lease);
    json_close_object(out);
    json_close_object(out);
}

enum status etcd_txn(struct etcd *etcd, const struct etcd_txn *txn, unsigned ms)
{
    struct buf *out = &etcd->request;
    buf_clear(out);
    json_begin(out);

    json_open_array(out, "compare");
    for (size_t i = 0; i < ETCD_COMPARES && txn->compares[i].key; i++)
        add_compare(out, &txn->compares[i]);
    json_close_array(out);

    json_open_array(out, "success");
    for (size_t i = 0; i < ETCD_PUTS && txn->puts[i].key; i++)
        add_put(out, &txn->puts[i]);
    json_close_array(out);

    json_open_array(out, "failure");
    if (txn->otherwise) {
        json_open_object(out, NULL);
        json_open_object(out, "request_range");
        add_text(out, "key", txn->otherwise);
        json_close_object(out);
        json_close_object(out);
    }
    json_close_array(out);

    json_close_object(out);
    return send(etcd, "kv/txn", GROWTH, ms);
}

/* All commands except a grant count as reads, because they are safe to repeat. Renewing and
 * revoking are idempotent, and etcd rejects a repeated compaction. A repeated grant would create a
 * second lease. */
enum status etcd_command(struct etcd *etcd, enum etcd_command command, int64_t number, unsigned ms)
{
    static const struct {
        const char *path, *field;
        enum request kind;
    } commands[] = {
        [ETCD_GRANT] = {"lease/grant", "TTL", GROWTH},
        [ETCD_KEEP_ALIVE] = {"lease/keepalive", "ID", READ},
        [ETCD_REVOKE] = {"lease/revoke", "ID", READ},
        [ETCD_COMPACT] = {"kv/compaction", "revision", READ},
    };

    buf_clear(&etcd->request);
    json_begin(&etcd->request);
    add_number(&etcd->request, commands[command].field, number);
    json_close_object(&etcd->request);

    enum status st = send(etcd, commands[command].path, commands[command].kind, ms);
    bool gone = command == ETCD_KEEP_ALIVE && !st && etcd->response.ttl <= 0;
    return gone ? ST_NOT_FOUND : st;
}
