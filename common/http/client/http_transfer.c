/*
 * Sends HTTP requests with libcurl's multi interface on an event loop. A transfer is one libcurl
 * easy handle with its state. It serves one call (http_call.h) at a time, and goes through these
 * steps:
 *
 *   http_transfer_start  the request is handed to libcurl as options
 *   set_route            the call is pointed at a Unix socket (http_local.h), or at the network
 *   resolve              the addresses of the host are looked up, without blocking
 *   try_next_address     libcurl reuses or opens a connection to one of them
 *   on_*                 libcurl reports progress, reads the request body, returns the response
 *   collect              after libcurl has returned, the caller gets data and results
 *
 * Transfers must not be added or removed inside libcurl's callbacks, but the caller's callbacks may
 * start and cancel calls. So received data and results are delivered only after libcurl has
 * returned. The one callback of the caller that runs inside libcurl is `read`, which supplies the
 * request body.
 *
 * Name lookups and timeouts are handled outside libcurl. Names are resolved by http_names.h,
 * because libcurl discards a DNS reply that arrives late, and blocks on its resolver thread when a
 * transfer is cancelled. Timeouts use the loop's timers, because libcurl detects a stall only as an
 * average over several seconds, and also counts time in which this thread was not scheduled.
 */
#include <arpa/inet.h>
#include <assert.h>
#include <curl/curl.h>
#include <errno.h>
#include <linux/sockios.h>
#include <netdb.h>
#include <poll.h>
#include <pthread.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/format/network/address.h"
#include "common/format/objects/key.h"
#include "common/http/client/http_call.h"
#include "common/http/client/http_congestion.h"
#include "common/http/client/http_sockets.h"
#include "common/http/http_local.h"
#include "common/http/http_tls.h"
#include "common/http/tls_records.h"
#include "common/protocol/routes.h"

enum {
    /* libcurl allocates its buffers for each request. They are smaller than the master's
     * M_MMAP_THRESHOLD (master/main.c), because calling mmap() for each request would be slow. A
     * large download buffer saves CPU time. It is used only while few transfers are running, so
     * that many slow readers do not need much memory. */
    LARGE_DOWNLOAD_BUFFER = 191 * 1024,
    FEW_TRANSFERS = 32,
    DOWNLOAD_BUFFER = 63 * 1024,
    UPLOAD_BUFFER = 112 * 1024,
    /* Likewise, a few uploads of at least LARGE_UPLOAD bytes get a large buffer. It fills four
     * loopback packets, whereas 256 KiB would need a fifth. */
    LARGE_UPLOAD_BUFFER = 255 * 1024,
    LARGE_UPLOAD = 4 * 1024 * 1024,
    FEW_UPLOADS = 12,
    SMALL_BUFFER = 16 * 1024,
    /* Only a longer response limits its socket's receive buffer. A shorter one cannot hold more
     * than its own size, and the limit would cost it up to a fifth more CPU time. */
    LONG_RESPONSE = 1024 * 1024,
    IDLE_SECONDS = 50, /* This is below the idle timeout of larder's servers and of nginx. */
    RESOLVE_POLL_MS = 10,
    CONGESTION_POLL_MS = 100,
    RESOLVE_TIMEOUT_MS = 10 * 1000, /* This allows for a DNS retry, which comes after 5 s. */
    CONNECT_TIMEOUT_MS = 1000,
    SETUP_TIMEOUT_MS = 10 * 1000, /* The timeout for a TLS handshake or a proxy. */
    /* How many times an expired timeout may be postponed; see has_unseen_progress(). */
    EXTENSIONS_MAX = 1000,
    SPARE_TRANSFERS = 256
};

enum stage {
    RESOLVING, /* libcurl has the handle in all stages except this one. */
    QUEUED,    /* libcurl has yet to choose or open a connection. */
    CONNECTING,
    HANDSHAKING,
    EXCHANGING /* The request is being sent, or the response received. */
};

/* The state of one call, which is reset when the transfer is reused. */
struct progress {
    enum stage stage;
    enum status failure; /* The result, if this module has decided to end the transfer. */
    uint64_t resolve_deadline_ms, connect_deadline_ms;
    uint64_t active_ms;  /* When the stage began or data last moved. */
    uint64_t sampled_ms; /* When the call began, or was last sampled for congestion. */
    uint64_t unacked_ms; /* When the overdue call last had unacknowledged packets, or 0. */
    bool only_reads;     /* The method is GET or HEAD. */
    bool is_local;       /* The call uses a Unix socket. */
    int opened_fd;       /* The socket that was last opened for the call. */
    char addresses[HTTP_NAMES_ADDRESSES];
    const char *address, *next_address; /* These point into `addresses`, or are NULL. */
    int fd;                             /* The socket that libcurl last used, or -1. */
    int events;                         /* The CURL_POLL_* events that libcurl awaits on `fd`. */
    int socket_error;                   /* The errno, if no socket could be created. */
    bool evicted;                       /* An idle connection was already closed for this call. */
    bool stale;                         /* libcurl chose a connection that is already closed. */
    unsigned attempts;                  /* How often libcurl has begun to send the request. */
    unsigned extensions;                /* How often a timeout was postponed. */
    uint64_t unread;                    /* The bytes that `read` has yet to provide. */
    size_t buffer_size;                 /* How much libcurl reads from the socket at once. */
    curl_off_t sent;                    /* The body bytes sent when the timer last fired. */
    bool held;                          /* The caller accepts no data until http_call_resume(). */
    bool starved;                       /* The last call of `read` returned no data. */
    bool receive_ended; /* The response is complete, or the server has closed the connection. */
    bool paused;        /* libcurl is paused in at least one direction. */
};

struct http_transfer {
    struct http_transfers *all;
    /* The link in all->spare, or in all->receiving while `received` holds data. */
    LIST_ENTRY(http_transfer) entry;
    struct http_call *call;
    struct progress now;
    CURL *easy;
    struct loop_timer *timer;
    struct loop_later later;
    /* The server of the last call. A transfer is preferably reused for the same one. */
    char origin[HTTP_ORIGIN_SIZE];
    CURLU *url;
    char host[ADDRESS_HOST_SIZE]; /* The host name or address, without brackets. */
    /* Memory that libcurl refers to. */
    struct buf header_list; /* An array of struct curl_slist that points into the call's request. */
    struct curl_slist *connect_to;
    char error[CURL_ERROR_SIZE];
    /* libcurl delivers 16 KiB at a time. The pieces are collected here, so that the caller gets the
     * result of one read at once. */
    struct buf received;
};

struct http_transfers {
    struct loop *loop;
    CURLM *multi;
    CURLU *local_url; /* The URL of all calls through Unix sockets. It turns TLS off. */
    struct http_sockets sockets;
    struct loop_timer *timer; /* Runs libcurl's timeout. */
    struct loop_later later;  /* Replaces `timer` if the timeout is zero. */
    bool in_libcurl;
    bool evicting; /* The number of connections is capped; see evict_idle_connection(). */
    unsigned running, max_idle, spare_count;
    LIST_HEAD(, http_transfer) spare, receiving;
    struct buf spare_buffer; /* A buffer that transfers borrow for `received`. */
};

static const char *proxy;
static bool limits_receive_buffers;
/* libcurl 8.9 to 8.14 keeps a zero timeout pending for a download that curl_easy_pause() has
 * paused, so the event loop would spin. A pause by CURL_WRITEFUNC_PAUSE is not affected. */
static bool pausing_spins;
/* libcurl 8.23 reuses a recent connection without checking whether the server has closed it. */
static bool reuses_unchecked;
static bool is_initialized; /* curl_global_init() has succeeded. */

void http_client_use_proxy(const char *url)
{
    proxy = url;
}

void http_client_limit_receive_buffers(void)
{
    limits_receive_buffers = true;
}

static bool check_option(CURLcode code)
{
    if (code == CURLE_OUT_OF_MEMORY)
        out_of_memory();
    return code == CURLE_OK;
}

/* Sets an option. Returns false if libcurl was built without support for it. */
#define SET(option, value) check_option(curl_easy_setopt(transfer->easy, CURLOPT_##option, value))

static void try_next_address(struct http_transfer *transfer);
static void fall_back_to_tcp(struct http_transfer *transfer);

/* Returns the server's HOST:PORT. */
static const char *authority(const struct http_transfer *transfer)
{
    return strchr(transfer->origin, '/') + 2;
}

/* Returns whether an HTTP proxy forwards the request itself. HTTPS requests and SOCKS proxies use a
 * tunnel instead. */
static bool is_forwarded(const struct http_transfer *transfer)
{
    return proxy && strncasecmp(proxy, "socks", 5) != 0 &&
           strncmp(transfer->origin, "https:", 6) != 0;
}

/* --- Ending a transfer --- */

/* Sets the number of running transfers, and adjusts CURLMOPT_MAXCONNECTS so that `max_idle` idle
 * connections are kept. When a transfer ends, libcurl compares that option with the number of all
 * connections, so the option must also allow for those that the other transfers are using. If
 * several transfers end within one call of libcurl, it may keep their connections too. */
static void set_running(struct http_transfers *all, unsigned running)
{
    all->running = running;
    (void)curl_multi_setopt(all->multi, CURLMOPT_MAXCONNECTS,
                            (long)all->max_idle + (running ? running - 1 : 0));
}

/*
 * Returns whether `now.fd` is still this transfer's socket. libcurl may have closed it, or given
 * the connection to another transfer.
 */
static bool has_socket(const struct http_transfer *transfer)
{
    return http_sockets_is_used_by(&transfer->all->sockets, transfer->now.fd, transfer);
}

/* Takes the handle away from libcurl, which closes the connection if the transfer is incomplete. */
static void leave_libcurl(struct http_transfer *transfer)
{
    assert(!transfer->all->in_libcurl);
    if (transfer->now.stage == RESOLVING)
        return;

    /* libcurl may close a connecting socket without its close callback (http_sockets.h). */
    if (transfer->now.stage == CONNECTING && has_socket(transfer))
        http_sockets_forget(&transfer->all->sockets, transfer->now.fd);
    (void)curl_multi_remove_handle(transfer->all->multi, transfer->easy);
    set_running(transfer->all, transfer->all->running - 1);

    transfer->now.stage = RESOLVING;
    transfer->now.fd = -1;
    transfer->now.events = 0;
}

/* Makes the connection end with a TCP reset, which discards unsent data. After a normal close, the
 * kernel would keep sending the request for minutes. A failed write could then reach a volume
 * server long after the master has cleaned up after it. A Unix socket has no unsent data, because
 * a write puts it straight into the server's queue. */
static void reset_on_close(const struct http_transfer *transfer)
{
    const struct linger reset = {.l_onoff = 1, .l_linger = 0};
    if (has_socket(transfer))
        (void)setsockopt(transfer->now.fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
}

bool http_transfer_has_reached_server(const struct http_transfer *transfer)
{
    curl_off_t sent = 0;
    int unacknowledged;
    (void)curl_easy_getinfo(transfer->easy, CURLINFO_SIZE_UPLOAD_T, &sent);
    if (transfer->now.stage != EXCHANGING || sent < transfer->call->spec.body_length ||
        !has_socket(transfer))
        return false;

    /* On a Unix socket, SIOCOUTQ would count what the server has not read yet. */
    if (transfer->now.is_local)
        return true;
    return !ioctl(transfer->now.fd, SIOCOUTQ, &unacknowledged) && !unacknowledged;
}

/* Discards the collected bytes, and keeps their buffer as the spare one. */
static void drop_received(struct http_transfer *transfer)
{
    if (transfer->received.len)
        LIST_REMOVE(transfer, entry);
    if (!transfer->received.data)
        return;

    buf_free(&transfer->all->spare_buffer);
    transfer->all->spare_buffer = transfer->received;
    buf_clear(&transfer->all->spare_buffer);
    transfer->received = (struct buf){};
}

static void transfer_free(struct http_transfer *transfer)
{
    curl_easy_cleanup(transfer->easy);
    curl_url_cleanup(transfer->url);
    curl_slist_free_all(transfer->connect_to);
    loop_timer_free(transfer->timer);
    buf_free(&transfer->header_list);
    free(transfer);
}

/* Detaches the transfer from its call, and keeps it for reuse if it ended without an error
 * (`clean`). libcurl never resets the pause state or the retry counter, so a handle that is paused
 * or was retried is freed. */
static void release(struct http_transfer *transfer, bool clean)
{
    struct http_transfers *all = transfer->all;
    leave_libcurl(transfer);
    drop_received(transfer);
    loop_timer_clear(transfer->timer);
    loop_later_clear(all->loop, &transfer->later);

    /*
     * A host that has not responded may have a new address, so it is looked up again. This includes
     * a cancelled call, because some callers have timeouts of their own.
     */
    if (!clean && transfer->now.address && !transfer->call->response.status)
        http_names_expire(transfer->host);

    transfer->call->transfer = NULL;
    bool is_reusable = clean && !transfer->now.paused && transfer->now.attempts == 1;
    if (is_reusable && all->spare_count < SPARE_TRANSFERS) {
        (void)SET(UPLOAD_BUFFERSIZE, (long)SMALL_BUFFER); /* This frees the upload buffer. */
        LIST_INSERT_HEAD(&all->spare, transfer, entry);
        all->spare_count++;
    } else {
        transfer_free(transfer);
    }
}

void http_transfer_cancel(struct http_transfer *transfer)
{
    reset_on_close(transfer);
    release(transfer, false);
}

static void finish(struct http_transfer *transfer, enum status st)
{
    struct http_call *call = transfer->call;
    if (st)
        reset_on_close(transfer);
    release(transfer, !st);
    http_call_finish(call, st);
}

/* Ends the transfer at the end of this iteration of the event loop. This is safe even inside
 * libcurl's callbacks. */
static void fail_later(struct http_transfer *transfer, enum status st)
{
    if (!transfer->now.failure)
        transfer->now.failure = st;
    loop_later(transfer->all->loop, &transfer->later);
}

/* Records why there is no connection, for http_call_why(). */
static void explain(struct http_transfer *transfer, CURLcode code)
{
    struct http_call *call = transfer->call;
    const char *detail = transfer->error[0] ? transfer->error : curl_easy_strerror(code);
    long number = 0;
    if (transfer->now.stage == HANDSHAKING) {
        (void)curl_easy_getinfo(transfer->easy, CURLINFO_SSL_VERIFYRESULT, &number);
        call->fault = HTTP_FAULT_HANDSHAKE;
        if (code == CURLE_OPERATION_TIMEDOUT) {
            call->fault = HTTP_FAULT_TIMEOUT;
            detail = "the handshake timed out";
        } else if (code == CURLE_PEER_FAILED_VERIFICATION && number) {
            detail = http_tls_certificate_fault(number, &call->fault);
        } else {
            detail = http_tls_handshake_fault(detail, &call->fault);
        }
        (void)snprintf(call->why, sizeof call->why, HTTP_TLS_FAULT "%.190s", detail);
        return;
    }

    if (code == CURLE_COULDNT_CONNECT)
        (void)curl_easy_getinfo(transfer->easy, CURLINFO_OS_ERRNO, &number);
    if (proxy)
        call->fault = HTTP_FAULT_PROXY;
    else if (number == ECONNREFUSED)
        call->fault = HTTP_FAULT_PORT_CLOSED;

    if (number)
        detail = strerror((int)number);
    else if (!proxy)
        detail = "";
    (void)snprintf(call->why, sizeof call->why, "%s%.190s", proxy ? HTTP_PROXY_FAULT : "", detail);
}

/* Frees a descriptor for a new connection, and returns false if it cannot. libcurl has no function
 * that closes idle connections, but it closes the oldest one to stay within a limit. So this
 * function sets a limit for libcurl's next run. */
static bool evict_idle_connection(struct http_transfer *transfer)
{
    struct http_transfers *all = transfer->all;
    if (transfer->now.evicted || all->sockets.open_count < all->running)
        return false;

    transfer->now.evicted = all->evicting = true;
    (void)curl_multi_setopt(all->multi, CURLMOPT_MAX_TOTAL_CONNECTIONS,
                            (long)all->sockets.open_count);
    return true;
}

/* Handles libcurl's result or an expired timeout, by ending the call or by trying to connect
 * again. */
static void handle_result(struct http_transfer *transfer, CURLcode code)
{
    struct progress *now = &transfer->now;
    struct http_call *call = transfer->call;
    if (now->failure || code == CURLE_OUT_OF_MEMORY) {
        /* The process does not exit, because libcurl also returns that code for a huge header. */
        finish(transfer, now->failure ? now->failure : ST_NO_MEMORY);
    } else if (now->stale || (now->socket_error && evict_idle_connection(transfer))) {
        /* Try the same address again, after a stale connection or once a descriptor is free. */
        now->next_address = now->address;
        try_next_address(transfer);
    } else if (now->socket_error) { /* The failure is local, not the server's. */
        finish(transfer, status_of_errno(now->socket_error));
    } else if (now->stage == EXCHANGING && call->response.status == 407 && is_forwarded(transfer)) {
        call->fault = HTTP_FAULT_PROXY;
        (void)snprintf(call->why, sizeof call->why,
                       HTTP_PROXY_FAULT "it requires a valid user name and password (HTTP 407)");
        finish(transfer, ST_UNAVAILABLE);
    } else if (now->stage == EXCHANGING) {
        enum status st = ST_OK;
        if (code == CURLE_OPERATION_TIMEDOUT)
            st = ST_PEER_TIMEOUT;
        else if (code || !call->response.status)
            st = ST_PEER;
        finish(transfer, st);
    } else if (now->is_local) { /* The connection has failed before anything was sent on it. */
        fall_back_to_tcp(transfer);
    } else if (now->stage == CONNECTING && now->next_address &&
               loop_now_ms() < now->connect_deadline_ms) {
        try_next_address(transfer);
    } else {
        explain(transfer, code);
        finish(transfer, ST_UNAVAILABLE);
    }
}

/* --- Timeouts --- */

/* Returns the time at which the current stage has taken too long, or 0 if there is no limit. */
static uint64_t stage_deadline(const struct http_transfer *transfer)
{
    const struct progress *now = &transfer->now;
    unsigned stall_ms = transfer->call->spec.stall_ms;
    if (now->stage == EXCHANGING)
        return stall_ms ? now->active_ms + stall_ms : 0;

    /* Half of the remaining time is saved for other addresses. */
    if (now->stage == CONNECTING && !proxy)
        return now->next_address ? (now->active_ms + now->connect_deadline_ms) / 2
                                 : now->connect_deadline_ms;
    return now->active_ms + (stall_ms && stall_ms < SETUP_TIMEOUT_MS ? stall_ms : SETUP_TIMEOUT_MS);
}

static uint64_t next_deadline(const struct http_transfer *transfer)
{
    return earlier_deadline(stage_deadline(transfer), transfer->call->deadline_ms);
}

static void set_timer(struct http_transfer *transfer)
{
    uint64_t due = next_deadline(transfer), now_ms = loop_now_ms();
    if (due)
        loop_timer_set(transfer->timer, due > now_ms ? due - now_ms : 0);
    else
        loop_timer_clear(transfer->timer);
}

static void enter(struct http_transfer *transfer, enum stage stage)
{
    transfer->now.stage = stage;
    transfer->now.active_ms = loop_now_ms();
    set_timer(transfer);
}

/* Returns whether the socket is ready although libcurl has not been notified yet. That can happen
 * after this thread was not scheduled for a while, because timers then fire before the loop has
 * polled all sockets. */
static bool has_unseen_progress(const struct http_transfer *transfer)
{
    struct pollfd socket = {.fd = transfer->now.fd,
                            .events = transfer->now.stage == CONNECTING ? POLLOUT : POLLIN};
    bool connects = transfer->now.stage == CONNECTING && !proxy;
    return (connects || transfer->now.stage == HANDSHAKING) && has_socket(transfer) &&
           poll(&socket, 1, 0) > 0;
}

/* Samples the connection for congestion, at most once per HTTP_CONGESTED_RTT_MS. A quick call
 * cannot have met congestion, so it is spared the system call. */
static void sample_congestion(struct http_transfer *transfer)
{
    struct progress *now = &transfer->now;
    uint64_t now_ms = loop_coarse_ms();
    if (now_ms < now->sampled_ms + HTTP_CONGESTED_RTT_MS || !has_socket(transfer))
        return;

    now->sampled_ms = now_ms;
    http_congestion_sample(transfer->host, now->fd);
}

bool http_call_check_congestion(struct http_call *call)
{
    if (!call->transfer)
        return false;
    sample_congestion(call->transfer);
    return http_host_is_congested(call->transfer->host);
}

/* Returns whether a timeout that expired at `due` is extended, because the host is congested
 * (http_congestion.h). It also updates `unacked_ms`. Any call may wait for its last address to
 * connect and for a handshake, but only a read may wait after that. A request that changes
 * something keeps its overall deadline, because a lease or a claim may depend on it. */
static bool waits_for_congestion(struct http_transfer *transfer, uint64_t due)
{
    struct progress *now = &transfer->now;
    bool may_wait = now->stage == CONNECTING ? !now->next_address
                                             : now->stage == HANDSHAKING || now->only_reads;
    if (!may_wait || !http_host_is_congested(transfer->host))
        return false;

    if (transfer->call->spec.awaits_lost_packets && has_socket(transfer) &&
        http_congestion_awaits_ack(now->fd))
        now->unacked_ms = loop_now_ms();

    uint64_t grace_from = now->unacked_ms > due ? now->unacked_ms : due;
    uint64_t limit =
        earlier_deadline(grace_from + HTTP_CONGESTION_GRACE_MS, due + HTTP_CONGESTION_MAX_MS);
    if (!now->only_reads)
        limit = earlier_deadline(limit, transfer->call->deadline_ms);
    return loop_now_ms() + CONGESTION_POLL_MS <= limit;
}

static void resolve(struct http_transfer *transfer);

static void timer_fired(void *arg)
{
    struct http_transfer *transfer = arg;
    struct progress *now = &transfer->now;
    curl_off_t sent = 0;
    if (now->failure)
        return;
    if (now->stage == RESOLVING) {
        resolve(transfer);
        return;
    }

    /* A pause by the caller is not a stall. Neither is a slow upload of a large `body`. No callback
     * runs during such an upload, so its progress is checked here. */
    (void)curl_easy_getinfo(transfer->easy, CURLINFO_SIZE_UPLOAD_T, &sent);
    const struct http_call_spec *spec = &transfer->call->spec;
    bool is_uploading = spec->body && spec->body_length > UPLOAD_BUFFER && sent > now->sent;
    if (now->paused || now->held || is_uploading)
        now->active_ms = loop_now_ms();
    now->sent = sent;

    uint64_t due = next_deadline(transfer);
    if (!due || loop_now_ms() < due) {
        set_timer(transfer);
    } else if (has_unseen_progress(transfer) && now->extensions < EXTENSIONS_MAX) {
        now->extensions++;
        set_timer(transfer);
    } else if (waits_for_congestion(transfer, due)) {
        loop_timer_set(transfer->timer, CONGESTION_POLL_MS);
    } else {
        handle_result(transfer, CURLE_OPERATION_TIMEDOUT);
    }
}

/* --- libcurl's callbacks for one transfer --- */

/* Returns whether libcurl may send the request, and fails the call if that would be a forbidden
 * repeat. If a reused connection turns out to be closed, libcurl repeats the request whatever its
 * method, which is not always safe. */
static bool may_send(struct http_transfer *transfer)
{
    if (transfer->now.attempts && !transfer->call->repeatable)
        fail_later(transfer, ST_PEER);
    return !transfer->now.failure;
}

static curl_socket_t on_open_socket(void *arg, curlsocktype, struct curl_sockaddr *to)
{
    struct http_transfer *transfer = arg;
    struct progress *now = &transfer->now;
    unsigned timeout_ms = transfer->call->spec.connect_timeout_ms;
    if (!may_send(transfer))
        return CURL_SOCKET_BAD;

    /*
     * Replace the server's first Unix socket with a random one. libcurl connects to the changed
     * address, but pools the connection under the first one.
     */
    if (now->is_local && !http_local_choose((void *)&to->addr, authority(transfer))) {
        enter(transfer, CONNECTING);
        return CURL_SOCKET_BAD;
    }

    int fd = http_sockets_open(&transfer->all->sockets, to->family, to->socktype, to->protocol);
    now->opened_fd = fd;
    bool exhausted =
        fd < 0 && (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS);
    now->socket_error = exhausted ? errno : 0;

    if (!now->connect_deadline_ms)
        now->connect_deadline_ms = loop_now_ms() + (timeout_ms ? timeout_ms : CONNECT_TIMEOUT_MS);
    enter(transfer, CONNECTING);
    return fd;
}

/* The watch is removed first, because another thread may reuse the descriptor at once. */
static int on_close_socket(void *sockets, curl_socket_t fd)
{
    http_sockets_forget(sockets, fd);
    return close(fd);
}

/* The first handshake of a process may have to read the system's CA certificates. That time does
 * not count against the server. */
static CURLcode on_tls_setup(CURL *, void *context, void *arg)
{
    struct http_transfer *transfer = arg;
    uint64_t began_ms = loop_now_ms();
    if (!http_tls_trust(context, transfer->host))
        return CURLE_SSL_CONNECT_ERROR;
    if (transfer->call->spec.trusts_system_cas)
        http_tls_trust_system_cas(context);

    const struct http_tls_files *files = transfer->call->spec.tls_files;
    if (files && !http_tls_use_files(context, files))
        return CURLE_SSL_CERTPROBLEM;

    if (transfer->call->deadline_ms)
        transfer->call->deadline_ms += loop_now_ms() - began_ms;
    enter(transfer, HANDSHAKING);
    return CURLE_OK;
}

/* Returns whether a request that cannot be repeated is about to be lost on a reused connection.
 * libcurl may check for that too, but version 7 mistakes the TLS alert of a closing server for a
 * sign of life. */
static bool is_stale(struct http_transfer *transfer, int local_port)
{
    if (transfer->now.stage != QUEUED || transfer->call->repeatable)
        return false;

    curl_socket_t fd = CURL_SOCKET_BAD;
    if (reuses_unchecked)
        (void)curl_easy_getinfo(transfer->easy, CURLINFO_ACTIVESOCKET, &fd);
    if (fd != CURL_SOCKET_BAD)
        return http_sockets_is_closed(fd);

    /* Earlier versions name only the local port during a transfer. */
    bool needs_check = reuses_unchecked || strncmp(transfer->origin, "https:", 6) == 0;
    return needs_check && !transfer->now.is_local &&
           http_sockets_is_stale(&transfer->all->sockets, local_port);
}

/* libcurl calls this just before it sends the request, on a new or a reused connection. */
static int on_connected(void *arg, char *address, char *, int, int local_port)
{
    struct http_transfer *transfer = arg;
    struct progress *now = &transfer->now;
    now->stale = is_stale(transfer, local_port);
    if (now->stale || !may_send(transfer))
        return CURL_PREREQFUNC_ABORT;
    if (now->is_local && now->stage == CONNECTING && !http_local_approve(now->opened_fd))
        return CURL_PREREQFUNC_ABORT; /* libcurl closes the connection. */

    /* Only a new connection has a connect deadline. Its address is tried first from now on. */
    if (now->address && now->connect_deadline_ms)
        http_names_prefer(transfer->host, address);
    now->connect_deadline_ms = 0;
    now->attempts++;
    sample_congestion(transfer);
    enter(transfer, EXCHANGING);
    return CURL_PREREQFUNC_OK;
}

static size_t on_read(char *to, size_t size, size_t count, void *arg)
{
    struct http_transfer *transfer = arg;
    struct progress *now = &transfer->now;
    const struct http_call_spec *spec = &transfer->call->spec;
    size_t max = now->unread < size * count ? (size_t)now->unread : size * count;

    /* If the server has reported success or stopped responding before the body was fully sent, it
     * cannot have accepted the body, so the call fails. */
    if (max && (now->receive_ended || transfer->call->response.status / 100 == 2))
        fail_later(transfer, ST_PEER);

    if (now->failure)
        return CURL_READFUNC_ABORT;
    if (!max)
        return 0;

    size_t len = spec->read(spec->arg, to, max);
    now->active_ms = loop_coarse_ms();
    now->starved = len == HTTP_READ_PAUSE;
    if (now->starved) {
        now->paused = true;
        return CURL_READFUNC_PAUSE;
    }

    /* `read` has aborted the call, or the body has ended before its announced length. */
    if (len > max || (!len && spec->body_length >= 0)) {
        reset_on_close(transfer);
        fail_later(transfer, ST_CLOSED);
        return CURL_READFUNC_ABORT;
    }
    now->unread -= len;

    /* Announce the size of the next write, so that its TLS records can be sent together. */
    const struct curl_tlssessioninfo *tls = NULL;
    if (!curl_easy_getinfo(transfer->easy, CURLINFO_TLS_SSL_PTR, &tls) &&
        tls->backend == CURLSSLBACKEND_OPENSSL && tls->internals)
        tls_records_expect(tls->internals, len);
    return len;
}

/* Limits the socket's receive buffer if a long response is about to be streamed to the caller. */
static void limit_if_long(struct http_transfer *transfer)
{
    const struct http_call *call = transfer->call;
    const char *length = call->spec.write ? http_call_header(call, "Content-Length") : NULL;
    if (length && strtoull(length, NULL, 10) > LONG_RESPONSE && has_socket(transfer))
        http_sockets_limit_receive_buffer(transfer->now.fd);
}

static size_t on_header(char *line, size_t size, size_t count, void *arg)
{
    struct http_transfer *transfer = arg;
    transfer->now.active_ms = loop_coarse_ms();
    sample_congestion(transfer);
    if (!http_response_add_line(&transfer->call->response, line, size * count))
        return 0;

    bool is_limited = limits_receive_buffers || transfer->call->spec.pause_after_write;
    if (is_limited && size * count <= 2) /* The empty line ends the headers. */
        limit_if_long(transfer);
    return size * count;
}

/* Pauses before libcurl has read data that it would have to copy into a buffer of its own. This
 * only saves time; on_write() pauses in any case when it has no space. */
static void pause_transfer(struct http_transfer *transfer)
{
    if (!pausing_spins && curl_easy_pause(transfer->easy, CURLPAUSE_ALL) == CURLE_OK)
        transfer->now.paused = true;
}

static size_t on_write(char *data, size_t size, size_t count, void *arg)
{
    struct http_transfer *transfer = arg;
    struct http_transfers *all = transfer->all;
    struct progress *now = &transfer->now;
    struct buf *received = &transfer->received;
    size_t len = size * count;
    now->active_ms = loop_coarse_ms();
    sample_congestion(transfer);
    if (!len || now->failure)
        return 0;

    /* `limit` must be at least the size of libcurl's receive buffer. libcurl 8 may read a full
     * buffer each time it is unpaused, so with a lower limit, undelivered data would pile up inside
     * libcurl. */
    size_t limit = now->buffer_size > DOWNLOAD_BUFFER ? now->buffer_size : DOWNLOAD_BUFFER;
    if (now->held || received->len >= limit) {
        now->paused = true;
        return CURL_WRITEFUNC_PAUSE; /* libcurl keeps the data and offers it again. */
    }

    if (!received->data) {
        *received = all->spare_buffer;
        all->spare_buffer = (struct buf){};
    }

    buf_add(received, data, len);
    if (received->len == len)
        LIST_INSERT_HEAD(&all->receiving, transfer, entry);

    /* A piece shorter than CURL_MAX_WRITE_SIZE is usually the last of one read from the socket. If
     * `received` is more than half full by then, pause before libcurl reads again. The next read
     * could exceed `limit`, and libcurl would have to copy the excess into a buffer of its own. */
    if (len < CURL_MAX_WRITE_SIZE && received->len > limit / 2)
        pause_transfer(transfer);
    return len;
}

/* --- Running libcurl --- */

static struct http_transfer *transfer_of(CURL *easy)
{
    void *transfer = NULL;
    (void)curl_easy_getinfo(easy, CURLINFO_PRIVATE, &transfer);
    return transfer;
}

/* Watches the socket for the events that libcurl awaits, except for input while the caller accepts
 * no data. libcurl 8.5.0 asks for input even during a pause, and would buffer the whole
 * response. */
static void watch_socket(struct http_transfer *transfer)
{
    const struct progress *now = &transfer->now;
    if (!now->events)
        return;

    bool readable = (now->events & CURL_POLL_IN) && !now->held;
    bool writable = now->events & CURL_POLL_OUT;
    if (!http_sockets_watch(&transfer->all->sockets, now->fd, readable, writable, transfer))
        fail_later(transfer, ST_NO_MEMORY);
}

/*
 * Passes the collected bytes to the caller, and then pauses or resumes the transfer. The body of a
 * proxy's 407 is dropped.
 */
static void deliver(struct http_transfer *transfer)
{
    struct http_call *call = transfer->call;
    enum status st = transfer->now.failure;
    bool is_from_proxy = call->response.status == 407 && is_forwarded(transfer);
    if (!st && !is_from_proxy) {
        transfer->now.held = call->spec.pause_after_write && !http_call_is_rejected(call);
        st = http_call_deliver(call, transfer->received.data, transfer->received.len);
        transfer->now.active_ms = loop_now_ms(); /* A command's `write` may block for long. */
    }

    drop_received(transfer);
    if (st) {
        fail_later(transfer, st);
    } else if (transfer->now.held) {
        pause_transfer(transfer);
        if (has_socket(transfer))
            watch_socket(transfer);
    } else {
        http_transfer_resume(transfer);
    }
}

/* Delivers the received data and the results after libcurl has returned. The callbacks may start
 * and cancel other calls. */
static void collect(struct http_transfers *all)
{
    int remaining;
    all->in_libcurl = false;
    while (!LIST_EMPTY(&all->receiving))
        deliver(LIST_FIRST(&all->receiving));
    for (CURLMsg *message; (message = curl_multi_info_read(all->multi, &remaining));)
        handle_result(transfer_of(message->easy_handle), message->data.result);
}

static void run(struct http_transfers *all, curl_socket_t fd, int events)
{
    int running;
    all->in_libcurl = true;
    (void)curl_multi_socket_action(all->multi, fd, events, &running);

    /* Lift the limit of evict_idle_connection(), now that libcurl has started the waiting
     * transfer. */
    if (all->evicting && fd == CURL_SOCKET_TIMEOUT) {
        all->evicting = false;
        (void)curl_multi_setopt(all->multi, CURLMOPT_MAX_TOTAL_CONNECTIONS, 0L);
    }
    collect(all);
}

static void run_socket(void *all, int fd, bool readable, bool writable)
{
    run(all, fd, (readable ? CURL_CSELECT_IN : 0) | (writable ? CURL_CSELECT_OUT : 0));
}

static void run_timeouts(void *all)
{
    run(all, CURL_SOCKET_TIMEOUT, 0);
}

static int on_set_timer(CURLM *, long ms, void *arg)
{
    struct http_transfers *all = arg;
    if (ms < 0)
        loop_timer_clear(all->timer);
    else if (ms)
        loop_timer_set(all->timer, (uint64_t)ms);
    else
        loop_later(all->loop, &all->later);
    return 0;
}

/* An error must not be returned to libcurl, which would then refuse all further transfers. */
static int on_watch_socket(CURL *easy, curl_socket_t fd, int what, void *arg, void *)
{
    struct http_transfers *all = arg;
    int events = what == CURL_POLL_REMOVE ? 0 : what;
    struct http_transfer *transfer = transfer_of(easy);
    if (transfer && events) {
        transfer->now.fd = fd;
        transfer->now.events = events;
        watch_socket(transfer);
        return 0;
    }

    (void)http_sockets_watch(&all->sockets, fd, events & CURL_POLL_IN, events & CURL_POLL_OUT,
                             NULL);
    if (!transfer || transfer->now.fd != fd)
        return 0;

    transfer->now.events = 0;
    if (transfer->now.starved && !transfer->now.held) {
        /* libcurl has released the socket while the upload is paused, so it will receive nothing
         * more. libcurl 7 does not end a paused transfer, so unpause it. */
        transfer->now.receive_ended = true;
        loop_later(all->loop, &transfer->later);
    }
    return 0;
}

/*
 * Does what must not happen inside libcurl's callbacks: it ends a failed transfer, or unpauses a
 * paused one.
 */
static void run_later(void *arg)
{
    struct http_transfer *transfer = arg;
    struct http_transfers *all = transfer->all;
    if (transfer->now.failure) {
        finish(transfer, transfer->now.failure);
        return;
    }

    transfer->now.paused = transfer->now.starved = false;
    all->in_libcurl = true; /* Unpausing may call on_write() at once. */
    if (curl_easy_pause(transfer->easy, CURLPAUSE_CONT))
        fail_later(transfer, ST_PEER);
    collect(all);
}

void http_transfer_resume(struct http_transfer *transfer)
{
    bool was_held = transfer->now.held;
    transfer->now.held = false;
    if (was_held && has_socket(transfer))
        watch_socket(transfer);
    if (was_held || transfer->now.paused)
        transfer->now.active_ms = loop_coarse_ms();
    if (transfer->now.paused)
        loop_later(transfer->all->loop, &transfer->later);
}

/* --- Starting a transfer --- */

/* Points libcurl at the next address of a named host. libcurl reuses only connections that were
 * made to the selected address. So if the name now resolves to a new address, connections to the
 * old one are not reused. */
static bool select_address(struct http_transfer *transfer)
{
    struct progress *now = &transfer->now;
    char rule[INET6_ADDRSTRLEN + 8];
    curl_slist_free_all(transfer->connect_to);
    transfer->connect_to = NULL;
    now->address = now->next_address;

    if (now->address) {
        size_t len = strcspn(now->address, ",");
        now->next_address = now->address[len] ? now->address + len + 1 : NULL;
        (void)snprintf(rule, sizeof rule,
                       memchr(now->address, ':', len) ? "::[%.*s]:" : "::%.*s:", (int)len,
                       now->address);
        transfer->connect_to = allocated(curl_slist_append(NULL, rule));
    }

    return SET(CONNECT_TO, transfer->connect_to);
}

static void try_next_address(struct http_transfer *transfer)
{
    struct http_transfers *all = transfer->all;
    struct http_call *call = transfer->call;
    leave_libcurl(transfer);
    transfer->now.socket_error = 0;
    transfer->now.stale = false;
    transfer->error[0] = '\0';

    if (!select_address(transfer) || curl_multi_add_handle(all->multi, transfer->easy)) {
        fail_later(transfer, ST_INTERNAL);
        return;
    }

    set_running(all, all->running + 1);
    if (!call->deadline_ms && call->spec.timeout_ms)
        call->deadline_ms = loop_now_ms() + call->spec.timeout_ms;
    enter(transfer, QUEUED);
}

/* Looks up the host and then connects, or polls again later. With a proxy, the lookup is left to
 * libcurl and the proxy, because the name may be unknown on this machine. */
static void resolve(struct http_transfer *transfer)
{
    struct progress *now = &transfer->now;
    struct in_addr numeric;
    int error;
    if (proxy || now->is_local || strchr(transfer->host, ':') ||
        inet_pton(AF_INET, transfer->host, &numeric) == 1) {
        try_next_address(transfer);
        return;
    }

    enum http_name name = http_names_find(transfer->host, now->addresses, &error);
    if (name == HTTP_NAME_KNOWN) {
        now->next_address = now->addresses;
        try_next_address(transfer);
    } else if (name == HTTP_NAME_PENDING && loop_now_ms() < now->resolve_deadline_ms) {
        loop_timer_set(transfer->timer, RESOLVE_POLL_MS);
    } else {
        transfer->call->fault = HTTP_FAULT_NAME;
        (void)snprintf(transfer->call->why, sizeof transfer->call->why, "%s",
                       gai_strerror(name == HTTP_NAME_PENDING ? EAI_AGAIN : error));
        fail_later(transfer, ST_UNAVAILABLE);
    }
}

/* Selects the server's Unix socket if `may_be_local` is set and there is one, otherwise TCP. */
static bool set_route(struct http_transfer *transfer, bool may_be_local)
{
    struct sockaddr_un name;
    bool is_local = may_be_local && http_local_find(&name, authority(transfer));
    transfer->now.is_local = is_local;
    return SET(CURLU, is_local ? transfer->all->local_url : transfer->url) &&
           SET(UNIX_SOCKET_PATH, is_local ? name.sun_path : NULL);
}

static void fall_back_to_tcp(struct http_transfer *transfer)
{
    leave_libcurl(transfer);
    transfer->now.connect_deadline_ms = 0;
    if (set_route(transfer, false))
        resolve(transfer);
    else
        fail_later(transfer, ST_INTERNAL);
}

/* Only requests for objects may use a Unix socket. Health checks stay on the network, because they
 * vouch for the address and the certificate that clients get. */
static bool is_for_objects(const char *target)
{
    return !key_is_admin(target, strlen(target)) || strcmp(target, ROUTE_BATCH) == 0;
}

/* Sets libcurl's URL to the origin. The path is set separately as the request target, because
 * libcurl would normalize it. libcurl refuses some host names that the resolver accepts, such as
 * "a+b". Such a name is replaced by a placeholder, which works because the address and the Host
 * header are set separately too. */
static enum status set_origin(struct http_transfer *transfer, const char *origin)
{
    struct address address;
    if (*origin && strcmp(transfer->origin, origin) == 0)
        return ST_OK;

    const char *why = address_parse(&address, origin, strlen(origin), ADDRESS_ANY_SCHEME);
    if (why || !*address.host)
        return ST_BAD_REQUEST;

    unsigned port = address.port;
    if (!port)
        port = strcmp(address.scheme, "https") == 0 ? 443 : 80;
    CURLUcode code = CURLUE_BAD_HOSTNAME;
    const char *const hosts[] = {address.host, "host.invalid"};
    for (size_t i = 0; i < 2 && code == CURLUE_BAD_HOSTNAME; i++) {
        char url[HTTP_ORIGIN_SIZE + 8];
        char *rest = stpcpy(stpcpy(url, address.scheme), "://");
        (void)address_format(rest, (size_t)(url + sizeof url - rest), hosts[i], port);
        code = curl_url_set(transfer->url, CURLUPART_URL, url, 0);
    }

    if (code == CURLUE_OUT_OF_MEMORY)
        out_of_memory();
    if (code)
        return ST_BAD_REQUEST;

    (void)stpcpy(transfer->host, address.host);
    (void)stpcpy(transfer->origin, origin);
    return ST_OK;
}

/* Splits the header lines in place and passes them to libcurl. In libcurl's notation, "Name;" is a
 * header with an empty value, and "Name:" suppresses a header that libcurl would add. */
static bool set_headers(struct http_transfer *transfer, char *line)
{
    static char *const suppressed[] = {"Accept:", "Expect:", "Content-Type:"};
    struct buf *nodes = &transfer->header_list;
    buf_clear(nodes);

    for (char *end; (end = strstr(line, "\r\n")) && end != line; line = end + 2) {
        *end = '\0';
        char *colon = strchr(line, ':');
        if (colon && !colon[1 + strspn(colon + 1, " \t")])
            (void)stpcpy(colon, ";");
        buf_add(nodes, &(struct curl_slist){.data = line}, sizeof(struct curl_slist));
    }

    for (size_t i = 0; i < countof(suppressed); i++)
        buf_add(nodes, &(struct curl_slist){.data = suppressed[i]}, sizeof(struct curl_slist));

    struct curl_slist *list = (void *)nodes->data;
    for (size_t i = 1; i < nodes->len / sizeof *list; i++)
        list[i - 1].next = &list[i];
    return SET(HTTPHEADER, list);
}

static bool set_target(struct http_transfer *transfer, const char *target)
{
    if (!is_forwarded(transfer))
        return SET(REQUEST_TARGET, target);

    SCOPED_BUF url = {};
    buf_addf(&url, "%s%s", transfer->origin, target);
    return SET(REQUEST_TARGET, url.data);
}

/* A body in memory is passed as POSTFIELDS, so that a short one is sent together with the
 * headers. */
static bool set_body(struct http_transfer *transfer, const struct http_call_spec *spec)
{
    curl_off_t length = spec->body_length;
    bool large = length >= LARGE_UPLOAD && transfer->all->running < FEW_UPLOADS;
    long buffer_size = large ? LARGE_UPLOAD_BUFFER : UPLOAD_BUFFER;

    if ((length < 0 || length > SMALL_BUFFER) && !SET(UPLOAD_BUFFERSIZE, buffer_size))
        return false;
    if (spec->body || !length)
        return SET(POSTFIELDSIZE_LARGE, length) && SET(POSTFIELDS, spec->body ? spec->body : "");
    return SET(UPLOAD, 1L) && SET(INFILESIZE_LARGE, length);
}

static size_t download_buffer_size(const struct http_transfer *transfer)
{
    const struct http_call_spec *spec = &transfer->call->spec;
    if (!spec->write || spec->small)
        return SMALL_BUFFER;
    return transfer->all->running < FEW_TRANSFERS && !spec->has_body ? LARGE_DOWNLOAD_BUFFER
                                                                     : DOWNLOAD_BUFFER;
}

/* Handles are reused without curl_easy_reset(), so every option that varies is set for each call.
 * HTTPGET undoes NOBODY, UPLOAD and POSTFIELDS. Some proxies close the connection after a response
 * without announcing it, so a request that cannot be repeated gets a new connection to the
 * proxy. */
static bool set_request(struct http_transfer *transfer)
{
    const struct http_call_spec *spec = &transfer->call->spec;
    char *rest = transfer->call->request.data;
    const char *method = strsep(&rest, " "), *target = strsep(&rest, " ");
    transfer->now.only_reads = !strcmp(method, "GET") || !strcmp(method, "HEAD");
    transfer->now.buffer_size = download_buffer_size(transfer);
    bool fresh = spec->new_connection || (is_forwarded(transfer) && !transfer->call->repeatable);
    bool may_be_local = !proxy && !spec->no_signing && is_for_objects(target);

    if (!set_route(transfer, may_be_local) || !SET(FRESH_CONNECT, (long)fresh))
        return false;
    if (!set_target(transfer, target) || !set_headers(transfer, strchr(rest, '\n') + 1))
        return false;
    if (!SET(CUSTOMREQUEST, method) || !SET(POSTFIELDS, NULL) || !SET(HTTPGET, 1L) ||
        !SET(BUFFERSIZE, (long)transfer->now.buffer_size))
        return false;

    if (strcmp(method, "HEAD") == 0 && !SET(NOBODY, 1L))
        return false;
    if (spec->has_body)
        return set_body(transfer, spec);
    return true;
}

/* Sets the options that differ in Ubuntu 22.04's libcurl 7.81. Without QUICK_EXIT, a timeout can
 * wait for a lookup to end. That affects only the command with a proxy, because libcurl resolves no
 * other names. */
static bool set_versioned_options(struct http_transfer *transfer)
{
#if CURL_AT_LEAST_VERSION(7, 87, 0)
    return SET(QUICK_EXIT, 1L) && SET(PROTOCOLS_STR, "http,https");
#else
    return SET(PROTOCOLS, (long)(CURLPROTO_HTTP | CURLPROTO_HTTPS));
#endif
}

/* Setting PROXY and NOPROXY keeps libcurl from reading them from the environment. The CA
 * certificates come from http_tls_trust(), because libcurl would load them for each connection. */
static bool set_fixed_options(struct http_transfer *transfer)
{
    return SET(PRIVATE, transfer) && SET(ERRORBUFFER, transfer->error) && SET(NOSIGNAL, 1L) &&
           set_versioned_options(transfer) && SET(HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1) &&
           SET(PROXY, proxy ? proxy : "") && SET(NOPROXY, "") &&
           SET(SUPPRESS_CONNECT_HEADERS, 1L) && SET(MAXAGE_CONN, (long)IDLE_SECONDS) &&
           SET(CAINFO, NULL) && SET(CAPATH, NULL) && SET(SSL_SESSIONID_CACHE, 0L) &&
           SET(SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2) && SET(SSL_CTX_FUNCTION, on_tls_setup) &&
           SET(SSL_CTX_DATA, transfer) && SET(OPENSOCKETFUNCTION, on_open_socket) &&
           SET(OPENSOCKETDATA, transfer) && SET(CLOSESOCKETFUNCTION, on_close_socket) &&
           SET(CLOSESOCKETDATA, &transfer->all->sockets) && SET(PREREQFUNCTION, on_connected) &&
           SET(PREREQDATA, transfer) && SET(READFUNCTION, on_read) && SET(READDATA, transfer) &&
           SET(HEADERFUNCTION, on_header) && SET(HEADERDATA, transfer) &&
           SET(WRITEFUNCTION, on_write) && SET(WRITEDATA, transfer);
}

/* Returns a spare transfer, preferably one whose URL is already parsed, or a new one. */
static struct http_transfer *transfer_get(struct http_transfers *all, const char *origin)
{
    struct http_transfer *transfer = LIST_FIRST(&all->spare);
    while (transfer && strcmp(transfer->origin, origin) != 0 && LIST_NEXT(transfer, entry))
        transfer = LIST_NEXT(transfer, entry);
    if (transfer) {
        LIST_REMOVE(transfer, entry);
        all->spare_count--;
        return transfer;
    }

    transfer = xcalloc(1, sizeof *transfer);
    transfer->all = all;
    transfer->later = (struct loop_later){.fn = run_later, .arg = transfer};
    transfer->timer = loop_timer_new(all->loop, timer_fired, transfer);
    transfer->easy = allocated(curl_easy_init());
    transfer->url = allocated(curl_url());
    return transfer;
}

/* Hands the call's request to libcurl as options. */
static enum status prepare(struct http_transfer *transfer)
{
    if (transfer->call->signing_failed)
        return ST_INTERNAL;

    bool is_new = !transfer->origin[0];
    if (is_new && !set_fixed_options(transfer))
        return ST_INTERNAL;

    enum status st = set_origin(transfer, transfer->call->origin);
    if (st)
        return st;
    return set_request(transfer) ? ST_OK : ST_INTERNAL;
}

void http_transfer_start(struct http_call *call)
{
    const struct http_call_spec *spec = &call->spec;
    struct http_transfer *transfer = transfer_get(call->client->transfers, call->origin);
    transfer->call = call;
    transfer->now = (struct progress){
        .resolve_deadline_ms =
            loop_now_ms() + (spec->name_timeout_ms ? spec->name_timeout_ms : RESOLVE_TIMEOUT_MS),
        .sampled_ms = loop_coarse_ms(),
        .fd = -1,
        .unread = (uint64_t)spec->body_length};
    call->transfer = transfer;

    enum status st = prepare(transfer);
    if (st)
        fail_later(transfer, st);
    else
        resolve(transfer);
}

/* --- All transfers of a client --- */

static void init_libcurl(void)
{
    http_tls_init();
    is_initialized = curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
    unsigned version = curl_version_info(CURLVERSION_NOW)->version_num;
    pausing_spins = version >= 0x080900 && version < 0x081000; /* 8.15 is included to be safe. */
    reuses_unchecked = version >= 0x080f00; /* 8.14 is the latest that is known to check. */
}

struct http_transfers *http_transfers_new(struct loop *loop, unsigned max_idle)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, init_libcurl);
    if (!is_initialized)
        return NULL;

    struct http_transfers *all = xcalloc(1, sizeof *all);
    all->loop = loop;
    all->max_idle = max_idle;
    all->sockets = (struct http_sockets){.loop = loop, .ready = run_socket, .arg = all};
    all->later = (struct loop_later){.fn = run_timeouts, .arg = all};
    all->timer = loop_timer_new(loop, run_timeouts, all);
    all->multi = curl_multi_init();
    all->local_url = allocated(curl_url());

    if (all->multi && !curl_url_set(all->local_url, CURLUPART_URL, "http://localhost", 0) &&
        !curl_multi_setopt(all->multi, CURLMOPT_SOCKETFUNCTION, on_watch_socket) &&
        !curl_multi_setopt(all->multi, CURLMOPT_SOCKETDATA, all) &&
        !curl_multi_setopt(all->multi, CURLMOPT_TIMERFUNCTION, on_set_timer) &&
        !curl_multi_setopt(all->multi, CURLMOPT_TIMERDATA, all) &&
        !curl_multi_setopt(all->multi, CURLMOPT_PIPELINING, (long)CURLPIPE_NOTHING))
        return all;
    http_transfers_free(all);
    return NULL;
}

/* The timers are freed last, because libcurl uses them until it is cleaned up. */
void http_transfers_free(struct http_transfers *all)
{
    if (!all)
        return;

    struct http_transfer *next;
    for (struct http_transfer *transfer = LIST_FIRST(&all->spare); transfer; transfer = next) {
        next = LIST_NEXT(transfer, entry);
        transfer_free(transfer);
    }

    (void)curl_multi_cleanup(all->multi);
    curl_url_cleanup(all->local_url);
    http_sockets_free(&all->sockets);
    loop_later_clear(all->loop, &all->later);
    loop_timer_free(all->timer);
    buf_free(&all->spare_buffer);
    free(all);
}
