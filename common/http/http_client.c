/*
 * The path of a call:
 *   http_call_start   its head is written
 *   call_begin        the host's addresses are known; on a kept connection the request leaves
 *   connect_next      or one is made, to the first address that takes it
 *   call_shake        for https://, the handshake
 *   call_send         the request leaves: in one send where all is in memory, else a piece a turn
 *   call_receive      the answer comes in
 *   call_over         the connection is kept or closed, the owner told
 *
 * A connection carries one call at a time: behind a slow answer others would have to wait. One that
 * breaks off on a kept connection before a byte of the answer came is tried once more, on a new
 * one: the other side may have closed it just before we wrote, and says nothing of the request by
 * that (RFC 9112, 9.3.1).
 *
 * Nobody is told of anything before http_call_start() has returned: what goes wrong earlier waits
 * as `verdict` for the loop's next turn. All of it is on the loop's thread; nothing is locked.
 */
#include "common/http/http_client.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/http/http_answer.h"
#include "common/http/http_names.h"
#include "common/http/http_signing.h"
#include "common/http/http_tls.h"

enum {
    RECEIVE = 64 * 1024,    /* bytes that are taken from a socket at once, */
    PIECE = 64 * 1024 - 32, /* and asked of `read`: with a chunk's framing one buffer of 64 KiB */
    BUCKETS = 64,
    /* Less than a server's idle timeout (60 s of ours, 75 s of nginx), so that we close first, and
     * do not write into a connection that the other side is about to close. */
    IDLE_MS = 50000,
    LOOK_MS = 10,        /* between two looks whether an address is known by now */
    NAME_MS = 10 * 1000, /* a resolver asks for the second time after 5 s */
    CONNECT_MS = 1000,
    HANDSHAKE_MS = 10 * 1000, /* unless the call has less time */
    SPARE_CALLS = 64, /* kept for their timers and buffers, which are no longer than this: */
    SPARE_BYTES = 64 * 1024,
    PEER = HTTP_NAMES_HOST + 16 /* host, brackets, ':' and a port */
};

struct connection {
    struct http_client *client;
    struct http_call *call; /* that has it; NULL: it is idle, in a bucket */
    int fd;
    struct http_tls *tls;         /* NULL: plain */
    bool kept;                    /* it has been idle before: the other side may be gone */
    struct loop_watch *receiving; /* also while it is idle, so that keeping it costs no epoll_ctl();
                                     NULL while the call pauses */
    struct loop_watch *sending;   /* NULL while nothing waits for the socket */
    char peer[PEER];
    uint32_t hash; /* of it */
    char address[INET6_ADDRSTRLEN];
    uint64_t idle_since;
    struct connection *next, **place; /* in the bucket */
};

enum stage {
    NAMING, /* its host has no address yet */
    CONNECTING,
    SHAKING, /* hands, for TLS */
    TALKING
};

struct http_call {
    struct http_client *client;
    struct connection *connection; /* NULL: not yet, or not any more */
    enum stage stage;
    enum status verdict; /* how it failed; its owner is told on the loop's next turn */
    struct loop_later turn;
    struct loop_timer *clock; /* for whatever it waits for */
    /* Whom it is for. */
    char peer[PEER]; /* host[:port] as in the URL */
    uint32_t hash;   /* of it */
    char host[HTTP_NAMES_HOST];
    uint16_t port;
    bool https;
    char *fault; /* why there is no connection, where TLS or a refusal is the reason; else NULL */
    char addresses[INET6_ADDRSTRLEN + HTTP_NAMES_ADDRESSES]; /* with commas between */
    const char *next_address;                                /* of those, to be tried */
    int error;      /* errno of the last one that could not be reached; 0: not known, */
    int name_error; /* or EAI_… */
    uint64_t name_until, connect_until, deadline; /* by loop_now_ms(); 0: none */
    uint64_t moved_ms;                            /* when a byte last came or left */
    /* The request. */
    struct buf out;   /* its head, and later the piece of a body that `read` gave */
    const char *body; /* the owner's */
    size_t body_len;
    size_t sent;     /* of `out` and `body` */
    uint64_t unread; /* what `read` has still to give; UINT64_MAX: up to its end */
    bool reads;      /* `read` has more to give, */
    bool starved;    /* and had nothing when it was asked */
    bool held;       /* `write` took something, and the next has to wait for http_call_resume() */
    bool repeatable;
    struct http_answer answer;
    struct http_answer_sink sink;
    struct http_call_spec spec;      /* functions and numbers; its pointers are the owner's */
    struct http_call *next, **place; /* client->calls; `next` also of the spare ones */
};

struct http_client {
    struct loop *loop;
    struct http_call *calls; /* under way */
    struct http_call *spare;
    unsigned spare_count;
    unsigned max_idle, idle_count;
    struct connection *idle[BUCKETS];
    char reached[BUCKETS][INET6_ADDRSTRLEN]; /* by a name's hash: of several addresses the one that
                                                took a connection; a hint only */
    char received[RECEIVE];
};

static void call_begin(struct http_call *call, bool fresh);
static void call_fail(struct http_call *call, enum status st);
static void connection_ready(void *arg, bool readable, bool writable);

/* --- connections --- */

/* 0 where the text is no address. */
static socklen_t parse_address(const char *text, uint16_t port, struct sockaddr_storage *to)
{
    struct sockaddr_in *v4 = (struct sockaddr_in *)to;
    struct sockaddr_in6 *v6 = (struct sockaddr_in6 *)to;
    memset(to, 0, sizeof *to);
    if (inet_pton(AF_INET, text, &v4->sin_addr) == 1) {
        v4->sin_family = AF_INET;
        v4->sin_port = htons(port);
        return sizeof *v4;
    }
    if (inet_pton(AF_INET6, text, &v6->sin6_addr) != 1)
        return 0;
    v6->sin6_family = AF_INET6;
    v6->sin6_port = htons(port);
    return sizeof *v6;
}

static void connection_close(struct connection *connection)
{
    loop_watch_free(connection->receiving); /* before the descriptor: epoll must not know it */
    loop_watch_free(connection->sending);
    http_tls_free(connection->tls, false);
    if (connection->fd >= 0)
        (void)close(connection->fd);
    free(connection);
}

static void leave_bucket(struct connection *connection)
{
    *connection->place = connection->next;
    if (connection->next)
        connection->next->place = connection->place;
    connection->client->idle_count--;
}

static void close_idle(struct http_client *client)
{
    struct connection *next;
    for (size_t i = 0; i < BUCKETS; i++)
        for (struct connection *connection = client->idle[i]; connection; connection = next) {
            next = connection->next;
            leave_bucket(connection);
            connection_close(connection);
        }
}

/* Watches for room to send, beside the watch for what comes in: most requests leave at once and
 * never need it. */
static bool watch_sending(struct connection *connection, bool wanted)
{
    if (!wanted) {
        loop_watch_free(connection->sending);
        connection->sending = NULL;
    } else if (!connection->sending) {
        connection->sending = loop_watch_new(connection->client->loop, connection->fd, false, true,
                                             connection_ready, connection);
    }
    return !wanted || connection->sending;
}

static bool watch_receiving(struct connection *connection)
{
    if (!connection->receiving)
        connection->receiving = loop_watch_new(connection->client->loop, connection->fd, true,
                                               false, connection_ready, connection);
    return connection->receiving != NULL;
}

static int open_socket(struct http_client *client, int family)
{
    enum { KIND = SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC };
    int fd = socket(family, KIND, 0);
    if (fd >= 0 || (errno != EMFILE && errno != ENFILE) || !client->idle_count)
        return fd;
    close_idle(client); /* what is kept for later is better used now */
    return socket(family, KIND, 0);
}

/* Begins to connect. TCP_NODELAY: a request leaves in one send, and waiting for more would only
 * delay it. NULL: see errno. */
static struct connection *connection_new(struct http_call *call, const char *address)
{
    const int one = 1;
    struct sockaddr_storage to;
    socklen_t to_len = parse_address(address, call->port, &to);
    struct connection *connection = calloc(1, sizeof *connection);
    if (!connection)
        return NULL;
    connection->client = call->client;
    connection->call = call;
    memcpy(connection->peer, call->peer, sizeof connection->peer);
    connection->hash = call->hash;
    memcpy(connection->address, address, strlen(address) + 1);
    connection->fd = open_socket(call->client, to.ss_family);
    if (connection->fd >= 0) {
        (void)setsockopt(connection->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
        if (!connect(connection->fd, (const struct sockaddr *)&to, to_len) ||
            errno == EINPROGRESS || errno == EINTR) {
            if (watch_receiving(connection) && watch_sending(connection, true))
                return connection;
            errno = ENOMEM;
        }
    }
    int error = errno;
    connection_close(connection);
    errno = error;
    return NULL;
}

static void connection_keep(struct connection *connection)
{
    struct http_client *client = connection->client;
    struct connection **bucket = &client->idle[connection->hash % BUCKETS];
    if (client->idle_count >= client->max_idle || !watch_receiving(connection)) {
        connection_close(connection);
        return;
    }
    connection->call = NULL;
    connection->kept = true;
    connection->idle_since = loop_now_ms();
    connection->next = *bucket;
    connection->place = bucket;
    if (connection->next)
        connection->next->place = &connection->next;
    *bucket = connection;
    client->idle_count++;
}

static bool is_listed(const char *addresses, const char *address)
{
    size_t len = strlen(address);
    for (const char *at = addresses; *at; at += *at == ',') {
        size_t each = strcspn(at, ",");
        if (each == len && memcmp(at, address, len) == 0)
            return true;
        at += each;
    }
    return false;
}

static bool is_open(const struct connection *connection)
{
    char byte;
    return recv(connection->fd, &byte, 1, MSG_PEEK) < 0 && errno == EAGAIN;
}

/* The one used last comes first, so those that are too many grow old; they are closed on the way.
 * One to an address that the host has no more is not for it. Whoever cannot be repeated looks
 * first whether the other side has closed: the loop may not have told it yet. */
static struct connection *take_kept(struct http_call *call)
{
    uint64_t now = loop_now_ms();
    struct connection *next;
    for (struct connection *at = call->client->idle[call->hash % BUCKETS]; at; at = next) {
        next = at->next;
        bool old = now - at->idle_since > IDLE_MS;
        if (!old && (at->hash != call->hash || strcmp(at->peer, call->peer) != 0 ||
                     call->https != (at->tls != NULL) || !is_listed(call->addresses, at->address)))
            continue;
        leave_bucket(at);
        if (!old && (call->repeatable || is_open(at))) {
            at->call = call;
            return at;
        }
        connection_close(at);
    }
    return NULL;
}

/* --- sending --- */

static bool all_sent(const struct http_call *call)
{
    return call->sent == call->out.len + call->body_len;
}

/* Sends what the socket takes. ST_BUSY: not all of it yet; ST_PEER: the connection broke. */
static enum status send_some(struct http_call *call)
{
    while (!all_sent(call)) {
        size_t out = call->sent < call->out.len ? call->sent : call->out.len;
        size_t body = call->sent - out;
        struct iovec parts[2] = {
            {call->out.data + out, call->out.len - out},
            {(char *)call->body + body, call->body_len - body},
        };
        const struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};
        struct http_tls *tls = call->connection->tls;
        ssize_t n = tls ? http_tls_send(tls, parts, 2)
                        : sendmsg(call->connection->fd, &message, MSG_NOSIGNAL);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return errno == EAGAIN || errno == EWOULDBLOCK ? ST_BUSY : ST_PEER;
        call->sent += (size_t)n;
        call->moved_ms = loop_coarse_ms();
    }
    return ST_OK;
}

/* Asks for the next piece of the body. ST_BUSY: there is none yet. */
static enum status read_piece(struct http_call *call)
{
    enum { SIZE_LINE = 7 }; /* of a chunk: "0ffe0\r\n"; one of no bytes is the last */
    bool chunked = call->unread == UINT64_MAX;
    size_t before = chunked ? SIZE_LINE : 0;
    size_t max = call->unread < PIECE ? (size_t)call->unread : PIECE;
    buf_clear(&call->out);
    call->sent = 0;
    char *to = buf_extend(&call->out, before + max);
    if (!to)
        return ST_NO_MEMORY;
    size_t n = call->spec.read(call->spec.arg, to + before, max);
    call->starved = n == HTTP_READ_PAUSE;
    if (n > max || (!n && !chunked)) {
        buf_clear(&call->out);
        return call->starved ? ST_BUSY : ST_CLOSED;
    }
    buf_truncate(&call->out, before + n);
    if (chunked) {
        char line[SIZE_LINE + 1];
        (void)snprintf(line, sizeof line, "%05x\r\n", (unsigned)n & 0xfffff);
        memcpy(to, line, SIZE_LINE);
        buf_adds(&call->out, "\r\n");
    } else {
        call->unread -= n;
    }
    call->reads = n && call->unread;
    return buf_ok(&call->out) ? ST_OK : ST_NO_MEMORY;
}

/* One piece at a time, so that a fast peer does not keep the loop from all others. Nobody is told
 * that the connection broke from here: an answer that came before, as an early 507, is read all the
 * same, and then the socket's end. */
static void call_send(struct http_call *call)
{
    enum status st = ST_OK;
    if (call->reads && all_sent(call))
        st = read_piece(call);
    if (!st)
        st = send_some(call);
    if (st == ST_PEER) {
        (void)shutdown(call->connection->fd, SHUT_RDWR);
        call->reads = false;
    } else if (st && st != ST_BUSY) {
        call_fail(call, st);
        return;
    }
    if (!watch_sending(call->connection, st == ST_BUSY && !call->starved))
        call_fail(call, ST_NO_MEMORY);
    else if (!st && call->reads)
        loop_later(call->client->loop, &call->turn);
}

/* --- the end --- */

static void call_free(struct http_call *call)
{
    loop_timer_free(call->clock);
    buf_free(&call->out);
    http_answer_free(&call->answer);
    free(call);
}

/* Leaves everything but its connection; its memory is kept for another. */
static void call_put_by(struct http_call *call)
{
    struct http_client *client = call->client;
    if (call->fault)
        free(call->fault);
    if (client->spare_count == SPARE_CALLS || call->out.cap + call->answer.body.cap > SPARE_BYTES) {
        call_free(call);
        return;
    }
    call->next = client->spare;
    client->spare = call;
    client->spare_count++;
}

static void call_stop(struct http_call *call)
{
    *call->place = call->next;
    if (call->next)
        call->next->place = call->place;
    loop_timer_clear(call->clock);
    loop_later_clear(call->client->loop, &call->turn);
}

/* A request that is given up ends with a reset. After a plain close the kernel would go on sending
 * it for minutes, and it would be carried out when a network is back: long after its undoing. */
static void close_connection(struct http_call *call)
{
    const struct linger at_once = {.l_onoff = 1, .l_linger = 0};
    if (call->connection && call->answer.state != HTTP_ANSWER_DONE)
        (void)setsockopt(call->connection->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
    if (call->connection)
        connection_close(call->connection);
    call->connection = NULL;
}

static void call_over(struct http_call *call, enum status st)
{
    bool in_order = !st && all_sent(call) && !call->reads && call->answer.reusable;
    call_stop(call);
    if (in_order)
        connection_keep(call->connection);
    else
        close_connection(call);
    call->connection = NULL;
    call->spec.done(call->spec.arg, call, st);
    call_put_by(call);
}

static void call_fail(struct http_call *call, enum status st)
{
    close_connection(call);
    loop_timer_clear(call->clock);
    call->verdict = st;
    loop_later(call->client->loop, &call->turn);
}

void http_call_cancel(struct http_call *call)
{
    call_stop(call);
    close_connection(call);
    call_put_by(call);
}

/* --- what happens meanwhile --- */

/* Its owner has to do something first. */
static bool is_paused(const struct http_call *call)
{
    return call->starved || !call->connection->receiving;
}

static void set_clock(struct http_call *call)
{
    uint64_t now = loop_now_ms();
    uint64_t due = call->deadline;
    if (is_paused(call)) /* the other side is not to blame */
        call->moved_ms = now;
    uint64_t stall = call->spec.stall_ms ? call->moved_ms + call->spec.stall_ms : 0;
    if (stall && (!due || stall < due))
        due = stall;
    if (due)
        loop_timer_set(call->clock, due > now ? due - now : 0);
    else
        loop_timer_clear(call->clock);
}

static void call_talk(struct http_call *call)
{
    call->stage = TALKING;
    call->moved_ms = loop_now_ms();
    set_clock(call);
    if (call->reads) /* `read` is not called before http_call_start() has returned */
        loop_later(call->client->loop, &call->turn);
    else
        call_send(call);
}

/* Of several addresses each gets half of the time that is left, the last one all of it. What is
 * short here is no failure of the peer's. */
static void connect_next(struct http_call *call)
{
    uint64_t now = loop_now_ms();
    call->stage = CONNECTING;
    while (*call->next_address && now < call->connect_until) {
        char address[INET6_ADDRSTRLEN];
        int len = (int)strcspn(call->next_address, ",");
        (void)snprintf(address, sizeof address, "%.*s", len, call->next_address);
        call->next_address += len + (call->next_address[len] == ',');
        call->connection = connection_new(call, address);
        if (call->connection) {
            uint64_t left = call->connect_until - now;
            loop_timer_set(call->clock, *call->next_address ? left / 2 : left);
            return;
        }
        call->error = errno;
        if (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS) {
            call_fail(call, status_of_errno(errno));
            return;
        }
    }
    call_fail(call, ST_UNAVAILABLE);
}

static void fail_for(struct http_call *call, const char *why)
{
    call->fault = strdup(why);
    call_fail(call, ST_UNAVAILABLE);
}

/* `last`: its time is over. */
static void call_shake(struct http_call *call, bool last)
{
    struct connection *connection = call->connection;
    enum http_handshake state = http_tls_handshake(connection->tls);
    if (state == HTTP_HANDSHAKE_FAILED)
        fail_for(call, http_tls_why(connection->tls));
    else if (!watch_sending(connection, state == HTTP_HANDSHAKE_WRITES))
        call_fail(call, ST_NO_MEMORY);
    else if (state == HTTP_HANDSHAKE_DONE)
        call_talk(call);
    else if (last)
        fail_for(call, HTTP_TLS_FAULT "it does not answer the handshake in time");
}

/* The first of a process may have to read the system's authorities: that is not the peer's time. */
static void begin_tls(struct http_call *call)
{
    uint64_t began = loop_now_ms();
    call->connection->tls = http_tls_connect(call->connection->fd, call->host);
    if (!call->connection->tls) {
        call_fail(call, ST_NO_MEMORY);
        return;
    }
    uint64_t now = loop_now_ms();
    if (call->deadline)
        call->deadline += now - began;
    unsigned stall = call->spec.stall_ms;
    uint64_t due = now + (stall && stall < HANDSHAKE_MS ? stall : HANDSHAKE_MS);
    if (call->deadline && call->deadline < due)
        due = call->deadline;
    call->connect_until = due;
    loop_timer_set(call->clock, due > now ? due - now : 0);
    call->stage = SHAKING;
    call_shake(call, false);
}

/* Readiness comes for a failure, too; the socket knows which. */
static void call_connected(struct http_call *call)
{
    int error = 0;
    socklen_t len = sizeof error;
    if (getsockopt(call->connection->fd, SOL_SOCKET, SO_ERROR, &error, &len) || error) {
        call->error = error;
        close_connection(call);
        connect_next(call);
        return;
    }
    if (strchr(call->addresses, ','))
        memcpy(call->client->reached[call->hash % BUCKETS], call->connection->address,
               INET6_ADDRSTRLEN);
    (void)watch_sending(call->connection, false);
    if (call->https)
        begin_tls(call);
    else
        call_talk(call);
}

/* The server has not looked at the request: that is as good as no connection. */
static bool lacks_tls(const struct http_call *call)
{
    return call->answer.status == 400 && http_answer_field(&call->answer, HTTP_TLS_FIELD);
}

/* Nor has a volume that does not take our signature. Its reason, or NULL. */
static const char *refusal(const struct http_call *call)
{
    return call->answer.status == 403 ? http_answer_field(&call->answer, HTTP_REFUSED_FIELD) : NULL;
}

static void fail_refused(struct http_call *call)
{
    char why[200];
    (void)snprintf(why, sizeof why, HTTP_REFUSED_FAULT "%s", refusal(call));
    fail_for(call, why);
}

static void write_answer(void *arg, uint64_t offset UNUSED, const char *data, size_t len)
{
    struct http_call *call = arg;
    if (call->verdict || lacks_tls(call) || refusal(call))
        return;
    call->held = call->spec.pause_after_write;
    if (!call->spec.write(call->spec.arg, data, len))
        call->verdict = ST_CLOSED;
}

static void call_receive(struct http_call *call)
{
    struct http_answer *answer = &call->answer;
    char *data = call->client->received;
    struct http_tls *tls = call->connection->tls;
    ssize_t n;
    do
        n = tls ? http_tls_receive(tls, data) : recv(call->connection->fd, data, RECEIVE, 0);
    while (n < 0 && errno == EINTR);
    if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
        return;
    call->moved_ms = loop_coarse_ms();
    if (n < 0 && tls && answer->begun)
        call->verdict = ST_PEER; /* only TLS itself can say that this is the end */
    else if (n <= 0)
        http_answer_end(answer);
    else if (http_answer_feed(answer, data, (size_t)n) < (size_t)n)
        answer->reusable = false; /* the other side says more than it was asked for */
    if (call->verdict) {
        call_over(call, call->verdict);
    } else if (answer->state == HTTP_ANSWER_DONE) {
        if (lacks_tls(call))
            fail_for(call,
                     HTTP_TLS_FAULT "it speaks TLS only; use https://, in a server --tls-cert");
        else if (refusal(call))
            fail_refused(call);
        else
            call_over(call, ST_OK);
    } else if (answer->state == HTTP_ANSWER_BAD) {
        if (call->connection->kept && call->repeatable && !answer->begun)
            call_begin(call, true);
        else
            call_over(call, ST_PEER);
    } else if (call->held) {
        loop_watch_free(call->connection->receiving);
        call->connection->receiving = NULL;
    }
}

static void connection_ready(void *arg, bool readable, bool writable)
{
    struct connection *connection = arg;
    struct http_call *call = connection->call;
    if (!call) { /* closed by the other side, or it speaks unasked */
        leave_bucket(connection);
        connection_close(connection);
    } else if (call->stage == CONNECTING) {
        call_connected(call);
    } else if (call->stage == SHAKING) {
        call_shake(call, false);
    } else if (readable) {
        call_receive(call);
    } else if (writable) {
        call_send(call);
    }
}

/* Whether the socket has something to tell. A loop that had no processor for a while finds timers
 * due before it has heard of all sockets: then the other side is not to blame. */
static bool is_ready(const struct connection *connection)
{
    struct pollfd look = {.fd = connection->fd, .events = POLLIN | POLLOUT};
    return poll(&look, 1, 0) > 0;
}

static void clock_due(void *arg)
{
    struct http_call *call = arg;
    uint64_t now = loop_now_ms();
    if (call->stage == NAMING) {
        call_begin(call, false);
    } else if (call->stage == CONNECTING && is_ready(call->connection)) {
        call_connected(call);
    } else if (call->stage == CONNECTING) {
        call->error = 0;
        close_connection(call);
        connect_next(call);
    } else if (call->stage == SHAKING && now < call->connect_until) {
        loop_timer_set(call->clock, call->connect_until - now); /* it ran from its turn's start */
    } else if (call->stage == SHAKING) {
        call_shake(call, true);
    } else if ((call->deadline && now >= call->deadline) ||
               (call->spec.stall_ms && !is_paused(call) &&
                now >= call->moved_ms + call->spec.stall_ms)) {
        call_over(call, ST_PEER_TIMEOUT);
    } else {
        set_clock(call); /* something has moved since it was set */
    }
}

static void turn_due(void *arg)
{
    struct http_call *call = arg;
    if (call->verdict)
        call_over(call, call->verdict);
    else if (!watch_receiving(call->connection))
        call_fail(call, ST_NO_MEMORY);
    else if (call->reads && !call->connection->sending)
        call_send(call);
}

void http_call_resume(struct http_call *call)
{
    call->held = false;
    if (!call->connection || !is_paused(call))
        return;
    call->moved_ms = loop_now_ms();
    loop_later(call->client->loop, &call->turn);
}

/* --- starting --- */

/* FNV-1a, 32 bits (Fowler, Noll, Vo). */
static uint32_t hash_name(const char *name)
{
    uint32_t hash = 2166136261U;
    for (; *name; name++)
        hash = (hash ^ (unsigned char)*name) * 16777619U;
    return hash;
}

/* Notes host and port; what follows them, or NULL for what is no "http[s]://HOST[:PORT]…". Blanks
 * and control characters would end the request's first line. */
static const char *take_url(struct http_call *call, const char *url)
{
    size_t scheme = strncmp(url, "http://", 7) == 0 ? 7 : strncmp(url, "https://", 8) == 0 ? 8 : 0;
    if (!scheme)
        return NULL;
    call->https = scheme == 8;
    const char *peer = url + scheme;
    size_t len = strcspn(peer, "/?#");
    bool bracket = *peer == '['; /* IPv6 */
    const char *host = peer + bracket;
    size_t host_len = strcspn(host, bracket ? "]/?#" : ":/?#");
    const char *port = host + host_len + bracket;
    char *end = NULL;
    unsigned long number = *port == ':' && port[1] >= '0' && port[1] <= '9'
                               ? strtoul(port + 1, &end, 10)
                           : call->https ? 443
                                         : 80;
    for (const char *at = url; *at; at++)
        if ((unsigned char)*at <= ' ' || *at == 0x7f)
            return NULL;
    if ((bracket && host[host_len] != ']') || !host_len || host_len >= sizeof call->host ||
        len >= sizeof call->peer || memchr(peer, '@', len) || (end ? end : port) != peer + len ||
        !number || number > UINT16_MAX)
        return NULL;
    memcpy(call->host, host, host_len);
    memcpy(call->peer, peer, len);
    call->port = (uint16_t)number;
    call->hash = hash_name(call->peer);
    return peer + len;
}

static void write_head(struct http_call *call, const char *target)
{
    const struct http_call_spec *spec = &call->spec;
    struct buf *head = &call->out;
    buf_adds(head, spec->method);
    buf_adds(head, *target == '/' ? " " : " /");
    buf_adds(head, target);
    buf_adds(head, " HTTP/1.1\r\nHost: ");
    buf_adds(head, call->peer);
    for (size_t i = 0; spec->fields && spec->fields[i]; i++) {
        buf_adds(head, "\r\n");
        buf_adds(head, spec->fields[i]);
    }
    if (spec->has_body && spec->body_length < 0)
        buf_adds(head, "\r\nTransfer-Encoding: chunked");
    else if (spec->has_body)
        buf_addf(head, "\r\nContent-Length: %" PRId64, spec->body_length);
    buf_adds(head, "\r\n\r\n");
    if (!spec->foreign)
        http_signing_apply(head);
}

/* `fresh`: on a new connection, since a kept one was closed. The addresses of a name may begin with
 * one that nobody listens at, or that is silent: the one that answered last is tried first. */
static void call_begin(struct http_call *call, bool fresh)
{
    struct http_client *client = call->client;
    struct sockaddr_storage numeric;
    uint64_t now = loop_now_ms();
    close_connection(call);
    if (parse_address(call->host, 0, &numeric)) {
        memcpy(call->addresses, call->host, strlen(call->host) + 1);
    } else {
        enum http_name found = http_names_find(call->host, call->addresses, &call->name_error);
        if (found == HTTP_NAME_ASKED && now < call->name_until) {
            call->stage = NAMING;
            loop_timer_set(call->clock, LOOK_MS);
            return;
        }
        if (found != HTTP_NAME_KNOWN) {
            if (found == HTTP_NAME_ASKED)
                call->name_error = EAI_AGAIN;
            call_fail(call, ST_UNAVAILABLE);
            return;
        }
        call->name_error = 0;
    }
    if (!call->deadline && call->spec.timeout_ms)
        call->deadline = now + call->spec.timeout_ms;
    if (!fresh && (call->connection = take_kept(call))) {
        call_talk(call);
        return;
    }
    const char *good = client->reached[call->hash % BUCKETS];
    if (strchr(call->addresses, ',') && is_listed(call->addresses, good)) {
        char found[HTTP_NAMES_ADDRESSES];
        memcpy(found, call->addresses, sizeof found);
        (void)snprintf(call->addresses, sizeof call->addresses, "%s,%s", good, found);
    }
    call->next_address = call->addresses;
    call->sent = 0;
    http_answer_begin(&call->answer, call->answer.to_head);
    call->connect_until =
        now + (call->spec.connect_timeout_ms ? call->spec.connect_timeout_ms : CONNECT_MS);
    if (call->deadline && call->deadline < call->connect_until)
        call->connect_until = call->deadline;
    connect_next(call);
}

/* One with memory, zeroed but for that; its timer is not set. */
static struct http_call *call_new(struct http_client *client)
{
    struct http_call *call = client->spare;
    if (call) {
        client->spare = call->next;
        client->spare_count--;
        struct loop_timer *clock = call->clock;
        struct buf out = call->out;
        struct http_answer answer = call->answer;
        *call = (struct http_call){.clock = clock, .out = out, .answer = answer};
        buf_clear(&call->out);
    } else {
        call = calloc(1, sizeof *call);
        if (call && !(call->clock = loop_timer_new(client->loop, clock_due, call))) {
            free(call);
            call = NULL;
        }
    }
    if (call) {
        call->client = client;
        call->turn = (struct loop_later){.fn = turn_due, .arg = call};
    }
    return call;
}

struct http_call *http_call_start(struct http_client *client, const struct http_call_spec *spec)
{
    struct http_call *call = call_new(client);
    if (!call)
        return NULL;
    call->spec = *spec;
    call->sink = (struct http_answer_sink){write_answer, call};
    call->answer.sink = spec->write ? &call->sink : NULL;
    http_answer_begin(&call->answer, strcmp(spec->method, "HEAD") == 0);
    const char *target = take_url(call, spec->url);
    write_head(call, target ? target : "");
    if (!buf_ok(&call->out)) {
        call_put_by(call);
        return NULL;
    }
    call->reads = spec->has_body && !spec->body && spec->body_length;
    call->unread = (uint64_t)spec->body_length; /* -1: UINT64_MAX */
    call->body = spec->body;
    call->body_len = spec->has_body && spec->body ? (size_t)spec->body_length : 0;
    call->repeatable = strcmp(spec->method, "POST") != 0 && !call->reads;
    call->name_until = loop_now_ms() + (spec->name_timeout_ms ? spec->name_timeout_ms : NAME_MS);
    call->next = client->calls;
    call->place = &client->calls;
    if (call->next)
        call->next->place = &call->next;
    client->calls = call;
    if (target)
        call_begin(call, false);
    else
        call_fail(call, ST_BAD_REQUEST);
    return call;
}

struct http_client *http_client_new(struct loop *loop, unsigned max_idle)
{
    struct http_client *client = calloc(1, sizeof *client);
    if (client) {
        client->loop = loop;
        client->max_idle = max_idle;
    }
    return client;
}

void http_client_free(struct http_client *client)
{
    if (!client)
        return;
    struct http_call *next;
    for (struct http_call *call = client->calls; call; call = next) {
        next = call->next;
        http_call_cancel(call);
    }
    close_idle(client);
    for (struct http_call *call = client->spare; call; call = next) {
        next = call->next;
        call_free(call);
    }
    free(client);
}

/* --- the answer --- */

int http_call_status(const struct http_call *call)
{
    return call->answer.status;
}

const char *http_call_field(const struct http_call *call, const char *name)
{
    return http_answer_field(&call->answer, name);
}

void http_call_each_field(const struct http_call *call,
                          void (*fn)(void *arg, const char *name, const char *value), void *arg)
{
    http_answer_each_field(&call->answer, fn, arg);
}

const char *http_call_body(const struct http_call *call, size_t *len)
{
    *len = call->answer.body.len;
    return buf_text(&call->answer.body);
}

void http_call_swap_answer(struct http_call *call, struct http_answer *answer)
{
    struct http_answer other = *answer;
    *answer = call->answer;
    call->answer = other;
}

const char *http_call_why(const struct http_call *call)
{
    return call->fault        ? call->fault
           : call->name_error ? gai_strerror(call->name_error)
           : call->error      ? strerror(call->error)
                              : "";
}
