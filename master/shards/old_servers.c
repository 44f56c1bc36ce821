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

static enum status check_peer(const struct shard *shard, const struct peer *peer,
                              char why[OLD_SERVERS_WHY])
{
    char address[SHARD_ADDRESS];
    bool reported = peer->address[0] && peer->status.number;
    if (peer->status.knows_versions)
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
    return st ? st : check_shards(master->shards, why);
}

/* What every master must have announced. */
struct abilities {
    bool fragments, client_keys;
    enum policy_level policy_level;
    bool key_reserve;
};

static bool suffices(struct abilities announced, struct abilities needed)
{
    return announced.fragments >= needed.fragments && announced.client_keys >= needed.client_keys &&
           announced.policy_level >= needed.policy_level &&
           announced.key_reserve >= needed.key_reserve;
}

/* Returns the name of another shard that has not announced the abilities, or 0. */
static unsigned shard_without(struct shards *shards, struct abilities needed)
{
    unsigned name = 0;
    if (!shards_active(shards))
        return 0;
    const struct shard_map *map = shards_hold(shards);
    for (size_t i = 0; i < map->count && !name; i++) {
        const struct peer_status *status = &shards->peers[i].status;
        if (map->shards[i].name != map->self &&
            !suffices((struct abilities){status->knows_fragments, status->knows_client_keys,
                                         status->policy_level, status->has_key_reserve},
                      needed))
            name = map->shards[i].name;
    }
    shards_release(shards);
    return name;
}

static bool all_have(const struct master *master, struct abilities needed, const char *what,
                     char why[OLD_SERVERS_WHY])
{
    char where[32] = "this cluster";
    unsigned shard = shard_without(master->shards, needed);
    const struct abilities own = {cluster_knows_fragments(master->cluster),
                                  cluster_knows_client_keys(master->cluster),
                                  cluster_policy_level(master->cluster), true};
    if (shard)
        (void)snprintf(where, sizeof where, "shard %u", shard);
    else if (suffices(own, needed))
        return true;
    (void)snprintf(
        why, OLD_SERVERS_WHY,
        "not every master of %s has announced that it understands %s: run %s%s on all of them. If "
        "one is gone for good, see larder-services(7), 'A retired master prevents "
        "versioning'",
        where, what, needed.fragments ? "release 1.3.0 or later" : "a release after ",
        needed.fragments ? "" : policy_level_refused_by(needed.policy_level));
    return false;
}

bool old_servers_allow_fragments(struct master *master, char why[OLD_SERVERS_WHY])
{
    return all_have(master, (struct abilities){.fragments = true}, "fragments", why);
}

bool old_servers_allow_policy(const struct master *master, enum policy_level level,
                              char why[OLD_SERVERS_WHY])
{
    return all_have(master, (struct abilities){.policy_level = level}, "this policy", why);
}

bool old_servers_allow_groups(const struct master *master, char why[OLD_SERVERS_WHY])
{
    return all_have(master, (struct abilities){.policy_level = POLICY_LEVEL_1_5}, "groups", why);
}

/* A volume that has not responded is no obstacle, because it receives no encrypted object until it
 * has announced the feature (replicate.c). */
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

/* Once the index is marked, an old server cannot turn encryption off again. An old volume is then
 * read-only, and an old master can neither follow the log nor receive keys. */
bool old_servers_allow_client_keys(const struct master *master, char why[OLD_SERVERS_WHY])
{
    const struct abilities needed = {.client_keys = true, .policy_level = POLICY_LEVEL_1_5};
    if (master->config->client_keys)
        return index_has_encrypted(master->index) ||
               (volumes_keep_labels(master->volumes, why) &&
                all_have(master, needed, "encrypted objects", why));
    (void)snprintf(why, OLD_SERVERS_WHY,
                   "encryption with a client's key (SSE-C) is off in this store: start 'larder "
                   "server', or every larder-master, with --client-keys. In a container, set "
                   "LARDER_CLIENT_KEYS=on");
    return false;
}

unsigned old_servers_shard_without_reserve(const struct master *master)
{
    return shard_without(master->shards, (struct abilities){.key_reserve = true});
}
