/*
 * This file implements the console's HTTP server with libevent's evhttp. An exchange is one request
 * and its response.
 *
 * evhttp is used only on the event loop, while handlers run on a thread pool. A handler posts each
 * piece of its response to the loop, and sleeps until the piece is written or the connection
 * closes. Thus only one piece per request is in memory, and the two threads never use a piece at
 * the same time.
 *
 * Each connection carries one request and is then closed. If a response is shorter than its
 * Content-Length, the browser therefore sees the connection close, and does not wait for the rest.
 */
#include "tools/larder/console/web.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/http.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/loop.h"
#include "common/base/pool.h"
#include "tools/larder/terminal/interrupt.h"

enum {
    /* The limit is high because browsers also send the cookies of all other servers on
     * localhost. */
    HEADERS_MAX = 64 * 1024,
    BODY_MAX = 4096,
    REQUEST_TIMEOUT_S = 10,
    WRITE_TIMEOUT_S = 120,
    SIGNAL_MS = 100
};

struct web {
    struct loop *loop;
    struct loop_timer *timer;
    struct pool *pool;
    struct evhttp *http; /* The server, or NULL after a signal has stopped it. */
    struct evbuffer *piece;
    web_handler *handler;
    void *arg;
    unsigned exchanges;
};

struct exchange {
    /* This must be first, because web_send() casts it to the exchange. */
    struct web_request request;
    struct web *web;
    struct evhttp_request *req; /* The evhttp request, or NULL if the connection has closed. */
    struct pool_job job;
    bool begun;   /* The response headers have been sent. */
    bool writing; /* evhttp is writing a piece. Only the event loop uses this flag. */
    /* The piece being sent. The loop sets `sent` and posts `done_sem` to wake the handler. */
    const char *data;
    size_t len;
    bool sent;
    sem_t done_sem;
};

/* --- Responses --- */

static void add_header(struct evhttp_request *req, const char *name, const char *value)
{
    if (value)
        (void)evhttp_add_header(evhttp_request_get_output_headers(req), name, value);
}

static void begin_response(struct exchange *exchange)
{
    const struct web_request *request = &exchange->request;
    char length[24];
    if (exchange->begun)
        return;
    exchange->begun = true;
    (void)snprintf(length, sizeof length, "%" PRId64, request->length);
    add_header(exchange->req, "Content-Length", request->length < 0 ? NULL : length);
    add_header(exchange->req, "Content-Type", request->type);
    add_header(exchange->req, "Content-Disposition", request->disposition.data);
    add_header(exchange->req, "Location", request->location);
    evhttp_send_reply_start(exchange->req, request->status, NULL);
}

static void end_piece(struct exchange *exchange, bool sent)
{
    exchange->writing = false;
    exchange->sent = sent;
    (void)sem_post(&exchange->done_sem);
}

static void piece_written(struct evhttp_connection *connection UNUSED, void *arg)
{
    struct exchange *exchange = arg;
    if (exchange->writing)
        end_piece(exchange, true);
}

static void write_piece(void *arg)
{
    struct exchange *exchange = arg;
    struct evbuffer *piece = exchange->web->piece;
    if (!exchange->req || evhttp_request_get_command(exchange->req) == EVHTTP_REQ_HEAD ||
        evbuffer_add(piece, exchange->data, exchange->len)) {
        end_piece(exchange, false);
        return;
    }
    begin_response(exchange);
    exchange->writing = true;
    evhttp_send_reply_chunk_with_cb(exchange->req, piece, piece_written, exchange);
}

bool web_send(struct web_request *request, const char *data, size_t len)
{
    struct exchange *exchange = (struct exchange *)request;
    struct loop_message message = {.fn = write_piece, .arg = exchange};
    if (!len)
        return true;
    exchange->data = data;
    exchange->len = len;
    loop_post(exchange->web->loop, &message);
    while (sem_wait(&exchange->done_sem))
        continue;
    return exchange->sent;
}

/* Handles a closed connection. If evhttp has detached the request from the connection, this
 * function must free the request. */
static void closed(struct evhttp_connection *connection UNUSED, void *arg)
{
    struct exchange *exchange = arg;
    if (!evhttp_request_get_connection(exchange->req))
        evhttp_request_free(exchange->req);
    exchange->req = NULL;
    if (exchange->writing)
        end_piece(exchange, false);
}

/* --- Requests --- */

static void handle(void *arg)
{
    struct exchange *exchange = arg;
    exchange->web->handler(exchange->web->arg, &exchange->request);
}

static void handled(void *arg)
{
    struct exchange *exchange = arg;
    if (exchange->req) {
        evhttp_connection_set_closecb(evhttp_request_get_connection(exchange->req), NULL, NULL);
        begin_response(exchange);
        evhttp_send_reply_end(exchange->req);
    }
    exchange->web->exchanges--;
    buf_free(&exchange->request.path);
    buf_free(&exchange->request.form);
    buf_free(&exchange->request.disposition);
    (void)sem_destroy(&exchange->done_sem);
    free(exchange);
}

static const char *header(struct evhttp_request *req, const char *name)
{
    const char *value = evhttp_find_header(evhttp_request_get_input_headers(req), name);
    return value ? value : "";
}

/* Returns true if a Host header names the loopback address. Any other name could be a DNS rebinding
 * attack. The port is ignored, because a tunnel may use a different one. */
static bool is_loopback(const char *host)
{
    static const char *const names[] = {"127.0.0.1", "localhost", "[::1]"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        size_t len = strlen(names[i]);
        if (strncasecmp(host, names[i], len) != 0)
            continue;
        len += host[len] == '.';
        if (!host[len] || host[len] == ':')
            return true;
    }
    return false;
}

/* Returns true if a request must be refused because it may come from another site. Other sites may
 * only link to "/". */
static bool is_foreign(struct evhttp_request *req)
{
    const char *host = header(req, "Host");
    const char *origin = header(req, "Origin");
    const char *site = header(req, "Sec-Fetch-Site");
    if (!is_loopback(host) ||
        (*origin && (strncmp(origin, "http://", 7) != 0 || strcasecmp(origin + 7, host) != 0)))
        return true;
    if (!*site || strcmp(site, "none") == 0 || strcmp(site, "same-origin") == 0)
        return false;
    return strcmp(header(req, "Sec-Fetch-Dest"), "document") != 0 ||
           strcmp(evhttp_request_get_uri(req), "/") != 0;
}

static void refuse(struct evhttp_request *req, int status, const char *text)
{
    add_header(req, "Content-Type", "text/plain");
    (void)evbuffer_add(evhttp_request_get_output_buffer(req), text, strlen(text));
    evhttp_send_reply(req, status, NULL, NULL);
}

static void copy_request(struct web_request *request, struct evhttp_request *req)
{
    const char *uri = evhttp_request_get_uri(req);
    size_t len = strcspn(uri, "?");
    struct evbuffer *body = evhttp_request_get_input_buffer(req);
    request->post = evhttp_request_get_command(req) == EVHTTP_REQ_POST;
    buf_add(&request->path, uri, len);
    if (request->post && buf_extend(&request->form, evbuffer_get_length(body)))
        (void)evbuffer_remove(body, request->form.data, request->form.len);
    else if (!request->post && uri[len])
        buf_adds(&request->form, uri + len + 1);
}

static void arrived(struct evhttp_request *req, void *arg)
{
    struct web *web = arg;
    add_header(req, "Connection", "close");
    add_header(req, "Cache-Control", "no-store");
    add_header(req, "X-Content-Type-Options", "nosniff");
    add_header(req, "Cross-Origin-Resource-Policy", "same-origin");
    add_header(req, "Content-Security-Policy",
               "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
               "connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'");
    if (is_foreign(req)) {
        refuse(req, 403,
               "This request came from another site or used another host name. Open the address "
               "that 'larder console' printed.\n");
        return;
    }
    struct exchange *exchange = web->exchanges < WEB_REQUESTS ? malloc(sizeof *exchange) : NULL;
    if (!exchange) {
        refuse(req, 503, "The console has too many requests. Try again in a moment.\n");
        return;
    }
    *exchange = (struct exchange){
        .request = {.status = 200, .length = -1},
        .web = web,
        .req = req,
        .job = {.run = handle, .done = handled, .arg = exchange, .loop = web->loop}};
    (void)sem_init(&exchange->done_sem, 0, 0);
    copy_request(&exchange->request, req);
    struct evhttp_connection *connection = evhttp_request_get_connection(req);
    evhttp_connection_set_closecb(connection, closed, exchange);
    (void)bufferevent_set_timeouts(evhttp_connection_get_bufferevent(connection), NULL,
                                   &(struct timeval){.tv_sec = WRITE_TIMEOUT_S});
    web->exchanges++;
    pool_continue(web->pool, &exchange->job);
}

/* --- The server --- */

/* Polls for a signal. After one, it closes all connections, but keeps the loop running until the
 * last handler returns, because handlers wait for the loop. */
static void check_signal(void *arg)
{
    struct web *web = arg;
    if (interrupt_seen() && web->http) {
        evhttp_free(web->http);
        web->http = NULL;
    }
    if (web->http || web->exchanges)
        loop_timer_set(web->timer, SIGNAL_MS);
    else
        loop_stop(web->loop);
}

static bool listen_at(struct web *web, unsigned *port)
{
    struct sockaddr_in address = {0};
    socklen_t len = sizeof address;
    evhttp_set_allowed_methods(web->http, EVHTTP_REQ_GET | EVHTTP_REQ_HEAD | EVHTTP_REQ_POST);
    evhttp_set_max_headers_size(web->http, HEADERS_MAX);
    evhttp_set_max_body_size(web->http, BODY_MAX);
    evhttp_set_timeout(web->http, REQUEST_TIMEOUT_S);
    evhttp_set_gencb(web->http, arrived, web);
    struct evhttp_bound_socket *bound =
        evhttp_bind_socket_with_handle(web->http, "127.0.0.1", (uint16_t)*port);
    if (!bound || getsockname(evhttp_bound_socket_get_fd(bound), (struct sockaddr *)&address, &len))
        return false;
    *port = ntohs(address.sin_port);
    return true;
}

struct web *web_new(unsigned *port, web_handler *handler, void *arg)
{
    struct web *web = calloc(1, sizeof *web);
    if (!web)
        return NULL;
    web->handler = handler;
    web->arg = arg;
    if ((web->loop = loop_new()) && (web->timer = loop_timer_new(web->loop, check_signal, web)) &&
        (web->pool = pool_new(WEB_REQUESTS, WEB_REQUESTS)) && (web->piece = evbuffer_new()) &&
        (web->http = evhttp_new(loop_base(web->loop))) && listen_at(web, port))
        return web;
    int error = errno;
    web_free(web);
    errno = error;
    return NULL;
}

void web_run(struct web *web)
{
    check_signal(web);
    loop_run(web->loop);
}

void web_free(struct web *web)
{
    if (web->http)
        evhttp_free(web->http);
    if (web->piece)
        evbuffer_free(web->piece);
    pool_free(web->pool);
    loop_timer_free(web->timer);
    loop_free(web->loop);
    free(web);
}
