/*
 * Garbage collection for the log in etcd. On every master, a thread periodically syncs the index.
 * member_keys.c publishes its position, which is the sequence number that is on disk. The leader
 * deletes the entries that no master needs any more. If there is no leader, the followers do so
 * (larder-design(7), 'Several masters').
 *
 * Up to --log-retain bytes are kept for a master that is offline. The leader counts only the
 * entries written since its process started, so the log can grow to twice that size after a
 * restart.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/lock.h"
#include "common/base/log.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"

enum {
    TICK_MS = 1000,
    SYNC_TICKS = 5,                /* the number of ticks between syncs, and between collections */
    SYNC_BYTES = 64 * 1024 * 1024, /* sync early after applying this many bytes */
    REQUEST_MS = 3000,             /* the timeout for a request to etcd */
    COMPACT_REVISIONS = 1000       /* revisions between compactions, unless etcd is full */
};

struct log_gc {
    struct cluster *cluster;
    struct etcd *etcd;
    int64_t compacted; /* the revision up to which etcd is known to be compacted */
    uint64_t deleted;  /* the sequence number up to which this thread has deleted the log */
};

/* Besides counting the bytes, this updates `marks` (member.h), which show where the last
 * --log-retain bytes of the log begin. Every master keeps its own marks, so that it can take over
 * collection when it becomes the leader. */
void log_gc_count(struct cluster *cluster, uint64_t last, size_t bytes)
{
    SCOPED_LOCK(&cluster->lock);
    cluster->unsynced_bytes += bytes;
    cluster->unmarked_bytes += bytes;
    if (cluster->unmarked_bytes >= cluster->config->log_retain_bytes / (LOG_MARKS - 1)) {
        cluster->marks[cluster->oldest_mark] = last;
        cluster->oldest_mark = (cluster->oldest_mark + 1) % LOG_MARKS;
        cluster->unmarked_bytes = 0;
    }
}

/* --- syncing --- */

/* Syncs the index, while entries continue to be applied. A restart applies the log again from
 * the last sync. */
static void sync_index(struct cluster *cluster)
{
    uint64_t synced;
    enum status st = index_flush(cluster->master->index, &synced);
    cluster->synced = synced;
    cluster->unsynced_bytes = 0;
    if (st) /* the index has already logged the details of a failed write */
        log_event(LOG_WARN, "trim", "event=not-synced error=\"%s\"", status_text(st));
}

/* --- collecting --- */

/* Returns true if this master should collect. Concurrent collections are safe (see
 * delete_entries()), but normally only the leader collects. Followers collect if there is no
 * leader: when etcd is at its quota it grants no leases, so no leader can be elected until the log
 * has been trimmed. */
static bool may_collect(struct cluster *cluster)
{
    (void)pthread_mutex_lock(&cluster->lock);
    bool leaderless = !cluster->leader[0] && cluster_reaches_etcd(cluster);
    (void)pthread_mutex_unlock(&cluster->lock);
    return cluster_may_write(cluster) || election_is_parked(cluster) ||
           (leaderless && cluster->state == FOLLOWER_ACTIVE);
}

/* Compacts etcd, which otherwise keeps every version of every key, including deleted entries.
 * Normally this waits until COMPACT_REVISIONS revisions have accumulated. But that many revisions
 * can occupy 1 GiB, so if etcd is full, it is compacted without waiting. The freed space still
 * counts against etcd's quota until etcd is defragmented (maintenance.c). */
static void compact(struct log_gc *gc, int64_t revision)
{
    if (revision - gc->compacted < (cluster_etcd_is_full(gc->cluster) ? 1 : COMPACT_REVISIONS))
        return;

    /* etcd returns an error if another master has already compacted this revision, which is
     * fine. */
    enum status st = etcd_command(gc->etcd, ETCD_COMPACT, revision, REQUEST_MS);
    if (!st || st == ST_PEER)
        gc->compacted = revision;
}

/*
 * Deletes the entries up to sequence number `last`, which must be the end of an entry.
 *
 * The deletion is not a transaction that checks who the leader is. etcd rejects transactions when
 * it is over its quota, and that is when deleting matters most. A former leader's deletion can
 * therefore arrive late. That is harmless for these reasons:
 *
 * - Sequence numbers only increase, so no key in the range is ever written again.
 * - When `last` was chosen, every master with a position had either synced these entries or fallen
 *   more than --log-retain behind. Positions only increase, so a master that did not need the
 *   entries then does not need them later.
 * - A master that is new or was restored from a backup finds that entries are missing, and fetches
 *   a checkpoint. A recent enough checkpoint is available, because the master that deletes the
 *   entries has synced them all to its own index.
 * - Appends are not affected, because their transaction tests the head key and the leader key, not
 *   the entries. After a lost response, a master reads its own entry to find out whether the append
 *   succeeded. It has not applied that entry yet, so its position keeps the entry from being
 *   deleted.
 */
static void delete_entries(struct log_gc *gc, uint64_t last)
{
    const struct oplog_keys *keys = &gc->cluster->keys;
    char end[OPLOG_KEY_MAX];
    oplog_entry_key(keys, last + 1, end);
    if (last != gc->deleted) {
        enum status st = etcd_delete(gc->etcd, keys->log, end, REQUEST_MS);
        if (st)
            return;
    }

    gc->deleted = last;
    compact(gc, etcd_last(gc->etcd)->revision);
}

/*
 * Deletes the entries up to the lowest position of any master.
 *
 * If the master with that position is more than --log-retain behind, its position is dropped, and
 * it will need a checkpoint. Entries are then deleted up to the start of the last --log-retain
 * bytes of the log. At most one position is dropped per call. If defragmenting a full etcd has not
 * been enough, nothing is retained.
 */
static void collect(struct log_gc *gc)
{
    struct cluster *cluster = gc->cluster;
    const struct etcd_range range = {.key = cluster->keys.positions,
                                     .end = cluster->keys.positions_end};
    if (etcd_range(gc->etcd, &range, REQUEST_MS))
        return;

    (void)pthread_mutex_lock(&cluster->lock);
    /* 0 until this master has applied about --log-retain bytes since it started */
    uint64_t retain_from = cluster->marks[cluster->oldest_mark];
    (void)pthread_mutex_unlock(&cluster->lock);
    uint64_t synced = cluster->synced;
    if (cluster->must_trim)
        retain_from = synced;

    /* Find the master with the lowest position. */
    const struct etcd_response *positions = etcd_last(gc->etcd);
    const struct etcd_kv *last = NULL;
    uint64_t lowest = synced;
    if (!positions->count)
        return; /* no master has published a position */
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
        /* never delete entries that this master has not synced */
        lowest = retain_from < synced ? retain_from : synced;
    }

    if (lowest)
        delete_entries(gc, lowest);
}

void *log_gc_run(void *arg)
{
    struct cluster *cluster = arg;
    struct log_gc gc = {.cluster = cluster, .etcd = cluster->etcds[LOG_GC]};
    sync_index(cluster);
    cluster->has_synced = true;

    for (unsigned tick = 1; !thread_pause(&cluster->threads[LOG_GC], TICK_MS); tick++) {
        if (tick % SYNC_TICKS == 0 || cluster->unsynced_bytes > SYNC_BYTES)
            sync_index(cluster);
        if ((tick % SYNC_TICKS == 0 || cluster_etcd_is_full(cluster)) && may_collect(cluster))
            collect(&gc);
    }

    sync_index(cluster); /* leave nothing for the next run to apply again */
    return NULL;
}
