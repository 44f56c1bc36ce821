/* Renews the leader's lease through every member of etcd; see lease_keeper.h. */
#include "master/cluster/lease_keeper.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"

enum {
    LEADER_MS = 300,    /* the pause between rounds on the leader */
    FOLLOWER_MS = 2000, /* the same on a follower */
    /* The timeout is longer than the lease, because a timeout closes the connection. */
    REQUEST_MS = 5000,
    /* The leader sends a request this often to keep each connection open, because there is no time
     * to open a connection once the network is congested. */
    KEEP_OPEN_MS = 30000,
    /* These threads stop renewing the lease if the leader's polls of etcd have failed for this
     * long, because the leader may be stuck. The default lease then ends within the 20 seconds that
     * are promised for replacing an unhealthy leader. */
    STUCK_MS = 15000
};

struct lease_keeper {
    struct cluster *cluster;
    struct etcd *etcd; /* NULL if the thread was not started */
    struct thread thread;
};

/* Sends one keepalive. If it succeeds, the lease counts as valid for 90% of its time to live, as in
 * the election thread. Failures are ignored, because the election thread handles them. A late
 * response cannot extend a newer lease, because that lease was requested after `sent_ms`. */
static void renew(struct lease_keeper *keeper)
{
    struct cluster *cluster = keeper->cluster;
    uint64_t sent_ms = loop_now_ms(), ttl_s;
    int64_t lease = cluster->lease;
    char request[48];
    (void)snprintf(request, sizeof request, "{\"ID\":\"%" PRId64 "\"}", lease);
    SCOPED_JSON *response = etcd_call(keeper->etcd, "lease/keepalive", request, REQUEST_MS);

    const char *ttl = string_member(json_member(response, "result"), "TTL");
    if (!decimal_parse(ttl, &ttl_s) || !lease || election_lease(cluster) != lease)
        return;

    uint64_t until_ms = sent_ms + ttl_s * 900, known_ms = cluster->lease_until_ms;
    if (known_ms < until_ms)
        (void)atomic_compare_exchange_strong(&cluster->lease_until_ms, &known_ms, until_ms);
}

static void *keeper_run(void *arg)
{
    struct lease_keeper *keeper = arg;
    struct cluster *cluster = keeper->cluster;
    uint64_t open_until_ms = 0;
    while (!thread_pause(&keeper->thread, cluster_may_write(cluster) ? LEADER_MS : FOLLOWER_MS)) {
        uint64_t now = loop_now_ms();
        if (!cluster_may_write(cluster) || now > cluster->polled_ms + STUCK_MS)
            continue;

        if (cluster_is_congested(cluster)) {
            renew(keeper);
        } else if (now >= open_until_ms) {
            json_free(etcd_call(keeper->etcd, "maintenance/status", "{}", REQUEST_MS));
            open_until_ms = now + KEEP_OPEN_MS;
        }
    }
    return NULL;
}

enum status lease_keepers_start(struct cluster *cluster)
{
    const struct config *config = cluster->config;
    cluster->keepers = xcalloc(config->cluster.count, sizeof *cluster->keepers);

    for (size_t i = 0; i < config->cluster.count; i++) {
        struct lease_keeper *keeper = &cluster->keepers[i];
        keeper->cluster = cluster;
        keeper->etcd = etcd_new(&config->cluster.items[i], 1, &config->cluster_tls, NULL);
        if (!keeper->etcd || !thread_spawn(&keeper->thread, keeper_run, keeper)) {
            etcd_free(keeper->etcd);
            keeper->etcd = NULL;
            return ST_BUSY;
        }
    }
    return ST_OK;
}

void lease_keepers_stop(struct cluster *cluster)
{
    for (size_t i = 0; cluster->keepers && i < cluster->config->cluster.count; i++) {
        struct lease_keeper *keeper = &cluster->keepers[i];
        if (!keeper->etcd)
            break;
        etcd_interrupt(keeper->etcd);
        thread_stop(&keeper->thread);
        thread_release(&keeper->thread);
        etcd_free(keeper->etcd);
    }

    free(cluster->keepers);
    cluster->keepers = NULL;
}
