/*
 * This file sends one request to each of several replica locations and collects the responses.
 * fanout_start() starts the requests, call_done() records each response, and finish() calls the
 * caller's callback and frees the fanout. A fanout cannot be cancelled, but every request has a
 * timeout.
 *
 * A failure to start a request is reported as that item's response.
 */
#include "master/replicas/fanout.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/client/http_client.h"
#include "common/http/client/last_modified.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "master/context.h"
#include "master/volumes/volume_request.h"
#include "master/volumes/volumes.h"

/* How often a fanout checks whether its volumes still respond to health checks. */
enum { WATCH_MS = 250 };

/* The request for one item. */
struct fanout_call {
    struct fanout *fanout;
    struct http_call *call;              /* NULL once the request has ended. */
    char location[VOLUME_NAME_MAX + 16]; /* A copy, because the caller's record may change. */
};

/* A fanout is used only from the worker's event loop. */
struct fanout {
    struct worker *worker;
    char request[32]; /* The request ID, for the log. */
    bool fetches;     /* The requests make volumes fetch a replica, which may take long. */
    fanout_done *done;
    void *arg;
    /* Watches the volumes during fetches and deletes, and finishes a fanout in which no request
     * was started. */
    struct loop_timer *timer;
    struct fanout_response *responses;
    size_t count;
    size_t left; /* The number of responses still outstanding. */
    struct fanout_call calls[];
};

static void finish(struct fanout *fanout)
{
    loop_timer_clear(fanout->timer);
    fanout->done(fanout->arg, fanout->responses, fanout->count);
    loop_timer_free(fanout->timer);
    free(fanout->responses);
    free(fanout);
}

static void read_response(struct fanout_response *response, const struct http_call *call)
{
    const char *length = http_call_header(call, "Content-Length");
    const char *md5 = http_call_header(call, "Content-MD5");
    response->http = http_call_status(call);
    response->length = length ? strtoll(length, NULL, 10) : -1;
    if (!md5 || md5_parse(md5, response->md5))
        response->md5[0] = 0;

    response->keeps_labels = http_call_header(call, STORED_ENCRYPTED);
    response->is_quarantined = http_call_header(call, HEADER_QUARANTINED);
    response->joined =
        joined_content_parse(http_call_header(call, STORED_MULTIPART),
                             http_call_header(call, "ETag"), http_call_header(call, HEADER_DIGEST));

    const char *seal = http_call_header(call, HEADER_MANIFEST);
    response->is_sealed_fragment = seal && manifest_parse(seal, strlen(seal), &response->manifest);
    response->is_unverified =
        response->is_sealed_fragment && http_call_header(call, HEADER_UNVERIFIED);
    if (response->is_sealed_fragment)
        response->time_ms = last_modified_ms(call);
}

/* Logs a failed request with the first line of the response, in which the volume explains the cause
 * and what to do. */
static void log_failure(const struct fanout_call *slot, struct http_call *call, enum status st)
{
    enum { BODY_MAX = 400 };
    size_t len;
    const char *body = st ? "" : http_call_body(call, &len);
    len = strcspn(body, "\n");

    log_event(LOG_WARN, slot->fanout->fetches ? "copy" : "ask",
              "request=%s place=%s http=%d error=\"%s\" said=\"%.*s\"", slot->fanout->request,
              slot->location, st ? 0 : http_call_status(call),
              st ? status_text(st) : "the volume rejected the request",
              len < BODY_MAX ? (int)len : BODY_MAX, body);
}

/* Records a response. A volume that refused the connection or timed out is marked as down at once,
 * so that the next request does not wait for it too. A dropped connection is not enough evidence
 * that the volume is down. Nor is the timeout of a fetch, which may be the source's fault. */
static void call_done(void *arg, struct http_call *call, enum status st)
{
    struct fanout_call *slot = arg;
    struct fanout *fanout = slot->fanout;
    struct fanout_response *response = &fanout->responses[slot - fanout->calls];

    slot->call = NULL;
    response->st = st;
    if (!st)
        read_response(response, call);

    if (st || (fanout->fetches && response->http >= 300))
        log_failure(slot, call, st);
    if (st == ST_UNAVAILABLE || (st == ST_PEER_TIMEOUT && !fanout->fetches))
        volumes_failed(fanout->worker->master->volumes, slot->location);

    if (--fanout->left == 0)
        finish(fanout);
}

/* Cancels the requests to volumes that have stopped responding to health checks, and finishes the
 * fanout if no request is left. */
static void on_timer(void *arg)
{
    struct fanout *fanout = arg;
    for (size_t i = 0; i < fanout->count && fanout->left; i++) {
        struct fanout_call *slot = &fanout->calls[i];
        if (!slot->call || !volumes_unresponsive(fanout->worker->master->volumes, slot->location))
            continue;

        http_call_cancel(slot->call);
        slot->call = NULL;
        fanout->responses[i].st = ST_UNAVAILABLE;
        fanout->left--;
        log_event(LOG_WARN, fanout->fetches ? "copy" : "ask",
                  "request=%s place=%s error=\"the volume went down\"", fanout->request,
                  slot->location);
    }

    if (fanout->left)
        loop_timer_set(fanout->timer, WATCH_MS);
    else
        finish(fanout);
}

/* Returns whether the request may share a batch (http_batch.c) with others to the same volume. */
static bool may_be_batched(struct worker *worker, const char *method, const char *location)
{
    if (strcmp(method, "HEAD") == 0)
        return volumes_support(worker->master->volumes, location, FEATURE_BATCHED_HEAD);
    return strcmp(method, "DELETE") == 0;
}

static enum status launch(struct fanout_call *slot, const char *method, const struct key *key,
                          const struct fanout_item *item, unsigned timeout_ms)
{
    struct worker *worker = slot->fanout->worker;
    enum { HEADERS_MAX = 3 };

    /* If the item has several headers, split a copy of them into lines. */
    const char *headers[HEADERS_MAX + 1] = {item->header};
    char *lines = NULL;
    if (item->header && strchr(item->header, '\n'))
        lines = xstrdup(item->header);
    char *rest = lines;
    for (size_t i = 0; rest && i < HEADERS_MAX; i++)
        headers[i] = strsep(&rest, "\n");

    const struct http_call_spec spec = {.method = method,
                                        .headers = headers,
                                        .small = may_be_batched(worker, method, item->location),
                                        .done = call_done,
                                        .arg = slot,
                                        .timeout_ms = timeout_ms};

    SCOPED_BUF path = {};
    enum status st = name_path(&path, key, item->generation, item->naming, item->label);
    if (!st && strcmp(method, "HEAD") != 0 && !master_may_write(worker->master))
        st = ST_NOT_LEADER;
    if (!st) {
        slot->call = volume_request(worker, item->location, buf_text(&path), &spec);
        if (!slot->call)
            st = ST_NOT_LEADER;
    }
    free(lines);
    return st;
}

void fanout_start(struct worker *worker, const char *request, const char *method,
                  const struct key *key, const struct fanout_item *items, size_t count,
                  unsigned timeout_ms, fanout_done *done, void *arg)
{
    struct fanout *fanout = xcalloc(1, sizeof *fanout + count * sizeof fanout->calls[0]);
    fanout->responses = xcalloc(count + 1, sizeof *fanout->responses);
    fanout->timer = loop_timer_new(worker->loop, on_timer, fanout);
    fanout->worker = worker;
    fanout->fetches = strcmp(method, "PUT") == 0;
    fanout->done = done;
    fanout->arg = arg;
    fanout->count = fanout->left = count;
    (void)snprintf(fanout->request, sizeof fanout->request, "%s", request);

    for (size_t i = 0; i < count; i++) {
        struct fanout_call *slot = &fanout->calls[i];
        slot->fanout = fanout;
        (void)snprintf(slot->location, sizeof slot->location, "%s", items[i].location);
        fanout->responses[i].st = launch(slot, method, key, &items[i], timeout_ms);
        if (fanout->responses[i].st)
            fanout->left--;
    }

    if (fanout->left == 0 || fanout->fetches || strcmp(method, "DELETE") == 0)
        loop_timer_set(fanout->timer, fanout->left ? WATCH_MS : 0);
}
