/*
 * Probes each member of etcd. Every member has its own thread, so a frozen member delays nothing
 * else.
 *
 * A probe asks for the member's status, which the member serves without the others. A member that
 * names a leader has a quorum: etcd's leader steps down, and its followers forget it, within two
 * election timeouts of losing the quorum.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"

/* A healthy member is probed less often, because every master probes every member. */
enum { HEALTHY_MS = 4000, UNHEALTHY_MS = 1000, TIMEOUT_MS = 1500 };

struct etcd_probe {
    struct cluster *cluster;
    struct etcd *etcd; /* NULL if the thread was not started */
    struct thread thread;
    struct cluster_etcd member; /* protected by the cluster's lock */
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

/* Returns whether the member is healthy. */
static bool probe_once(struct etcd_probe *probe)
{
    struct cluster *cluster = probe->cluster;
    _Atomic uint64_t *unanswered_ms = &cluster->unanswered_ms[probe - cluster->probes];
    if (!*unanswered_ms)
        *unanswered_ms = loop_now_ms();
    struct json *status = etcd_call(probe->etcd, "maintenance/status", "{}", TIMEOUT_MS);
    const char *leader = string_member(status, "leader");
    bool healthy = *leader && strcmp(leader, "0") != 0;
    if (status)
        *unanswered_ms = 0;
    if (healthy)
        cluster->space_alarm = has_space_alarm(status);
    (void)pthread_mutex_lock(&cluster->lock);
    probe->member.healthy = healthy;
    if (status)
        (void)snprintf(probe->member.version, sizeof probe->member.version, "%s",
                       string_member(status, "version"));
    (void)pthread_mutex_unlock(&cluster->lock);
    json_free(status);
    return healthy;
}

static void *probe_run(void *arg)
{
    struct etcd_probe *probe = arg;
    while (!thread_pause(&probe->thread, probe_once(probe) ? HEALTHY_MS : UNHEALTHY_MS))
        continue;
    return NULL;
}

enum status etcd_health_start(struct cluster *cluster)
{
    const struct config *config = cluster->config;
    cluster->probes = calloc(config->cluster.count, sizeof *cluster->probes);
    if (!cluster->probes)
        return ST_NO_MEMORY;
    for (size_t i = 0; i < config->cluster.count; i++) {
        struct etcd_probe *probe = &cluster->probes[i];
        probe->cluster = cluster;
        probe->member.url = config->cluster.items[i];
        probe->etcd = etcd_new(&config->cluster.items[i], 1, &config->cluster_tls, NULL);
        if (!probe->etcd || !thread_spawn(&probe->thread, probe_run, probe)) {
            etcd_free(probe->etcd);
            probe->etcd = NULL;
            return ST_NO_MEMORY;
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

bool cluster_etcd_member(struct cluster *cluster, size_t i, struct cluster_etcd *member)
{
    if (i >= probe_count(cluster))
        return false;
    (void)pthread_mutex_lock(&cluster->lock);
    *member = cluster->probes[i].member;
    (void)pthread_mutex_unlock(&cluster->lock);
    return true;
}

void etcd_health_json(struct cluster *cluster, struct buf *out)
{
    struct cluster_etcd member;
    json_open_array(out, "etcd");
    for (size_t i = 0; cluster_etcd_member(cluster, i, &member); i++) {
        json_open_object(out, NULL);
        json_put_text(out, "url", options_redact(member.url));
        json_put_bool(out, "healthy", member.healthy);
        json_put_text(out, "version", member.version);
        json_close_object(out);
    }
    json_close_array(out);
}
