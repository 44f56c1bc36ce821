/*
 * This file contains all of the console's calls to evhttp.
 *
 * evhttp reads a whole request before the console learns who has sent it, and it limits neither the
 * number of connections nor their total time. This file therefore tracks each connection from the
 * start, and closes those that no handler holds if they exceed a limit.
 *
 * A connection is closed after its response. If a response is shorter than its Content-Length, the
 * browser therefore sees the connection close, and does not wait for the rest.
 */
#include "tools/larder/http/connections.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/bufferevent_ssl.h>
#include <event2/http.h>
#include <event2/listener.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/http/http_tls.h"
#include "common/http/server/http_listen.h"
#include "common/http/server/own_users.h"

enum {
    /* The limit is high because browsers also send the cookies of all other servers on the host. */
    HEADERS_MAX = 64 * 1024,
    /* The limits on the memory of one request, and of all requests together. */
    REQUEST_MEMORY = CONNECTION_BODY_MAX + 4 * HEADERS_MAX,
    TOTAL_MEMORY = 32 * 1024 * 1024,
    /* evhttp allocates memory for each header line, and consumes a line in two steps. */
    STEP_MEMORY = 64,
    /* A request has REQUEST_MS to arrive, and one more millisecond for every BYTES_PER_MS bytes. */
    REQUEST_MS = 10 * 1000,
    BYTES_PER_MS = 8,
    /* The time for writing a response, or for any progress in a streamed one. */
    RESPONSE_S = 120,
    SWEEP_MS = 500
};

struct connection {
    struct connections *all;
    TAILQ_ENTRY(connection) entry;
    struct bufferevent *stream;
    struct evbuffer_cb_entry *meter; /* The registration of measure(). */
    struct evhttp_connection *http;  /* NULL after the connection has closed. */
    struct evhttp_request *req;      /* The request while a handler holds an open connection. */
    bool held;                       /* A handler has the connection, and has not ended it yet. */
    bool begun;                      /* The response headers have been sent. */
    uint64_t deadline_ms;
    size_t memory;                      /* An estimate of the memory that the request takes. */
    void (*done)(void *arg, bool sent); /* The callback for the piece that is being written. */
    void *done_arg;
};

struct connections {
    struct loop *loop;
    struct evhttp *http; /* NULL after connections_close(). */
    bool tls;
    connection_handler *handler;
    void *arg;
    struct evbuffer *piece;
    struct loop_timer *timer;
    struct loop_later adoption, trimming;
    struct connection *newcomer;   /* The connection that adopt() has yet to add to `open`. */
    TAILQ_HEAD(, connection) open; /* The oldest comes first. */
    unsigned count;
    size_t memory;
};

/* --- Limits --- */

/* Closes the connections with the largest requests until the memory is within its limits. */
static void trim(void *arg)
{
    struct connections *all = arg;
    for (;;) {
        struct connection *largest = NULL;
        for (struct connection *at = TAILQ_FIRST(&all->open); at; at = TAILQ_NEXT(at, entry))
            if (!at->held && at->memory > (largest ? largest->memory : 0))
                largest = at;

        if (!largest || (largest->memory <= REQUEST_MEMORY && all->memory <= TOTAL_MEMORY))
            return;
        evhttp_connection_free(largest->http);
    }
}

/* Counts the request's memory, and extends its deadline. It runs whenever input arrives or evhttp
 * consumes some. It must not close a connection itself, so it leaves that to trim(). */
static void measure(struct evbuffer *, const struct evbuffer_cb_info *change, void *arg)
{
    struct connection *connection = arg;
    struct connections *all = connection->all;
    size_t memory = change->n_added + (change->n_deleted ? STEP_MEMORY : 0);

    connection->deadline_ms += change->n_added / BYTES_PER_MS;
    connection->memory += memory;
    all->memory += memory;
    if (connection->memory > REQUEST_MEMORY || all->memory > TOTAL_MEMORY)
        loop_later(all->loop, &all->trimming);
}

static void close_overdue(void *arg)
{
    struct connections *all = arg;
    uint64_t now = loop_now_ms();
    for (struct connection *at = TAILQ_FIRST(&all->open), *next; at; at = next) {
        next = TAILQ_NEXT(at, entry);
        if (!at->held && at->deadline_ms < now)
            evhttp_connection_free(at->http);
    }

    loop_timer_set(all->timer, SWEEP_MS);
}

/* The oldest connection is closed rather than the newest, so that idle ones lock nobody out. */
static void close_oldest(struct connections *all)
{
    struct connection *oldest = TAILQ_FIRST(&all->open);
    while (oldest && oldest->held)
        oldest = TAILQ_NEXT(oldest, entry);
    if (oldest)
        evhttp_connection_free(oldest->http);
}

/* --- The life of a connection --- */

static void end_piece(struct connection *connection, bool sent)
{
    void (*done)(void *arg, bool sent) = connection->done;
    connection->done = NULL;
    if (done)
        done(connection->done_arg, sent);
}

/* Responds without TLS if the handshake has failed because the client sent HTTP. The rest of the
 * request is discarded first, because closing a socket with unread input resets the connection. */
static void explain_missing_tls(struct bufferevent *stream)
{
    static const char response[] = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\n"
                                   "Connection: close\r\n\r\n"
                                   "The console requires TLS. Begin its address with https://.\n";
    for (unsigned long error; (error = bufferevent_get_openssl_error(stream));)
        if (ERR_GET_LIB(error) == ERR_LIB_SSL && ERR_GET_REASON(error) == SSL_R_HTTP_REQUEST) {
            char rest[HEADERS_MAX];
            int socket = bufferevent_getfd(stream);
            (void)recv(socket, rest, sizeof rest, MSG_DONTWAIT);
            (void)send(socket, response, sizeof response - 1, MSG_DONTWAIT | MSG_NOSIGNAL);
        }
}

/* Forgets a connection that evhttp is closing. A held one is freed later, when its handler ends it.
 * If evhttp has detached a held request from the connection, this function must free it. */
static void closed(struct evhttp_connection *, void *arg)
{
    struct connection *connection = arg;
    struct connections *all = connection->all;

    if (all->tls)
        explain_missing_tls(connection->stream);
    if (connection->req && !evhttp_request_get_connection(connection->req))
        evhttp_request_free(connection->req);

    (void)evbuffer_remove_cb_entry(bufferevent_get_input(connection->stream), connection->meter);
    TAILQ_REMOVE(&all->open, connection, entry);
    all->count--;
    all->memory -= connection->memory;
    connection->req = NULL;
    connection->http = NULL;

    if (connection->held)
        end_piece(connection, false);
    else
        free(connection);
}

/* Starts to track the newest connection, before it has read anything. libevent 2.1 does not report
 * a new evhttp_connection, but makes it the argument of the stream's callbacks. That argument is
 * NULL if evhttp has already given up the connection. */
static void adopt(void *arg)
{
    struct connections *all = arg;
    struct connection *connection = all->newcomer;
    void *http = NULL;
    if (!connection)
        return;

    all->newcomer = NULL;
    bufferevent_getcb(connection->stream, NULL, NULL, NULL, &http);
    (void)bufferevent_decref(connection->stream);

    if (!http) {
        free(connection);
        return;
    }

    connection->meter =
        allocated(evbuffer_add_cb(bufferevent_get_input(connection->stream), measure, connection));

    connection->http = http;
    evhttp_connection_set_closecb(http, closed, connection);
    TAILQ_INSERT_TAIL(&all->open, connection, entry);
    if (++all->count > CONNECTIONS_MAX)
        close_oldest(all);
}

static struct bufferevent *tls_stream_new(struct event_base *base)
{
    SSL *ssl = http_tls_server_ssl();
    /* libevent expects SSL_write() to write all of its data or none. */
    (void)SSL_clear_mode(ssl, SSL_MODE_ENABLE_PARTIAL_WRITE);
    return bufferevent_openssl_socket_new(base, -1, ssl, BUFFEREVENT_SSL_ACCEPTING,
                                          BEV_OPT_CLOSE_ON_FREE);
}

/* Creates the stream of a new connection. */
static struct bufferevent *accepted(struct event_base *base, void *arg)
{
    struct connections *all = arg;
    adopt(all);

    struct connection *connection = xmalloc(sizeof *connection);
    *connection = (struct connection){
        .all = all,
        .stream = allocated(all->tls ? tls_stream_new(base)
                                     : bufferevent_socket_new(base, -1, BEV_OPT_CLOSE_ON_FREE)),
        .deadline_ms = loop_now_ms() + REQUEST_MS};

    bufferevent_incref(connection->stream);
    all->newcomer = connection;
    loop_later(all->loop, &all->adoption);
    return connection->stream;
}

static void arrived(struct evhttp_request *req, void *arg)
{
    struct connections *all = arg;
    struct connection *connection = TAILQ_FIRST(&all->open);
    while (connection && connection->http != evhttp_request_get_connection(req))
        connection = TAILQ_NEXT(connection, entry);
    if (!connection) {
        evhttp_send_error(req, HTTP_SERVUNAVAIL, NULL);
        return;
    }

    (void)bufferevent_disable(connection->stream, EV_READ);
    connection->req = req;
    connection->held = true;
    connection_add_header(connection, "Connection", "close");
    all->handler(all->arg, connection);
}

/* --- The request --- */

enum http_method connection_method(const struct connection *connection)
{
    switch (evhttp_request_get_command(connection->req)) {
    case EVHTTP_REQ_HEAD:
        return HTTP_HEAD;
    case EVHTTP_REQ_POST:
        return HTTP_POST;
    case EVHTTP_REQ_PUT:
        return HTTP_PUT;
    default:
        return HTTP_GET;
    }
}

const char *connection_target(const struct connection *connection)
{
    return evhttp_request_get_uri(connection->req);
}

const char *connection_header(const struct connection *connection, const char *name)
{
    const char *value = evhttp_find_header(evhttp_request_get_input_headers(connection->req), name);
    return value ? value : "";
}

bool connection_add_peer(const struct connection *connection, struct buf *to)
{
    struct sockaddr_storage peer = {};
    socklen_t len = sizeof peer;
    char host[NI_MAXHOST], port[NI_MAXSERV];
    if (getpeername(bufferevent_getfd(connection->stream), (struct sockaddr *)&peer, &len) ||
        getnameinfo((struct sockaddr *)&peer, len, host, sizeof host, port, sizeof port,
                    NI_NUMERICHOST | NI_NUMERICSERV))
        return false;

    buf_addf(to, peer.ss_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host, port);
    return true;
}

bool connection_is_from_stranger(const struct connection *connection)
{
    return own_users_is_stranger(bufferevent_getfd(connection->stream));
}

void connection_take_body(struct connection *connection, struct buf *to)
{
    struct evbuffer *body = evhttp_request_get_input_buffer(connection->req);
    size_t len = evbuffer_get_length(body);
    if (len)
        (void)evbuffer_remove(body, buf_extend(to, len), len);
}

/* --- The response --- */

void connection_add_header(struct connection *connection, const char *name, const char *value)
{
    if (connection->req && value)
        (void)evhttp_add_header(evhttp_request_get_output_headers(connection->req), name, value);
}

static void piece_written(struct evhttp_connection *, void *arg)
{
    end_piece(arg, true);
}

bool connection_send(struct connection *connection, int status, const char *data, size_t len,
                     void (*done)(void *arg, bool sent), void *arg)
{
    struct evbuffer *piece = connection->all->piece;
    if (!connection->req || connection_method(connection) == HTTP_HEAD)
        return false;
    if (evbuffer_add(piece, data, len))
        return false;

    if (!connection->begun)
        evhttp_send_reply_start(connection->req, status, NULL);
    connection->begun = true;
    connection->done = done;
    connection->done_arg = arg;
    evhttp_send_reply_chunk_with_cb(connection->req, piece, piece_written, connection);
    return true;
}

void connection_end(struct connection *connection, int status, const char *body, size_t len)
{
    struct evhttp_request *req = connection->req;
    if (!req) {
        free(connection);
        return;
    }

    bool has_body = connection_method(connection) != HTTP_HEAD;
    connection->req = NULL;
    connection->held = false;
    connection->deadline_ms = loop_now_ms() + (uint64_t)RESPONSE_S * 1000;

    if (connection->begun)
        evhttp_send_reply_end(req);
    else if (has_body && evbuffer_add(evhttp_request_get_output_buffer(req), body, len))
        evhttp_send_error(req, HTTP_INTERNAL, NULL);
    else
        evhttp_send_reply(req, status, NULL, NULL);
}

void connection_abort(struct connection *connection)
{
    if (connection->http)
        evhttp_connection_free(connection->http);
    free(connection);
}

/* --- The server --- */

struct connections *connections_new(struct loop *loop, bool tls, connection_handler *handler,
                                    void *arg)
{
    struct connections *all = xmalloc(sizeof *all);
    *all = (struct connections){.loop = loop,
                                .http = allocated(evhttp_new(loop_base(loop))),
                                .tls = tls,
                                .handler = handler,
                                .arg = arg,
                                .piece = allocated(evbuffer_new()),
                                .timer = loop_timer_new(loop, close_overdue, all),
                                .adoption = {.fn = adopt, .arg = all},
                                .trimming = {.fn = trim, .arg = all}};
    TAILQ_INIT(&all->open);

    evhttp_set_allowed_methods(all->http,
                               EVHTTP_REQ_GET | EVHTTP_REQ_HEAD | EVHTTP_REQ_POST | EVHTTP_REQ_PUT);
    evhttp_set_max_headers_size(all->http, HEADERS_MAX);
    evhttp_set_max_body_size(all->http, CONNECTION_BODY_MAX);
    evhttp_set_timeout(all->http, RESPONSE_S);
    evhttp_set_bevcb(all->http, accepted, all);
    evhttp_set_gencb(all->http, arrived, all);

    loop_timer_set(all->timer, SWEEP_MS);
    return all;
}

/* Returns false and sets errno on failure. Accepted sockets inherit TCP_NODELAY. */
static bool listen_at(struct connections *all, const struct addrinfo *info, unsigned *port)
{
    const int on = 1;
    struct sockaddr_in6 bound = {};
    socklen_t len = sizeof bound;
    struct evconnlistener *listener =
        evconnlistener_new_bind(loop_base(all->loop), NULL, NULL,
                                LEV_OPT_CLOSE_ON_FREE | LEV_OPT_CLOSE_ON_EXEC | LEV_OPT_REUSEABLE,
                                SOMAXCONN, info->ai_addr, (int)info->ai_addrlen);
    if (!listener)
        return false;

    int socket = evconnlistener_get_fd(listener);
    if (setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) ||
        getsockname(socket, (struct sockaddr *)&bound, &len) ||
        !evhttp_bind_listener(all->http, listener)) {
        evconnlistener_free(listener);
        return false;
    }

    *port = ntohs(bound.sin6_port); /* An IPv4 address has its port at the same offset. */
    return true;
}

static const char *listen_advice(int error, const char *address)
{
    if (error == EADDRINUSE)
        return "choose another port with --port, because another program listens on this one";
    if (error == EADDRNOTAVAIL && strcmp(address, "127.0.0.1") == 0)
        return "the loopback interface is down; run 'ip link set lo up'";
    return http_listen_advice(error);
}

bool connections_listen(struct connections *all, const char *address, unsigned *port,
                        struct buf *why)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *list;
    char service[8];
    (void)snprintf(service, sizeof service, "%u", *port);
    int code = getaddrinfo(address, service, &hints, &list);
    if (code) {
        buf_addf(why, "%s; set --listen to an IP address or a host name of this machine",
                 gai_strerror(code));
        return false;
    }

    bool listening = false;
    for (const struct addrinfo *info = list; info && !listening; info = info->ai_next)
        listening = listen_at(all, info, port);
    if (!listening)
        buf_addf(why, "%s; %s", strerror(errno), listen_advice(errno, address));
    freeaddrinfo(list);
    return listening;
}

void connections_close(struct connections *all)
{
    adopt(all);
    if (all->http)
        evhttp_free(all->http);
    all->http = NULL;
}

void connections_free(struct connections *all)
{
    if (!all)
        return;

    connections_close(all);
    loop_later_clear(all->loop, &all->adoption);
    loop_later_clear(all->loop, &all->trimming);
    loop_timer_free(all->timer);
    evbuffer_free(all->piece);
    free(all);
}
