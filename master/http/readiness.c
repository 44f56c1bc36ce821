/*
 * See readiness.h. ?serving is for an orchestrator, which uses one probe for two decisions. It
 * sends no requests to a master that fails the probe, although clients must be able to delete
 * objects from a full store. And it restarts the next machine as soon as this one passes.
 */
#include "master/http/readiness.h"

#include <stdatomic.h>
#include <string.h>

#include "common/format/address.h"
#include "common/format/problem_codes.h"
#include "common/format/scheme.h"
#include "common/http/http_request.h"
#include "master/cluster/cluster.h"
#include "master/cluster/peer_check.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/volumes/volumes_state.h"

/* --- A full store --- */

/* Returns true if enough volumes would accept a write once they have free space. */
static bool volumes_lack_only_space(const struct master *master)
{
    struct volumes *volumes = master->volumes;
    size_t working = 0;
    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        enum volume_state state = volumes_state_of(volumes->list[i], NULL);
        working +=
            !volumes->list[i]->facts.removed && (volume_writable(state) || state == VOLUME_FULL);
    }
    (void)pthread_rwlock_unlock(&volumes->lock);
    return working >= master->config->min_replicas;
}

static bool has_code(const struct health_finding *finding, const char *code)
{
    return finding->code && strcmp(finding->code, code) == 0;
}

/* `larder server` confirms its root key and its buckets only while writes are accepted, so that is
 * still pending after a full store has been restarted. */
static bool is_only_full(const struct master *master, const struct health *health)
{
    bool full = false;
    for (size_t i = 0; i < health->count && health->list[i].effect >= HEALTH_WRITES; i++) {
        const struct health_finding *finding = &health->list[i];
        if (has_code(finding, PROBLEM_INDEX_DISK_FULL) ||
            (has_code(finding, PROBLEM_VOLUMES_UNAVAILABLE) && volumes_lack_only_space(master)))
            full = true;
        else if (!has_code(finding, PROBLEM_NOT_PROVISIONED))
            return false;
    }
    return full;
}

/* --- Rejoining --- */

static bool is_on_this_machine(const struct cluster *cluster, const char *address)
{
    return address_same_host(cluster_address(cluster), address);
}

static bool awaits_own_etcd(struct cluster *cluster)
{
    struct cluster_etcd member;
    bool has_member = false, works = false;
    for (size_t i = 0; cluster_etcd_member(cluster, i, &member); i++) {
        if (!is_on_this_machine(cluster, member.url + url_scheme_length(member.url)))
            continue;
        has_member = true;
        works = works || member.healthy;
    }
    return has_member && !works;
}

/* One volume is enough, so that a dead disk does not keep the whole machine out. */
static bool awaits_own_volume(const struct master *master)
{
    struct volumes *volumes = master->volumes;
    bool has_volume = false, works = false;
    (void)pthread_rwlock_rdlock(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        const struct volume *volume = volumes->list[i];
        if (volume->facts.removed || !is_on_this_machine(master->cluster, volume->facts.address))
            continue;
        has_volume = true;
        works = works || volume_readable(volumes_state_of(volume, NULL));
    }
    (void)pthread_rwlock_unlock(&volumes->lock);
    return has_volume && !works;
}

/* Returns NULL once the machine has rejoined. A later failure of one of its parts does not keep its
 * master from serving clients. */
static const char *why_not_rejoined(const struct master *master)
{
    static atomic_bool has_rejoined;
    if (!master->cluster || has_rejoined)
        return NULL;
    if (!peer_check_all_arrived(master->cluster))
        return "rejoining: not all other masters have reached this one yet";
    if (awaits_own_etcd(master->cluster))
        return "rejoining: this machine's etcd is not healthy yet";
    if (awaits_own_volume(master))
        return "rejoining: none of this machine's volumes is up yet";
    has_rejoined = true;
    return NULL;
}

void readiness_respond(struct master *master, struct http_request *req)
{
    struct health health;
    char text[HEALTH_TEXT];
    bool for_serving = http_request_has(req, "serving");
    health_assess(master, &health);
    health_summary(&health, text);
    bool passes = health_is_ready(&health) || (for_serving && is_only_full(master, &health));
    const char *why = passes && for_serving ? why_not_rejoined(master) : NULL;
    http_reply_status(req, passes && !why ? ST_OK : ST_UNAVAILABLE, why ? why : text);
}
