/*
 * The state machine of a server connection. It reads from the socket and takes each request through
 * these steps, one for each phase in enum http_phase:
 *
 *   handshake  performs the TLS handshake, if the server uses TLS
 *   next_head  parses the head (request line and headers), then calls the handler or refuses
 *   serve      passes the body to the handler's sink, and sends a streamed response
 *   finish     sends the rest of the response, and discards the unread part of the body
 *   linger     discards input until the client closes the connection
 *
 * After finish(), a persistent connection returns to next_head(). Any other connection is closed,
 * but it lingers first if the client may still be sending. Closing a socket with unread input
 * causes a TCP reset, which can make the client lose the response.
 *
 * Each step does what is possible without blocking, and returns whether it made progress. run()
 * calls the steps in a loop, so the stack does not grow with the number of pipelined requests. If
 * the client disconnects, its request stays valid until the handler responds. The handler is
 * notified through its sink or its `drained` callback.
 */
#include "common/http/server/http_conn.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/log.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/key.h"
#include "common/http/http_local.h"
#include "common/http/server/http_memory.h"
#include "common/http/server/own_users.h"
#include "common/protocol/headers.h"

enum {
    /* The limit keeps one client's pipelined requests from delaying other connections. */
    STEPS_PER_RUN = 64,
    /* The most bytes of a head that are read at once. One byte is left for the NUL that a struct
     * buf appends, so that the buffer stays within HTTP_IDLE_BUFFER. */
    HEAD_READ_MAX = HTTP_IDLE_BUFFER - 1,
    /* One read from a body is limited to this budget divided by the number of connections; see
     * read_limit(). A connection must keep the bytes that it has read but its sink has not
     * accepted, so smaller reads save memory when there are many connections. */
    TOTAL_READ_MAX = 16 * 1024 * 1024,
    /* A read into a sink's own memory leaves nothing to keep, so it may be larger. */
    SINK_READ_MAX = 256 * 1024
};

bool http_peer_needs_tls(const char *peer)
{
    return url_scheme_is_tls() && strcmp(peer, HTTP_LOCAL_PEER) != 0;
}

/* --- Changing phase and closing --- */

#define BIT(phase) (1U << HTTP_PHASE_##phase)

void http_conn_enter(struct http_conn *conn, enum http_phase phase)
{
    static const unsigned allowed[] = {
        [HTTP_PHASE_HANDSHAKE] = BIT(HEAD) | BIT(CLOSED),
        [HTTP_PHASE_HEAD] = BIT(REQUEST) | BIT(CLOSED),
        [HTTP_PHASE_REQUEST] = BIT(RESPONDED) | BIT(CLOSED),
        [HTTP_PHASE_RESPONDED] = BIT(HEAD) | BIT(LINGER) | BIT(CLOSED),
        [HTTP_PHASE_LINGER] = BIT(CLOSED),
        [HTTP_PHASE_CLOSED] = 0,
    };
    assert(allowed[conn->phase] >> phase & 1);
    conn->phase = phase;
    conn->since = loop_coarse_ms();
}

/* A connection that is inside run() needs no wakeup, because run() continues until nothing is left
 * to do. */
void http_conn_wake(struct http_conn *conn)
{
    if (!conn->running)
        loop_later(conn->server->options.loop, &conn->wakeup);
}

static void end_tls(struct http_conn *conn, bool complete)
{
    http_tls_free(conn->tls, complete);
    conn->tls = NULL;
}

/* Passes the response of an embedded request to its callback, or reports that there is none. */
static void end_embedding(struct http_conn *conn, bool complete)
{
    struct http_embedding *embedding = &conn->embedding;
    http_embedded_done *done = embedding->done;
    if (!done)
        return;

    embedding->done = NULL;
    conn->len = 0; /* Forget the input, because `done` may free it. */
    done(embedding->arg, embedding->response.data, complete ? embedding->response.len : 0);
}

/*
 * Closes the socket and releases everything that depends on it. This does not wait for the handler,
 * which may take a long time to respond.
 *
 * If a response is incomplete, the connection ends with a TCP reset (SO_LINGER with a time of 0).
 * An HTTP/1.0 client would mistake a normal close for the end of the object.
 */
static void close_socket(struct http_conn *conn)
{
    const struct linger reset = {.l_onoff = 1, .l_linger = 0};
    bool truncated = (conn->phase == HTTP_PHASE_REQUEST && conn->request.started) ||
                     !http_output_empty(&conn->out);
    if (conn->socket >= 0 && truncated)
        (void)setsockopt(conn->socket, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);

    end_tls(conn, !truncated);
    loop_watch_free(conn->readable);
    loop_watch_free(conn->writable);
    conn->readable = conn->writable = NULL;
    conn->blocked = false;

    /* The watches must be freed first, because another connection may reuse the descriptor as soon
     * as it is closed. */
    if (conn->socket >= 0)
        (void)close(conn->socket);
    conn->socket = -1;

    http_output_drop(&conn->out);
    end_embedding(conn, false);
}

void http_conn_close(struct http_conn *conn)
{
    close_socket(conn);
    http_conn_enter(conn, HTTP_PHASE_CLOSED);
    /* The connection no longer counts against the limit, although it is freed only later. */
    if (!http_conn_is_embedded(conn))
        conn->server->stats.connections--;
    loop_later(conn->server->options.loop, &conn->wakeup);
}

void http_conn_abort(struct http_conn *conn)
{
    if (conn->phase != HTTP_PHASE_REQUEST) {
        http_conn_close(conn);
        return;
    }

    close_socket(conn);
    conn->len = 0;
    buf_free(&conn->backlog);
    http_conn_wake(conn);
}

void http_conn_free(struct http_conn *conn)
{
    loop_later_clear(conn->server->options.loop, &conn->wakeup);
    conn->embedding.done = NULL;
    close_socket(conn);
    TAILQ_REMOVE(&conn->server->conns, conn, entry);
    http_memory_release(&conn->request);
    buf_free(&conn->embedding.response);
    buf_free(&conn->backlog);
    buf_free(&conn->request.bytes);
    buf_free(&conn->request.headers);
    free(conn);
}

/* --- Reading input --- */

void http_conn_consume(struct http_conn *conn, size_t len)
{
    conn->input += len;
    conn->len -= len;
}

/* Moves the unconsumed input to the front of the connection's own buffer, and appends `bytes`. */
static void save_input(struct http_conn *conn, const char *bytes, size_t len)
{
    if (conn->len)
        memmove(conn->backlog.data, conn->input, conn->len);
    buf_truncate(&conn->backlog, conn->len);
    buf_add(&conn->backlog, bytes, len);
    conn->input = conn->backlog.data;
    conn->len = conn->backlog.len;
}

/*
 * Returns whether the socket should be watched for input. During a request, that is only while the
 * sink takes the body. After the response, the rest of the body is read to be discarded.
 */
static bool wants_input(const struct http_conn *conn)
{
    if (conn->phase == HTTP_PHASE_REQUEST)
        return !conn->eof && conn->request.body == HTTP_BODY_READING;
    if (conn->phase == HTTP_PHASE_RESPONDED)
        return !conn->eof && conn->request.body != HTTP_BODY_DONE;
    if (conn->phase == HTTP_PHASE_HANDSHAKE)
        return !conn->blocked;
    return !conn->eof && conn->phase != HTTP_PHASE_CLOSED;
}

/* Returns how many bytes may be read now, or 0 if the existing input must be handled first. */
static size_t read_limit(const struct http_conn *conn)
{
    if (conn->phase == HTTP_PHASE_HEAD) {
        size_t limit = conn->len < HTTP_HEAD_MAX ? HTTP_HEAD_MAX - conn->len : 0;
        return limit < HEAD_READ_MAX ? limit : HEAD_READ_MAX;
    }
    if (conn->len)
        return 0;

    uint64_t share = TOTAL_READ_MAX / (conn->server->stats.connections + 1);
    enum { READ_MIN = HTTP_READ_MAX / 4 };
    if (share < READ_MIN)
        return READ_MIN;
    return share > HTTP_READ_MAX ? HTTP_READ_MAX : (size_t)share;
}

/* Returns the sink's own memory for the next read and sets `*limit`, or returns NULL if the read
 * has to go through the server's buffer. */
static char *sink_space(const struct http_conn *conn, size_t *limit)
{
    const struct http_request *req = &conn->request;
    if (conn->phase != HTTP_PHASE_REQUEST || !req->space || req->head.chunked || !req->left)
        return NULL;

    size_t len = 0;
    char *space = req->space(req->sink_arg, &len);
    if (len > SINK_READ_MAX)
        len = SINK_READ_MAX;
    if (len > req->left)
        len = (size_t)req->left;

    /* A TLS read needs space for complete records, so a small space is not used. */
    if (!space || (conn->tls && len < HTTP_READ_MAX))
        return NULL;
    *limit = len;
    return space;
}

/* Reads once, and returns the number of bytes. They are in the server's buffer, unless `*bytes` is
 * changed. A TLS read returns whole records, so it may exceed a nonzero read_limit(). */
static size_t receive(struct http_conn *conn, char **bytes)
{
    size_t limit = read_limit(conn);
    char *space = limit ? sink_space(conn, &limit) : NULL;
    if (space)
        *bytes = space;
    else if (limit && conn->tls)
        limit = limit < HTTP_TLS_RECORD ? HTTP_TLS_RECEIVE_MIN : limit + HTTP_TLS_RECORD;
    if (!limit)
        return 0;

    ssize_t got = conn->tls ? http_tls_receive(conn->tls, *bytes, limit)
                            : recv(conn->socket, *bytes, limit, 0);
    if (got == 0 || (got > 0 && conn->tls && http_tls_has_ended(conn->tls)))
        conn->eof = true;
    else if (got < 0 && errno != EAGAIN && errno != EINTR)
        http_conn_abort(conn);
    if (got <= 0)
        return 0;

    conn->server->stats.bytes_in += (uint64_t)got;
    /* Input restarts the timeout in only two cases: it begins a head, or it is part of a body that
     * the handler is reading. */
    if (conn->phase == HTTP_PHASE_REQUEST || (conn->phase == HTTP_PHASE_HEAD && !conn->len))
        conn->since = loop_coarse_ms();
    return (size_t)got;
}

/* --- Watching the socket --- */

static void run(struct http_conn *conn);

/* Reads from the socket. A head is saved, and is handled after the event loop has read from all
 * other ready sockets. A body goes straight from the server's buffer to the sink, and only the
 * bytes that the sink leaves are saved. */
static void on_readable(void *arg, bool, bool)
{
    struct http_conn *conn = arg;
    if (!wants_input(conn)) {
        /* The watch is removed here, and not as soon as the connection stops wanting input. Most
         * responses are sent before more input arrives, so the watch can usually stay in place,
         * which saves system calls. */
        loop_watch_free(conn->readable);
        conn->readable = NULL;
        return;
    }

    bool head = conn->phase == HTTP_PHASE_HEAD;
    char *bytes = conn->server->bytes;
    size_t got = 0;
    if (conn->phase != HTTP_PHASE_HANDSHAKE)
        got = receive(conn, &bytes);
    if (head) {
        if (got)
            save_input(conn, bytes, got);
        http_conn_wake(conn);
        return;
    }

    if (got) {
        conn->input = bytes;
        conn->len = got;
    }

    /*
     * `conn->input` may point into a shared buffer now, so whatever is left afterwards must be
     * copied.
     */
    run(conn);
    size_t left = conn->len;
    if (got && left) {
        conn->len = 0;
        save_input(conn, conn->input, left);
    }
}

static void on_writable(void *arg, bool, bool)
{
    struct http_conn *conn = arg;
    conn->blocked = false;
    run(conn);
}

/* Creates and removes watches to match the state of the connection. Returns false if a watch cannot
 * be created. */
static bool update_watches(struct http_conn *conn)
{
    struct loop *loop = conn->server->options.loop;
    if (wants_input(conn) && !conn->readable)
        conn->readable = loop_watch_new(loop, conn->socket, true, false, on_readable, conn);
    if (conn->blocked && !conn->writable)
        conn->writable = loop_watch_new(loop, conn->socket, false, true, on_writable, conn);

    if (!conn->blocked && conn->writable) {
        loop_watch_free(conn->writable);
        conn->writable = NULL;
    }
    return (conn->readable || !wants_input(conn)) && (conn->writable || !conn->blocked);
}

/* --- Starting a request --- */

/* Writes the request ID "SERVER-COUNT", with both numbers in hex. This runs for every request, so
 * it avoids snprintf(). */
static void write_id(char id[HTTP_ID_MAX + 1], unsigned server, uint64_t count)
{
    static const char digits[] = "0123456789abcdef";
    char text[HTTP_ID_MAX + 1];
    char *at = text + sizeof text;
    *--at = 0;
    do
        *--at = digits[count & 15];
    while (count >>= 4);
    *--at = '-';
    do
        *--at = digits[server & 15];
    while (server >>= 4);
    memcpy(id, at, (size_t)(text + sizeof text - at));
}

/* Returns whether the request must be refused because there are too many connections. A connection
 * that was accepted beyond the limit serves only /admin/, unless the number of connections has
 * since fallen back to the limit. */
static bool is_over_limit(const struct http_conn *conn)
{
    return conn->reserve &&
           conn->server->stats.connections > conn->server->options.max_connections &&
           !key_is_admin(conn->request.head.path, conn->request.head.path_len);
}

/* Starts a request whose head is the next `len` bytes of input. The head is copied, because the
 * input buffer is reused. If there will never be a valid head, `len` is 0 and `refusal` is the
 * error to send. */
static void begin_request(struct http_conn *conn, size_t len, enum status refusal)
{
    struct http_server *server = conn->server;
    struct http_request *req = &conn->request;

    buf_clear(&req->bytes);
    buf_add(&req->bytes, conn->input, len);
    http_conn_consume(conn, len);
    conn->scanned = 0;
    enum status st = http_head_parse(&req->head, req->bytes.data, len);
    req->is_valid = !st;

    /* Clear the trace. Of its texts, only the first bytes need clearing. */
    memset(&req->trace, 0, offsetof(struct http_trace, user) + 1);
    req->trace.detail[0] = req->trace.reason[0] = 0;
    req->trace.denial.action = NULL;
    req->client[0] = 0;
    req->hides_client = !st && !http_proxies_find_client(conn->peer, &req->head, req->client);
    write_id(req->id, server->number, ++server->last_id);
    buf_clear(&req->headers);
    req->started = req->chunked_reply = false;
    req->drained = NULL;

    http_conn_enter(conn, HTTP_PHASE_REQUEST);
    req->started_ms = conn->since;
    http_body_begin(req);
    req->closes = st || !req->head.keep_alive || conn->reserve;

    if (st) {
        st = refusal ? refusal : st;
        log_event(LOG_DEBUG, "http", "request=%s peer=%s refused=\"%s\"", req->id, conn->peer,
                  status_text(st));
        req->body = HTTP_BODY_BROKEN;

        /* A plain request to a TLS port is told to use https://. */
        bool plain = !conn->tls && http_peer_needs_tls(conn->peer) && !http_conn_is_embedded(conn);
        if (plain)
            http_reply_header(req, HEADER_TLS, "required");
        const char *why = st == ST_BAD_REQUEST ? http_malformed_why(&req->head) : NULL;
        http_reply_status(req, st, plain ? "this port speaks TLS only; use https://" : why);
        return;
    }

    server->stats.requests++;
    if (is_over_limit(conn)) {
        server->stats.refused++;
        http_reply_status(req, ST_BUSY, "too many connections; try again later");
        return;
    }
    server->options.handler(req, server->options.arg);
}

void http_conn_refuse(struct http_conn *conn, enum status st)
{
    begin_request(conn, 0, st);
}

/* --- Steps --- */

/* Each step returns true if it has made progress, which includes closing the connection. */

static bool handshake(struct http_conn *conn)
{
    enum http_handshake state = http_tls_handshake(conn->tls);
    conn->blocked = state == HTTP_HANDSHAKE_WRITES;
    if (conn->blocked || state == HTTP_HANDSHAKE_READS)
        return false;

    if (state == HTTP_HANDSHAKE_DONE) {
        log_event(LOG_DEBUG, "tls", "peer=%s kernel=%d", conn->peer, http_tls_in_kernel(conn->tls));
        http_conn_enter(conn, HTTP_PHASE_HEAD);
    } else if (state == HTTP_HANDSHAKE_PLAIN) {
        end_tls(conn, false);
        http_conn_enter(conn, HTTP_PHASE_HEAD);
        http_conn_refuse(conn, ST_BAD_REQUEST);
    } else {
        if (state == HTTP_HANDSHAKE_FAILED)
            log_event(LOG_INFO, "tls", "peer=%s error=\"%s\"", conn->peer, http_tls_why(conn->tls));
        http_conn_close(conn);
    }
    return true;
}

static bool next_head(struct http_conn *conn)
{
    enum status refusal = ST_OK;
    size_t len = 0;
    if (conn->len)
        len = http_head_find(conn->input, conn->len, &conn->scanned, &refusal);

    if (len || refusal)
        begin_request(conn, len, refusal);
    else if (conn->eof)
        http_conn_close(conn); /* An incomplete head gets no response. */
    else
        return false;
    return true;
}

static bool serve(struct http_conn *conn)
{
    struct http_request *req = &conn->request;
    bool alive = http_conn_is_open(conn);
    if (alive && http_output_flush(conn))
        return true;

    bool is_drained = !conn->blocked && http_output_empty(&conn->out);
    if (req->drained && (!alive || is_drained)) {
        void (*drained)(void *arg, bool alive) = req->drained;
        req->drained = NULL;
        drained(req->drained_arg, alive);
        return true;
    }

    /* If the client is gone, a sink that still waits for the body must be told. */
    if (alive)
        return http_body_step(req);
    if (req->body != HTTP_BODY_READING && req->body != HTTP_BODY_FULL)
        return false;
    http_body_end(req, ST_CLOSED);
    return true;
}

static bool finish(struct http_conn *conn)
{
    const struct http_request *req = &conn->request;
    if (http_output_flush(conn))
        return true;
    if (http_body_step(&conn->request))
        return true;

    if (req->body == HTTP_BODY_BROKEN)
        conn->len = 0;
    if (!http_output_empty(&conn->out) || req->body == HTTP_BODY_READING)
        return false;

    http_memory_release(&conn->request);
    if (!req->closes && !conn->server->draining && !http_conn_is_embedded(conn)) {
        http_conn_enter(conn, HTTP_PHASE_HEAD);
        return true;
    }

    end_embedding(conn, true);
    end_tls(conn, true);

    /*
     * Close at once if no more input can arrive. Otherwise linger, so that no reset loses the
     * response.
     */
    bool input_has_ended = conn->eof || (req->body == HTTP_BODY_DONE && !conn->len);
    if (input_has_ended) {
        http_conn_close(conn);
        return true;
    }

    if (shutdown(conn->socket, SHUT_WR) == 0)
        http_conn_enter(conn, HTTP_PHASE_LINGER);
    else
        http_conn_close(conn);
    return true;
}

static bool linger(struct http_conn *conn)
{
    conn->len = 0;
    if (conn->eof)
        http_conn_close(conn);
    return conn->eof;
}

static bool step(struct http_conn *conn)
{
    switch (conn->phase) {
    case HTTP_PHASE_HANDSHAKE:
        return handshake(conn);
    case HTTP_PHASE_HEAD:
        return next_head(conn);
    case HTTP_PHASE_REQUEST:
        return serve(conn);
    case HTTP_PHASE_RESPONDED:
        return finish(conn);
    case HTTP_PHASE_LINGER:
        return linger(conn);
    default:
        return false;
    }
}

static void run(struct http_conn *conn)
{
    int steps = 0;
    conn->running = true;
    while (steps < STEPS_PER_RUN && step(conn))
        steps++;
    conn->running = false;

    if (steps == STEPS_PER_RUN)
        http_conn_wake(conn);
    if (!conn->len && conn->backlog.cap > HTTP_IDLE_BUFFER)
        buf_free(&conn->backlog);

    if (conn->socket >= 0 && !update_watches(conn)) {
        log_event(LOG_ERROR, "http", "peer=%s error=\"cannot watch the connection: %s\"",
                  conn->peer, strerror(errno));
        http_conn_abort(conn);
    }
}

static void on_wakeup(void *arg)
{
    struct http_conn *conn = arg;
    if (conn->phase == HTTP_PHASE_CLOSED)
        http_conn_free(conn);
    else
        run(conn);
}

/* --- New connections --- */

static void add_to_server(struct http_conn *conn, struct http_server *server, int socket)
{
    conn->phase = conn->tls ? HTTP_PHASE_HANDSHAKE : HTTP_PHASE_HEAD;
    conn->server = server;
    conn->wakeup = (struct loop_later){.fn = on_wakeup, .arg = conn};
    conn->since = loop_coarse_ms();
    conn->socket = socket;
    conn->out.file = -1;
    conn->request.conn = conn;
    TAILQ_INSERT_TAIL(&server->conns, conn, entry);
}

void http_conn_new(struct http_server *server, int socket, const char *peer, bool reserve)
{
    struct http_conn *conn = xcalloc(1, sizeof *conn);
    if (http_peer_needs_tls(peer))
        conn->tls = http_tls_accept(socket);

    add_to_server(conn, server, socket);
    conn->reserve = reserve;
    /* http_local_approve() has checked the user of a Unix socket. */
    conn->is_from_stranger = strcmp(peer, HTTP_LOCAL_PEER) != 0 && own_users_is_stranger(socket);
    (void)snprintf(conn->peer, sizeof conn->peer, "%s", peer);
    server->stats.connections++;
    run(conn);
}

/* An embedded request gets a connection without a socket, whose input has already arrived. It
 * inherits `reserve`, so that a batch cannot get around the limit on connections. */
void http_request_embed_eager(const struct http_request *outer, const char *bytes, size_t len,
                              size_t response_max, http_embedded_done *done, void *arg)
{
    struct http_conn *conn = xcalloc(1, sizeof *conn);
    add_to_server(conn, outer->conn->server, -1);
    conn->embedding = (struct http_embedding){done, arg, response_max, {}};
    conn->reserve = outer->conn->reserve;
    conn->is_from_stranger = outer->conn->is_from_stranger;
    memcpy(conn->peer, outer->conn->peer, sizeof conn->peer);
    conn->input = bytes;
    conn->len = len;
    conn->eof = true;
    run(conn);
}

/* The client cannot know that the server is closing the connection, so a request that has already
 * arrived is still served. */
void http_conn_drain(struct http_conn *conn)
{
    if (conn->phase == HTTP_PHASE_HANDSHAKE)
        run(conn);
    if (conn->phase == HTTP_PHASE_HANDSHAKE)
        http_conn_close(conn);
    if (conn->phase != HTTP_PHASE_HEAD)
        return;

    char *bytes = conn->server->bytes;
    size_t got = receive(conn, &bytes);
    if (got)
        save_input(conn, bytes, got);
    run(conn);

    if (conn->phase == HTTP_PHASE_HEAD && !conn->len)
        http_conn_close(conn);
}
