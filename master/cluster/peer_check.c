/*
 * Sends a request to every other running master; see peer_check.h.
 *
 * Each check makes a new connection, because a firewall may admit the established ones. Its request
 * is padded in both directions, because a link may drop only large frames.
 *
 * A *full* check sends the request on the new connection, which also tests the certificate. TLS
 * handshakes are expensive, so while nothing has changed since a recent full check, a check only
 * *knocks*, which means that it opens and closes a TCP connection. It then sends the request on an
 * established connection.
 */
#include "master/cluster/peer_check.h"

#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/beat.h"
#include "common/base/idle.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_names.h"
#include "common/http/http_tls.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/cluster/member.h"
#include "master/cluster/one_machine_uploads.h"
#include "master/timed_job.h"

enum {
    TICK_MS = 500,
    PERIOD_MS = 2000, /* the interval between checks of a master that responds */
    FULL_MS = 120000, /* the longest interval between full checks */
    TIMEOUT_MS = 1500,
    /* This many checks in a row must fail, because this master may itself have been frozen during
     * one or two of them. */
    FAILURES = 3,
    PADDING = 9000 /* fills a jumbo frame */
};

/* Another running master, and the state of its checks. At most one of `knock` and `call` is in
 * progress. */
struct peer {
    struct peer *next;
    struct peer_check *check;
    char address[CLUSTER_ADDRESS_MAX];
    struct knock *knock;
    struct http_call *call;
    bool is_full;            /* the kind of the last request */
    uint64_t full_wall_ms;   /* when the last full check began */
    uint64_t own_generation; /* http_tls_generation() at that time */
    uint64_t generation;     /* the same on the peer, from its last response; 0 if unknown */
    uint64_t listed_ms;      /* when it was last on the list of running masters */
    uint64_t sent_ms;        /* when the last check began */
    uint64_t failing_ms;     /* when the first of `failures` began */
    unsigned failures;       /* the checks in a row that have failed */
    bool is_unreachable;
};

struct peer_check {
    struct timed_job timed;
    struct cluster *cluster;
    struct peer *peers;
    char padding[PADDING + 1]; /* the header */
};

/* --- The results --- */

/* Copies the addresses of the unreachable masters to the cluster, where other threads read them. */
static void share_results(struct peer_check *check)
{
    struct cluster *cluster = check->cluster;
    SCOPED_LOCK(&cluster->lock);
    buf_clear(&cluster->unreachable);
    for (const struct peer *peer = check->peers; peer; peer = peer->next)
        if (peer->is_unreachable)
            buf_add(&cluster->unreachable, peer->address, sizeof peer->address);
}

static bool is_listed(struct cluster *cluster, const struct buf *list, const char *address)
{
    bool found = false;
    SCOPED_LOCK(&cluster->lock);
    for (size_t at = 0; at < list->len && !found; at += CLUSTER_ADDRESS_MAX)
        found = strcmp(list->data + at, address) == 0;
    return found;
}

bool cluster_cannot_reach(struct cluster *cluster, const char *address)
{
    return is_listed(cluster, &cluster->unreachable, address);
}

/* Only running masters are recorded, which bounds the list. */
void peer_check_note(struct cluster *cluster, const char *checker)
{
    struct cluster_master master;
    if (is_listed(cluster, &cluster->checkers, checker))
        return;

    for (size_t i = 0; cluster_running_master(cluster, i, &master); i++) {
        if (strcmp(master.address, checker) != 0)
            continue;
        SCOPED_LOCK(&cluster->lock);
        buf_add(&cluster->checkers, master.address, sizeof master.address);
    }
}

bool peer_check_all_arrived(struct cluster *cluster)
{
    struct cluster_master master;
    bool lists_self = false;
    for (size_t i = 0; cluster_running_master(cluster, i, &master); i++) {
        if (strcmp(master.address, cluster_address(cluster)) == 0)
            lists_self = true;
        else if (!is_listed(cluster, &cluster->checkers, master.address))
            return false;
    }
    return lists_self;
}

/* Records the result of a check. A master becomes unreachable after FAILURES failures in a row that
 * span sickness_onset_ms(), and is reachable again after one success. */
static void record(struct peer *peer, enum status st, const char *why)
{
    bool was_unreachable = peer->is_unreachable;
    peer->failures = st ? peer->failures + 1 : 0;
    if (peer->failures == 1) {
        peer->failing_ms = peer->sent_ms;
        idle_note_work(); /* Another link may have failed too. */
    }
    peer->is_unreachable =
        peer->failures >= FAILURES &&
        loop_now_ms() - peer->failing_ms >= sickness_onset_ms(peer->check->cluster->config);

    if (peer->is_unreachable == was_unreachable)
        return;
    if (st)
        log_event(LOG_WARN, "cluster", "master=%s event=master-unreachable error=\"%s\"",
                  peer->address, *why ? why : "no response");
    else
        log_event(LOG_INFO, "cluster", "master=%s event=master-reachable", peer->address);
    share_results(peer->check);
}

/* --- Knocking --- */

/* Tests whether a server accepts a new connection, without the cost of a TLS handshake. A knock
 * connects, closes its side, and waits for the server to do the same. */

struct knock {
    struct loop *loop;
    int fd;
    struct loop_watch *watch;
    struct loop_timer *timeout;
    void (*done)(void *arg, bool accepted);
    void *arg;
};

/* Frees a knock without calling `done`. Accepts NULL. */
static void knock_cancel(struct knock *knock)
{
    if (!knock)
        return;
    loop_watch_free(knock->watch);
    loop_timer_free(knock->timeout);
    if (knock->fd >= 0)
        (void)close(knock->fd);
    free(knock);
}

static void finish_knock(struct knock *knock, bool accepted)
{
    const struct knock ended = *knock;
    knock_cancel(knock);
    ended.done(ended.arg, accepted);
}

static void timed_out(void *arg)
{
    finish_knock(arg, false);
}

/* Ends a knock when the server has closed its side or sent something. A reset counts as a
 * failure. */
static void closed(void *arg, bool, bool)
{
    struct knock *knock = arg;
    char byte;
    finish_knock(knock, recv(knock->fd, &byte, 1, 0) >= 0);
}

/* Closes the sending side once connect() has ended. This also detects a refused connection, because
 * shutdown() then fails. */
static void connected(void *arg, bool, bool)
{
    struct knock *knock = arg;
    loop_watch_free(knock->watch);
    knock->watch = loop_watch_new(knock->loop, knock->fd, true, false, closed, knock);
    if (!knock->watch || shutdown(knock->fd, SHUT_WR))
        finish_knock(knock, false);
}

/* Returns the address that the HTTP client would try first, or NULL. It never blocks. */
static struct addrinfo *find_target(const char *text)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
                                   .ai_socktype = SOCK_STREAM};
    struct addrinfo *target;
    struct address address;
    char port[12], numeric[HTTP_NAMES_ADDRESSES];
    int error;
    if (address_parse(&address, text, strlen(text), 0) || !address.port)
        return NULL;

    (void)snprintf(port, sizeof port, "%u", (unsigned)address.port);
    if (!getaddrinfo(address.host, port, &hints, &target))
        return target;

    /* The host is a name, so use its first address in the DNS cache. */
    if (http_names_find(address.host, numeric, &error) != HTTP_NAME_KNOWN)
        return NULL;
    numeric[strcspn(numeric, ",")] = 0;
    return getaddrinfo(numeric, port, &hints, &target) ? NULL : target;
}

static bool begin_connecting(struct knock *knock, const char *address)
{
    struct addrinfo *target = find_target(address);
    if (!target)
        return false;
    knock->fd = socket(target->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    bool ok = knock->fd >= 0;
    if (ok)
        ok = !connect(knock->fd, target->ai_addr, target->ai_addrlen) || errno == EINPROGRESS;
    freeaddrinfo(target);
    return ok;
}

/* Starts a knock at HOST:PORT. When the knock ends, it is freed, and then `done` is called. Returns
 * NULL if the knock cannot start at once, for example if the host's address is not in the DNS
 * cache. */
static struct knock *knock_start(struct loop *loop, const char *address, unsigned timeout_ms,
                                 void (*done)(void *arg, bool accepted), void *arg)
{
    struct knock *knock = xmalloc(sizeof *knock);
    *knock = (struct knock){.loop = loop, .fd = -1, .done = done, .arg = arg};
    knock->timeout = loop_timer_new(loop, timed_out, knock);
    if (begin_connecting(knock, address))
        knock->watch = loop_watch_new(loop, knock->fd, false, true, connected, knock);
    if (!knock->watch) {
        knock_cancel(knock);
        return NULL;
    }

    loop_timer_set(knock->timeout, timeout_ms);
    return knock;
}

/* --- The checks --- */

static void send_request(struct peer *peer, bool is_full);

/* Any response counts, because even a master that is overloaded has been reached. A changed
 * certificate needs a full check that begins after the change. */
static void check_done(void *arg, struct http_call *call, enum status st)
{
    struct peer *peer = arg;
    const char *text = st ? NULL : http_call_header(call, HEADER_CERTIFICATE);
    uint64_t before = peer->generation;
    peer->call = NULL;

    if (!text || !decimal_parse(text, &peer->generation))
        peer->generation = 0;
    if (!st && http_call_header(call, HEADER_CROWDING))
        one_machine_note_warning();
    record(peer, st, http_call_why(call));

    if (st || peer->generation == before)
        return;
    peer->full_wall_ms = 0;
    if (!peer->is_full)
        send_request(peer, true);
}

static void send_request(struct peer *peer, bool is_full)
{
    char checker[sizeof HEADER_CHECKER ": " + CLUSTER_ADDRESS_MAX];
    (void)snprintf(checker, sizeof checker, HEADER_CHECKER ": %s",
                   cluster_address(peer->check->cluster));
    char failing[sizeof HEADER_CROWDING ": " + 20];
    (void)snprintf(failing, sizeof failing, HEADER_CROWDING ": %" PRIu64, one_machine_failing_ms());
    const char *headers[5] = {checker, peer->check->padding};
    size_t count = 2;
    if (one_machine_is_warned())
        headers[count++] = failing;
    if (is_full)
        headers[count] = "Connection: close";

    SCOPED_BUF url = {};
    url_begin(&url, peer->address, ROUTE_HEALTH);
    const struct http_call_spec spec = {.method = "GET",
                                        .url = buf_text(&url),
                                        .headers = headers,
                                        .new_connection = is_full,
                                        .done = check_done,
                                        .arg = peer,
                                        .name_timeout_ms = TIMEOUT_MS,
                                        .connect_timeout_ms = TIMEOUT_MS,
                                        .timeout_ms = TIMEOUT_MS};

    peer->is_full = is_full;
    if (is_full) {
        peer->full_wall_ms = loop_wall_ms();
        peer->own_generation = http_tls_generation();
    }
    peer->call = http_call_start(peer->check->timed.worker->client, &spec);
}

static void knocked(void *arg, bool accepted)
{
    struct peer *peer = arg;
    peer->knock = NULL;
    if (accepted)
        send_request(peer, false);
    else
        record(peer, ST_UNAVAILABLE, "");
}

/* Returns true if a knock is not enough. That is so without TLS, after a failure, if the peer
 * reports no generation, if this master's certificates have changed, or if the last full check is
 * old. The age is by the wall clock, because a jump in either direction can invalidate a
 * certificate. */
static bool needs_full_check(const struct peer *peer)
{
    uint64_t now = loop_wall_ms();
    return !url_scheme_is_tls() || peer->failures || !peer->generation ||
           peer->own_generation != http_tls_generation() || now < peer->full_wall_ms ||
           now - peer->full_wall_ms >= FULL_MS;
}

static void send_check(struct peer *peer)
{
    peer->sent_ms = loop_now_ms();
    if (!needs_full_check(peer))
        peer->knock =
            knock_start(peer->check->timed.worker->loop, peer->address, TIMEOUT_MS, knocked, peer);
    if (!peer->knock)
        send_request(peer, true);
}

static struct peer *find_or_add(struct peer_check *check, const char address[CLUSTER_ADDRESS_MAX])
{
    struct peer *peer;
    for (peer = check->peers; peer; peer = peer->next)
        if (strcmp(peer->address, address) == 0)
            return peer;

    peer = xcalloc(1, sizeof *peer);
    peer->check = check;
    memcpy(peer->address, address, sizeof peer->address);
    peer->next = check->peers;
    check->peers = peer;
    return peer;
}

static void forget(struct peer **link)
{
    struct peer *peer = *link;
    *link = peer->next;
    knock_cancel(peer->knock);
    if (peer->call)
        http_call_cancel(peer->call);
    free(peer);
}

/* Forgets the masters that are no longer running. A leader that steps down leaves the list for a
 * moment, so each result is kept for a while. */
static void forget_stopped(struct peer_check *check, uint64_t now)
{
    for (struct peer **link = &check->peers; *link;) {
        if (now - (*link)->listed_ms < sickness_onset_ms(check->cluster->config)) {
            link = &(*link)->next;
            continue;
        }
        forget(link);
        share_results(check);
    }
}

/* Returns true if the peer should be checked in this tick. An idle master checks followers less
 * often. The leader is always checked at the full rate, because it must step down if it is cut
 * off. */
static bool is_due(const struct peer *peer, enum cluster_role role, uint64_t now)
{
    unsigned period_ms = idle_now() && role == CLUSTER_ROLE_FOLLOWER ? IDLE_CHECK_MS : PERIOD_MS;
    return peer->failures || !peer->sent_ms || now - peer->sent_ms >= period_ms - TICK_MS / 2;
}

static void tick(void *arg)
{
    struct peer_check *check = arg;
    struct cluster_master master;
    uint64_t now = loop_now_ms();
    for (size_t i = 0; cluster_running_master(check->cluster, i, &master); i++) {
        if (strcmp(master.address, cluster_address(check->cluster)) == 0)
            continue;
        struct peer *peer = find_or_add(check, master.address);
        peer->listed_ms = now;
        if (!peer->call && !peer->knock && is_due(peer, master.role, now))
            send_check(peer);
    }

    forget_stopped(check, now);
    loop_timer_set(check->timed.timer, beat_delay_ms(TICK_MS));
}

struct peer_check *peer_check_new(struct worker *worker)
{
    static const char name[] = HEADER_PADDING ": ";
    struct peer_check *check = timed_job_new(sizeof *check, worker, tick, TICK_MS);

    check->cluster = worker->master->cluster;
    memset(check->padding, 'x', PADDING);
    memcpy(check->padding, name, sizeof name - 1);
    if (!check->cluster)
        timed_job_stop(check);
    return check;
}

void peer_check_free(void *job)
{
    struct peer_check *check = job;
    while (check->peers)
        forget(&check->peers);
    timed_job_free(check);
}
