/*
 * The path of an operation:
 *
 *   benchclient_start → step_begin → request_begin → request_send → answer_arrives → answered
 *     → step_ended → (the next step of a cycle) → finish
 *              ↘ redirected → request_begin (at the server that it names)
 * and where something fails:
 *   connection_lost → request_send, once, where the connection had been idle before; else fail
 *   fail → finish; or a pause first, where there is no connection to be had → benchclient_tick
 *
 * All of it runs on the client's thread, and nothing blocks but the resolving of a server's name at
 * its first redirect. A step calls the next one last, and touches nothing afterwards.
 *
 * Connections are edge-triggered for reading and writing once and for all, so that a request costs
 * no epoll_ctl: one send, one epoll_wait, one receive. And nothing is allocated once the buffers
 * have grown: a load that waits for its own malloc measures that.
 */
#include "tools/larder/bench/benchclient.h"

#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/address.h"
#include "common/format/key.h"
#include "common/format/scheme.h"
#include "common/format/shard_map.h"
#include "common/http/http_signing.h"
#include "common/http/http_tls.h"
#include "tools/larder/bench/benchreport.h"
#include "tools/larder/bench/response_parser.h"

enum {
    HOPS_MAX = 50, /* as curl: shards send a key to and fro until both know of a move */
    PAUSE_NS = 100 * 1000 * 1000,
    PIECES = 8,                       /* of one send: values repeat after 1 MiB, so that is much */
    SAMPLE = 64,                      /* one answer in so many is looked at more closely */
    SAMPLE_MD5_MAX = 4 * 1024 * 1024, /* bytes: the MD5 of more would hold all clients up */
    LIST_MAX = 16 * 1024 * 1024       /* bytes of a page; a master ends one after 8 MiB */
};

/* A connection to the server whose number is the wire's place in its client. */
struct conn {
    struct benchclient *client;
    struct http_tls *tls; /* NULL: plain, or closed */
    int fd;               /* -1: closed */
    bool used;            /* it has carried an answer already: it may have been closed meanwhile */
};

enum state {
    IDLE,
    BUSY,   /* with the request on `wire` */
    PAUSING /* it failed; the next one waits a little */
};

struct benchclient {
    struct benchthread *thread;
    struct benchclient *next; /* while idle */
    struct conn conns[BENCHCLIENT_SERVERS];
    enum state state;
    struct conn *conn; /* NULL unless busy */
    uint64_t number;   /* of the operation */
    int step;          /* of a cycle; 0 else */
    int hops;          /* redirects followed in this step */
    uint64_t intended_ns, step_ns;
    uint64_t until_ns; /* deadline of the operation, or end of the pause */
    /* The request: its head, then for a PUT the value. */
    enum bench_op op; /* of this step */
    struct buf key;   /* raw */
    struct benchvalue object;
    struct buf head;
    uint64_t sent, total; /* bytes of both together */
    /* The answer, and what was found out about its body. */
    struct response_parser response;
    bool sampled;      /* MD5s and lists are compared, too */
    uint64_t wrong_at; /* the piece of the body that was first seen to be wrong, or: */
    struct buf list;   /* a list, as far as it has come */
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
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000ULL + (uint64_t)now.tv_nsec;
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
    client->thread->tally->last_ns = client->thread->now_ns;
    become_idle(client);
}

/* Where there is no connection to be had the next try waits: else a server that is down would be
 * asked as often as the processor can. */
PRINTF_LIKE(3, 4)
static void fail(struct benchclient *client, enum bench_fault fault, const char *format, ...)
{
    struct benchthread *thread = client->thread;
    char why[BENCHTALLY_EXAMPLE];
    char text[BENCHTALLY_EXAMPLE];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(why, sizeof why, format, args);
    va_end(args);
    (void)snprintf(text, sizeof text, "%.60s at %.60s: %.120s", buf_text(&client->key),
                   thread->servers[client->conn - client->conns].name, why);
    benchtally_fail(thread->tally, fault, client->response.status, text);
    thread->now_ns = bench_now();
    if (fault == BENCH_CONNECT || fault == BENCH_LOCAL) {
        client->state = PAUSING;
        client->conn = NULL;
        client->until_ns = thread->now_ns + PAUSE_NS;
    } else {
        finish(client);
    }
}

/* --- servers --- */

/* "host:port", "host", "[::1]:port". The name stays as it is: it goes into Host, and is what
 * redirects are compared with. One server is one address in all that is measured. */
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

/* On a socket that blocks, up to its timeouts. NULL: it went well. */
static const char *try_handshake(const struct benchserver *server, int fd)
{
    static char why[HTTP_TLS_WHY];
    struct http_tls *tls = http_tls_connect(fd, server->host);
    if (!tls)
        return strerror(ENOMEM);
    enum http_handshake state = http_tls_handshake(tls);
    (void)snprintf(why, sizeof why, "%s",
                   state == HTTP_HANDSHAKE_FAILED ? http_tls_why(tls) : strerror(ETIMEDOUT));
    http_tls_free(tls, false);
    return state == HTTP_HANDSHAKE_DONE ? NULL : why;
}

/* The time that a send may take is also that of connect(): socket(7). */
const char *benchserver_try(const struct benchserver *server, uint64_t timeout_ms)
{
    const struct timeval timeout = {(time_t)(timeout_ms / 1000),
                                    (suseconds_t)(timeout_ms % 1000 * 1000)};
    int fd = socket(server->address.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return strerror(errno);
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    int err =
        connect(fd, (const struct sockaddr *)&server->address, server->address_len) ? errno : 0;
    const char *why = !err && url_scheme_is_tls() ? try_handshake(server, fd) : NULL;
    (void)close(fd);
    return err ? strerror(err == EINPROGRESS ? ETIMEDOUT : err) : why;
}

/* The number of a server, which is added where it is new; -1, and why: there is none. */
static int server_of(struct benchthread *thread, const char *name, size_t len, const char **why)
{
    for (int i = 0; i < thread->server_count; i++) {
        const char *known = thread->servers[i].name;
        if (strncmp(known, name, len) == 0 && known[len] == '\0')
            return i;
    }
    *why = thread->server_count == BENCHCLIENT_SERVERS
               ? "there are more than 64 servers"
               : benchserver_resolve(&thread->servers[thread->server_count], name, len);
    return *why ? -1 : thread->server_count++;
}

/* --- connections --- */

/* What has become of the connection by now comes as the first edge. Closing ends it. */
static int conn_watch(struct conn *conn, int how)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET,
                                .data = {.ptr = conn}};
    return epoll_ctl(conn->client->thread->epoll, how, conn->fd, &event);
}

/* `used` stays until the next open: connection_lost() asks for it after this. */
static void conn_close(struct conn *conn)
{
    http_tls_free(conn->tls, false);
    conn->tls = NULL;
    if (conn->fd >= 0)
        (void)close(conn->fd);
    conn->fd = -1;
}

/* Begins to connect; whether it works is told by the first send. Nagle's wait for more would be
 * seen as the server's latency. False: see errno. */
static bool conn_open(struct conn *conn)
{
    const int on = 1;
    const struct benchserver *server = &conn->client->thread->servers[conn - conn->client->conns];
    conn->used = false;
    conn->fd = socket(server->address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (conn->fd < 0)
        return false;
    (void)setsockopt(conn->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    if (url_scheme_is_tls() && !(conn->tls = http_tls_connect(conn->fd, server->host))) {
        errno = ENOMEM;
        return false;
    }
    int failed = connect(conn->fd, (const struct sockaddr *)&server->address, server->address_len);
    return (!failed || errno == EINPROGRESS) && conn_watch(conn, EPOLL_CTL_ADD) == 0;
}

/* What this machine lacks is told apart from what the server refuses: both are errno. */
static void no_connection(struct benchclient *client, int err)
{
    bool local = err == EMFILE || err == ENFILE || err == ENOMEM || err == EADDRNOTAVAIL;
    conn_close(client->conn);
    fail(client, local ? BENCH_LOCAL : BENCH_CONNECT, "%s", strerror(err));
}

/* True once the handshake is done; each edge brings it further. */
static bool handshake(struct conn *conn)
{
    enum http_handshake state = http_tls_handshake(conn->tls);
    if (state == HTTP_HANDSHAKE_FAILED) {
        fail(conn->client, BENCH_CONNECT, "%s", http_tls_why(conn->tls));
        conn_close(conn);
    }
    return state == HTTP_HANDSHAKE_DONE;
}

/* --- clients --- */

bool benchthread_begin(struct benchthread *thread, unsigned clients)
{
    thread->epoll = epoll_create1(EPOLL_CLOEXEC);
    thread->clients = calloc(clients, sizeof *thread->clients);
    thread->client_count = thread->clients ? clients : 0;
    for (unsigned i = 0; i < thread->client_count; i++) {
        struct benchclient *client = &thread->clients[i];
        client->thread = thread;
        client->response = (struct response_parser){.on_body = check_body, .arg = client};
        for (int k = 0; k < BENCHCLIENT_SERVERS; k++)
            client->conns[k] = (struct conn){.client = client, .fd = -1};
        become_idle(client);
    }
    return thread->epoll >= 0 && thread->clients;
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

/* The deadline counts from here and not from `intended_ns`: an operation that began late is not to
 * be given up the sooner for it. */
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
    benchvalue_of(plan, buf_text(&client->key), client->key.len, &client->object);
    step_begin(client);
}

/* The master that has the key by the map; where that cannot be resolved, its redirect tells so. */
static int first_server(struct benchclient *client)
{
    const struct shard_map *map = client->thread->plan->shards;
    const char *why;
    if (!map || !map->number)
        return 0;
    struct shard_way way = shard_map_way(map, buf_text(&client->key), client->key.len);
    const struct shard *shard = shard_map_find(map, way.to);
    int server = shard && shard->name != map->self
                     ? server_of(client->thread, shard->masters, strcspn(shard->masters, ","), &why)
                     : 0;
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

/* The path of the key, or of the list from it on. */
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

/* Asks a server for a path (NULL: that of the key), which may be part of the last answer. There is
 * nothing in the head that need not be: what the server spends on parsing is its own, not the
 * load's. Which answers are looked at closely hangs on the number of the operation and not on
 * chance, so that a second run looks at the same ones. */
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
    if (!path || server == 0) /* a redirect has its ticket, or leads to another store */
        http_signing_apply(head);
    client->sent = 0;
    client->total = head->len + (client->op == BENCH_PUT ? client->object.size : 0);
    response_parser_begin(&client->response, client->op == BENCH_HEAD);
    client->sampled = thread->plan->check == BENCH_CHECK_ALL ||
                      (thread->plan->check == BENCH_CHECK_SAMPLE && client->number % SAMPLE == 0);
    client->wrong_at = NOT_WRONG;
    buf_clear(&client->list);
    if (buf_ok(&client->key) && buf_ok(head))
        request_send(client);
    else
        fail(client, BENCH_LOCAL, "no memory");
}

/* What is still to leave: the rest of the head, and the value from where it stands. So a small PUT
 * is one segment, and a large one is never copied here. */
static size_t gather(const struct benchclient *client, struct iovec *pieces)
{
    size_t count = 0;
    uint64_t at = client->sent;
    size_t head = client->head.len;
    if (at < head) {
        pieces[count++] = (struct iovec){client->head.data + at, head - (size_t)at};
        at = head;
    }
    for (; at < client->total && count < PIECES; at += pieces[count++].iov_len)
        pieces[count] = benchvalue_piece(client->thread->plan, &client->object, at - head,
                                         client->total - head);
    return count;
}

/* Until all is gone or the socket is full, as edge-triggered readiness demands: EPOLLOUT tells when
 * to go on, also while it connects. A connection that breaks later is told by what is read from it,
 * and that is told anew: an answer may have come first, as 413 does before a large body has left.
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
            if (errno != EAGAIN && !conn->used && client->sent == 0)
                no_connection(client, errno);
            else if (errno != EAGAIN)
                (void)conn_watch(conn, EPOLL_CTL_MOD);
            return;
        }
    }
}

/* --- what is answered --- */

/* Cheap checks are always done, dear ones for one answer in SAMPLE: computing an MD5 takes as long
 * as serving the value, and a load that is held up by its own checking measures itself. */

static bool is_redirect(int status)
{
    return status == 301 || status == 302 || status == 307 || status == 308;
}

/* 200 and 204 for a PUT: a plain server's, or one that overwrites. */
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

/* The answer is the value, to be compared; a HEAD tells its length alone. */
static bool is_object(const struct benchclient *client)
{
    enum bench_op op = client->op;
    return client->response.status == 200 && client->thread->plan->check != BENCH_CHECK_NONE &&
           (op == BENCH_GET || op == BENCH_GET_FOLLOW || op == BENCH_HEAD);
}

/* The answer is a page of keys, and to be parsed. */
static bool is_list(const struct benchclient *client)
{
    return client->response.status == 200 && client->op == BENCH_LIST && client->sampled;
}

/* A value is compared as it arrives, since it is not kept; behind its first wrong piece all else is
 * mostly wrong as well, and what is longer than it should be is told by its length. A page is kept
 * whole, since JSON can only be read so; a server that does not stop is a fault. */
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
        if (!benchvalue_matches(plan, &client->object, offset, data, more))
            client->wrong_at = offset;
    }
}

/* One receive. False where nothing more has come. A body that nobody looks at stays in the kernel:
 * copying it would cost as much as its sending, and on TCP sockets Linux drops what MSG_TRUNC reads
 * (tcp(7)). An error of the socket ends the connection. */
static bool receive(struct benchclient *client)
{
    struct response_parser *response = &client->response;
    char *scratch = client->thread->scratch;
    uint64_t left = response_parser_left(response);
    struct http_tls *tls = client->conn->tls;
    bool drop = !tls && left > 0 && !is_object(client) && !is_list(client);
    size_t max = drop && left < BENCHCLIENT_SCRATCH ? (size_t)left : BENCHCLIENT_SCRATCH;
    ssize_t got = tls ? http_tls_receive(tls, scratch)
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
        response_parser_spoil(response); /* more than was asked for: there is no second request */
    return true;
}

/* Reads until the answer is whole or the socket empty: its next readiness is told only once. */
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

/* An idle connection that the server closed just when a request was sent is no fault (RFC 9112,
 * 9.5): it has answered before, and no byte of this answer has come. The new one has not answered
 * before, so there is no third try. */
static void connection_lost(struct benchclient *client)
{
    struct response_parser *response = &client->response;
    conn_close(client->conn);
    if (!response->cut) {
        fail(client, BENCH_MALFORMED, "what came is no HTTP, or has a head of more than 16 KiB");
    } else if (!client->conn->used || response->begun) {
        fail(client, BENCH_BROKEN, "the connection ended before the answer did");
    } else {
        client->thread->tally->reconnects++;
        client->sent = 0;
        response_parser_begin(response, response->to_head);
        request_send(client);
    }
}

/* What the Content-MD5 says of the value, whatever the answer brought of it: the master tells it
 * with a redirect, and then not its size. Returns ST_DIGEST if it does not match, and ST_INTERNAL
 * if the expected MD5 could not be computed. */
static enum status check_md5(const struct benchclient *client, const char *md5)
{
    const struct benchplan *plan = client->thread->plan;
    const struct response_parser *response = &client->response;
    char sent[MD5_HEX + 1];
    char expected[MD5_HEX + 1];
    uint64_t size = client->object.size;
    if (plan->any_size)
        size = response->status != 200 ? 0 : response->to_head ? response->length : response->got;
    if (!md5 || !client->sampled || !size ||
        (size > SAMPLE_MD5_MAX && plan->check != BENCH_CHECK_ALL))
        return ST_OK;
    if (!benchvalue_md5(plan, &client->object, size, expected))
        return ST_INTERNAL;
    return md5_parse(md5, sent) == 0 && strcmp(sent, expected) == 0 ? ST_OK : ST_DIGEST;
}

/* Its keys are sorted, each begins with the prefix, and there are no more than were asked for. NULL
 * goes through all of json's functions as 'nothing there'. */
static bool list_is_valid(const struct benchclient *client)
{
    const struct benchplan *plan = client->thread->plan;
    struct json *page = client->wrong_at != NOT_WRONG || !buf_ok(&client->list)
                            ? NULL
                            : json_parse(buf_text(&client->list), client->list.len, NULL);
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
    json_free(page);
    return good;
}

/* A whole answer. From here on the connection is free for the next request, or closed. The first
 * that is wrong is told: a value of the wrong length has wrong bytes as well, but that would send
 * the reader the wrong way. */
static void response_complete(struct benchclient *client)
{
    const struct response_parser *response = &client->response;
    const char *md5 = client->sampled ? response_parser_header(response, "Content-MD5") : NULL;
    uint64_t length = response->to_head ? response->length : response->got;
    bool any_length = client->thread->plan->any_size || (response->to_head && !length);
    enum status st;
    client->conn->used = true;
    /* What has not left of a request that was answered early would be taken for the next one. */
    if (!response->reusable || client->sent < client->total)
        conn_close(client->conn);
    if (response->status == 307 ||
        (client->op == BENCH_GET_FOLLOW && is_redirect(response->status)))
        redirected(client);
    else if (!good_status(client->op, response->status))
        fail(client, BENCH_STATUS, "answered %d%s", response->status,
             response_parser_header(response, HTTP_TLS_HEADER)
                 ? ": it speaks TLS only; use https://"
             : response->status == 401 ? ": set LARDER_ACCESS_KEY and LARDER_SECRET_KEY"
             : response->status == 403
                 ? ": the key exists, or the access key is wrong or lacks the right"
                 : "");
    else if (client->op == BENCH_MISSING)
        step_ended(client); /* there is no value to compare with */
    else if (is_object(client) && !any_length && length != client->object.size)
        fail(client, BENCH_LENGTH,
             "%" PRIu64 " bytes came, and %" PRIu64 " should (were they written with the same "
             "--size, --seed and --prefix?)",
             length, client->object.size);
    else if (is_object(client) && client->wrong_at != NOT_WRONG)
        fail(client, BENCH_BYTES,
             "wrong bytes at offset %" PRIu64 " or soon after it (was it written with the same "
             "--seed and --prefix?)",
             client->wrong_at);
    else if ((st = check_md5(client, md5)) == ST_INTERNAL)
        fail(client, BENCH_LOCAL, "could not compute the MD5 of the value");
    else if (st)
        fail(client, BENCH_MD5,
             "Content-MD5: %.40s is not that of the value (was it written with the same --size, "
             "--seed and --prefix?)",
             md5);
    else if (is_list(client) && !list_is_valid(client))
        fail(client, BENCH_DISORDER, "the list is no JSON, or its keys are in disorder");
    else
        step_ended(client);
}

/* "http://host:port/path": the only form that servers of this API send. */
static void redirected(struct benchclient *client)
{
    const char *location = response_parser_header(&client->response, "Location");
    const char *why = "not to HOST:PORT/PATH of the same scheme, or more than 50 times";
    const char *path = NULL;
    int server = -1;
    if (location && url_scheme_in(location) && client->hops++ < HOPS_MAX) {
        const char *name = location + url_scheme_in(location);
        path = strchr(name, '/');
        server = path ? server_of(client->thread, name, (size_t)(path - name), &why) : -1;
    }
    if (server < 0)
        fail(client, BENCH_REDIRECT, "%s", why);
    else
        request_begin(client, server, path);
}

/* --- the end --- */

/* What went well. Only whole operations count: two good steps of a cycle and a bad one are an
 * error, though the histograms of the good steps have them. */
static void step_ended(struct benchclient *client)
{
    struct benchtally *stats = client->thread->tally;
    uint64_t now = client->thread->now_ns = bench_now();
    if (client->op == BENCH_PUT)
        stats->bytes += client->object.size;
    else if (client->response.status == 200)
        stats->bytes += client->response.got;
    if (client->thread->plan->op == BENCH_CYCLE) {
        benchhist_add(&stats->steps[client->step], now - client->step_ns);
        if (++client->step < BENCHTALLY_STEPS) {
            step_begin(client);
            return;
        }
    }
    stats->operations++;
    benchhist_add(&stats->whole, now - client->intended_ns);
    finish(client);
}

/* --- what happens to it --- */

/* One event may say several things: writable and readable, say. The state is looked at anew in
 * between, since the sending may have ended the operation. */
void benchclient_event(void *data, uint32_t events)
{
    struct conn *conn = data;
    struct benchclient *client = conn->client;
    bool readable = events & ~(uint32_t)EPOLLOUT; /* or at its end */
    if (conn != client->conn) {
        /* Nobody waits for anything on it: the server has closed it, or talks out of turn. */
        if (readable)
            conn_close(conn);
        return;
    }
    if (client->sent < client->total)
        request_send(client);
    /* What is readable before anything was sent belongs to the handshake. */
    if (readable && client->conn == conn && (!conn->tls || conn->used || client->sent))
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
            fail(client, BENCH_TIMEOUT, "no whole answer in time");
        }
    }
}
