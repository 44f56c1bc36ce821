/*
 * Responds to the readiness probe.
 *
 * ?serving is for an orchestrator, which uses one probe for two decisions. It sends no requests to
 * a master that fails the probe, although clients must be able to delete objects from a full store.
 * And it restarts or wipes the next machine as soon as this one passes.
 */
#include "master/http/readiness.h"

#include "common/base/lock.h"
#include "common/http/server/http_request.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/http/rejoining.h"
#include "master/volumes/volumes_state.h"

/* Returns true if enough volumes would accept a write once they have free space. */
static bool volumes_lack_only_space(const struct master *master)
{
    struct volumes *volumes = master->volumes;
    size_t working = 0;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count; i++) {
        enum volume_state state = volumes_state_of(volumes->list[i], NULL);
        working += !volumes->list[i]->facts.removed && volume_repairable(state);
    }
    return working >= master->config->min_replicas;
}

/* Returns whether a lack of space is the only reason why writes are refused.
 * PROBLEM_CODE_NOT_PROVISIONED is tolerated too. `larder server` confirms its root key and its
 * buckets only while writes are accepted, so that is still pending after a full store has been
 * restarted. */
static bool is_only_full(const struct master *master, const struct health *health)
{
    bool full = false;
    for (size_t i = 0; i < health->count && health->list[i].effect >= HEALTH_WRITES; i++) {
        const struct health_finding *finding = &health->list[i];
        if (finding->code == PROBLEM_CODE_INDEX_DISK_FULL ||
            (finding->code == PROBLEM_CODE_VOLUMES_UNAVAILABLE && volumes_lack_only_space(master)))
            full = true;
        else if (finding->code != PROBLEM_CODE_NOT_PROVISIONED)
            return false;
    }
    return full;
}

bool readiness_can_serve(struct master *master)
{
    struct health health;
    health_assess(master, &health);
    return health_is_ready(&health) || is_only_full(master, &health);
}

void readiness_respond(struct master *master, struct http_request *req)
{
    struct health health;
    char text[HEALTH_TEXT];
    bool for_serving = http_request_has(req, "serving");
    health_assess(master, &health);
    health_summary(&health, text);

    bool passes = health_is_ready(&health) || (for_serving && is_only_full(master, &health));
    const char *why = passes && for_serving ? rejoining_obstacle(master) : NULL;
    http_reply_status(req, passes && !why ? ST_OK : ST_UNAVAILABLE, why ? why : text);
}
