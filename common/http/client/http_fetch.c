/*
 * Makes blocking HTTP calls. http_fetch() starts an asynchronous call, and runs a private event
 * loop until fetch_done() stops it. The fetcher forwards `read` and `write` to the caller, and
 * keeps the response after the call has been freed.
 */
#include "common/http/client/http_fetch.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/http/client/http_response.h"

/* A thread that alternates between more than IDLE_CONNECTIONS servers has to reconnect. POLL_MS is
 * the interval between calls of should_stop(). */
enum { IDLE_CONNECTIONS = 16, POLL_MS = 100 };

/* The function that says whether the process is about to exit, or NULL. The pointer is set before
 * any thread starts. */
static bool (*should_stop)(void);

struct http_fetcher {
    struct loop *loop;
    struct http_client *client;
    const struct http_call_spec *spec; /* The caller's spec for the call in progress. */
    struct http_call *call;            /* The call in progress, or NULL. */
    _Atomic bool interrupted;
    struct loop_timer *poll_timer; /* Calls should_stop() periodically. */
    bool stopped;                  /* should_stop() became true during this call. */
    bool is_too_large;             /* The response has reached HTTP_FETCH_BODY_MAX. */
    enum status st;                /* The result of the last call. */
    char why[240];                 /* Why the last call failed. */
    enum http_fault fault;
    struct http_response response; /* The status and headers of the last response. */
    struct buf body;               /* The body of the last response; see http_fetch_body(). */
};

void http_fetch_set_stop(bool (*stop)(void))
{
    should_stop = stop;
}

static void poll_stop(void *arg)
{
    struct http_fetcher *fetcher = arg;
    fetcher->stopped = should_stop();
    if (fetcher->stopped)
        loop_stop(fetcher->loop);
    else
        loop_timer_set(fetcher->poll_timer, POLL_MS);
}

struct http_fetcher *http_fetcher_new(void)
{
    struct http_fetcher *fetcher = xcalloc(1, sizeof *fetcher);
    fetcher->loop = loop_new();
    if (fetcher->loop)
        fetcher->client = http_client_new(fetcher->loop, IDLE_CONNECTIONS);
    if (!fetcher->client) {
        http_fetcher_free(fetcher);
        return NULL;
    }

    fetcher->poll_timer = loop_timer_new(fetcher->loop, poll_stop, fetcher);
    return fetcher;
}

void http_fetcher_free(struct http_fetcher *fetcher)
{
    if (!fetcher)
        return;

    http_client_free(fetcher->client);
    loop_timer_free(fetcher->poll_timer);
    loop_free(fetcher->loop);
    http_response_free(&fetcher->response);
    buf_free(&fetcher->body);
    free(fetcher);
}

static size_t fetch_read(void *arg, char *to, size_t max)
{
    const struct http_fetcher *fetcher = arg;
    size_t n = fetcher->spec->read(fetcher->spec->arg, to, max);
    return n == HTTP_READ_PAUSE ? HTTP_READ_ABORT : n; /* Nothing could resume a paused call. */
}

static bool fetch_write(void *arg, const char *data, size_t len)
{
    struct http_fetcher *fetcher = arg;
    enum { ERROR_BODY_MAX = 4096 };
    if (fetcher->spec->write) {
        /* The start of an error response is also kept, so that the caller can name the cause. */
        size_t space = ERROR_BODY_MAX - fetcher->body.len;
        if (http_call_status(fetcher->call) >= 400)
            buf_add(&fetcher->body, data, len < space ? len : space);
        return fetcher->spec->write(fetcher->spec->arg, data, len);
    }

    fetcher->is_too_large = len >= HTTP_FETCH_BODY_MAX - fetcher->body.len;
    if (fetcher->is_too_large)
        return false;
    buf_add(&fetcher->body, data, len);
    return true;
}

static void explain(struct http_fetcher *fetcher, const struct http_call *call, enum status st)
{
    const char *summary = st == ST_PEER ? "the connection was lost" : status_text(st);
    const char *detail = "";
    fetcher->fault = HTTP_FAULT_BROKEN;
    if (fetcher->is_too_large) {
        summary = "the response is too large";
    } else if (st == ST_INTERNAL) {
        detail = http_call_why(call);
    } else if (st == ST_PEER_TIMEOUT) {
        fetcher->fault = HTTP_FAULT_TIMEOUT;
        summary = "no response in time";
    } else if (st == ST_UNAVAILABLE) {
        fetcher->fault = http_call_fault(call);
        detail = http_call_why(call);
        if (fetcher->fault == HTTP_FAULT_SIGNATURE)
            summary = "the signature was not accepted";
        else if (http_fault_is_rejection(fetcher->fault))
            summary = "the handshake failed";
        else
            summary = "no connection";
    }

    (void)snprintf(fetcher->why, sizeof fetcher->why, *detail ? "%s (%s)" : "%s%s", summary,
                   detail);
}

/* Saves the result and the response, because the call is freed when this function returns. */
static void fetch_done(void *arg, struct http_call *call, enum status st)
{
    struct http_fetcher *fetcher = arg;
    if (st)
        explain(fetcher, call, st);
    fetcher->st = fetcher->is_too_large ? ST_PEER : st;
    http_call_take_response(call, &fetcher->response);
    fetcher->call = NULL;
    loop_stop(fetcher->loop);
}

enum status http_fetch(struct http_fetcher *fetcher, const struct http_call_spec *spec)
{
    struct http_call_spec copy = *spec;
    copy.read = spec->read ? fetch_read : NULL;
    copy.write = fetch_write;
    /* A paused call would never be resumed, because the caller is blocked in this function. */
    copy.pause_after_write = false;
    copy.done = fetch_done;
    copy.arg = fetcher;

    http_response_free(&fetcher->response);
    buf_clear(&fetcher->body);
    fetcher->why[0] = 0;
    fetcher->fault = HTTP_FAULT_NONE;
    fetcher->stopped = fetcher->is_too_large = false;
    fetcher->spec = spec;

    fetcher->call = http_call_start(fetcher->client, &copy);
    if (should_stop && !should_stop())
        loop_timer_set(fetcher->poll_timer, POLL_MS);
    /* This is a loop because a loop_stop() that was meant for the previous call can make loop_run()
     * return early. */
    while (fetcher->call && !fetcher->stopped && !atomic_load(&fetcher->interrupted))
        loop_run(fetcher->loop);
    loop_timer_clear(fetcher->poll_timer);
    if (!fetcher->call)
        return fetcher->st;

    http_call_cancel(fetcher->call);
    fetcher->call = NULL;
    fetcher->fault = HTTP_FAULT_BROKEN;
    (void)snprintf(fetcher->why, sizeof fetcher->why, "interrupted");
    return ST_CLOSED;
}

/* The flag is set first, so that http_fetch() sees it when the loop stops. */
void http_fetcher_interrupt(struct http_fetcher *fetcher)
{
    atomic_store(&fetcher->interrupted, true);
    loop_stop(fetcher->loop);
}

void http_fetcher_resume(struct http_fetcher *fetcher)
{
    atomic_store(&fetcher->interrupted, false);
}

const char *http_fetch_why(const struct http_fetcher *fetcher)
{
    return fetcher->why;
}

enum http_fault http_fetch_fault(const struct http_fetcher *fetcher)
{
    return fetcher->fault;
}

int http_fetch_status(const struct http_fetcher *fetcher)
{
    return fetcher->call ? http_call_status(fetcher->call) : fetcher->response.status;
}

const char *http_fetch_header(const struct http_fetcher *fetcher, const char *name)
{
    return fetcher->call ? http_call_header(fetcher->call, name)
                         : http_response_header(&fetcher->response, name);
}

void http_fetch_each_header(const struct http_fetcher *fetcher,
                            void (*fn)(void *arg, const char *name, const char *value), void *arg)
{
    http_response_each_header(&fetcher->response, fn, arg);
}

const char *http_fetch_body(const struct http_fetcher *fetcher, size_t *len)
{
    *len = fetcher->body.len;
    return buf_text(&fetcher->body);
}
