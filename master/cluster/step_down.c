/* Compares this master's sickness with the others'; see step_down.h. */
#include "master/cluster/step_down.h"

#include <string.h>

#include "common/base/loop.h"
#include "master/cluster/member.h"

enum {
    /* A leader waits this long, so that it learns if the others have just got the same trouble. */
    WAIT_MS = 3000,
    /* The wait doubles if the same sickness recurs within this time. That slows down a circle which
     * the rule cannot prevent, as when the load makes every leader sick. */
    RECURS_MS = 30 * 60 * 1000,
    REPEATS_MAX = 8,
    /* After this time without a leader, a sick one is better than none. */
    HEAD_START_MS = 3000
};

/* Returns true if another master would be a better leader, and then sets `own`. This master is
 * judged by its entry in the list too, because only the others can tell that it is cut off. */
static bool is_outdone(struct cluster *cluster, struct sickness *own)
{
    struct cluster_master master;
    enum severity best = SEVERITY_NO_WRITES;
    *own = sickness_of(SICK_NOT, 0);
    for (size_t i = 0; cluster_running_master(cluster, i, &master); i++) {
        enum severity severity = sickness_severity(master.sickness.kind);
        if (strcmp(master.address, cluster->address) == 0)
            *own = master.sickness;
        else if (master.has_index && severity < best)
            best = severity;
    }
    return best < sickness_severity(own->kind);
}

static bool may_come_from_load(enum sickness_kind kind)
{
    return kind != SICK_DISK_FULL && kind != SICK_DISK_HANGS && kind != SICK_DISK_FAILS;
}

/* A full etcd would elect no successor. */
bool step_down_is_due(struct step_down *step_down, struct cluster *cluster)
{
    struct sickness own;
    uint64_t now = loop_now_ms();
    if (!cluster_may_write(cluster) || cluster_etcd_is_full(cluster) ||
        !is_outdone(cluster, &own)) {
        step_down->outdone_ms = 0;
        return false;
    }
    if (!step_down->outdone_ms)
        step_down->outdone_ms = now;
    bool recurs = may_come_from_load(own.kind) && own.kind == step_down->reason.kind &&
                  now - step_down->last_ms < RECURS_MS;
    unsigned repeats = recurs ? step_down->repeats + (step_down->repeats < REPEATS_MAX) : 0;
    if (now - step_down->outdone_ms < (uint64_t)WAIT_MS << repeats)
        return false;
    *step_down = (struct step_down){.last_ms = now, .reason = own, .repeats = repeats};
    return true;
}

/* A master that has just stepped down is missing from the list, until it has a new lease. */
bool step_down_defers(const struct step_down *step_down, struct cluster *cluster)
{
    struct sickness own;
    uint64_t led_ms = cluster->led_ms, now = loop_now_ms();
    if (step_down->last_ms && now - step_down->last_ms < HEAD_START_MS)
        return true;
    return now - led_ms < HEAD_START_MS && is_outdone(cluster, &own);
}
