/*
 * One connection of the HTTP server, and the request that it is at. Internal to the server, which
 * is made of
 *
 *   http_listen.c    the socket that listens
 *   http_server.c    who is let in, who has taken too long, the end
 *   http_conn.c      bytes come; what a connection does on its turn, from one head to the next
 *   http_request.c   what a handler may ask of a request; its body, on the way to the sink
 *   http_reply.c     answers are written, and leave
 *
 * Handlers, sinks and `drained` are called on a connection's turn, or by its deadline. What they
 * call in return only notes what is wanted and wakes the connection: none is entered from within
 * itself, and a connection never goes away under its feet.
 */
#ifndef LARDER_COMMON_HTTP_CONN_H
#define LARDER_COMMON_HTTP_CONN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/http/http_chunk.h"
#include "common/http/http_server.h"
#include "common/http/http_tls.h"

enum {
    HTTP_ID_MAX = 31,        /* bytes of a request's id; 8 + 1 + 16 are used */
    HTTP_IDLE_BUFFER = 4096, /* of each buffer that stays with an idle connection */
    /* The larger what is read at once, the longer other connections of the loop wait. */
    HTTP_READ_MAX = 64 * 1024
};

/* Where a connection is; http_conn.c has the table of moves. */
enum http_phase {
    HTTP_PHASE_HANDSHAKE, /* of TLS */
    HTTP_PHASE_HEAD,      /* waits for a head: idle, or part of it is there */
    HTTP_PHASE_REQUEST,   /* a request is with its handler; without a socket the client is gone */
    HTTP_PHASE_RESPONDED, /* the answer is complete, and leaves; the rest of the body is dropped */
    HTTP_PHASE_LINGER,    /* we send no more; what still arrives is dropped */
    HTTP_PHASE_CLOSED     /* freed on its turn */
};

/* Where the body of the request is. */
enum http_body {
    HTTP_BODY_DONE,    /* there is none, or it has been read to its end */
    HTTP_BODY_HELD,    /* announced; nobody has asked for it yet */
    HTTP_BODY_READING, /* goes to the sink as it arrives; once answered it is dropped */
    HTTP_BODY_FULL,    /* the sink has no room just now */
    HTTP_BODY_BROKEN   /* where the next request begins will never be known */
};

/* What waits to leave: text, then a block of another's memory or a part of a file. */
struct http_output {
    struct buf text;
    size_t sent;                      /* of the text */
    const char *block;                /* what is left of it; NULL: none */
    int file;                         /* ours; -1: none */
    uint64_t offset;                  /* in the file */
    uint64_t left;                    /* of the block or the file */
    void (*done)(void *arg, int err); /* told once, when block or file is done with; or NULL */
    void *done_arg;
};

/* Part of its connection, and used again for the next. A handler has it from its call to its
 * answer. */
struct http_request {
    struct http_conn *conn;
    struct buf bytes;      /* the head, as it was sent */
    struct http_head head; /* points into them */
    char id[HTTP_ID_MAX + 1];
    uint64_t started_ms;

    enum http_body body;
    uint64_t left;           /* bytes of a body of known length that have not been taken */
    struct http_chunk chunk; /* of a chunked one */
    uint64_t dropped;        /* bytes of it, after the answer */
    const struct http_body_sink *sink;
    void *sink_arg;
    bool awaits_continue; /* the client waits for 100 Continue, which was not sent */
    unsigned pause_ms;    /* for which it may stand still */

    struct buf headers; /* of the answer, as lines */
    bool started;       /* the answer's head has been written */
    bool chunked_reply; /* its pieces are chunks */
    bool closes;        /* no other request comes after this one */
    void (*drained)(void *arg, bool alive);
    void *drained_arg;
};

/* What stands in for the socket of an embedded request; see http_request_embed(). */
struct http_embedding {
    http_embedded_done *done; /* NULL after it was called */
    void *arg;
    size_t response_max; /* 0 for an ordinary connection */
    struct buf response;
};

/* Owned by the server's list, from http_conn_new() to the turn after http_conn_close(). */
struct http_conn {
    struct http_server *server;
    TAILQ_ENTRY(http_conn) entry;
    struct loop_later wakeup;
    bool running; /* need not be woken */

    enum http_phase phase;
    uint64_t since;                         /* loop_coarse_ms() when it last got on */
    int socket;                             /* -1 once the client is gone */
    struct http_tls *tls;                   /* NULL: the socket is read and written as it is */
    struct loop_watch *readable, *writable; /* NULL: the loop does not watch for that */
    bool eof;                               /* the client sends no more; it may still read */
    bool blocked;                           /* the socket takes no more; `writable` tells when */
    bool reserve;                           /* beyond max_connections: for /admin/ only */

    const char *input;  /* what has come and is not taken: in `kept`, but for the turn of a body */
    size_t len;         /* of that */
    size_t scanned;     /* of that, for the end of a head */
    struct buf backlog; /* a body that is taken as it comes needs no memory here */

    struct http_embedding embedding;
    struct http_output out;
    struct http_request request;
    char peer[64]; /* "address:port" */
};

/* All but the stats belongs to the loop's thread: nothing here is locked. */
struct http_server {
    struct http_server_options options;
    struct http_server_stats stats;
    TAILQ_HEAD(, http_conn) conns;
    bool draining;                   /* no connection outlives its answer any more */
    int listener;                    /* -1 once it drains */
    struct loop_watch *accept_watch; /* NULL while there is nothing to accept with */
    bool accept_failing;             /* the log says so already */
    struct loop_timer *sweep;
    unsigned sweep_ms;
    uint64_t last_id;   /* of a request */
    unsigned number;    /* of this server in the process: makes the ids unique among its loops */
    time_t common_time; /* of `usual`: what all answers of that second have */
    char common[160];
    char bytes[HTTP_READ_MAX]; /* what is being read */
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

/* Takes over the socket, and begins to watch it. False without memory: it is the caller's still. */
bool http_conn_new(struct http_server *server, int socket, const char *peer,
                   bool reserve) MUST_CHECK;
/* Frees it at once, whatever it is at: for the end of the server. */
void http_conn_free(struct http_conn *conn);
/* Moves on; asserts that the table allows it. */
void http_conn_enter(struct http_conn *conn, enum http_phase phase);
/* Has the connection look at what is to be done, when whoever calls has returned. */
void http_conn_wake(struct http_conn *conn);
/* Closes the socket; what has not left is dropped. Whoever is on the stack may still look at it. */
void http_conn_close(struct http_conn *conn);
/* The client is gone. A request under way stays until it is answered. */
void http_conn_abort(struct http_conn *conn);
/* Bytes that have come are done with. */
void http_conn_consume(struct http_conn *conn, size_t len);
/* Answers an error to what can never become a request. */
void http_conn_refuse(struct http_conn *conn, enum status st);
/* Handles what has arrived by now, and closes a connection where that is nothing. */
void http_conn_drain(struct http_conn *conn);

/* --- http_request.c --- */

/* Sets up the body that the head announces: nothing of it is read before the handler asks. */
void http_body_begin(struct http_request *req);
/* Hands on, or drops, what has arrived. True where anything has happened. */
bool http_body_step(struct http_request *req);
/* No more of it comes: tells the sink. */
void http_body_end(struct http_request *req, enum status st);
/* The request is being answered: decides whether what is still to come is dropped, or the
 * connection given up. */
void http_body_abandon(struct http_request *req);

/* --- http_reply.c --- */

/* True where nothing waits to leave, and nothing was lost for want of memory. */
bool http_output_empty(const struct http_output *out);
/* Sends what the socket takes. True where anything has happened. */
bool http_output_flush(struct http_conn *conn);
/* Forgets what has not left. */
void http_output_drop(struct http_output *out);

#endif
