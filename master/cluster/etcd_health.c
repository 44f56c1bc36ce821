/*
 * Probes each member of etcd. Every member has its own thread, so a frozen member delays nothing
 * else.
 *
 * A probe asks for the member's status, which the member serves from memory, even if its disk
 * hangs. It then makes a linearizable read, for which the member needs a quorum, and must have
 * stored and applied all changes. Most probes of a healthy member need only the read.
 *
 * A member with a slow disk passes that test, but delays every request that it handles, and all
 * requests if it is etcd's leader. The master on the same host reports such a disk (sickness.h).
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/beat.h"
#include "common/base/idle.h"
#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"
#include "master/cluster/self_check.h"

/* A healthy member is probed less often, because every master probes every member. */
enum { HEALTHY_MS = 4000, UNHEALTHY_MS = 1000, TIMEOUT_MS = 1500, MOVE_MS = 5000 };

/* The status is fetched at least this often, because a quick restart can change the version. */
enum { STATUS_MS = 30000 };

struct etcd_probe {
    struct cluster *cluster;
    struct etcd *etcd; /* NULL if the thread was not started */
    struct thread thread;
    uint64_t status_ms; /* when the status was last fetched */
    char term[24];      /* etcd's term at that time */
    /* The cluster's lock protects these members. */
    struct cluster_etcd member;
    char id[24]; /* the member's ID in etcd, or "" if its last status request failed */
    bool leads;  /* true if the member was etcd's leader in its last status */
};

static bool has_space_alarm(const struct json *status)
{
    const struct json *errors = json_member(status, "errors");
    for (size_t i = 0; i < json_count(errors); i++) {
        const char *error = json_text(json_item(errors, i));
        if (error && strstr(error, "NOSPACE"))
            return true;
    }
    return false;
}

static bool has_same_host(const char *a, const char *b)
{
    struct address first, second;
    unsigned flags = ADDRESS_ANY_SCHEME | ADDRESS_EXTRAS | ADDRESS_PATH;
    return !address_parse(&first, a, strlen(a), flags) &&
           !address_parse(&second, b, strlen(b), flags) &&
           address_hosts_equal(first.host, second.host);
}

/* Returns true if the master at this address, which has this sickness, reports a slow disk on the
 * host of the probed member. */
static bool slows_member(const struct etcd_probe *probe, const char *master,
                         enum sickness_kind kind)
{
    return (kind == SICK_DISK_SLOW || kind == SICK_DISK_HANGS) &&
           has_same_host(master, probe->member.url);
}

/* Returns true if this master's own disk is slow, and the member is on the same host. This does not
 * rely on the published sickness, because the slow disk may have kept etcd from storing it. */
static bool shares_own_slow_disk(const struct etcd_probe *probe)
{
    const struct cluster *cluster = probe->cluster;
    return slows_member(probe, cluster->address,
                        self_check_result(cluster->master->self_check).kind);
}

/* Returns true if any master on the member's host has a slow disk. */
static bool has_slow_disk(const struct etcd_probe *probe)
{
    struct cluster_master master;
    for (size_t i = 0; cluster_running_master(probe->cluster, i, &master); i++)
        if (slows_member(probe, master.address, master.sickness.kind))
            return true;
    return shares_own_slow_disk(probe);
}

/* Returns whether the read has succeeded. Sets *same_term to whether etcd still has the leader of
 * the last status. */
static bool read_key(struct etcd_probe *probe, bool *same_term)
{
    SCOPED_JSON *response = etcd_call(probe->etcd, "kv/range", "{\"key\":\"AA==\"}", TIMEOUT_MS);
    bool succeeded = response != NULL;
    const char *term = string_member(json_member(response, "header"), "raft_term");
    *same_term = *term && strcmp(term, probe->term) == 0;
    return succeeded;
}

/* Returns true if this probe must fetch the member's status, and not only read a key. That is so if
 * the member has a problem, if etcd is full, or if the last status is old. The status also has
 * etcd's alarms, which are the same on all members. The first member is therefore always asked for
 * it, and the others are asked while the first is unhealthy. */
static bool needs_status(const struct etcd_probe *probe)
{
    struct cluster *cluster = probe->cluster;
    struct cluster_etcd first;
    return probe == cluster->probes || !cluster_etcd_member(cluster, 0, &first) || !first.healthy ||
           !probe->member.healthy || cluster->space_alarm || has_slow_disk(probe) ||
           loop_now_ms() - probe->status_ms >= STATUS_MS;
}

/* Probes the member, records the result, and returns true if it is healthy. The member's entry in
 * `unanswered_ms` is set when a probe begins, and is cleared only when one passes, so that the
 * clients avoid the member for as long as it fails. */
static bool probe_once(struct etcd_probe *probe)
{
    struct cluster *cluster = probe->cluster;
    _Atomic uint64_t *unanswered_ms = &cluster->unanswered_ms[probe - cluster->probes];
    if (!*unanswered_ms)
        *unanswered_ms = loop_now_ms();

    /* A read is enough if it succeeds, and shows that etcd still has the same leader. */
    bool same_term = false;
    if (!needs_status(probe)) {
        bool succeeded = read_key(probe, &same_term);
        if (!succeeded) {
            SCOPED_LOCK(&cluster->lock);
            probe->member.healthy = false;
        }
    }
    if (same_term) {
        *unanswered_ms = 0;
        return true;
    }

    SCOPED_JSON *status = etcd_call(probe->etcd, "maintenance/status", "{}", TIMEOUT_MS);
    const char *leader = string_member(status, "leader");
    bool has_leader = *leader && strcmp(leader, "0") != 0;
    bool healthy = false;
    if (has_leader)
        healthy = read_key(probe, &same_term);

    probe->status_ms = loop_now_ms();
    (void)snprintf(probe->term, sizeof probe->term, "%s", string_member(status, "raftTerm"));
    const char *id = string_member(json_member(status, "header"), "member_id");
    if (healthy && !has_slow_disk(probe))
        *unanswered_ms = 0; /* Otherwise the clients avoid this member. */
    if (healthy)
        cluster->space_alarm = has_space_alarm(status);

    SCOPED_LOCK(&cluster->lock);
    probe->member.healthy = healthy;
    probe->leads = *id && strcmp(id, leader) == 0;
    (void)snprintf(probe->id, sizeof probe->id, "%s", id);
    if (status)
        (void)snprintf(probe->member.version, sizeof probe->member.version, "%s",
                       string_member(status, "version"));
    return healthy;
}

/* Returns the pause after a probe that has passed. It can be long on an idle master, because
 * activity.c wakes the probes when work arrives. */
static unsigned healthy_pause_ms(void)
{
    return beat_delay_ms(idle_now() ? IDLE_CHECK_MS : HEALTHY_MS);
}

static void *probe_run(void *arg)
{
    struct etcd_probe *probe = arg;
    for (;;) {
        bool healthy = probe_once(probe);
        if (thread_pause(&probe->thread, healthy ? healthy_pause_ms() : UNHEALTHY_MS))
            return NULL;
    }
}

enum status etcd_health_start(struct cluster *cluster)
{
    const struct config *config = cluster->config;
    cluster->probes = xcalloc(config->cluster.count, sizeof *cluster->probes);

    for (size_t i = 0; i < config->cluster.count; i++) {
        struct etcd_probe *probe = &cluster->probes[i];
        probe->cluster = cluster;
        probe->member.url = config->cluster.items[i];
        probe->etcd = etcd_new(&config->cluster.items[i], 1, &config->cluster_tls, NULL);
        if (!probe->etcd || !thread_spawn(&probe->thread, probe_run, probe)) {
            etcd_free(probe->etcd);
            probe->etcd = NULL;
            return ST_BUSY;
        }
    }
    return ST_OK;
}

static size_t probe_count(const struct cluster *cluster)
{
    return cluster && cluster->probes ? cluster->config->cluster.count : 0;
}

void etcd_health_wake(struct cluster *cluster)
{
    for (size_t i = 0; i < probe_count(cluster); i++)
        thread_wake(&cluster->probes[i].thread);
}

/* A healthy successor is preferred. But no member passes its probe while etcd's leader is slow, so
 * any member that responds and has no slow disk will do. */
bool etcd_health_move_leader(struct cluster *cluster, struct etcd *etcd)
{
    /* Find out whether etcd's leader is on this master's slow disk, and choose a successor. */
    char request[48] = "";
    size_t count = probe_count(cluster), leader = count;
    for (size_t i = 0; i < count; i++) {
        const struct etcd_probe *probe = &cluster->probes[i];
        bool is_own = shares_own_slow_disk(probe), is_slow = has_slow_disk(probe);
        SCOPED_LOCK(&cluster->lock);
        if (is_own && probe->leads)
            leader = i;
        else if (!is_slow && probe->id[0] && (probe->member.healthy || !*request))
            (void)snprintf(request, sizeof request, "{\"targetID\":\"%s\"}", probe->id);
    }
    if (leader == count || !*request)
        return false;

    etcd_select(etcd, leader);
    if (!etcd_succeeds(etcd, "maintenance/transfer-leadership", request, MOVE_MS))
        return false;

    log_event(LOG_WARN, "etcd", "event=leader-moved from=%s reason=\"its disk is slow\"",
              options_redact(cluster->probes[leader].member.url));
    etcd_health_wake(cluster);
    return true;
}

void etcd_health_stop(struct cluster *cluster)
{
    for (size_t i = 0; i < probe_count(cluster) && cluster->probes[i].etcd; i++) {
        etcd_interrupt(cluster->probes[i].etcd);
        thread_stop(&cluster->probes[i].thread);
    }
}

void etcd_health_free(struct cluster *cluster)
{
    for (size_t i = 0; i < probe_count(cluster) && cluster->probes[i].etcd; i++) {
        etcd_free(cluster->probes[i].etcd);
        thread_release(&cluster->probes[i].thread);
    }
    free(cluster->probes);
}

bool etcd_health_leads_others(struct cluster *cluster, size_t i)
{
    SCOPED_LOCK(&cluster->lock);
    return probe_count(cluster) > 1 && cluster->probes[i].leads;
}

bool cluster_etcd_member(struct cluster *cluster, size_t i, struct cluster_etcd *member)
{
    if (i >= probe_count(cluster))
        return false;
    SCOPED_LOCK(&cluster->lock);
    *member = cluster->probes[i].member;
    return true;
}

void etcd_health_fill_status(struct cluster *cluster, struct store_status *status)
{
    struct wire_memory *memory = &status->memory;
    struct status_etcd *list = wire_allocate(memory, probe_count(cluster), sizeof *list);
    struct cluster_etcd member;
    status->cluster.etcd = list;
    for (size_t i = 0; cluster_etcd_member(cluster, i, &member); i++)
        list[status->cluster.etcd_count++] =
            (struct status_etcd){.url = wire_copy(memory, options_redact(member.url)),
                                 .version = wire_copy(memory, member.version),
                                 .healthy = member.healthy};
}
