/* Checks the releases of the volume servers, this cluster's masters and the other shards. */
#include "master/shards/old_servers.h"

#include <stdio.h>
#include <string.h>

#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/index/index.h"
#include "master/shards/map/state.h"
#include "master/volumes/volumes.h"

static enum status check_volumes(struct volumes *volumes, char why[OLD_SERVERS_WHY])
{
    for (size_t i = 0; i < volumes_count(volumes); i++) {
        const char *name = volumes_name(volumes, i);
        if (volumes_is_removed(volumes, name) || volumes_support(volumes, name, FEATURE_VERSIONS))
            continue;

        if (volumes_has_responded(volumes, name)) {
            volume_explain_lack(name, volumes_kind(volumes, name), "object versions", why,
                                OLD_SERVERS_WHY);
            return ST_CONFLICT;
        }

        (void)snprintf(
            why, OLD_SERVERS_WHY,
            "the volume %s has not responded since this master started, so it may be too "
            "old for object versions: start it, or remove it with 'larder remove-volume "
            "--lost %s'",
            name, name);
        return ST_UNAVAILABLE;
    }
    return ST_OK;
}

static enum status refuse_member(const char *address, char why[OLD_SERVERS_WHY])
{
    (void)snprintf(why, OLD_SERVERS_WHY,
                   "the master %s last ran a release that is too old for object versions: upgrade "
                   "and start it. If it is gone for good, delete its position key from etcd; "
                   "see larder-services(7), 'A retired master prevents versioning'",
                   address);
    return ST_CONFLICT;
}

static enum status check_cluster(struct cluster *cluster, char why[OLD_SERVERS_WHY])
{
    char address[CLUSTER_ADDRESS_MAX];
    if (cluster_old_master(cluster, address))
        return address[0] ? refuse_member(address, why) : ST_OK;

    (void)snprintf(why, OLD_SERVERS_WHY,
                   "the releases of the cluster's masters are not known yet. Try again");
    return ST_UNAVAILABLE;
}

/* Checks that another shard's masters support versions. A shard that lacks the ability is too old
 * if it has sent a report, and of unknown release otherwise. */
static enum status check_peer(const struct shard *shard, const struct peer *peer,
                              char why[OLD_SERVERS_WHY])
{
    char address[SHARD_ADDRESS];
    bool reported = peer->address[0] && peer->status.number;
    if (peer->status.abilities & ABILITY_VERSIONS)
        return peer->status.old_master[0] ? refuse_member(peer->status.old_master, why) : ST_OK;

    if (reported || !shard_master(shard, 0, address))
        memcpy(address, peer->address, sizeof address);
    (void)snprintf(why, OLD_SERVERS_WHY, "the master %s of shard %u %s", address, shard->name,
                   reported ? "is too old for object versions: upgrade it"
                            : "has not responded since this master started, so it may be too old "
                              "for object versions: start it");
    return reported ? ST_CONFLICT : ST_UNAVAILABLE;
}

static enum status check_shards(struct shards *shards, char why[OLD_SERVERS_WHY])
{
    enum status st = ST_OK;
    if (!shards_active(shards))
        return ST_OK;

    const struct shard_map *map = shards_hold(shards);
    for (size_t i = 0; i < map->count && !st; i++)
        if (map->shards[i].name != map->self)
            st = check_peer(&map->shards[i], &shards->peers[i], why);
    shards_release(shards);
    return st;
}

enum status old_servers_check(struct master *master, char why[OLD_SERVERS_WHY])
{
    enum status st = check_volumes(master->volumes, why);
    if (!st)
        st = check_cluster(master->cluster, why);
    if (!st)
        st = check_shards(master->shards, why);
    return st;
}

unsigned old_servers_shard_without(const struct master *master, unsigned needed)
{
    struct shards *shards = master->shards;
    if (!shards_active(shards))
        return 0;

    unsigned name = 0;
    const struct shard_map *map = shards_hold(shards);
    for (size_t i = 0; i < map->count && !name; i++)
        if (map->shards[i].name != map->self &&
            !abilities_include(shards->peers[i].status.abilities, needed))
            name = map->shards[i].name;
    shards_release(shards);
    return name;
}

bool old_servers_allow(const struct master *master, unsigned needed, const char *what,
                       char why[OLD_SERVERS_WHY])
{
    unsigned shard = old_servers_shard_without(master, needed);
    if (!shard && abilities_include(cluster_abilities(master->cluster), needed))
        return true;

    char where[32] = "this cluster";
    if (shard)
        (void)snprintf(where, sizeof where, "shard %u", shard);
    (void)snprintf(why, OLD_SERVERS_WHY,
                   "not every master of %s has announced that it understands %s: run a release "
                   "after %s on all of them. If one is gone for good, see larder-services(7), 'A "
                   "retired master prevents versioning'",
                   where, what, abilities_last_release_without(needed));
    return false;
}

bool old_servers_allow_fragments(struct master *master, char why[OLD_SERVERS_WHY])
{
    return old_servers_allow(master, ABILITY_FRAGMENTS, "fragments", why);
}

bool old_servers_allow_policy(const struct master *master, unsigned needed,
                              char why[OLD_SERVERS_WHY])
{
    return old_servers_allow(master, needed, "this policy", why);
}

/* Returns false if a volume is known not to support encrypted objects. A volume that has not
 * responded is no obstacle, because it receives no encrypted object until it has announced the
 * feature (replicate.c). */
static bool volumes_keep_labels(struct volumes *volumes, char why[OLD_SERVERS_WHY])
{
    for (size_t i = 0; i < volumes_count(volumes); i++) {
        const char *name = volumes_name(volumes, i);
        if (!volumes_is_removed(volumes, name) && volumes_has_responded(volumes, name) &&
            !volumes_support(volumes, name, FEATURE_CLIENT_KEYS)) {
            volume_explain_lack(name, volumes_kind(volumes, name), "encrypted objects", why,
                                OLD_SERVERS_WHY);
            return false;
        }
    }
    return true;
}

/* The servers are checked only until the index has its first encrypted object. After that, an old
 * server cannot turn encryption off again. An old volume is then read-only, and an old master can
 * neither follow the log nor receive keys. */
bool old_servers_allow_client_keys(const struct master *master, char why[OLD_SERVERS_WHY])
{
    const unsigned needed = ABILITY_CLIENT_KEYS | ABILITY_POLICIES_1_5;
    if (!master->config->client_keys) {
        (void)snprintf(why, OLD_SERVERS_WHY,
                       "encryption with a client's key (SSE-C) is off in this store: start 'larder "
                       "server', or every larder-master, with --client-keys. In a container, set "
                       "LARDER_CLIENT_KEYS=on");
        return false;
    }
    if (index_has_encrypted(master->index))
        return true;

    return volumes_keep_labels(master->volumes, why) &&
           old_servers_allow(master, needed, "encrypted objects", why);
}
