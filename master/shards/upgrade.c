/* Searches the volume servers, this cluster's masters and the other shards for an earlier release.
 */
#include "master/shards/upgrade.h"

#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/release.h"
#include "common/format/roster.h"
#include "master/cluster/cluster.h"
#include "master/context.h"
#include "master/shards/map/state.h"
#include "master/volumes/volumes.h"

/* The server with the worst release so far. */
struct laggard {
    enum release release;
    char server[VOLUME_NAME_MAX + CLUSTER_ADDRESS_MAX];
};

static void consider(struct laggard *laggard, enum release release, const char *kind,
                     const char *name)
{
    if (!release_is_worse(release, laggard->release))
        return;
    laggard->release = release;
    (void)snprintf(laggard->server, sizeof laggard->server, "%s %s", kind, name);
}

/* A master forgets the volumes' releases when it restarts, but the roster has those of the
 * machines. */
static enum release release_of_volume(struct volumes *volumes, const struct roster *roster,
                                      const char *name)
{
    enum release release = volumes_release(volumes, name);
    for (size_t i = 0; release == RELEASE_UNKNOWN && roster && i < roster->count; i++) {
        const struct roster_machine *machine = &roster->machines[i];
        if (roster_has_volume(machine, name) &&
            release_of_version(machine->release) == RELEASE_CURRENT)
            return RELEASE_CURRENT;
    }
    return release;
}

static void consider_volumes(struct laggard *laggard, struct volumes *volumes,
                             const struct roster *roster)
{
    for (size_t i = 0; i < volumes_count(volumes); i++) {
        const char *name = volumes_name(volumes, i);
        if (!volumes_is_removed(volumes, name))
            consider(laggard, release_of_volume(volumes, roster, name), "the volume server", name);
    }
}

static void consider_masters(struct laggard *laggard, struct cluster *cluster)
{
    char address[CLUSTER_ADDRESS_MAX];
    enum release release = cluster_worst_release(cluster, address);
    if (address[0])
        consider(laggard, release, "the master", address);
    else
        consider(laggard, release, "etcd", "of this cluster");
}

/* A shard that runs this release reports the worst release among its masters. */
static enum release release_of_shard(const struct peer *peer)
{
    if (peer->release == RELEASE_REFUSED)
        return RELEASE_REFUSED;

    /* A shard that is down may be upgraded before it returns. */
    enum release release =
        peer->release == RELEASE_BEHIND ? RELEASE_BEHIND : peer->status.worst_release;
    return peer->down && release != RELEASE_CURRENT ? RELEASE_UNKNOWN : release;
}

static void consider_shards(struct laggard *laggard, struct shards *shards)
{
    if (!shards_active(shards))
        return;

    const struct shard_map *map = shards_hold(shards);
    for (size_t i = 0; i < map->count; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%u", map->shards[i].name);
        if (map->shards[i].name != map->self)
            consider(laggard, release_of_shard(&shards->peers[i]), "a master of shard", name);
    }
    shards_release(shards);
}

enum status upgrade_check(struct master *master, const char *needed, const struct roster *roster,
                          struct buf *why)
{
    /* A master refuses every server that is older than the previous release. */
    if (strverscmp(needed, RELEASE_PREVIOUS) <= 0)
        return ST_OK;

    struct laggard laggard = {.release = RELEASE_CURRENT};
    consider_volumes(&laggard, master->volumes, roster);
    consider_masters(&laggard, master->cluster);
    consider_shards(&laggard, master->shards);

    switch (laggard.release) {
    case RELEASE_CURRENT:
        return ST_OK;
    case RELEASE_UNKNOWN:
        buf_addf(why, "%s does not respond, so its release is unknown: start it", laggard.server);
        return ST_UNAVAILABLE;
    case RELEASE_BEHIND:
        buf_addf(why, "%s still runs the previous release: upgrade it", laggard.server);
        break;
    case RELEASE_REFUSED:
        buf_addf(why, "%s " RELEASE_REFUSAL ": " RELEASE_UPGRADE_STEP, laggard.server);
        break;
    }
    return ST_CONFLICT;
}
