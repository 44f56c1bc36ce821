/*
 * A thread writes this master's member key and position key to etcd, and reads those of the others
 * (larder-protocol(7), 'Log in etcd'). Every write makes all members of etcd sync their disks, so
 * only changes are published.
 *
 * The thread never uses the index disk, because it must be able to report that the disk hangs.
 */
#include <stdio.h>
#include <string.h>

#include "common/base/lock.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"
#include "master/cluster/positions.h"

enum {
    TICK_MS = 1000,
    FIRST_MS = 100,   /* replaces TICK_MS until the position has been published once */
    REQUEST_MS = 3000 /* the timeout for a request to etcd */
};

struct publisher {
    struct cluster *cluster;
    struct etcd *etcd;
    struct buf published;    /* the last value written to the member key */
    int64_t published_lease; /* its lease, or 0 if the keys must be written again */
    int64_t read_revision;   /* the revision of the cached members and releases, or 0 */
};

/* Writes this master's member key, which expires with the lease, and its position key, which does
 * not. Returns true on success. A failure is not logged, because the next tick retries. While
 * etcd is full, every tick writes, to find out when it has space again. */
static bool publish_position(struct publisher *publisher)
{
    struct cluster *cluster = publisher->cluster;
    char member[OPLOG_KEY_MAX];
    char position[OPLOG_KEY_MAX];
    SCOPED_BUF status = {};
    SCOPED_BUF value = {};
    int64_t lease = election_lease(cluster);
    if (!lease)
        return false;

    (void)snprintf(member, sizeof member, "%.220s%.280s", cluster->keys.members, cluster->address);
    (void)snprintf(position, sizeof position, "%.220s%.280s", cluster->keys.positions,
                   cluster->address);

    uint64_t synced = cluster->synced;
    roll_call_describe(cluster, synced, &status);
    if (lease == publisher->published_lease && buf_equal(&status, &publisher->published) &&
        !cluster_etcd_is_full(cluster))
        return true;

    position_write(&value, synced);
    const struct etcd_txn txn = {
        .puts = {{member, buf_text(&status), 0, lease}, {position, buf_text(&value), 0, 0}}};
    enum status st = etcd_txn(publisher->etcd, &txn, REQUEST_MS);

    buf_assign(&publisher->published, &status);
    publisher->published_lease = st ? 0 : lease;
    publisher->read_revision = 0;
    return !st;
}

/* Deletes the position that an earlier release published under this master's wildcard address. It
 * would otherwise count as the position of a master that is down. */
static void drop_former_position(struct publisher *publisher)
{
    struct cluster *cluster = publisher->cluster;
    char position[OPLOG_KEY_MAX];
    (void)snprintf(position, sizeof position, "%.220s%.280s", cluster->keys.positions,
                   cluster->former_address);
    if (!etcd_delete(publisher->etcd, position, NULL, REQUEST_MS))
        cluster->former_address[0] = 0;
}

/* Refreshes the cached list of members, so that status requests need not wait for etcd. A stale
 * read is good enough, because collection uses the positions instead. Returns the revision that was
 * read, or 0. */
static int64_t read_members(struct publisher *publisher)
{
    struct cluster *cluster = publisher->cluster;
    const struct etcd_range range = {
        .key = cluster->keys.members, .end = cluster->keys.members_end, .local = true};
    if (etcd_range(publisher->etcd, &range, REQUEST_MS))
        return 0;
    roll_call_update(cluster, etcd_last(publisher->etcd));
    return etcd_last(publisher->etcd)->revision;
}

static bool is_running(struct cluster *cluster, const char *address)
{
    struct cluster_master master;
    for (size_t i = 0; cluster_running_master(cluster, i, &master); i++)
        if (strcmp(master.address, address) == 0)
            return true;
    return false;
}

/* Reads the position keys, and updates the known masters, the worst of their releases, and this
 * master's rank. The position keys are used because they also exist for masters that are down.
 * Returns the revision that was read, or 0. */
static int64_t read_releases(struct publisher *publisher)
{
    struct cluster *cluster = publisher->cluster;
    const struct etcd_range range = {
        .key = cluster->keys.positions, .end = cluster->keys.positions_end, .local = true};
    if (etcd_range(publisher->etcd, &range, REQUEST_MS))
        return 0;

    const struct etcd_response *response = etcd_last(publisher->etcd);
    const char *worst_master = "";
    enum release worst = RELEASE_CURRENT;
    size_t own = response->count;
    for (size_t i = 0; i < response->count; i++) {
        const struct etcd_kv *kv = &response->kvs[i];
        const char *address = kv->key + strlen(range.key);
        if (strcmp(address, cluster->address) == 0) {
            own = i;
            continue;
        }

        /* An offline master may be upgraded before it returns. */
        enum release release = position_release(kv->value);
        if (release != RELEASE_CURRENT && !is_running(cluster, address))
            release = RELEASE_UNKNOWN;
        if (release_is_worse(release, worst)) {
            worst = release;
            worst_master = address;
        }
    }

    if (own == response->count) /* the leader has dropped this master's position */
        publisher->published_lease = 0;
    cluster->rank = own;

    (void)pthread_mutex_lock(&cluster->lock);
    cluster->worst_release = worst;
    (void)snprintf(cluster->worst_master, sizeof cluster->worst_master, "%s", worst_master);
    buf_clear(&cluster->known_masters);
    for (size_t i = 0; i < response->count; i++) {
        char address[CLUSTER_ADDRESS_MAX] = "";
        (void)snprintf(address, sizeof address, "%s", response->kvs[i].key + strlen(range.key));
        buf_add(&cluster->known_masters, address, sizeof address);
    }
    (void)pthread_mutex_unlock(&cluster->lock);
    return response->revision;
}

bool cluster_known_master(struct cluster *cluster, size_t i, char address[CLUSTER_ADDRESS_MAX])
{
    SCOPED_LOCK(&cluster->lock);
    bool exists = i < cluster->known_masters.len / CLUSTER_ADDRESS_MAX;
    if (exists)
        memcpy(address, cluster->known_masters.data + i * CLUSTER_ADDRESS_MAX, CLUSTER_ADDRESS_MAX);
    return exists;
}

enum release cluster_worst_release(struct cluster *cluster, char address[CLUSTER_ADDRESS_MAX])
{
    address[0] = 0;
    if (!cluster)
        return RELEASE_CURRENT;

    SCOPED_LOCK(&cluster->lock);
    enum release release = cluster->worst_release;
    memcpy(address, cluster->worst_master, CLUSTER_ADDRESS_MAX);
    return release;
}

/* Nothing is published before the index has been synced once, because the position would be 0. Nor
 * is anything published before the follower thread has checked the other masters' releases. */
static bool may_publish(struct cluster *cluster)
{
    return cluster->has_synced && (!cluster_is_attaching(cluster) || cluster->awaits_log);
}

void *member_keys_run(void *arg)
{
    struct cluster *cluster = arg;
    struct publisher publisher = {.cluster = cluster, .etcd = cluster->etcds[MEMBER_KEYS]};
    bool published = false;
    while (!thread_pause(&cluster->threads[MEMBER_KEYS], published ? TICK_MS : FIRST_MS)) {
        if (may_publish(cluster))
            published |= publish_position(&publisher);
        if (published && cluster->former_address[0])
            drop_former_position(&publisher);

        /* Read the keys again if etcd has changed. If either read fails, or the second one is older
         * than the first, `read_revision` becomes 0, and the next tick repeats both. */
        if (!publisher.read_revision || publisher.read_revision != cluster->revision) {
            int64_t revision = read_members(&publisher);
            int64_t releases_revision = read_releases(&publisher);
            publisher.read_revision = releases_revision >= revision ? revision : 0;
        }
    }

    buf_free(&publisher.published);
    return NULL;
}
