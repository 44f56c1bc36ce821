/*
 * An HTTP/1.1 server on one event loop. Several servers, one per loop, can listen on the same port.
 * Handlers use http_request.h. Everything runs on the loop's thread.
 *
 * The process must ignore SIGPIPE, because sendfile() can raise it. If the process has a
 * certificate (http_tls.h), all of its servers require TLS on their TCP ports.
 *
 * larder-design(7), 'HTTP', explains why the server does not use evhttp. It does not use
 * bufferevents either. In libevent 2.1, they read 4 KiB at a time, call FIONREAD before each read,
 * and write only after another epoll_wait(). That makes seven system calls per response instead of
 * three.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "common/base/loop.h"
#include "common/base/status.h"
#include "common/http/server/http_request.h"

struct http_server;

/* Called on the loop's thread for each request with a valid head (request line and headers), before
 * the body is read. The handler must not block, and must ensure that the request gets a
 * response. */
typedef void (*http_handler)(struct http_request *req, void *arg);

struct http_server_options {
    struct loop *loop;
    const char *listen; /* An IPv4 or IPv6 address, or a host name. */
    uint16_t port;      /* 0 means any free port. */
    bool exclusive;     /* Fail if the port is in use. Set it for the first of several servers. */
    http_handler handler;
    /* Called just before each response starts, unless the client is gone. It can add headers that
     * every response needs. It may be NULL. */
    http_handler on_response;
    /* Called when the response to a valid head is complete, even if the client is gone. It may read
     * the request and its trace (http_trace.h), and may be NULL. */
    http_handler on_end;
    void *arg;
    const char *name;         /* The name in the Server header, such as "larder-master". */
    unsigned max_connections; /* Further clients get a 503, or are disconnected. */
    unsigned admin_reserve;   /* The number of additional connections that may use only /admin/. */
    /* The time allowed for a TLS handshake, and for a head after its first byte. 0 means 10 s. */
    unsigned head_timeout_ms;
    unsigned body_timeout_ms; /* The idle timeout while a body is being read. 0 means 10 min. */
    unsigned idle_timeout_ms; /* The idle timeout before a request. 0 means 75 s. */
    /* The idle timeout while a response is being sent. 0 means 10 min. */
    unsigned write_timeout_ms;
    /* At the connection limit, a request that has been stalled for this long may be aborted in
     * favour of a new connection. 0 means 30 s. */
    unsigned evict_ms;
};

/* The counters for /admin/metrics. All except `connections` only increase. */
struct http_server_stats {
    /* `connections` counts the open connections. `refused` counts the connections and requests that
     * were refused because of the connection limit. `requests` counts the valid heads. The byte
     * counts include headers and chunk framing. */
    atomic_uint_least64_t connections, accepted, refused, requests, bytes_in, bytes_out;
    /* Responses by status class, so index 2 counts 2xx. Responses to invalid requests are
     * included. */
    atomic_uint_least64_t responses[6];
};

/* Starts a server and stores it in *started. Returns ST_IO, and logs the reason, if it cannot
 * listen. Returns ST_NO_MEMORY if the kernel refuses to watch the socket. The options struct is
 * copied, but the loop and `name` must outlive the server. Call this function on the loop's thread,
 * or before the loop runs. */
[[nodiscard]] enum status http_server_start(struct http_server **started,
                                            const struct http_server_options *options);
/* Makes the server also accept connections from a socket of http_local_listen(), which it then
 * owns. They count towards the same limits. Call this at most once, before the loop runs. */
void http_server_add_local(struct http_server *server, int socket);
/* Returns the port on which the server listens, even if port 0 was requested. */
uint16_t http_server_port(const struct http_server *server);
/* Returns the live counters, which any thread may read. */
const struct http_server_stats *http_server_stats(const struct http_server *server);
/* Adds the counters of one server to `sum`. */
void http_stats_add(struct http_server_stats *sum, const struct http_server_stats *stats);

/* Begins a graceful shutdown. The server stops listening and closes its idle connections. Every
 * other connection closes after its current response. */
void http_server_drain(struct http_server *server);
/* Returns whether no request is in progress. Use it to wait after http_server_drain(). */
bool http_server_idle(const struct http_server *server);
/* Closes all connections and frees the server. Requests that were still in progress must not be
 * used afterwards. `server` may be NULL. */
void http_server_free(struct http_server *server);
