/* Watches the requests, the index, the volumes and etcd to tell whether the master is idle. */
#include "master/admin/activity.h"

#include "common/base/beat.h"
#include "common/base/idle.h"
#include "common/format/network/address.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_request.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_health.h"
#include "master/cluster/member.h"
#include "master/cluster/self_check.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/timed_job.h"
#include "master/volumes/volumes.h"

enum { TICK_MS = 250 };

struct activity {
    struct timed_job timed;
    /* What the last tick saw. */
    uint64_t sequence, reach; /* index_sequence() and volumes_reach_fingerprint(). */
    int64_t revision;
    bool was_idle;
};

/* Returns true for a request that does not count as work, such as a health check or the
 * registration that a volume server renews once a minute. If a registration changes anything,
 * tick() sees the change in the index. The probe ?serving is work, because it decides whether a
 * machine may be stopped, and therefore needs recent checks. So does a volume server that is about
 * to stop. */
static bool is_routine(const struct http_head *head)
{
    if (!key_is_admin(head->path, head->path_len))
        return false;
    if (http_head_header(head, HEADER_ROUTINE))
        return true;

    if (http_head_has_path(head, ROUTE_READY))
        return !key_query_has(head->query, head->query_len, "serving");
    if (http_head_has_path(head, ROUTE_ADD_VOLUME))
        return http_head_header(head, HEADER_IDENTITY) != NULL;
    if (http_head_has_path(head, ROUTE_HEALTH))
        return !key_query_has(head->query, head->query_len, VOLUME_STOPPING);
    return http_head_has_path(head, ROUTE_METRICS);
}

void activity_note_request(const struct http_head *head)
{
    if (!is_routine(head))
        idle_note_work();
}

/*
 * Returns the name of a volume on the leader's machine, or NULL unless another master leads. An
 * idle follower checks only this volume, the sentinel, at the full rate (health_check.c).
 */
static const char *find_sentinel(const struct master *master)
{
    char leader[CLUSTER_ADDRESS_MAX];
    struct volume_facts facts;
    if (!master->cluster || !cluster_leader(master->cluster, leader))
        return NULL;

    for (size_t i = 0; i < volumes_count(master->volumes); i++) {
        const char *name = volumes_name(master->volumes, i);
        if (volumes_facts(master->volumes, name, &facts) && !facts.removed &&
            address_same_host(facts.address, leader))
            return name;
    }
    return NULL;
}

/* Counts any change or fault as work, and schedules the next tick. etcd's revision changes with the
 * log, the leader and the list of masters, and is 0 while etcd is unreachable. */
static void tick(void *arg)
{
    struct activity *seen = arg;
    struct master *master = seen->timed.worker->master;
    struct cluster *cluster = master->cluster;

    uint64_t sequence = index_sequence(master->index),
             reach = volumes_reach_fingerprint(master->volumes);
    int64_t revision = cluster ? cluster->revision : 0;
    bool changed = sequence != seen->sequence || reach != seen->reach || revision != seen->revision;
    if (changed || (cluster && (!cluster->leader_lease || !cluster_reaches_etcd(cluster))) ||
        self_check_result(master->self_check).kind != SICK_NOT)
        idle_note_work();
    seen->sequence = sequence;
    seen->reach = reach;
    seen->revision = revision;

    bool is_idle = idle_now();
    if (seen->was_idle && !is_idle)
        etcd_health_wake(cluster);
    seen->was_idle = is_idle;
    master->sentinel = is_idle ? find_sentinel(master) : NULL;

    /* A follower keeps the short tick, so that it notices a lost leader at once. */
    unsigned period_ms = is_idle && master_may_write(master) ? IDLE_TICK_MS : TICK_MS;
    loop_timer_set(seen->timed.timer, beat_delay_ms(period_ms));
}

struct activity *activity_new(struct worker *worker)
{
    return timed_job_new(sizeof(struct activity), worker, tick, 0);
}
