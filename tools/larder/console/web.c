/*
 * This file implements the console's HTTP server on top of common/http, because evhttp cannot
 * stream an upload. An exchange is one request and its response.
 *
 * The HTTP server is used only on the event loop, while handlers run on a thread pool. To send or
 * receive a piece of a body, a handler posts a message to the loop and sleeps until the loop has
 * moved the piece. Thus only one piece per request is in memory, and the two threads never use a
 * piece at the same time.
 */
#include "tools/larder/console/web.h"

#include <arpa/inet.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "common/base/loop.h"
#include "common/base/pool.h"
#include "common/format/address.h"
#include "common/http/http_server.h"
#include "tools/larder/terminal/interrupt.h"

enum {
    CONNECTIONS_MAX = 512,
    FORM_MAX = 8192,
    FORM_PAUSE_MS = 10 * 1000,
    STREAM_PAUSE_MS = 120 * 1000,
    SIGNAL_MS = 100
};

struct exchange {
    /* This must be first, because web_send() and web_receive() cast it to the exchange. */
    struct web_request request;
    struct web *web;
    struct http_request *req;
    struct pool_job job;
    LIST_ENTRY(exchange) entry;
    bool begun;     /* The response headers have been sent. */
    int64_t sent;   /* The number of bytes of a streamed response so far. */
    bool receiving; /* The body of a PUT is being read. */
    bool received;  /* That body has ended, with `received_status`. */
    enum status received_status;
    /* The piece that the handler waits for. Only the event loop uses `waiting`. It sets `result`
     * and posts `done` to wake the handler. */
    enum { FOR_NOTHING, FOR_SENDING, FOR_RECEIVING } waiting;
    const char *from;
    char *to;
    size_t len;
    long result;
    sem_t done;
};

struct web {
    struct web_options options;
    struct loop *loop;
    struct loop_timer *timer;
    struct pool *pool;
    struct http_server *server;
    bool stopping;
    unsigned handlers; /* The number of handlers that are queued or running. */
    LIST_HEAD(, exchange) exchanges;
};

/* --- Moving pieces between a handler and the event loop --- */

static long wait_for_loop(struct exchange *exchange, void (*move)(void *arg))
{
    struct loop_message message = {.fn = move, .arg = exchange};
    loop_post(exchange->web->loop, &message);
    while (sem_wait(&exchange->done))
        continue;
    return exchange->result;
}

static void wake_handler(struct exchange *exchange, long result)
{
    exchange->waiting = FOR_NOTHING;
    exchange->result = result;
    (void)sem_post(&exchange->done);
}

static void add_headers(struct exchange *exchange)
{
    const struct web_request *request = &exchange->request;
    const char *const headers[][2] = {{"Content-Type", request->type},
                                      {"Content-Disposition", request->disposition.data},
                                      {"Location", request->location.data},
                                      {"Set-Cookie", request->cookie.data}};
    for (size_t i = 0; i < sizeof headers / sizeof *headers; i++)
        if (headers[i][1])
            http_reply_header(exchange->req, headers[i][0], headers[i][1]);
}

static void begin_stream(struct exchange *exchange)
{
    const struct web_request *request = &exchange->request;
    exchange->begun = true;
    add_headers(exchange);
    if (request->length < 0)
        http_reply_start(exchange->req, request->status);
    else
        http_reply_start_length(exchange->req, request->status, (uint64_t)request->length);
}

static void piece_sent(void *arg, bool alive)
{
    struct exchange *exchange = arg;
    if (exchange->waiting == FOR_SENDING)
        wake_handler(exchange, alive ? 0 : -1);
}

static void send_piece(void *arg)
{
    struct exchange *exchange = arg;
    int64_t length = exchange->request.length;
    if (!exchange->begun)
        begin_stream(exchange);
    if (exchange->web->stopping || exchange->request.head->method == HTTP_HEAD ||
        (length >= 0 && (int64_t)exchange->len > length - exchange->sent)) {
        wake_handler(exchange, -1);
        return;
    }
    exchange->waiting = FOR_SENDING;
    exchange->sent += (int64_t)exchange->len;
    http_reply_piece(exchange->req, exchange->from, exchange->len, piece_sent, exchange);
}

bool web_send(struct web_request *request, const char *data, size_t len)
{
    struct exchange *exchange = (struct exchange *)request;
    exchange->from = data;
    exchange->len = len;
    return !len || wait_for_loop(exchange, send_piece) == 0;
}

static size_t upload_arrived(void *arg, const char *data, size_t len)
{
    struct exchange *exchange = arg;
    if (exchange->waiting != FOR_RECEIVING || !len)
        return 0;
    len = len < exchange->len ? len : exchange->len;
    memcpy(exchange->to, data, len);
    wake_handler(exchange, (long)len);
    return len;
}

static void upload_ended(void *arg, enum status st)
{
    struct exchange *exchange = arg;
    exchange->received = true;
    exchange->received_status = st;
    if (exchange->waiting == FOR_RECEIVING)
        wake_handler(exchange, st ? -1 : 0);
}

static void receive_piece(void *arg)
{
    static const struct http_body_sink sink = {upload_arrived, upload_ended};
    struct exchange *exchange = arg;
    exchange->waiting = FOR_RECEIVING;
    if (exchange->web->stopping) {
        wake_handler(exchange, -1);
    } else if (exchange->received) {
        wake_handler(exchange, exchange->received_status ? -1 : 0);
    } else if (exchange->receiving) {
        http_request_resume_body(exchange->req);
    } else {
        exchange->receiving = true;
        http_request_allow_pause(exchange->req, STREAM_PAUSE_MS);
        http_request_read_body(exchange->req, &sink, exchange);
    }
}

long web_receive(struct web_request *request, char *to, size_t max)
{
    struct exchange *exchange = (struct exchange *)request;
    exchange->to = to;
    exchange->len = max;
    return wait_for_loop(exchange, receive_piece);
}

/* --- Running a handler --- */

static void exchange_free(struct exchange *exchange)
{
    struct web_request *request = &exchange->request;
    LIST_REMOVE(exchange, entry);
    buf_free(&request->path);
    buf_free(&request->form);
    buf_free(&request->location);
    buf_free(&request->disposition);
    buf_free(&request->cookie);
    buf_free(&request->body);
    (void)sem_destroy(&exchange->done);
    free(exchange);
}

static void handle(void *arg)
{
    struct exchange *exchange = arg;
    const struct web_options *options = &exchange->web->options;
    options->handler(options->arg, &exchange->request);
}

/* Ends the response. If a stream is shorter than its Content-Length, the connection is reset, so
 * that the browser does not keep a truncated download. */
static void handled(void *arg)
{
    struct exchange *exchange = arg;
    const struct web_request *request = &exchange->request;
    if (exchange->begun) {
        http_reply_end(exchange->req, request->head->method == HTTP_HEAD || request->length < 0 ||
                                          exchange->sent == request->length);
    } else if (buf_ok(&request->body) && buf_ok(&request->location) && buf_ok(&request->cookie)) {
        add_headers(exchange);
        http_reply(exchange->req, request->status, buf_text(&request->body), request->body.len);
    } else {
        http_reply_status(exchange->req, ST_NO_MEMORY, NULL);
    }
    exchange->web->handlers--;
    exchange_free(exchange);
}

/* The queue is bounded by the number of connections. */
static void start_handler(struct exchange *exchange)
{
    struct web *web = exchange->web;
    if (web->stopping || !buf_ok(&exchange->request.path) || !buf_ok(&exchange->request.form)) {
        http_reply_status(exchange->req, ST_BUSY, "The console cannot handle requests right now.");
        exchange_free(exchange);
        return;
    }
    web->handlers++;
    pool_continue(web->pool, &exchange->job);
}

static void form_ended(void *arg, enum status st)
{
    struct exchange *exchange = arg;
    if (st) {
        http_reply_status(exchange->req, st, NULL);
        exchange_free(exchange);
    } else {
        start_handler(exchange);
    }
}

static size_t form_arrived(void *arg, const char *data, size_t len)
{
    struct exchange *exchange = arg;
    if (exchange->request.form.len + len > FORM_MAX) {
        http_reply_status(exchange->req, ST_TOO_LARGE, "The form is larger than 8 KiB.");
        exchange_free(exchange);
    } else {
        buf_add(&exchange->request.form, data, len);
    }
    return len;
}

/* --- Accepting requests --- */

static const char *header(const struct http_request *req, const char *name)
{
    const char *value = http_request_header(req, name);
    return value ? value : "";
}

bool web_is_loopback(const char *host)
{
    struct address address;
    struct in_addr ipv4;
    if (strcmp(host, "::1") == 0)
        return true;
    if (address_parse(&address, host, strlen(host), 0))
        return false;
    const char *name = address.host;
    return strcasecmp(name, "localhost") == 0 || strcasecmp(name, "localhost.") == 0 ||
           strcmp(name, "::1") == 0 ||
           (inet_pton(AF_INET, name, &ipv4) == 1 && ntohl(ipv4.s_addr) >> 24 == IN_LOOPBACKNET);
}

/* Returns whether the Origin header, if there is one, names this server. If the server does not use
 * TLS itself, a reverse proxy in front of it may. */
static bool has_own_origin(const struct web *web, const struct http_request *req)
{
    const char *origin = header(req, "Origin"), *host = header(req, "Host");
    if (strncmp(origin, "https://", 8) == 0)
        return (web->options.tls || web->options.any_host) && strcasecmp(origin + 8, host) == 0;
    return !*origin || (!web->options.tls && strncmp(origin, "http://", 7) == 0 &&
                        strcasecmp(origin + 7, host) == 0);
}

/* Returns true if a request must be refused because it may come from another site. Other sites may
 * only link to "/". Another port of the same host counts as another site, because the store serves
 * its users' pages there. A host name other than loopback's could be a DNS rebinding attack. Its
 * port is ignored, because a tunnel may use a different one. */
static bool is_foreign(const struct web *web, const struct http_request *req)
{
    const struct http_head *head = http_request_head(req);
    const char *site = header(req, "Sec-Fetch-Site");
    if ((!web->options.any_host && !web_is_loopback(header(req, "Host"))) ||
        !has_own_origin(web, req))
        return true;
    if (!*site || strcmp(site, "none") == 0 || strcmp(site, "same-origin") == 0)
        return false;
    return strcmp(header(req, "Sec-Fetch-Dest"), "document") != 0 || head->path_len != 1 ||
           head->query_len;
}

static void begin_exchange(struct web *web, struct http_request *req, enum http_method method)
{
    static const struct http_body_sink form = {form_arrived, form_ended};
    const struct http_head *head = http_request_head(req);
    struct exchange *exchange = malloc(sizeof *exchange);
    if (!exchange) {
        http_reply_status(req, ST_NO_MEMORY, NULL);
        return;
    }
    *exchange = (struct exchange){
        .request = {.head = head,
                    .method = method,
                    .upload_length = http_request_body_length(req),
                    .secure = web->options.tls || !strncmp(header(req, "Origin"), "https://", 8),
                    .status = 200,
                    .length = -1},
        .web = web,
        .req = req,
        .job = {.run = handle, .done = handled, .arg = exchange, .loop = web->loop}};
    (void)sem_init(&exchange->done, 0, 0);
    LIST_INSERT_HEAD(&web->exchanges, exchange, entry);
    buf_add(&exchange->request.path, head->path, head->path_len);
    buf_add(&exchange->request.form, head->query, head->query_len);
    if (method == HTTP_POST) {
        buf_addc(&exchange->request.form, '&');
        http_request_read_body(req, &form, exchange);
    } else {
        start_handler(exchange);
    }
}

static void arrived(struct http_request *req, void *arg)
{
    struct web *web = arg;
    enum http_method method = http_request_method(req);
    method = method == HTTP_HEAD ? HTTP_GET : method;
    http_reply_header(req, "Cache-Control", "no-store");
    http_reply_header(req, "X-Content-Type-Options", "nosniff");
    http_reply_header(req, "Cross-Origin-Resource-Policy", "same-origin");
    http_reply_header(req, "Content-Security-Policy",
                      "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
                      "connect-src 'self'; form-action 'self'; base-uri 'none'; "
                      "frame-ancestors 'none'");
    if (is_foreign(web, req)) {
        http_reply_status(req, ST_DENIED,
                          "This request came from another site or used another host name. Open the "
                          "address that 'larder console' printed. A reverse proxy needs --login "
                          "--no-tls, and must pass on the Host header.");
    } else if (method != HTTP_GET && method != HTTP_POST && method != HTTP_PUT) {
        http_reply_header(req, "Allow", "GET, HEAD, POST, PUT");
        http_reply_status(req, ST_METHOD, NULL);
    } else {
        begin_exchange(web, req, method);
    }
}

/* --- The server --- */

/* Polls for a signal. After one, it interrupts all streams, but keeps the loop running until the
 * last handler returns, because handlers wait for the loop. */
static void check_signal(void *arg)
{
    struct web *web = arg;
    if (interrupt_seen() && !web->stopping) {
        web->stopping = true;
        http_server_drain(web->server);
        for (struct exchange *at = LIST_FIRST(&web->exchanges); at; at = LIST_NEXT(at, entry))
            if (at->waiting)
                wake_handler(at, -1);
    }
    if (!web->stopping || web->handlers)
        loop_timer_set(web->timer, SIGNAL_MS);
    else
        loop_stop(web->loop);
}

struct web *web_new(const struct web_options *options)
{
    struct web *web = calloc(1, sizeof *web);
    if (!web)
        return NULL;
    web->options = *options;
    web->loop = loop_new();
    const struct http_server_options server = {.loop = web->loop,
                                               .listen = options->listen,
                                               .port = (uint16_t)options->port,
                                               .exclusive = true,
                                               .tls = options->tls ? HTTP_TLS_ON : HTTP_TLS_OFF,
                                               .handler = arrived,
                                               .arg = web,
                                               .name = "larder-console",
                                               .max_connections = CONNECTIONS_MAX,
                                               .body_timeout_ms = FORM_PAUSE_MS,
                                               .write_timeout_ms = STREAM_PAUSE_MS};
    if (web->loop && (web->timer = loop_timer_new(web->loop, check_signal, web)) &&
        (web->pool = pool_new(WEB_THREADS, CONNECTIONS_MAX)) &&
        !http_server_start(&web->server, &server))
        return web;
    web_free(web);
    return NULL;
}

unsigned web_port(const struct web *web)
{
    return http_server_port(web->server);
}

void web_run(struct web *web)
{
    check_signal(web);
    loop_run(web->loop);
}

void web_free(struct web *web)
{
    http_server_free(web->server);
    /* Only the exchanges whose forms were still arriving are left. */
    for (struct exchange *at = LIST_FIRST(&web->exchanges), *next; at; at = next) {
        next = LIST_NEXT(at, entry);
        exchange_free(at);
    }
    pool_free(web->pool);
    loop_timer_free(web->timer);
    loop_free(web->loop);
    free(web);
}
