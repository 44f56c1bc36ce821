/*
 * Syncs the index of one of several masters now and then, tells the others how far it is, and
 * deletes entries of the log that nobody needs any more: at the writer, and where there is none
 * (larder-design(7), 'Several masters').
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/log.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"

enum {
    TICK_MS = 1000,
    FIRST_MS = 100,                /* until the others know of this one */
    SYNC_TICKS = 5,                /* ticks between two syncs, and between two collections */
    SYNC_BYTES = 64 * 1024 * 1024, /* of entries: sooner after so many */
    REQUEST_MS = 3000,             /* for an answer of etcd */
    COMPACT_REVISIONS = 1000       /* of etcd, that are worth a compaction, while it has room */
};

struct log_gc {
    struct cluster *cluster;
    struct etcd *etcd;
    int64_t compacted;
    bool full; /* etcd has refused our position for want of space */
};

/* As entries are applied, so every master has its own marks and can take over as the writer. */
void log_gc_count(struct cluster *cluster, uint64_t last, size_t bytes)
{
    (void)pthread_mutex_lock(&cluster->lock);
    cluster->unsynced_bytes += bytes;
    cluster->unmarked_bytes += bytes;
    if (cluster->unmarked_bytes >= cluster->config->log_retain_bytes / (LOG_MARKS - 1)) {
        cluster->marks[cluster->oldest_mark] = last;
        cluster->oldest_mark = (cluster->oldest_mark + 1) % LOG_MARKS;
        cluster->unmarked_bytes = 0;
    }
    (void)pthread_mutex_unlock(&cluster->lock);
}

/* --- syncing, telling --- */

/* Rarely, since each sync makes a table of its own on the disk; but not so rarely that a restart
 * has much to apply again. Entries go on being applied meanwhile. */
static void sync_index(struct cluster *cluster)
{
    uint64_t synced;
    enum status st = index_flush(cluster->master->index, &synced);
    cluster->synced = synced;
    cluster->unsynced_bytes = 0;
    if (st) /* a failed write was logged */
        log_event(LOG_WARN, "trim", "event=not-synced error=\"%s\"", status_text(st));
}

/* The member's key lives as long as the lease; the position stays. True where etcd has both. A
 * failure needs no word: the next tick tries again. */
static bool publish_position(struct log_gc *gc)
{
    struct cluster *cluster = gc->cluster;
    char member[OPLOG_KEY_MAX];
    char position[OPLOG_KEY_MAX];
    char status[128];
    char synced[24];
    int64_t lease = election_lease(cluster);
    if (!lease)
        return false;
    (void)snprintf(member, sizeof member, "%.220s%.280s", cluster->keys.members, cluster->address);
    (void)snprintf(position, sizeof position, "%.220s%.280s", cluster->keys.positions,
                   cluster->address);
    (void)snprintf(synced, sizeof synced, "%" PRIu64, cluster->synced);
    (void)snprintf(status, sizeof status, "{\"applied\":%" PRIu64 ",\"synced\":%s,\"role\":\"%s\"}",
                   index_sequence(cluster->master->index), synced, follower_role(cluster));
    const struct etcd_txn txn = {.puts = {{member, status, 0, lease}, {position, synced, 0, 0}}};
    enum status st = etcd_txn(gc->etcd, &txn, REQUEST_MS);
    if (!st || st == ST_NO_SPACE)
        gc->full = st == ST_NO_SPACE;
    return !st;
}

/* From the nearest etcd, since this is for people and for verify, whose page must not wait; what is
 * deleted goes by the positions. */
static void read_members(struct log_gc *gc)
{
    struct cluster *cluster = gc->cluster;
    const struct etcd_range range = {
        .key = cluster->keys.members, .end = cluster->keys.members_end, .local = true};
    size_t skip = strlen(range.key);
    if (etcd_range(gc->etcd, &range, REQUEST_MS))
        return;
    const struct etcd_answer *response = etcd_last(gc->etcd);
    (void)pthread_mutex_lock(&cluster->lock);
    buf_clear(&cluster->members);
    for (size_t i = 0; i < response->count; i++) {
        const struct etcd_kv *kv = &response->kvs[i];
        buf_addf(&cluster->members, "%s{\"address\":", i ? "," : "");
        json_add_string(&cluster->members, kv->key + skip, kv->key_len - skip);
        /* without its brace */
        buf_addf(&cluster->members, ",%s", kv->value_len ? kv->value + 1 : "}");
    }
    (void)pthread_mutex_unlock(&cluster->lock);
}

/* --- collecting --- */

/* Any number of masters could collect at a time (delete_entries() says why); one is enough, but
 * there must be one. At etcd's quota no lease is granted and no writer elected: if nobody collected
 * until there is one, a log that fills the quota would stay. */
static bool may_collect(struct cluster *cluster)
{
    (void)pthread_mutex_lock(&cluster->lock);
    bool leaderless = !cluster->leader[0] && cluster_hears_etcd(cluster);
    (void)pthread_mutex_unlock(&cluster->lock);
    return cluster_may_write(cluster) || (leaderless && cluster->state == FOLLOWER_ACTIVE);
}

/* Without it etcd keeps every version of every key that ever was, deleted entries as well. A
 * thousand of them may be a gibibyte: where etcd is full that is not waited for. (What it frees is
 * given back to etcd's quota by its defragmentation, which is the operator's.) */
static void compact(struct log_gc *gc, int64_t revision)
{
    if (revision - gc->compacted < (gc->full ? 1 : COMPACT_REVISIONS))
        return;
    /* Another writer may have done it before: that is an error to etcd, and fine. */
    enum status st = etcd_command(gc->etcd, ETCD_COMPACT, revision, REQUEST_MS);
    if (!st || st == ST_PEER)
        gc->compacted = revision;
}

/*
 * Deletes entries up to `last`, the end of one. Not fenced, and no transaction (etcd above its
 * quota refuses those, and that is when it matters): it may be done by a writer of old, and arrive
 * late. It does no harm then, either:
 * - no key that it names is ever written again, since sequences only rise, so what it deletes is
 *   what was to be deleted when it was sent;
 * - every master with a position had synced all of it, or was given up; positions only rise;
 * - one that comes without a position, or with less than that (new, or its disk restored), finds a
 *   gap before the next entry or none at all, and fetches a checkpoint: this master for one has all
 *   that it deletes on its own disk;
 * - who appends compares the head, which is another key; and who looks for an entry of his own, of
 *   which he has no answer yet, has not applied it, so his position holds it.
 */
static void delete_entries(struct log_gc *gc, uint64_t last)
{
    const struct oplog_keys *keys = &gc->cluster->keys;
    char end[OPLOG_KEY_MAX];
    oplog_entry_key(keys, last + 1, end);
    if (!etcd_delete(gc->etcd, keys->log, end, REQUEST_MS))
        compact(gc, etcd_last(gc->etcd)->revision);
}

/* Up to the lowest position of all members, but of those that are more than --log-retain behind,
 * which are given up, one a round. */
static void collect(struct log_gc *gc)
{
    struct cluster *cluster = gc->cluster;
    const struct etcd_range range = {.key = cluster->keys.positions,
                                     .end = cluster->keys.positions_end};
    if (etcd_range(gc->etcd, &range, REQUEST_MS))
        return;
    (void)pthread_mutex_lock(&cluster->lock);
    uint64_t retain_from = cluster->marks[cluster->oldest_mark]; /* 0: there is not that much yet */
    (void)pthread_mutex_unlock(&cluster->lock);
    uint64_t synced = cluster->synced;
    const struct etcd_answer *positions = etcd_last(gc->etcd);
    const struct etcd_kv *last = NULL;
    uint64_t lowest = synced;
    if (!positions->count)
        return; /* nothing is known of anyone */
    for (size_t i = 0; i < positions->count; i++) {
        uint64_t position = strtoull(positions->kvs[i].value, NULL, 10);
        if (position <= lowest) {
            lowest = position;
            last = &positions->kvs[i];
        }
    }
    if (last && lowest < retain_from) {
        log_event(LOG_WARN, "trim",
                  "member=%s position=%" PRIu64
                  " event=given-up reason=\"more than --log-retain behind: it will need a "
                  "checkpoint\"",
                  last->key + strlen(range.key), lowest);
        if (etcd_delete(gc->etcd, last->key, NULL, REQUEST_MS))
            log_event(LOG_DEBUG, "trim", "event=position-not-dropped");
        lowest = retain_from < synced ? retain_from : synced; /* however little is to be retained */
    }
    if (lowest)
        delete_entries(gc, lowest);
}

/* Syncs before it tells, so that what is told of is on the disk. */
void *log_gc_run(void *arg)
{
    struct cluster *cluster = arg;
    struct log_gc gc = {.cluster = cluster, .etcd = cluster->etcds[LOG_GC]};
    bool published = false;
    sync_index(cluster); /* or the first position that is told would be 0 */
    for (unsigned tick = 1;
         !thread_pause(&cluster->threads[LOG_GC], published ? TICK_MS : FIRST_MS); tick++) {
        if (tick % SYNC_TICKS == 0 || cluster->unsynced_bytes > SYNC_BYTES)
            sync_index(cluster);
        published = publish_position(&gc) || published;
        read_members(&gc);
        if (tick % SYNC_TICKS == 0 && may_collect(cluster))
            collect(&gc);
    }
    sync_index(cluster); /* so that the next start has nothing to apply again */
    return NULL;
}
