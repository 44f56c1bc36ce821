/*
 * Adds the findings about sick masters (cluster/sickness.h) to the health summary. A follower needs
 * the leader for every write, so the leader's trouble makes it unready too.
 */
#include <string.h>

#include "master/cluster/cluster.h"
#include "master/cluster/self_check.h"
#include "master/context.h"
#include "master/health/health.h"

#define LINK_ADVICE                                                                                \
    "Check the network between the two machines: the firewall, the MTU and the TLS certificates"

/*
 * Returns true if this sickness of the leader makes the writes through this master fail. A leader
 * that is cut off does not count, because it may still be reachable from here. Nor does a leader
 * that reaches too few volumes: it is either replaced soon, or this master reports the same volumes
 * as down.
 */
static bool stops_leader(enum sickness_kind kind)
{
    return kind == SICK_DISK_FULL || (sickness_stops_writes(kind) && kind != SICK_CUT_OFF);
}

/*
 * Returns true if another finding already covers the sickness of `other`. That is so for this
 * master's own sickness, unless it has a slow disk or is cut off, and for a lack of volumes that
 * this master shares. `own` is this master's sickness.
 */
static bool is_reported(const struct cluster_master *other, bool is_self, enum sickness_kind own)
{
    enum sickness_kind kind = other->sickness.kind;
    if (is_self)
        return kind != SICK_DISK_SLOW && kind != SICK_CUT_OFF;
    return kind == SICK_NO_VOLUMES && own == SICK_NO_VOLUMES;
}

/* `address` is NULL for this master. */
static struct health_label label_of(const struct sickness *sickness, const char *address)
{
    struct health_label label = {PROBLEM_CODE_MASTER_SICK, address, sickness->cause};
    if (sickness->kind == SICK_DISK_FULL)
        label.code = PROBLEM_CODE_INDEX_DISK_FULL;
    else if (sickness->kind == SICK_NO_VOLUMES)
        label.code = PROBLEM_CODE_MASTER_LACKS_VOLUMES;
    return label;
}

static struct health_label unreachable_label(const char *address)
{
    return (struct health_label){.code = PROBLEM_CODE_MASTER_UNREACHABLE, .subject = address};
}

static void check_masters(struct cluster *cluster, enum sickness_kind own, struct health *health)
{
    char leader[CLUSTER_ADDRESS_MAX] = "";
    struct cluster_master other;
    bool follows = cluster_leader(cluster, leader);
    if (follows && cluster_cannot_reach(cluster, leader))
        health_add_labeled(health, unreachable_label(leader), HEALTH_WRITES, LINK_ADVICE,
                           "this master cannot reach the leader (%s)", leader);
    if (follows && cluster_etcd_is_full(cluster))
        health_add(health, HEALTH_WRITES, "See the status of the leader", "etcd is out of space");

    for (size_t i = 0; cluster_running_master(cluster, i, &other); i++) {
        const struct sickness *sickness = &other.sickness;
        bool is_self = strcmp(other.address, cluster_address(cluster)) == 0;
        if (strcmp(other.address, leader) == 0 && stops_leader(sickness->kind))
            health_add_labeled(health, label_of(sickness, other.address), HEALTH_WRITES,
                               sickness_advice(sickness->kind), "the leader (%s) is sick: %s",
                               other.address, sickness->cause);
        else if (sickness->kind && !is_reported(&other, is_self, own))
            health_add_labeled(health, label_of(sickness, other.address), HEALTH_WARNING,
                               sickness_advice(sickness->kind), "the master on %s is sick: %s",
                               other.address, sickness->cause);

        if (other.unreachable_from[0])
            health_add_labeled(health, unreachable_label(other.address), HEALTH_WARNING,
                               LINK_ADVICE, "the master on %s cannot reach the master on %s",
                               other.unreachable_from, other.address);
    }
}

void health_of_sickness(struct master *master, struct health *health)
{
    struct sickness own = self_check_result(master->self_check);
    if (sickness_stops_writes(own.kind))
        health_add_labeled(health, label_of(&own, NULL), HEALTH_WRITES, sickness_advice(own.kind),
                           "this master is sick: %s", own.cause);
    if (master->cluster && cluster_reaches_etcd(master->cluster))
        check_masters(master->cluster, own.kind, health);
}
