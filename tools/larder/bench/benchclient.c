/*
 * Implements the HTTP clients of `larder bench`. An operation has one step, except for a cycle,
 * which has three: write, read and delete. A step is one request and any redirects. An operation
 * passes through these functions:
 *
 * 1. benchclient_start() chooses the key, and step_begin() chooses the server.
 * 2. request_begin() and request_send() send the request.
 * 3. read_response() receives the response, and response_complete() checks it. After a redirect,
 *    redirected() goes back to request_begin().
 * 4. step_ended() starts the next step, or counts the operation and calls finish().
 *
 * Any error ends the operation through fail(). Each function calls the next one as its last action.
 * Everything runs on the worker's thread, and only the first name lookup for each server blocks.
 *
 * The generator must not slow down what it measures. Each connection is therefore registered with
 * epoll once, edge-triggered, so that a small request costs one send, one epoll_wait() and one
 * receive. Buffers are reused, so ordinary requests allocate no memory.
 */
#include "tools/larder/bench/benchclient.h"

#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/nanoseconds.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/key.h"
#include "common/format/placement/shard_map.h"
#include "common/http/client/http_signing.h"
#include "common/http/http_tls.h"
#include "common/protocol/headers.h"
#include "tools/larder/bench/benchreport.h"
#include "tools/larder/bench/response_parser.h"

enum {
    /* The most redirects per step, as in curl. Two shards may redirect to each other until both
     * have seen that a key has moved. */
    HOPS_MAX = 50,
    PAUSE_NS = 100 * 1000 * 1000, /* The pause after some failures; see fail(). */
    PIECES = 8,                   /* The most buffers per send. Each holds up to 1 MiB. */
    SAMPLE = 64,                  /* One operation in this many gets the expensive checks. */
    /* Sampling skips the MD5 of larger objects, because computing it would delay all clients. */
    SAMPLE_MD5_MAX = 4 * 1024 * 1024,
    /* The size limit for a list response. A master ends a page after 8 MiB. */
    LIST_MAX = 16 * 1024 * 1024
};

/* A client's connection to one server. Its index in `conns` is the server's index in `servers`. */
struct conn {
    struct benchclient *client;
    struct http_tls *tls; /* NULL if the connection is closed or does not use TLS. */
    int fd;               /* -1 if the connection is closed. */
    /* Whether a response has arrived on it. The server may have closed such a connection while it
     * was idle. */
    bool used;
};

enum state {
    IDLE,
    BUSY,   /* A request is in progress on `conn`. */
    PAUSING /* The operation failed, and the client pauses before the next one. */
};

struct benchclient {
    struct benchthread *thread;
    struct benchclient *next; /* The next client in the list of idle clients. */
    struct conn conns[BENCHCLIENT_SERVERS];
    enum state state;
    struct conn *conn; /* The connection in use, or NULL unless the state is BUSY. */
    uint64_t number;   /* The number of the operation. */
    int step;          /* The step within a cycle, or 0 for other operations. */
    int hops;          /* The number of redirects followed in this step. */
    /* When the operation was due, and when its current step began. */
    uint64_t intended_ns, step_ns;
    uint64_t until_ns; /* The operation's deadline, or the end of the pause. */
    /* The request consists of `head` (the request line and headers) and, for a PUT, the object. */
    enum bench_op op; /* The operation that this step performs. */
    struct buf key;   /* The key, without percent-encoding. */
    struct benchobject object;
    struct buf head;
    uint64_t sent, total; /* The bytes sent so far, and the size of the request with its body. */
    /* The response, and the results of checking its body. */
    struct response_parser response;
    bool sampled;      /* Whether this response's MD5 or list is checked too. */
    uint64_t wrong_at; /* The offset of the first part of the body that was wrong, or NOT_WRONG. */
    struct buf list;   /* The body of a list response, as received so far. */
};

#define NOT_WRONG UINT64_MAX

static void check_body(void *arg, uint64_t offset, const char *data, size_t len);
static void step_begin(struct benchclient *client);
static void request_begin(struct benchclient *client, int server, const char *path);
static void request_send(struct benchclient *client);
static void response_complete(struct benchclient *client);
static void redirected(struct benchclient *client);
static void step_ended(struct benchclient *client);
static void connection_lost(struct benchclient *client);

uint64_t bench_now(void)
{
    return nanoseconds_now(CLOCK_MONOTONIC);
}

/* --- Ending an operation --- */

static void become_idle(struct benchclient *client)
{
    struct benchthread *thread = client->thread;
    client->state = IDLE;
    client->conn = NULL;
    client->next = thread->idle;
    thread->idle = client;
    thread->idle_count++;
}

static void finish(struct benchclient *client)
{
    client->thread->stats->last_ns = client->thread->now_ns;
    become_idle(client);
}

/* Counts a failed operation. After a failure to connect or a local error, the client pauses, so
 * that it does not retry in a busy loop. */
PRINTF_LIKE(3, 4)
static void fail(struct benchclient *client, enum bench_fault fault, const char *format, ...)
{
    struct benchthread *thread = client->thread;
    char why[BENCHSTATS_EXAMPLE];
    char text[BENCHSTATS_EXAMPLE];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(why, sizeof why, format, args);
    va_end(args);

    (void)snprintf(text, sizeof text, "%.60s at %.60s: %.120s", buf_text(&client->key),
                   thread->servers[client->conn - client->conns].name, why);
    benchstats_fail(thread->stats, fault, client->response.status, text);

    thread->now_ns = bench_now();
    if (fault == BENCH_CONNECT || fault == BENCH_LOCAL) {
        client->state = PAUSING;
        client->conn = NULL;
        client->until_ns = thread->now_ns + PAUSE_NS;
    } else {
        finish(client);
    }
}

/* --- Servers --- */

/* The name is stored unchanged, because it is sent in the Host header and compared with
 * redirects. */
const char *benchserver_resolve(struct benchserver *server, const char *name, size_t len)
{
    struct address address;
    char port[16];
    const char *why =
        len < BENCHPLAN_HOST ? address_parse(&address, name, len, 0) : "its name is too long";
    if (why)
        return why;

    memset(server, 0, sizeof *server);
    memcpy(server->name, name, len);
    memcpy(server->host, address.host, strlen(address.host) + 1);
    unsigned default_port = url_scheme_is_tls() ? 443 : 80;
    (void)snprintf(port, sizeof port, "%u", address.port ? address.port : default_port);

    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    int code = getaddrinfo(server->host, port, &hints, &found);
    if (code)
        return gai_strerror(code);

    memcpy(&server->address, found->ai_addr, found->ai_addrlen);
    server->address_len = found->ai_addrlen;
    freeaddrinfo(found);
    return NULL;
}

/* Performs a TLS handshake on a blocking socket, limited by the socket's timeouts. Returns NULL on
 * success, or the reason for the failure. */
static const char *try_handshake(const struct benchserver *server, int fd)
{
    static char why[HTTP_TLS_WHY_SIZE];
    struct http_tls *tls = http_tls_connect(fd, server->host);
    if (!tls)
        return "TLS could not be set up for this host";

    enum http_handshake state = http_tls_handshake(tls);
    (void)snprintf(why, sizeof why, "%s",
                   state == HTTP_HANDSHAKE_FAILED ? http_tls_why(tls) : strerror(ETIMEDOUT));

    http_tls_free(tls, false);
    return state == HTTP_HANDSHAKE_DONE ? NULL : why;
}

/* SO_SNDTIMEO also limits connect(); see socket(7). */
const char *benchserver_try(const struct benchserver *server, uint64_t timeout_ms)
{
    const struct timeval timeout = {(time_t)(timeout_ms / 1000),
                                    (suseconds_t)(timeout_ms % 1000 * 1000)};
    int fd = socket(server->address.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return strerror(errno);

    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);

    int err = 0;
    const char *why = NULL;
    if (connect(fd, (const struct sockaddr *)&server->address, server->address_len) != 0)
        err = errno;
    else if (url_scheme_is_tls())
        why = try_handshake(server, fd);

    (void)close(fd);
    return err ? strerror(err == EINPROGRESS ? ETIMEDOUT : err) : why;
}

/* Returns the index of the server with this name, and adds the server if it is new. On failure, it
 * sets *why and returns -1. */
static int server_of(struct benchthread *thread, const char *name, size_t len, const char **why)
{
    for (int i = 0; i < thread->server_count; i++) {
        const char *known = thread->servers[i].name;
        if (strncmp(known, name, len) == 0 && known[len] == '\0')
            return i;
    }

    if (thread->server_count == BENCHCLIENT_SERVERS) {
        *why = "there are more than 64 servers";
        return -1;
    }

    *why = benchserver_resolve(&thread->servers[thread->server_count], name, len);
    if (*why)
        return -1;
    return thread->server_count++;
}

/* --- Connections --- */

/* Adds the connection to epoll, or re-arms it. Either way, epoll reports its current readiness as a
 * new event. */
static int conn_watch(struct conn *conn, int how)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET,
                                .data = {.ptr = conn}};
    return epoll_ctl(conn->client->thread->epoll, how, conn->fd, &event);
}

/* Closes the connection. `used` is left unchanged, because connection_lost() reads it
 * afterwards. */
static void conn_close(struct conn *conn)
{
    http_tls_free(conn->tls, false);
    conn->tls = NULL;
    if (conn->fd >= 0)
        (void)close(conn->fd);
    conn->fd = -1;
}

/* Starts connecting; the first send reveals whether that succeeded. Nagle's algorithm is disabled,
 * because its delay would be measured as the server's latency. Returns false and sets errno on
 * failure. */
static bool conn_open(struct conn *conn)
{
    const int on = 1;
    const struct benchserver *server = &conn->client->thread->servers[conn - conn->client->conns];
    conn->used = false;
    conn->fd = socket(server->address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (conn->fd < 0)
        return false;

    (void)setsockopt(conn->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    if (url_scheme_is_tls()) {
        conn->tls = http_tls_connect(conn->fd, server->host);
        if (!conn->tls) {
            errno = EPROTO;
            return false;
        }
    }

    int failed = connect(conn->fd, (const struct sockaddr *)&server->address, server->address_len);
    if (failed && errno != EINPROGRESS)
        return false;
    return conn_watch(conn, EPOLL_CTL_ADD) == 0;
}

/* Fails the operation after a connection error. A lack of local resources is counted separately
 * from an unreachable server. */
static void no_connection(struct benchclient *client, int err)
{
    bool local = err == EMFILE || err == ENFILE || err == ENOMEM || err == EADDRNOTAVAIL;
    conn_close(client->conn);
    fail(client, local ? BENCH_LOCAL : BENCH_CONNECT, "%s", strerror(err));
}

/* Continues the TLS handshake, and returns true once it is complete. An error fails the
 * operation. */
static bool handshake(struct conn *conn)
{
    enum http_handshake state = http_tls_handshake(conn->tls);
    if (state == HTTP_HANDSHAKE_FAILED) {
        fail(conn->client, BENCH_CONNECT, "%s", http_tls_why(conn->tls));
        conn_close(conn);
    }
    return state == HTTP_HANDSHAKE_DONE;
}

/* --- Starting operations and sending requests --- */

bool benchthread_begin(struct benchthread *thread, unsigned clients)
{
    thread->epoll = epoll_create1(EPOLL_CLOEXEC);
    thread->clients = xcalloc(clients, sizeof *thread->clients);
    thread->client_count = clients;

    for (unsigned i = 0; i < thread->client_count; i++) {
        struct benchclient *client = &thread->clients[i];
        client->thread = thread;
        client->response = (struct response_parser){.on_body = check_body, .arg = client};
        for (int k = 0; k < BENCHCLIENT_SERVERS; k++)
            client->conns[k] = (struct conn){.client = client, .fd = -1};
        become_idle(client);
    }

    return thread->epoll >= 0;
}

void benchthread_clear(struct benchthread *thread)
{
    for (unsigned i = 0; i < thread->client_count; i++) {
        struct benchclient *client = &thread->clients[i];
        for (int k = 0; k < BENCHCLIENT_SERVERS; k++)
            conn_close(&client->conns[k]);
        buf_free(&client->key);
        buf_free(&client->head);
        buf_free(&client->list);
        response_parser_free(&client->response);
    }

    free(thread->clients);
    if (thread->epoll >= 0)
        (void)close(thread->epoll);
}

/* The timeout counts from now and not from `intended_ns`, so that an operation that starts late
 * still gets the full time. */
void benchclient_start(struct benchthread *thread, uint64_t number, uint64_t index,
                       uint64_t intended_ns)
{
    const struct benchplan *plan = thread->plan;
    struct benchclient *client = thread->idle;
    thread->idle = client->next;
    thread->idle_count--;

    client->state = BUSY;
    client->number = number;
    client->step = 0;
    client->intended_ns = intended_ns;
    client->until_ns = thread->now_ns + plan->timeout_ms * 1000000ULL;

    buf_clear(&client->key);
    benchplan_key(plan, index, &client->key);
    benchobject_of(plan, buf_text(&client->key), client->key.len, &client->object);

    step_begin(client);
}

/* Returns the server for a step's first request. That is server 0, or with --direct, the first
 * master of the key's shard. If that master's name cannot be resolved, this function returns server
 * 0 and reports no error. Server 0 then redirects to the shard, and redirected() reports the
 * error. */
static int first_server(struct benchclient *client)
{
    const struct shard_map *map = client->thread->plan->shards;
    const char *why;
    if (!map || !map->number)
        return 0;

    struct shard_route way = shard_map_route(map, buf_text(&client->key), client->key.len);
    const struct shard *shard = shard_map_find(map, way.to);
    if (!shard || shard->name == map->self)
        return 0;

    int server = server_of(client->thread, shard->masters, strcspn(shard->masters, ","), &why);
    return server < 0 ? 0 : server;
}

static void step_begin(struct benchclient *client)
{
    static const enum bench_op cycle[] = {BENCH_PUT, BENCH_GET_FOLLOW, BENCH_DELETE};
    unsigned op = client->thread->plan->op;
    client->op = op == BENCH_CYCLE ? cycle[client->step] : (enum bench_op)op;
    client->step_ns = client->thread->now_ns;
    client->hops = 0;
    request_begin(client, first_server(client), NULL);
}

/* Appends the request's path: the key, or the query for a list that starts at the key. */
static void add_path(struct benchclient *client)
{
    const struct benchplan *plan = client->thread->plan;
    buf_add(&client->head, plan->base, (size_t)plan->base_len);
    if (client->op == BENCH_LIST) {
        key_encode(&client->head, plan->prefix, strlen(plan->prefix));
        buf_addf(&client->head, "?list&limit=%u&start=", plan->page);
    }
    key_encode(&client->head, buf_text(&client->key), client->key.len);
}

/*
 * Builds a request and starts sending it. `path` is NULL for a step's first request. After a
 * redirect, it points into the previous response, so it must be copied before the parser is reset.
 *
 * The request has as few headers as possible, to minimize the server's parsing work. Sampling
 * depends on the operation's number, so that it is the same in every run.
 */
static void request_begin(struct benchclient *client, int server, const char *path)
{
    static const char *const methods[] = {
#define OP_METHOD(name, text, method) method " ",
        BENCH_OPS(OP_METHOD)};
    const struct benchthread *thread = client->thread;
    struct buf *head = &client->head;
    client->conn = &client->conns[server];

    buf_clear(head);
    buf_adds(head, methods[client->op]);
    if (path)
        buf_adds(head, path);
    else
        add_path(client);
    buf_adds(head, " HTTP/1.1\r\nHost: ");
    buf_adds(head, thread->servers[server].name);
    if (client->op == BENCH_PUT)
        buf_addf(head, "\r\nContent-Length: %" PRIu64, client->object.size);
    buf_adds(head, "\r\n\r\n");

    /* Do not sign a request that follows a redirect to another server. Either its URL already has a
     * ticket (a short-lived signature), or it goes to a different store (the master's
     * --fallback). */
    bool can_send = true;
    if (!path || server == 0)
        can_send = http_signing_apply(head);

    client->sent = 0;
    client->total = head->len + (client->op == BENCH_PUT ? client->object.size : 0);

    response_parser_begin(&client->response, client->op == BENCH_HEAD);
    client->sampled = thread->plan->check == BENCH_CHECK_ALL ||
                      (thread->plan->check == BENCH_CHECK_SAMPLE && client->number % SAMPLE == 0);
    client->wrong_at = NOT_WRONG;
    buf_clear(&client->list);

    if (can_send)
        request_send(client);
    else
        fail(client, BENCH_LOCAL, "could not sign the request");
}

/* Fills `pieces` with pointers to the unsent parts of the headers and the object, and returns the
 * number of pieces. Sending both in one call lets a small PUT fit in one TCP segment. Using
 * pointers avoids copying a large object. */
static size_t gather(const struct benchclient *client, struct iovec *pieces)
{
    size_t count = 0;
    uint64_t at = client->sent;
    size_t head = client->head.len;
    if (at < head) {
        pieces[count++] = (struct iovec){client->head.data + at, head - (size_t)at};
        at = head;
    }

    while (at < client->total && count < PIECES) {
        pieces[count] = benchobject_piece(client->thread->plan, &client->object, at - head,
                                          client->total - head);
        at += pieces[count].iov_len;
        count++;
    }
    return count;
}

/*
 * Sends until the request is complete or the socket is full, as edge-triggered epoll requires.
 *
 * If sending fails on an established connection, the server may already have responded. For
 * example, it responds with 413 before it has read all of a large body. This function therefore
 * does not fail the operation. It re-arms epoll, so that read_response() runs and finds either the
 * response or the failure.
 */
static void request_send(struct benchclient *client)
{
    struct conn *conn = client->conn;
    if (conn->fd < 0 && !conn_open(conn)) {
        no_connection(client, errno);
        return;
    }
    if (conn->tls && !handshake(conn))
        return;

    while (client->sent < client->total) {
        struct iovec pieces[PIECES];
        struct msghdr message = {.msg_iov = pieces, .msg_iovlen = gather(client, pieces)};
        ssize_t sent = conn->tls ? http_tls_send(conn->tls, pieces, message.msg_iovlen)
                                 : sendmsg(conn->fd, &message, MSG_NOSIGNAL);
        if (sent >= 0) {
            client->sent += (uint64_t)sent;
        } else if (errno != EINTR) {
            /* On a new connection, an error before the first byte means that connecting failed. */
            if (errno != EAGAIN && !conn->used && client->sent == 0)
                no_connection(client, errno);
            else if (errno != EAGAIN)
                (void)conn_watch(conn, EPOLL_CTL_MOD);
            return;
        }
    }
}

/* --- Receiving and checking responses --- */

static bool is_redirect(int status)
{
    return status == 301 || status == 302 || status == 307 || status == 308;
}

/* Returns whether the status means success for the operation. A PUT may get 200 or 204 from a
 * WebDAV server, or when it overwrites an object. */
static bool good_status(enum bench_op op, int status)
{
    switch (op) {
    case BENCH_PUT:
        return status == 201 || status == 204 || status == 200;
    case BENCH_DELETE:
        return status == 204 || status == 200;
    case BENCH_MISSING:
        return status == 404;
    case BENCH_GET:
    case BENCH_HEAD:
        return status == 200 || is_redirect(status);
    default:
        return status == 200;
    }
}

/* Returns whether the response should be compared with the expected object. A response to HEAD has
 * only the length to compare. */
static bool is_object(const struct benchclient *client)
{
    enum bench_op op = client->op;
    return client->response.status == 200 && client->thread->plan->check != BENCH_CHECK_NONE &&
           (op == BENCH_GET || op == BENCH_GET_FOLLOW || op == BENCH_HEAD);
}

/* Returns whether the response is a page of keys that should be checked. */
static bool is_list(const struct benchclient *client)
{
    return client->response.status == 200 && client->op == BENCH_LIST && client->sampled;
}

/* Receives part of a response body. An object is compared as it arrives, up to the first mismatch.
 * Excess bytes are ignored here, because the length check finds them. A list is buffered, up to
 * LIST_MAX, because JSON can be parsed only as a whole. */
static void check_body(void *arg, uint64_t offset, const char *data, size_t len)
{
    struct benchclient *client = arg;
    const struct benchplan *plan = client->thread->plan;
    uint64_t size = plan->any_size ? UINT64_MAX : client->object.size;
    if (client->wrong_at != NOT_WRONG)
        return;

    if (is_list(client)) {
        if (offset + len > LIST_MAX)
            client->wrong_at = offset;
        else
            buf_add(&client->list, data, len);
    } else if (is_object(client) && offset < size) {
        size_t more = len < size - offset ? len : (size_t)(size - offset);
        if (!benchobject_matches(plan, &client->object, offset, data, more))
            client->wrong_at = offset;
    }
}

/*
 * Reads from the connection once. Returns false if no data is available. A socket error is treated
 * as the end of the connection.
 *
 * A body that is not checked is discarded in the kernel with MSG_TRUNC (see tcp(7)), because
 * copying it would cost as much as the server spends on sending it.
 */
static bool receive(struct benchclient *client)
{
    struct response_parser *response = &client->response;
    char *scratch = client->thread->scratch;
    uint64_t left = response_parser_left(response);
    struct http_tls *tls = client->conn->tls;
    bool drop = !tls && left > 0 && !is_object(client) && !is_list(client);
    size_t max = drop && left < BENCHCLIENT_SCRATCH ? (size_t)left : BENCHCLIENT_SCRATCH;

    ssize_t got = tls ? http_tls_receive(tls, scratch, BENCHCLIENT_SCRATCH)
                      : recv(client->conn->fd, scratch, max, drop ? MSG_TRUNC : 0);
    if (got < 0 && errno == EINTR)
        return true;
    if (got < 0 && errno == EAGAIN)
        return false;

    if (got <= 0)
        response_parser_end(response);
    else if (drop)
        response_parser_skip(response, (size_t)got);
    else if (response_parser_feed(response, scratch, (size_t)got) < (size_t)got)
        response_parser_fail(response); /* Extra bytes followed the response. */
    return true;
}

/* Reads until the response is complete or the socket is empty, as edge-triggered epoll requires. */
static void read_response(struct benchclient *client)
{
    const struct response_parser *response = &client->response;
    while (response->state == RESPONSE_HEAD || response->state == RESPONSE_BODY)
        if (!receive(client))
            return;

    if (response->state == RESPONSE_DONE)
        response_complete(client);
    else
        connection_lost(client);
}

/* Handles a malformed or truncated response. A server may close an idle connection just as a
 * request is sent (RFC 9112, 9.5). So if the connection was reused and no byte of the response has
 * arrived, the request is retried once on a new connection. */
static void connection_lost(struct benchclient *client)
{
    struct response_parser *response = &client->response;
    conn_close(client->conn);
    if (!response->truncated) {
        fail(client, BENCH_MALFORMED,
             "the response is not valid HTTP, or its headers exceed 16 KiB");
    } else if (!client->conn->used || response->begun) {
        fail(client, BENCH_BROKEN, "the connection closed before the response was complete");
    } else {
        client->thread->stats->reconnects++;
        client->sent = 0;
        response_parser_begin(response, response->head_request);
        request_send(client);
    }
}

/*
 * Compares a Content-MD5 header with the MD5 of the expected object, if the response is sampled.
 * Returns ST_DIGEST on a mismatch, and ST_INTERNAL if the expected MD5 could not be computed.
 *
 * The expected MD5 depends on the object's size. With `any_size`, the size is taken from the
 * response. A master's redirect has the MD5 but not the size, so with `any_size` it is not checked.
 */
static enum status check_md5(const struct benchclient *client, const char *md5)
{
    const struct benchplan *plan = client->thread->plan;
    const struct response_parser *response = &client->response;
    char sent[MD5_HEX + 1];
    char expected[MD5_HEX + 1];
    uint64_t size = client->object.size;

    if (plan->any_size) {
        uint64_t length = response->head_request ? response->length : response->received;
        size = response->status == 200 ? length : 0;
    }

    bool too_large = size > SAMPLE_MD5_MAX && plan->check != BENCH_CHECK_ALL;
    if (!md5 || !client->sampled || !size || too_large)
        return ST_OK;

    if (!benchobject_md5(plan, &client->object, size, expected))
        return ST_INTERNAL;
    return md5_parse(md5, sent) == 0 && strcmp(sent, expected) == 0 ? ST_OK : ST_DIGEST;
}

/* Returns whether the list is valid JSON, its keys are sorted and have the prefix, and there are no
 * more than were requested. */
static bool list_is_valid(const struct benchclient *client)
{
    const struct benchplan *plan = client->thread->plan;
    if (client->wrong_at != NOT_WRONG)
        return false;

    SCOPED_JSON *page = json_parse(buf_text(&client->list), client->list.len, NULL);
    const struct json *keys = json_member(page, "keys");
    size_t count = json_count(keys);
    const char *before = "";
    bool good = keys && json_text(json_member(page, "next")) && count <= plan->page;

    for (size_t i = 0; good && i < count; i++) {
        const char *key = json_text(json_item(keys, i));
        good =
            key && strncmp(key, plan->prefix, strlen(plan->prefix)) == 0 && strcmp(before, key) < 0;
        before = key;
    }
    return good;
}

/* Returns advice to append to the message about an unexpected status, or "". */
static const char *status_hint(const struct response_parser *response)
{
    if (response_parser_header(response, HEADER_TLS))
        return ": it speaks TLS only; use https://";
    if (response_parser_header(response, "x-amz-request-id"))
        return ": that is an S3 port; check the bucket and the access key, or use the native port";
    if (response->status == 401)
        return ": set LARDER_ACCESS_KEY and LARDER_SECRET_KEY";
    if (response->status == 403)
        return ": the key exists, or the access key is wrong or lacks permission";
    return "";
}

/* Checks a complete response. Only the first failed check is reported. The length is checked before
 * the contents, because a wrong length is the more useful diagnosis. */
static void response_complete(struct benchclient *client)
{
    const struct response_parser *response = &client->response;
    const char *md5 = client->sampled ? response_parser_header(response, "Content-MD5") : NULL;
    uint64_t length = response->head_request ? response->length : response->received;
    bool any_length = client->thread->plan->any_size || (response->head_request && !length);
    enum status st;

    client->conn->used = true;
    /* Also close the connection if the server responded before the whole request was sent.
     * Otherwise, the server would treat the next request as the rest of this one. */
    if (!response->reusable || client->sent < client->total)
        conn_close(client->conn);

    if (response->status == 307 ||
        (client->op == BENCH_GET_FOLLOW && is_redirect(response->status)))
        redirected(client);
    else if (!good_status(client->op, response->status))
        fail(client, BENCH_STATUS, "responded with %d%s", response->status, status_hint(response));
    else if (client->op == BENCH_MISSING)
        step_ended(client); /* There is no object to compare. */
    else if (is_object(client) && !any_length && length != client->object.size)
        fail(client, BENCH_LENGTH,
             "got %" PRIu64 " bytes instead of %" PRIu64 " (was it written with the same "
             "--size, --seed and --prefix?)",
             length, client->object.size);
    else if (is_object(client) && client->wrong_at != NOT_WRONG)
        fail(client, BENCH_BYTES,
             "wrong bytes at offset %" PRIu64 " or soon after it (was it written with the same "
             "--seed and --prefix?)",
             client->wrong_at);
    else if ((st = check_md5(client, md5)) == ST_INTERNAL)
        fail(client, BENCH_LOCAL, "could not compute the expected MD5");
    else if (st)
        fail(client, BENCH_MD5,
             "wrong Content-MD5 %.40s (was it written with the same --size, "
             "--seed and --prefix?)",
             md5);
    else if (is_list(client) && !list_is_valid(client))
        fail(client, BENCH_BAD_LIST, "the list is invalid or not sorted");
    else
        step_ended(client);
}

/* Follows a redirect. It supports only absolute URLs, which are the only form that larder sends. */
static void redirected(struct benchclient *client)
{
    const char *location = response_parser_header(&client->response, "Location");
    const char *why = "more than 50 redirects, or one that is not a full URL with the same scheme";
    const char *path = NULL;
    int server = -1;

    if (location && url_scheme_length(location) && client->hops++ < HOPS_MAX) {
        const char *name = location + url_scheme_length(location);
        path = strchr(name, '/');
        if (path)
            server = server_of(client->thread, name, (size_t)(path - name), &why);
    }

    if (server < 0)
        fail(client, BENCH_REDIRECT, "%s", why);
    else
        request_begin(client, server, path);
}

/* --- Completing a step --- */

/* Records a successful step, and starts the next one or ends the operation. If a later step of a
 * cycle fails, the operation counts as an error, but the earlier steps stay in their histograms. */
static void step_ended(struct benchclient *client)
{
    struct benchstats *stats = client->thread->stats;
    uint64_t now = bench_now();
    client->thread->now_ns = now;

    if (client->op == BENCH_PUT)
        stats->bytes += client->object.size;
    else if (client->response.status == 200)
        stats->bytes += client->response.received;

    if (client->thread->plan->op == BENCH_CYCLE) {
        benchhist_add(&stats->steps[client->step], now - client->step_ns);
        if (++client->step < BENCHSTATS_STEPS) {
            step_begin(client);
            return;
        }
    }

    stats->operations++;
    benchhist_add(&stats->latency, now - client->intended_ns);
    finish(client);
}

/* --- Events and timeouts --- */

/* One event can report that the connection is both writable and readable. The client's state is
 * checked again after sending, because that may have ended the operation. */
void benchclient_event(void *data, uint32_t events)
{
    struct conn *conn = data;
    struct benchclient *client = conn->client;
    bool readable = events & ~(uint32_t)EPOLLOUT; /* This includes errors and hangups. */
    if (conn != client->conn) {
        /* No request is using this connection. If it is readable nevertheless, the server has
         * closed it or sent unexpected data. */
        if (readable)
            conn_close(conn);
        return;
    }

    if (client->sent < client->total)
        request_send(client);

    /* On a new TLS connection, data that arrives before the request is sent belongs to the
     * handshake. */
    bool awaits_response = client->conn == conn && (!conn->tls || conn->used || client->sent);
    if (readable && awaits_response)
        read_response(client);
}

void benchthread_tick(struct benchthread *thread)
{
    for (unsigned i = 0; i < thread->client_count; i++) {
        struct benchclient *client = &thread->clients[i];
        if (client->state == IDLE || thread->now_ns < client->until_ns)
            continue;
        if (client->state == PAUSING) {
            finish(client);
        } else {
            conn_close(client->conn);
            fail(client, BENCH_TIMEOUT, "no complete response in time");
        }
    }
}
