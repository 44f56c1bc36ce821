/*
 * The internals of the HTTP server: a connection and its current request. The "head" of a request
 * is its request line and headers. A "sink" is the pair of callbacks with which a handler receives
 * the body; see http_request.h. The server consists of these files:
 *
 *   http_listen.c    opens the listening socket
 *   http_server.c    accepts connections, enforces timeouts and shuts down
 *   http_conn.c      reads input and runs the state machine of a connection
 *   http_request.c   gives handlers access to a request, and passes its body to the sink
 *   http_reply.c     writes and sends responses
 *
 * Handlers, sinks and the `drained` callbacks of streamed responses are called from the
 * connection's state machine, or when a timeout expires. The functions in http_request.h never run
 * the state machine of the request's own connection directly; they schedule a wakeup instead. So no
 * callback is re-entered for the same connection, and a connection is never freed while one of its
 * callbacks runs.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/http/http_chunk.h"
#include "common/http/http_head.h"
#include "common/http/http_tls.h"
#include "common/http/server/http_proxies.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_trace.h"

enum {
    HTTP_ID_MAX = 31, /* The maximum length of a request ID. At most 8 + 1 + 16 bytes are used. */
    /* An idle connection frees its input and output buffers if they are larger than this. */
    HTTP_IDLE_BUFFER = 4096,
    /* The size of the largest read. Larger reads would delay the other connections on the loop. */
    HTTP_READ_MAX = 64 * 1024
};

/* The phase of a connection. http_conn_enter() lists the allowed transitions. */
enum http_phase {
    HTTP_PHASE_HANDSHAKE, /* The TLS handshake is in progress. */
    HTTP_PHASE_HEAD,      /* The connection is idle, or part of a head has arrived. */
    HTTP_PHASE_REQUEST,   /* The handler has the request, even if the client is gone. */
    HTTP_PHASE_RESPONDED, /* The handler has responded, and the response is being sent. */
    HTTP_PHASE_LINGER,    /* Nothing more is sent, and all input is discarded. */
    HTTP_PHASE_CLOSED     /* The connection is freed at its next wakeup. */
};

/* The state of a request body. */
enum http_body {
    HTTP_BODY_DONE,    /* There is no body, or all of it has been read. */
    HTTP_BODY_HELD,    /* The handler has not asked for the body yet. */
    HTTP_BODY_READING, /* The body goes to the sink, or is discarded after the response. */
    HTTP_BODY_FULL,    /* The sink is full. */
    HTTP_BODY_BROKEN   /* The body is incomplete, so no request can follow it. */
};

/* The output that is waiting to be sent. It consists of `text`, optionally followed by either a
 * block of the caller's memory or a part of a file. */
struct http_output {
    struct buf text;
    size_t sent;                      /* The bytes of `text` that have been sent. */
    const char *block;                /* The unsent part of the block, or NULL. */
    int file;                         /* A descriptor that the output owns, or -1. */
    uint64_t offset;                  /* The position of the next byte in the file. */
    uint64_t left;                    /* The unsent bytes of the block or file. */
    void (*done)(void *arg, int err); /* Called when the block or file is released. May be NULL. */
    void *done_arg;
};

/* A request is part of its connection, and the struct is reused for the next request. The handler
 * may use it until it has responded; see http_request.h. */
struct http_request {
    struct http_conn *conn;
    struct buf bytes;      /* A copy of the head, which the parser modifies. */
    struct http_head head; /* Points into `bytes`. */
    char id[HTTP_ID_MAX + 1];
    uint64_t started_ms;
    char client[HTTP_CLIENT_SIZE]; /* The client that a trusted proxy has named, or "". */
    bool hides_client;             /* A trusted proxy has sent a malformed address. */
    bool is_valid;                 /* The head has been parsed without an error. */
    struct http_trace trace;
    size_t reserved; /* The bytes of shared memory that it has; see http_memory.h. */

    enum http_body body;
    uint64_t left;           /* The unread bytes of a body of known length. */
    struct http_chunk chunk; /* The decoder for a chunked body. */
    uint64_t dropped;        /* The bytes of the body that were discarded after the response. */
    const struct http_body_sink *sink;
    void *sink_arg;
    char *(*space)(void *arg, size_t *len); /* See http_request_offer_space(). It may be NULL. */
    bool awaits_continue;                   /* The client is waiting for 100 Continue. */
    unsigned pause_ms;                      /* See http_request_allow_pause(). */

    struct buf headers; /* The response headers, as lines. */
    bool started;       /* The head of the response has been written. */
    bool chunked_reply; /* The response uses chunked encoding. */
    bool closes;        /* The connection closes after this request. */
    void (*drained)(void *arg, bool alive);
    void *drained_arg;
};

/* The replacement for the socket in an embedded request; see http_request_embed_eager(). */
struct http_embedding {
    http_embedded_done *done; /* NULL once it has been called. */
    void *arg;
    size_t response_max; /* 0 for an ordinary connection. */
    struct buf response;
};

/* A connection belongs to the server's list from its creation until the wakeup after
 * http_conn_close(). */
struct http_conn {
    struct http_server *server;
    TAILQ_ENTRY(http_conn) entry;
    struct loop_later wakeup;
    bool running; /* The state machine is running, so no wakeup is needed. */

    enum http_phase phase;
    uint64_t since;                         /* The loop_coarse_ms() of the last progress. */
    int socket;                             /* -1 once closed, and for an embedded request. */
    struct http_tls *tls;                   /* NULL without TLS. */
    struct loop_watch *readable, *writable; /* NULL if the event is not being watched. */
    bool eof;              /* The client has finished sending, but may still read. */
    bool blocked;          /* Sending must wait until `writable` fires. */
    bool reserve;          /* Accepted beyond max_connections; see is_over_limit(). */
    bool is_from_stranger; /* See own_users.h. */

    /* The unconsumed input. It points into `backlog`, with two exceptions. While a body is being
     * passed directly to the sink, it points into the server's read buffer or the sink's own
     * memory. In an embedded request, it points into the caller's bytes. */
    const char *input;
    size_t len;         /* The length of `input`. */
    size_t scanned;     /* How much of `input` has been searched for the end of the head. */
    struct buf backlog; /* The input that could not be consumed at once. */

    struct http_embedding embedding;
    struct http_output out;
    struct http_request request;
    char peer[64]; /* "address:port" */
};

struct http_listener {
    struct http_server *server;
    int socket;               /* -1 if there is none, or once the server is draining. */
    struct loop_watch *watch; /* NULL while accepting is suspended. */
};

enum { HTTP_LISTENER_LOCAL, HTTP_LISTENER_TCP, HTTP_LISTENERS };

/* Only the loop's thread uses a server, so nothing is locked. Other threads may read `stats`. */
struct http_server {
    struct http_server_options options;
    struct http_server_stats stats;
    TAILQ_HEAD(, http_conn) conns;
    bool draining; /* Every connection closes after its current response. */
    struct http_listener listeners[HTTP_LISTENERS];
    bool accept_failing; /* A failure to accept has been logged and still persists. */
    struct loop_timer *sweep;
    unsigned sweep_ms;
    uint64_t last_id; /* The counter for request IDs. */
    unsigned number;  /* Distinguishes the request IDs of the servers in one process. */
    /* When `common` was last formatted. */
    time_t common_time;
    char common[160];                            /* The headers that every response has. */
    char bytes[HTTP_READ_MAX + HTTP_TLS_RECORD]; /* The read buffer that all connections share. */
};

static inline bool http_conn_is_embedded(const struct http_conn *conn)
{
    return conn->embedding.response_max != 0;
}

/* Returns true while a response can still reach the client. */
static inline bool http_conn_is_open(const struct http_conn *conn)
{
    return conn->socket >= 0 || conn->embedding.done;
}

/* --- http_conn.c --- */

/* Returns whether the server uses TLS, and the peer is not on a Unix socket (http_local.h). */
bool http_peer_needs_tls(const char *peer);
/* Creates a connection that takes ownership of the socket. */
void http_conn_new(struct http_server *server, int socket, const char *peer, bool reserve);
/* Frees the connection immediately, in any phase. */
void http_conn_free(struct http_conn *conn);
/* Changes the phase, and asserts that the transition is allowed. */
void http_conn_enter(struct http_conn *conn, enum http_phase phase);
/* Schedules the state machine to run after the current callback has returned. */
void http_conn_wake(struct http_conn *conn);
/* Closes the socket and discards unsent output. The struct stays valid until the next wakeup. */
void http_conn_close(struct http_conn *conn);
/* Closes the socket, for example because the client is gone. If the handler has a request, that
 * request stays valid until the handler responds. */
void http_conn_abort(struct http_conn *conn);
/* Drops the first `len` bytes of the input. */
void http_conn_consume(struct http_conn *conn, size_t len);
/* Sends an error response to input that cannot become a valid request. */
void http_conn_refuse(struct http_conn *conn, enum status st);
/* Closes an idle connection, unless it turns out that a request has begun to arrive on it. */
void http_conn_drain(struct http_conn *conn);

/* --- http_request.c --- */

/* Initializes the state of the body from the head. Nothing is read until the handler asks for
 * it. */
void http_body_begin(struct http_request *req);
/* Passes the input to the sink, or discards it after the response. Returns whether it made
 * progress. */
bool http_body_step(struct http_request *req);
/* Ends the body with the given status. The sink is notified unless the response is complete. */
void http_body_end(struct http_request *req, enum status st);
/* Stops passing the body to the sink. Decides whether to discard the rest of the body or to close
 * the connection after the response. */
void http_body_abandon(struct http_request *req);

/* --- http_reply.c --- */

/* Returns true if nothing is waiting to be sent. */
bool http_output_empty(const struct http_output *out);
/* Sends as much as the socket accepts. Returns false if the output is empty or already blocked. */
bool http_output_flush(struct http_conn *conn);
/* Discards the unsent output. */
void http_output_drop(struct http_output *out);
