/*
 * An HTTP/1.1 server on one event loop. larder-design(7), 'HTTP', explains why it does not use
 * evhttp. It does not use bufferevents either: those of libevent 2.1 read 4 KiB at a time, call
 * FIONREAD before each read, and write only after another epoll_wait(), which makes seven system
 * calls per response instead of three.
 *
 * Several servers, one a loop, listen on the same port (SO_REUSEPORT). http_request.h is what a
 * handler sees of it. Everything runs on the loop's thread. SIGPIPE must be ignored: sendfile
 * raises it. In a process that has a certificate (http_tls.h) every server speaks TLS only.
 */
#ifndef LARDER_COMMON_HTTP_SERVER_H
#define LARDER_COMMON_HTTP_SERVER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/loop.h"
#include "common/base/status.h"
#include "common/http/http_request.h"

struct http_server;

/* Called once for each request that is good so far, on the loop's thread, before its body is read.
 * It must not block, and must see to it that the request is answered. */
typedef void (*http_handler)(struct http_request *req, void *arg);

struct http_server_options {
    struct loop *loop;
    const char *listen; /* IPv4 or IPv6 address, or a name that resolves to one */
    uint16_t port;      /* 0: any free one */
    bool exclusive;     /* fail where anybody listens there: for the first of several servers */
    http_handler handler;
    http_handler answering; /* may be NULL: called when an answer is about to begin, for fields of
                               every answer; not where the client is gone */
    void *arg;
    const char *name;          /* for the Server header, e.g. "larder-master" */
    unsigned max_connections;  /* of this server; beyond: 503 and closed */
    unsigned admin_reserve;    /* connections beyond the maximum that may still ask for /admin/ */
    unsigned head_timeout_ms;  /* 0: 10 s, from the first byte of a head to its end; and for a
                                  handshake */
    unsigned body_timeout_ms;  /* 0: 10 min without a byte of a body that is being read */
    unsigned idle_timeout_ms;  /* 0: 75 s before a request */
    unsigned write_timeout_ms; /* 0: 10 min in which the client takes nothing of an answer */
    unsigned yield_ms; /* 0: 30 s. Where connections are short, the one whose client has paused for
                          the longest time, and for that long, makes room for a new one */
};

/* Numbers for /admin/metrics. All but `connections` only grow. */
struct http_server_stats {
    /* connections: open now. refused: connections beyond the limit, and requests on one of the
     * reserve that were not for /admin/. requests: heads that were good. Bytes: of sockets, with
     * heads and chunk lines. */
    atomic_uint_least64_t connections, accepted, refused, requests, bytes_in, bytes_out;
    atomic_uint_least64_t answers[6]; /* by class: [2] is 2xx …; those to refused heads too */
};

/* Starts to listen. ST_IO (logged, with the address and the reason) where it cannot, ST_NO_MEMORY.
 * The options are copied, but for the loop, which must outlive the server. Call it before the loop
 * runs or on its thread. */
enum status http_server_start(struct http_server **started,
                              const struct http_server_options *options) MUST_CHECK;
/* The port that it has got, also where 0 was asked for. */
uint16_t http_server_port(const struct http_server *server);
/* Live; any thread. */
const struct http_server_stats *http_server_stats(const struct http_server *server);
/* Adds the numbers of one server to those of several. */
void http_stats_add(struct http_server_stats *sum, const struct http_server_stats *stats);

/* No new connections; idle ones are closed; every answer from now on closes its connection. */
void http_server_drain(struct http_server *server);
/* True where no request is under way any more (after http_server_drain). */
bool http_server_idle(const struct http_server *server);
/* Closes what is left, and frees. Requests under way must not be touched afterwards. */
void http_server_free(struct http_server *server);

#endif
