/*
 * This file runs the console's handlers for the requests that connections.c receives. An exchange
 * is one request and its response.
 *
 * Connections are used only on the event loop, while handlers run on a thread pool. A handler posts
 * each piece of its response to the loop, and sleeps until the piece is written or the connection
 * closes. Thus only one piece per request is in memory, and the two threads never use a piece at
 * the same time.
 */
#include "tools/larder/console/web.h"

#include <inttypes.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/base/options/options.h"
#include "common/base/pool.h"
#include "common/format/network/address.h"
#include "common/format/network/query.h"
#include "common/http/server/own_users.h"
#include "common/protocol/headers.h"
#include "tools/larder/console/callback.h"
#include "tools/larder/http/connections.h"
#include "tools/larder/terminal/interrupt.h"

enum { EXCHANGES_MAX = CONNECTIONS_MAX / 2, STOP_POLL_MS = 100 };

struct exchange {
    /* This must be first, because the handler's calls cast it to the exchange. */
    struct web_request request;
    struct web *web;
    struct connection *connection; /* NULL after the response has ended. */
    struct pool_job job;
    bool is_head;
    bool has_headers; /* The handler's headers have been added to the response. */
    /* The piece being sent. The loop sets `sent` and posts `done` to wake the handler. */
    const char *data;
    size_t len;
    bool sent;
    sem_t done;
};

struct web {
    struct web_options options;
    struct loop *loop;
    struct loop_watch *signal_watch;
    struct loop_timer *timer;
    struct pool *pool;
    struct connections *connections;
    unsigned exchanges; /* The number of handlers that are queued or running. */
};

/* --- Responses --- */

static const char *const policies[] = {
    [WEB_PAGE] = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
                 "media-src 'self'; object-src 'self'; frame-src 'self'; connect-src 'self'; "
                 "form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    [WEB_SANDBOX] = "sandbox; default-src 'none'; frame-ancestors 'none'",
    [WEB_PDF] =
        "default-src 'none'; object-src 'self'; form-action 'none'; frame-ancestors 'self'"};

static void refuse(struct connection *connection, int status, const char *text)
{
    connection_add_header(connection, "Content-Type", "text/plain");
    connection_add_header(connection, "Content-Security-Policy", policies[WEB_PAGE]);
    connection_end(connection, status, text, strlen(text));
}

/* `length` is the length of the body, or -1 if it is unknown. */
static void add_headers(struct exchange *exchange, int64_t length)
{
    const struct web_request *request = &exchange->request;
    struct connection *connection = exchange->connection;
    char digits[24];
    if (exchange->has_headers)
        return;

    exchange->has_headers = true;
    (void)snprintf(digits, sizeof digits, "%" PRId64, length);
    connection_add_header(connection, "Content-Length", length < 0 ? NULL : digits);
    connection_add_header(connection, "Content-Type", request->type);
    connection_add_header(connection, "Content-Disposition", request->disposition.data);
    connection_add_header(connection, "Content-Security-Policy", policies[request->policy]);
    connection_add_header(connection, "ETag", request->etag.data);
    connection_add_header(connection, "Accept-Ranges", request->etag.len ? "bytes" : NULL);
    connection_add_header(connection, "Content-Range", request->content_range.data);
    connection_add_header(connection, "Location", request->location.data);
    connection_add_header(connection, "Set-Cookie", request->cookie.data);
    connection_add_header(connection, "Set-Cookie", request->flow_cookie.data);
    connection_add_header(connection, "Set-Cookie", request->prompt_cookie.data);
}

static void end_response(struct exchange *exchange)
{
    const struct web_request *request = &exchange->request;
    if (request->aborted && !exchange->is_head) {
        connection_abort(exchange->connection);
    } else {
        add_headers(exchange, (int64_t)request->body.len);
        connection_end(exchange->connection, request->status, buf_text(&request->body),
                       request->body.len);
    }
    exchange->connection = NULL;
}

/*
 * Runs `step` on the event loop, and blocks the handler until wake_handler() is called. Returns the
 * `sent` of that call.
 */
static bool wait_for_loop(struct exchange *exchange, void (*step)(void *arg))
{
    struct loop_message message = {.fn = step, .arg = exchange};
    loop_post(exchange->web->loop, &message);
    while (sem_wait(&exchange->done))
        continue;
    return exchange->sent;
}

static void wake_handler(void *arg, bool sent)
{
    struct exchange *exchange = arg;
    exchange->sent = sent;
    (void)sem_post(&exchange->done);
}

static void send_piece(void *arg)
{
    struct exchange *exchange = arg;
    add_headers(exchange, exchange->request.length);
    if (!connection_send(exchange->connection, exchange->request.status, exchange->data,
                         exchange->len, wake_handler, exchange))
        wake_handler(exchange, false);
}

bool web_send(struct web_request *request, const char *data, size_t len)
{
    struct exchange *exchange = (struct exchange *)request;
    exchange->data = data;
    exchange->len = len;
    if (!len)
        return true;
    return wait_for_loop(exchange, send_piece);
}

static void end_early(void *arg)
{
    end_response(arg);
    wake_handler(arg, true);
}

void web_respond_early(struct web_request *request)
{
    (void)wait_for_loop((struct exchange *)request, end_early);
    buf_free(&request->body);
}

/* --- Running a handler --- */

static void exchange_free(struct exchange *exchange)
{
    struct web_request *request = &exchange->request;
    exchange->web->exchanges--;

    buf_free(&request->path);
    buf_free(&request->form);
    buf_free(&request->content);
    buf_free(&request->host);
    buf_free(&request->cookies);
    buf_free(&request->content_type);
    buf_free(&request->token);
    buf_free(&request->range);
    buf_free(&request->if_range);
    buf_free(&request->if_match);
    buf_free(&request->peer);
    buf_free(&request->etag);
    buf_free(&request->content_range);
    buf_free(&request->location);
    buf_free(&request->disposition);
    buf_free(&request->cookie);
    buf_free(&request->flow_cookie);
    buf_free(&request->prompt_cookie);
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

static void handled(void *arg)
{
    struct exchange *exchange = arg;
    if (exchange->connection)
        end_response(exchange);
    exchange_free(exchange);
}

/* --- Accepting requests --- */

bool web_is_loopback(const char *host)
{
    struct address address;
    if (address_is_loopback(host))
        return true;
    if (address_parse(&address, host, strlen(host), 0))
        return false;
    return address_is_loopback(address.host) || strcasecmp(address.host, "localhost.") == 0;
}

static size_t without_final_dot(const char *name)
{
    size_t len = strlen(name);
    return len && name[len - 1] == '.' ? len - 1 : len;
}

/* Returns whether the operator allows this Host header, apart from those of loopback. */
static bool is_allowed_host(const struct web *web, const char *host)
{
    const struct option_list *names = web->options.names;
    struct address address;
    if (web->options.any_host)
        return true;
    if (address_parse(&address, host, strlen(host), 0))
        return false;

    size_t len = without_final_dot(address.host);
    for (size_t i = 0; i < names->count; i++)
        if (without_final_dot(names->items[i]) == len &&
            strncasecmp(names->items[i], address.host, len) == 0)
            return true;
    return false;
}

/* Returns whether the Origin header, if there is one, names this server. If the server does not use
 * TLS itself, a reverse proxy in front of it may. */
static bool has_own_origin(const struct web *web, const struct connection *connection)
{
    const char *origin = connection_header(connection, "Origin"),
               *host = connection_header(connection, "Host");
    if (strncmp(origin, "https://", 8) == 0)
        return (web->options.tls || is_allowed_host(web, host)) &&
               strcasecmp(origin + 8, host) == 0;
    return !*origin || (!web->options.tls && strncmp(origin, "http://", 7) == 0 &&
                        strcasecmp(origin + 7, host) == 0);
}

/* Returns true if a request must be refused because it may come from another site. Other sites may
 * only link to "/" and to the callback. Another port of the same host counts as another site,
 * because the store serves its users' pages there. */
static bool is_foreign(const struct web *web, const struct connection *connection)
{
    const char *site = connection_header(connection, "Sec-Fetch-Site");
    const char *target = connection_target(connection);
    bool is_page = strcmp(connection_header(connection, "Sec-Fetch-Dest"), "document") == 0;

    /* Let the issuer send the browser to the callback. This precedes the check of the origin,
     * because after a form of the issuer, the browser may send that form's Origin header. */
    if (connection_method(connection) == HTTP_GET && (is_page || !*site) && strchr(target, '?') &&
        callback_is_path(target, strcspn(target, "?")))
        return false;

    if (!has_own_origin(web, connection))
        return true;
    if (!*site || strcmp(site, "none") == 0 || strcmp(site, "same-origin") == 0)
        return false;
    return !is_page || strcmp(target, "/") != 0;
}

/* Copies the request for the handler's thread. Returns false if the browser has already
 * disconnected. */
static bool copy_request(struct web_request *request, struct connection *connection)
{
    const char *target = connection_target(connection);
    const char *type = connection_header(connection, "Content-Type");
    size_t path_len = strcspn(target, "?");
    enum http_method method = connection_method(connection);

    request->method = method == HTTP_HEAD ? HTTP_GET : method;
    buf_add(&request->path, target, path_len);
    buf_adds(&request->form, target[path_len] ? target + path_len + 1 : "");
    buf_adds(&request->host, connection_header(connection, "Host"));
    buf_adds(&request->cookies, connection_header(connection, "Cookie"));
    buf_add(&request->content_type, type, strcspn(type, "\r\n"));
    buf_adds(&request->token, connection_header(connection, HEADER_TOKEN));
    buf_adds(&request->range, connection_header(connection, "Range"));
    buf_adds(&request->if_range, connection_header(connection, "If-Range"));
    buf_adds(&request->if_match, connection_header(connection, "If-Match"));

    connection_take_body(connection, &request->content);
    if (method == HTTP_POST) {
        buf_addc(&request->form, '&');
        buf_add(&request->form, buf_text(&request->content), request->content.len);
        buf_free(&request->content);
    }

    return connection_add_peer(connection, &request->peer);
}

/* A page may repeat a form's fields, and each of them then takes far more space than in the form.
 */
static bool has_too_many_fields(const struct buf *form)
{
    struct parameter field;
    size_t count = 0;
    for (size_t at = 0; query_next(buf_text(form), form->len, &at, &field);)
        count++;
    return count > WEB_FIELDS_MAX;
}

static void begin_exchange(struct web *web, struct connection *connection)
{
    if (web->exchanges >= EXCHANGES_MAX) {
        refuse(connection, 503, "The console has too many requests. Try again in a moment.\n");
        return;
    }

    const char *origin = connection_header(connection, "Origin");
    struct exchange *exchange = xmalloc(sizeof *exchange);
    *exchange = (struct exchange){
        .request = {.secure = web->options.tls || strncmp(origin, "https://", 8) == 0,
                    .status = 200,
                    .length = -1},
        .web = web,
        .connection = connection,
        .is_head = connection_method(connection) == HTTP_HEAD,
        .job = {.run = handle, .done = handled, .arg = exchange, .loop = web->loop}};
    (void)sem_init(&exchange->done, 0, 0);
    web->exchanges++;

    if (!copy_request(&exchange->request, connection)) {
        refuse(connection, 503, "The console cannot find the browser's address.\n");
        exchange_free(exchange);
        return;
    }

    exchange->request.has_too_many_fields = has_too_many_fields(&exchange->request.form);
    if (exchange->request.has_too_many_fields)
        buf_free(&exchange->request.form);
    pool_continue(web->pool, &exchange->job);
}

static void arrived(void *arg, struct connection *connection)
{
    struct web *web = arg;
    connection_add_header(connection, HEADER_CONSOLE, "true"); /* See client_why(). */
    connection_add_header(connection, "Cache-Control", "no-store");
    connection_add_header(connection, "X-Content-Type-Options", "nosniff");
    connection_add_header(connection, "Cross-Origin-Resource-Policy", "same-origin");

    /* An unknown host name could be a DNS rebinding attack. The port is ignored, because a tunnel
     * or a proxy may use a different one. */
    const char *host = connection_header(connection, "Host");
    if (connection_is_from_stranger(connection))
        refuse(connection, 403,
               "This console has no sign-in, so it accepts only root and the user who has started "
               "it. " OWN_USERS_ADVICE
               ". If you run 'larder console' yourself, give it --login or --all-users.\n");
    else if (!web_is_loopback(host) && !is_allowed_host(web, host))
        refuse(connection, 403,
               "The console does not accept this host name. Open the address that larder printed. "
               "To use a reverse proxy, restart 'larder server' or 'larder console' with --name "
               "HOST, where HOST is the name in the browser's address bar.\n");
    else if (is_foreign(web, connection))
        refuse(connection, 403,
               "This request came from another site. Enter the console's address in the browser. "
               "A reverse proxy must pass on the Host header unchanged, and its host name must be "
               "given with --name.\n");
    else
        begin_exchange(web, connection);
}

/* --- The server --- */

/* Closes all connections, but keeps the loop running until the last handler returns, because
 * handlers wait for the loop. */
static void stop(void *arg)
{
    struct web *web = arg;
    connections_close(web->connections);
    if (web->exchanges)
        loop_timer_set(web->timer, STOP_POLL_MS);
    else
        loop_stop(web->loop);
}

static void signal_arrived(void *arg, bool, bool)
{
    struct web *web = arg;
    loop_watch_free(web->signal_watch);
    web->signal_watch = NULL;
    stop(web);
}

/* Creates everything that the server needs. After a failure, web_free() frees what was created. */
static bool create_parts(struct web *web, int signal_fd, bool tls)
{
    web->loop = loop_new();
    if (!web->loop)
        return false;
    web->signal_watch = loop_watch_new(web->loop, signal_fd, true, false, signal_arrived, web);
    if (!web->signal_watch)
        return false;
    web->timer = loop_timer_new(web->loop, stop, web);
    web->pool = pool_new(WEB_THREADS, EXCHANGES_MAX);
    if (!web->pool)
        return false;

    web->connections = connections_new(web->loop, tls, arrived, web);
    return true;
}

struct web *web_new(const struct web_options *options, struct buf *why)
{
    struct web *web = xcalloc(1, sizeof *web);
    int fd = interrupt_fd();
    bool created = false;
    if (fd >= 0)
        created = create_parts(web, fd, options->tls);

    if (created) {
        web->options = *options;
        if (connections_listen(web->connections, options->listen, &web->options.port, why))
            return web;
    } else {
        buf_adds(why, "there are too many threads or open files");
    }

    web_free(web);
    return NULL;
}

unsigned web_port(const struct web *web)
{
    return web->options.port;
}

void web_run(struct web *web)
{
    loop_run(web->loop);
}

void web_free(struct web *web)
{
    connections_free(web->connections);
    pool_free(web->pool);
    loop_watch_free(web->signal_watch);
    loop_timer_free(web->timer);
    loop_free(web->loop);
    free(web);
}
