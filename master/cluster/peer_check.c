/*
 * Sends a request to every other running master; see peer_check.h.
 *
 * Each request has a new connection, because a firewall may admit the established ones, and because
 * a certificate is checked only then. It is padded in both directions, because a link may drop only
 * large frames.
 */
#include "master/cluster/peer_check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/url.h"
#include "common/http/http_client.h"
#include "master/cluster/member.h"
#include "master/timed_job.h"

enum {
    TICK_MS = 500,
    PERIOD_MS = 2000, /* the interval between checks of a master that responds */
    TIMEOUT_MS = 1500,
    FAILURES = 3,  /* This master may itself have been frozen during one or two of them. */
    PADDING = 9000 /* fills a jumbo frame */
};

struct peer {
    struct peer *next;
    struct peer_check *check;
    char address[CLUSTER_ADDRESS_MAX];
    struct http_call *call;
    uint64_t listed_ms;  /* when it was last on the list of running masters */
    uint64_t sent_ms;    /* when the last check began */
    uint64_t failing_ms; /* when the first of `failures` began */
    unsigned failures;   /* the checks in a row that have failed */
    bool is_unreachable;
};

struct peer_check {
    struct timed_job timed;
    struct cluster *cluster;
    struct peer *peers;
    char padding[PADDING + 1]; /* the header */
};

/* --- The results --- */

static void share_results(struct peer_check *check)
{
    struct cluster *cluster = check->cluster;
    (void)pthread_mutex_lock(&cluster->lock);
    buf_clear(&cluster->unreachable);
    for (const struct peer *peer = check->peers; peer; peer = peer->next)
        if (peer->is_unreachable)
            buf_add(&cluster->unreachable, peer->address, sizeof peer->address);
    (void)pthread_mutex_unlock(&cluster->lock);
}

static bool is_listed(struct cluster *cluster, const struct buf *list, const char *address)
{
    bool found = false;
    (void)pthread_mutex_lock(&cluster->lock);
    for (size_t at = 0; at < list->len && !found; at += CLUSTER_ADDRESS_MAX)
        found = strcmp(list->data + at, address) == 0;
    (void)pthread_mutex_unlock(&cluster->lock);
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
        (void)pthread_mutex_lock(&cluster->lock);
        if (!buf_ok(&cluster->checkers))
            buf_clear(&cluster->checkers);
        buf_add(&cluster->checkers, master.address, sizeof master.address);
        (void)pthread_mutex_unlock(&cluster->lock);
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

/* Any response counts, because even a master that is overloaded has been reached. */
static void check_done(void *arg, struct http_call *call, enum status st)
{
    struct peer *peer = arg;
    bool was_unreachable = peer->is_unreachable;
    peer->call = NULL;
    peer->failures = st ? peer->failures + 1 : 0;
    if (peer->failures == 1)
        peer->failing_ms = peer->sent_ms;
    peer->is_unreachable =
        peer->failures >= FAILURES &&
        loop_now_ms() - peer->failing_ms >= sickness_onset_ms(peer->check->cluster->config);
    if (peer->is_unreachable == was_unreachable)
        return;
    if (st)
        log_event(LOG_WARN, "cluster", "master=%s event=master-unreachable error=\"%s\"",
                  peer->address, *http_call_why(call) ? http_call_why(call) : "no response");
    else
        log_event(LOG_INFO, "cluster", "master=%s event=master-reachable", peer->address);
    share_results(peer->check);
}

/* --- The checks --- */

/* If memory runs out, a later tick tries again. */
static void send_check(struct peer *peer)
{
    char checker[sizeof CHECKER_HEADER ": " + CLUSTER_ADDRESS_MAX];
    (void)snprintf(checker, sizeof checker, CHECKER_HEADER ": %s",
                   cluster_address(peer->check->cluster));
    const char *const headers[] = {"Connection: close", checker, peer->check->padding, NULL};
    struct buf url = BUF_INIT;
    url_begin(&url, peer->address, "/admin/health");
    const struct http_call_spec spec = {.method = "GET",
                                        .url = buf_text(&url),
                                        .headers = headers,
                                        .new_connection = true,
                                        .done = check_done,
                                        .arg = peer,
                                        .name_timeout_ms = TIMEOUT_MS,
                                        .connect_timeout_ms = TIMEOUT_MS,
                                        .timeout_ms = TIMEOUT_MS};
    peer->sent_ms = loop_now_ms();
    peer->call = buf_ok(&url) ? http_call_start(peer->check->timed.worker->client, &spec) : NULL;
    buf_free(&url);
}

static struct peer *find_or_add(struct peer_check *check, const char address[CLUSTER_ADDRESS_MAX])
{
    struct peer *peer;
    for (peer = check->peers; peer; peer = peer->next)
        if (strcmp(peer->address, address) == 0)
            return peer;
    if (!(peer = calloc(1, sizeof *peer)))
        return NULL;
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
    if (peer->call)
        http_call_cancel(peer->call);
    free(peer);
}

/* A leader that steps down leaves the list for a moment, so its result is kept for a while. */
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

static void tick(void *arg)
{
    struct peer_check *check = arg;
    struct cluster_master master;
    uint64_t now = loop_now_ms();
    for (size_t i = 0; cluster_running_master(check->cluster, i, &master); i++) {
        bool is_self = strcmp(master.address, cluster_address(check->cluster)) == 0;
        struct peer *peer = is_self ? NULL : find_or_add(check, master.address);
        if (!peer)
            continue;
        peer->listed_ms = now;
        if (!peer->call && (peer->failures || now - peer->sent_ms >= PERIOD_MS))
            send_check(peer);
    }
    forget_stopped(check, now);
    loop_timer_set(check->timed.timer, TICK_MS);
}

struct peer_check *peer_check_new(struct worker *worker)
{
    static const char name[] = PADDING_HEADER ": ";
    struct peer_check *check = timed_job_new(sizeof *check, worker, tick, TICK_MS);
    if (!check)
        return NULL;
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
