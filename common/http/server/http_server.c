/*
 * Starts and stops an HTTP server, accepts connections, and enforces the timeouts and the
 * connection limit. http_conn.c handles what happens on each connection.
 */
#include "common/http/server/http_server.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/beat.h"
#include "common/base/log.h"
#include "common/http/http_local.h"
#include "common/http/server/http_conn.h"
#include "common/http/server/http_listen.h"

enum {
    LINGER_MS = 5000,       /* How long a client may keep sending after our side has closed. */
    DISCARD_MS = 30 * 1000, /* How long to wait for the rest of a body that is being discarded. */
    /* A connection that has been idle for less than this is not evicted, because it is likely to be
     * used again. */
    MIN_IDLE_MS = 1000,
    SWEEP_MIN_MS = 10,
    SWEEP_MAX_MS = 1000,
    ACCEPT_BATCH = 64, /* The most connections that one iteration of the event loop accepts. */
    RETRY_MS = 100     /* The delay before accepting again, after descriptors or memory ran out. */
};

/* --- Timeouts --- */

/* Returns how long the server has been waiting for the client to send more of the body or to read
 * more of the response. Returns 0 if the server is waiting for neither. */
static uint64_t paused_ms(const struct http_conn *conn, uint64_t now)
{
    bool reading = conn->phase == HTTP_PHASE_REQUEST && conn->request.body == HTTP_BODY_READING;
    return conn->blocked || (reading && conn->socket >= 0) ? now - conn->since : 0;
}

/*
 * Ends a request whose client has stalled. If it is the body that has stalled, the sink gets
 * ST_TIMEOUT, so that the handler can still respond.
 */
static void abort_paused(struct http_conn *conn, const char *why)
{
    log_event(LOG_INFO, "http", "request=%s peer=%s error=\"%s\"", conn->request.id,
              http_request_peer(&conn->request), why);
    if (conn->blocked)
        http_conn_abort(conn);
    else
        http_body_end(&conn->request, ST_TIMEOUT);
}

/* Returns whether a connection has waited too long for the next request, for the rest of a body
 * that is being discarded, or for the client to close it. */
static bool has_waited_too_long(const struct http_conn *conn, uint64_t waited_ms)
{
    const struct http_server_options *limits = &conn->server->options;
    if (conn->phase == HTTP_PHASE_HEAD)
        return waited_ms >= limits->idle_timeout_ms;
    if (conn->phase == HTTP_PHASE_RESPONDED)
        return !conn->blocked && (waited_ms >= DISCARD_MS || waited_ms >= limits->body_timeout_ms);
    return conn->phase == HTTP_PHASE_LINGER && waited_ms >= LINGER_MS;
}

/* Ends a request or connection whose timeout has expired. A client that has sent part of a head
 * gets a 408. An idle client gets no response, because it could mistake a 408 for the response to a
 * request that it is about to send. */
static void check_timeouts(struct http_conn *conn)
{
    const struct http_server_options *limits = &conn->server->options;
    /* The clock is read for each connection, because a timeout on an earlier connection runs
     * callbacks, which may have updated this connection's `since`. */
    uint64_t now = loop_coarse_ms();
    uint64_t since = now - conn->since;
    uint64_t pause = paused_ms(conn, now);

    if (conn->phase == HTTP_PHASE_HANDSHAKE) {
        if (since >= limits->head_timeout_ms)
            http_conn_close(conn);
    } else if (pause) {
        if (pause < conn->request.pause_ms)
            return;
        if (conn->blocked && pause >= limits->write_timeout_ms)
            abort_paused(conn, "the client stopped reading the response");
        else if (!conn->blocked && pause >= limits->body_timeout_ms)
            abort_paused(conn, "the client stopped sending the body");
    } else if (conn->phase == HTTP_PHASE_HEAD && conn->len) {
        /* Input that still awaits its wakeup may complete the head. */
        if (since >= limits->head_timeout_ms && !conn->wakeup.set)
            http_conn_refuse(conn, ST_TIMEOUT);
    } else if (has_waited_too_long(conn, since)) {
        http_conn_close(conn);
    }
}

static void accept_some(void *arg, bool, bool);

/* Watches every listening socket that is not watched yet. Returns false if the kernel refuses. */
static bool resume_accepting(struct http_server *server)
{
    bool ok = true;
    for (size_t i = 0; i < HTTP_LISTENERS; i++) {
        struct http_listener *listener = &server->listeners[i];
        if (listener->socket < 0 || listener->watch)
            continue;
        listener->watch = loop_watch_new(server->options.loop, listener->socket, true, false,
                                         accept_some, listener);
        ok = ok && listener->watch;
    }
    return ok;
}

/* Checks the timeouts of all connections. One timer is enough, because the timeouts need not be
 * precise. Also resumes accepting if that was suspended; new clients wait in the kernel's queue
 * meanwhile. */
static void sweep(void *arg)
{
    struct http_server *server = arg;
    struct http_conn *conn;
    for (conn = TAILQ_FIRST(&server->conns); conn; conn = TAILQ_NEXT(conn, entry))
        check_timeouts(conn);

    bool is_accepting = resume_accepting(server);
    loop_timer_set(server->sweep, is_accepting ? beat_delay_ms(server->sweep_ms) : RETRY_MS);
}

/* --- Evicting connections --- */

/* Returns whether the connection is before its first request, between two, or after its last. */
static bool is_idle(const struct http_conn *conn)
{
    return conn->phase == HTTP_PHASE_HANDSHAKE || conn->phase == HTTP_PHASE_LINGER ||
           (conn->phase == HTTP_PHASE_HEAD && !conn->len);
}

/*
 * Tries to close one connection, so that idle or stalled clients cannot lock out new ones. Returns
 * whether a descriptor was freed.
 *
 * The first choice is the connection that has been idle the longest. It stays open if a request has
 * just arrived on it. If none has been idle for more than MIN_IDLE_MS, the request that has been
 * stalled the longest is aborted, provided that it has been stalled for `evict_ms`.
 */
static bool evict_connection(struct http_server *server)
{
    uint64_t now = loop_coarse_ms();
    uint64_t idle = MIN_IDLE_MS;
    uint64_t pause = server->options.evict_ms;
    struct http_conn *conn, *idlest = NULL, *longest = NULL;
    for (conn = TAILQ_FIRST(&server->conns); conn; conn = TAILQ_NEXT(conn, entry)) {
        if (is_idle(conn) && now - conn->since > idle) {
            idle = now - conn->since;
            idlest = conn;
        } else if (paused_ms(conn, now) >= pause) {
            pause = paused_ms(conn, now);
            longest = conn;
        }
    }

    if (idlest && idlest->phase == HTTP_PHASE_LINGER)
        http_conn_close(idlest);
    else if (idlest)
        http_conn_drain(idlest);
    else if (longest)
        abort_paused(longest, "closed a stalled connection to make way for a new one");

    conn = idlest ? idlest : longest;
    return conn && conn->socket < 0;
}

/* --- Accepting --- */

static void write_peer(char *text, size_t size, const struct sockaddr_in6 *address)
{
    char host[INET6_ADDRSTRLEN] = "?";
    bool is_v6 = address->sin6_family == AF_INET6;
    const void *bytes = is_v6 ? (const void *)&address->sin6_addr
                              : &((const struct sockaddr_in *)address)->sin_addr;
    (void)inet_ntop(address->sin6_family, bytes, host, sizeof host);
    (void)snprintf(text, size, is_v6 ? "[%s]:%u" : "%s:%u", host, ntohs(address->sin6_port));
}

/* Serves or refuses a new connection. The first `max_connections` may make any request. The next
 * `admin_reserve` may use only /admin/, so that an operator can inspect an overloaded server. All
 * further connections are refused. */
static void admit(struct http_server *server, int socket, const struct sockaddr_in6 *address)
{
    static const char busy[] = "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\n"
                               "Retry-After: 1\r\nContent-Length: 0\r\n\r\n";
    uint64_t limit = server->options.max_connections;
    char peer[64] = HTTP_LOCAL_PEER;
    if (address->sin6_family != AF_UNIX)
        write_peer(peer, sizeof peer, address);

    if (server->stats.connections >= limit)
        (void)evict_connection(server);
    if (server->stats.connections < limit + server->options.admin_reserve) {
        http_conn_new(server, socket, peer, server->stats.connections >= limit);
        server->stats.accepted++;
        return;
    }

    server->stats.refused++;
    /* The 503 is sent only if that needs no waiting and no TLS handshake. */
    if (!http_peer_needs_tls(peer))
        (void)send(socket, busy, sizeof busy - 1, MSG_NOSIGNAL | MSG_DONTWAIT);
    (void)close(socket);
}

static int next_socket(const struct http_listener *listener, struct sockaddr_in6 *address)
{
    /* This also fits an IPv4 address. Of a Unix socket's address, only the family is needed. */
    socklen_t len = sizeof *address;
    return accept4(listener->socket, (struct sockaddr *)address, &len,
                   SOCK_NONBLOCK | SOCK_CLOEXEC);
}

/* Accepts one connection, and returns whether to try another. Returns false if none is waiting, or
 * if descriptors or memory have run out. Other errors of accept4() concern only a single
 * connection, and are ignored. */
static bool accept_one(struct http_listener *listener)
{
    struct http_server *server = listener->server;
    struct sockaddr_in6 address = {};
    int fd = next_socket(listener, &address);
    int err = errno; /* An eviction overwrites errno, even if it frees no descriptor. */
    bool lacks_descriptors = fd < 0 && (err == EMFILE || err == ENFILE);
    if (lacks_descriptors && evict_connection(server)) {
        fd = next_socket(listener, &address);
        err = errno;
    }

    if (fd >= 0) {
        server->accept_failing = false;
        if (address.sin6_family != AF_UNIX || http_local_approve(fd))
            admit(server, fd, &address);
        else
            (void)close(fd);
        return true;
    }

    if (err != EMFILE && err != ENFILE && err != ENOBUFS && err != ENOMEM)
        return err != EAGAIN;
    if (!server->accept_failing) /* The failure is logged once, not on every retry. */
        log_event(LOG_WARN, "http",
                  "port=%u error=\"cannot accept connections, so they stay queued: %s\"",
                  server->options.port, strerror(err));

    /* Stop watching the socket until sweep() tries again. */
    server->accept_failing = true;
    loop_watch_free(listener->watch);
    listener->watch = NULL;
    loop_timer_set(server->sweep, RETRY_MS);
    return false;
}

static void accept_some(void *arg, bool, bool)
{
    for (int i = 0; i < ACCEPT_BATCH; i++)
        if (!accept_one(arg))
            break;
}

/* --- Starting and stopping --- */

/* Fills in the default timeouts, and chooses how often sweep() checks them. That interval is a
 * quarter of the shortest timeout, but between SWEEP_MIN_MS and SWEEP_MAX_MS. */
static void set_limits(struct http_server *server)
{
    struct http_server_options *options = &server->options;
    const struct {
        unsigned *ms, default_ms;
    } limits[] = {{&options->head_timeout_ms, 10 * 1000},
                  {&options->body_timeout_ms, 10 * 60 * 1000},
                  {&options->idle_timeout_ms, 75 * 1000},
                  {&options->write_timeout_ms, 10 * 60 * 1000},
                  {&options->evict_ms, 30 * 1000}};

    server->sweep_ms = SWEEP_MAX_MS;
    for (size_t i = 0; i < countof(limits); i++) {
        if (!*limits[i].ms)
            *limits[i].ms = limits[i].default_ms;
        if (*limits[i].ms / 4 < server->sweep_ms)
            server->sweep_ms = *limits[i].ms / 4;
    }
    if (server->sweep_ms < SWEEP_MIN_MS)
        server->sweep_ms = SWEEP_MIN_MS;
}

enum status http_server_start(struct http_server **started,
                              const struct http_server_options *options)
{
    static atomic_uint servers;
    struct http_server *server = xcalloc(1, sizeof *server);
    server->options = *options;
    set_limits(server);
    TAILQ_INIT(&server->conns);
    server->number = atomic_fetch_add(&servers, 1) + 1;
    server->sweep = loop_timer_new(options->loop, sweep, server);

    int tcp =
        http_listen(options->listen, options->port, options->exclusive, &server->options.port);
    server->listeners[HTTP_LISTENER_TCP] = (struct http_listener){.server = server, .socket = tcp};
    server->listeners[HTTP_LISTENER_LOCAL] = (struct http_listener){.server = server, .socket = -1};
    if (tcp < 0 || !resume_accepting(server)) {
        http_server_free(server);
        return tcp < 0 ? ST_IO : ST_NO_MEMORY;
    }

    loop_timer_set(server->sweep, server->sweep_ms);
    *started = server;
    return ST_OK;
}

void http_server_add_local(struct http_server *server, int socket)
{
    server->listeners[HTTP_LISTENER_LOCAL].socket = socket;
    (void)resume_accepting(server); /* After a failure, sweep() tries again. */
}

uint16_t http_server_port(const struct http_server *server)
{
    return server->options.port;
}

const struct http_server_stats *http_server_stats(const struct http_server *server)
{
    return &server->stats;
}

void http_stats_add(struct http_server_stats *sum, const struct http_server_stats *stats)
{
    sum->connections += stats->connections;
    sum->accepted += stats->accepted;
    sum->refused += stats->refused;
    sum->requests += stats->requests;
    sum->bytes_in += stats->bytes_in;
    sum->bytes_out += stats->bytes_out;
    for (size_t i = 0; i < countof(sum->responses); i++)
        sum->responses[i] += stats->responses[i];
}

/* The Unix socket is removed while this process still has the TCP port. After that, the file might
 * belong to a successor. */
static void stop_listening(struct http_server *server)
{
    if (server->listeners[HTTP_LISTENER_LOCAL].socket >= 0)
        http_local_unlink(server->listeners[HTTP_LISTENER_LOCAL].socket);
    for (size_t i = 0; i < HTTP_LISTENERS; i++) {
        struct http_listener *listener = &server->listeners[i];
        loop_watch_free(listener->watch);
        if (listener->socket >= 0)
            (void)close(listener->socket);
        *listener = (struct http_listener){.server = server, .socket = -1};
    }
}

void http_server_drain(struct http_server *server)
{
    struct http_conn *conn;
    if (server->draining)
        return;

    /* Closing the listener would reset the queued connections, although their clients are already
     * connected. So they are accepted first. */
    for (size_t i = 0; i < HTTP_LISTENERS; i++) {
        struct http_listener *listener = &server->listeners[i];
        for (int n = 0; n < SOMAXCONN && listener->socket >= 0; n++)
            if (!accept_one(listener))
                break;
    }

    server->draining = true;
    stop_listening(server);
    for (conn = TAILQ_FIRST(&server->conns); conn; conn = TAILQ_NEXT(conn, entry))
        http_conn_drain(conn);
}

bool http_server_idle(const struct http_server *server)
{
    const struct http_conn *conn;
    for (conn = TAILQ_FIRST(&server->conns); conn; conn = TAILQ_NEXT(conn, entry))
        if (conn->phase == HTTP_PHASE_REQUEST || conn->phase == HTTP_PHASE_RESPONDED ||
            conn->wakeup.set) /* A head may have been read, but not handled yet. */
            return false;
    return true;
}

void http_server_free(struct http_server *server)
{
    if (!server)
        return;

    stop_listening(server);
    while (!TAILQ_EMPTY(&server->conns))
        http_conn_free(TAILQ_FIRST(&server->conns));
    loop_timer_free(server->sweep);
    free(server);
}
