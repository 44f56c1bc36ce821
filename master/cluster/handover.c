/*
 * Holds writes while there is no leader that can take them. A write continues when this master has
 * become the leader, or when the leader has responded to a request that was sent after the write
 * arrived. The leader key alone would not do: it outlives a dead or frozen leader by --session-ttl,
 * and a leader that is stopping keeps it until its last request has ended.
 *
 * The leader holds a write too, until its read lease (election.c) covers the time at which the
 * write arrived. etcd would reject a former leader's append, but a write that changes nothing, such
 * as a DELETE of a key that this index lacks, has no append.
 *
 * One thread makes one such request for all the writes that are waiting. The list stays short,
 * because each request adds at most one write, and the number of connections is limited.
 */
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/format/network/url.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "master/cluster/member.h"
#include "master/index/clock.h"

enum { RETRY_MS = 100, IDLE_MS = 60000, RESPONSE_MS = 1500 };

struct handover {
    struct cluster *cluster;
    int64_t silent_lease; /* the lease of a leader that has stopped responding, or 0 */
    uint64_t silent_ms;   /* when it stopped */
};

/* Returns true if this master can handle a write that arrived at this time, which is by
 * clock_boot_ms(). It also asks for a new read lease if necessary. */
static bool takes_write(struct cluster *cluster, uint64_t arrived_ms)
{
    return cluster_has_epoch(cluster) && election_leads_at(cluster, arrived_ms);
}

bool handover_may_skip(struct cluster *cluster)
{
    return takes_write(cluster, clock_boot_ms());
}

void handover_await(struct cluster *cluster, struct read_index_wait *wait)
{
    wait->arrived_ms = clock_boot_ms();
    wait->until_ms = loop_now_ms() - wait->waited_ms + CLUSTER_HOLD_MS;

    (void)pthread_mutex_lock(&cluster->lock);
    bool first = !cluster->awaiting_leader;
    wait->next = cluster->awaiting_leader;
    cluster->awaiting_leader = wait;
    (void)pthread_mutex_unlock(&cluster->lock);
    if (first)
        thread_wake(&cluster->threads[HANDOVER]);
}

static bool discard(void *, const char *, size_t)
{
    return true;
}

int handover_ask(struct http_fetcher *fetcher, const char *address, const char *path, unsigned ms)
{
    SCOPED_BUF url = {};
    url_begin(&url, address, path);
    const struct http_call_spec spec = {.method = "GET",
                                        .url = buf_text(&url),
                                        .write = discard,
                                        .connect_timeout_ms = ms,
                                        .timeout_ms = ms};

    enum status st = http_fetch(fetcher, &spec);
    return st ? 0 : http_fetch_status(fetcher);
}

/*
 * Returns true if all waiting writes may continue. Usually that is because the leader has responded
 * to the request that this function sends. It also returns true if waiting would gain nothing:
 *
 * - This master is parked (election_is_parked()), or there has been no leader for CLUSTER_HOLD_MS.
 *   Clients then get their error at once.
 * - The leader has kept its lease for CLUSTER_HOLD_MS without responding. It is then probably
 *   unreachable only from this master, so clients may as well try it.
 */
static bool may_continue(struct handover *handover)
{
    struct cluster *cluster = handover->cluster;
    char leader[CLUSTER_ADDRESS_MAX];
    if (election_is_parked(cluster))
        return true;
    if (cluster_has_epoch(cluster))
        return false; /* release() decides for each write */

    http_fetcher_resume(cluster->handover_fetcher); /* a change of leader interrupts it */
    int64_t lease = cluster->leader_lease;
    uint64_t led_ms = cluster->led_ms, now = loop_now_ms();
    if (!cluster_leader(cluster, leader))
        return now - led_ms >= CLUSTER_HOLD_MS;

    if (handover_ask(cluster->handover_fetcher, leader, ROUTE_HEALTH, RESPONSE_MS)) {
        handover->silent_lease = 0;
        return true;
    }

    /* Measure for how long this leader has been unresponsive. */
    if (handover->silent_lease != lease) {
        handover->silent_lease = lease;
        handover->silent_ms = now;
    }
    return loop_now_ms() - handover->silent_ms >= CLUSTER_HOLD_MS;
}

/* Releases the writes in `list` if `all` is set, this master takes them, or their time is up. Puts
 * the others back, and returns true if any write is waiting. */
static bool release(struct cluster *cluster, struct read_index_wait *list, bool all)
{
    uint64_t now = loop_now_ms();
    while (list) {
        struct read_index_wait *wait = list;
        list = wait->next;
        bool passes = all || takes_write(cluster, wait->arrived_ms);
        if (passes || now >= wait->until_ms) {
            /* A write whose time is up fails only if this master seems to lead but has no read
             * lease for it. On any other master, the caller looks for the leader itself. */
            read_index_finish(wait, passes || !cluster_has_epoch(cluster) ? ST_OK : ST_NOT_LEADER);
            continue;
        }

        SCOPED_LOCK(&cluster->lock);
        wait->next = cluster->awaiting_leader;
        cluster->awaiting_leader = wait;
    }

    SCOPED_LOCK(&cluster->lock);
    return cluster->awaiting_leader != NULL;
}

static struct read_index_wait *take_all(struct cluster *cluster)
{
    SCOPED_LOCK(&cluster->lock);
    struct read_index_wait *list = cluster->awaiting_leader;
    cluster->awaiting_leader = NULL;
    return list;
}

void *handover_run(void *arg)
{
    struct cluster *cluster = arg;
    struct handover handover = {.cluster = cluster};
    bool waiting = false;
    while (!thread_pause(&cluster->threads[HANDOVER], waiting ? RETRY_MS : IDLE_MS)) {
        struct read_index_wait *list = take_all(cluster);
        bool passed = true;
        if (list)
            passed = may_continue(&handover);
        waiting = release(cluster, list, passed);
        if (!passed && waiting && !cluster_has_epoch(cluster))
            thread_wake(&cluster->threads[ELECTION]); /* to notice the next leader sooner */
    }

    (void)release(cluster, take_all(cluster), true);
    return NULL;
}
