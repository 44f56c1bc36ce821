/*
 * Makes etcd accept writes again after it has reached its quota (--cluster-maintain). log_gc.c
 * deletes entries, but their space counts against the quota until every member has been compacted
 * and defragmented, and etcd's alarm stays until it is cleared.
 *
 * A full etcd accepts no new key, so the masters cannot take a lock for this job. The leader starts
 * at once, and every other master waits for a different time. If two overlap nonetheless, two
 * members may be busy at the same time, which only delays reads.
 *
 * The same thread moves etcd's leader away from a slow disk (etcd_health.c).
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"

enum {
    TICK_MS = 1000,
    STAGGER_MS = 5000,   /* the time between the masters' turns if there is no leader */
    FOLLOWER_MS = 60000, /* how long a follower leaves the job to the leader */
    TRIM_MS = 2500,      /* the time for log_gc.c to delete entries first */
    RETRY_MS = 10000,    /* the pause after a round */
    RECURS_MS = 600000,  /* a round that follows another within this time deletes the whole log */
    MOVED_MS = 30000, /* the least time between moves of etcd's leader, as all disks may be slow */
    REQUEST_MS = 5000,
    REWRITE_MS = 300000 /* the timeout for compacting, and for defragmenting one member */
};

/* Compacts etcd up to its current revision. The option "physical" delays the response until the
 * space is free. An error is ignored, because it usually means that the revision has been compacted
 * already. */
static void compact(struct cluster *cluster, struct etcd *etcd)
{
    char digits[24];
    SCOPED_BUF request = {};
    if (etcd_range(etcd, &(struct etcd_range){.key = cluster->keys.head}, REQUEST_MS))
        return;

    (void)snprintf(digits, sizeof digits, "%" PRId64, etcd_last(etcd)->revision);
    json_begin(&request);
    json_put_text(&request, "revision", digits);
    json_put_bool(&request, "physical", true);
    json_close_object(&request);
    (void)etcd_succeeds(etcd, "kv/compaction", buf_text(&request), REWRITE_MS);
}

/* Defragments the healthy members one at a time. Stops and returns false at the first failure,
 * because that member may still be busy. A member that is down raises the alarm again when it
 * returns, and is defragmented then. */
static bool defragment(struct cluster *cluster, struct etcd *etcd)
{
    struct cluster_etcd member;
    for (size_t i = 0; cluster_etcd_member(cluster, i, &member); i++) {
        if (!member.healthy)
            continue;
        etcd_select(etcd, i);
        if (!etcd_succeeds(etcd, "maintenance/defragment", "{}", REWRITE_MS)) {
            log_event(LOG_WARN, "etcd",
                      "event=not-defragmented member=%s advice=\"see that member's log, and make "
                      "sure that its disk has free space\"",
                      options_redact(member.url));
            return false;
        }
    }
    return true;
}

/* Clears only the alarms about space. Returns true if none is left. */
static bool clear_alarms(struct etcd *etcd)
{
    SCOPED_JSON *response = etcd_call(etcd, "maintenance/alarm", "{}", REQUEST_MS);
    const struct json *alarms = json_member(response, "alarms");
    SCOPED_BUF request = {};
    bool cleared = response != NULL;

    for (size_t i = 0; cleared && i < json_count(alarms); i++) {
        const struct json *alarm = json_item(alarms, i);
        if (strcmp(string_member(alarm, "alarm"), "NOSPACE") != 0)
            continue;

        buf_clear(&request);
        json_begin(&request);
        json_put_text(&request, "action", "DEACTIVATE");
        json_put_text(&request, "alarm", "NOSPACE");
        if (json_member(alarm, "memberID"))
            json_put_text(&request, "memberID", string_member(alarm, "memberID"));
        json_close_object(&request);
        cleared = etcd_succeeds(etcd, "maintenance/alarm", buf_text(&request), REQUEST_MS);
    }
    return cleared;
}

/* Returns how long etcd must have been full before this master acts. */
static uint64_t delay_ms(struct cluster *cluster)
{
    char leader[CLUSTER_ADDRESS_MAX];
    if (cluster_may_write(cluster) || election_is_parked(cluster))
        return 0;
    return (cluster_leader(cluster, leader) ? FOLLOWER_MS : 0) + cluster->rank * STAGGER_MS;
}

void *maintenance_run(void *arg)
{
    struct cluster *cluster = arg;
    struct thread *thread = &cluster->threads[MAINTENANCE];
    struct etcd *etcd = cluster->etcds[MAINTENANCE];

    /* `since_ms` is when the wait of delay_ms() began. `round_ms` and `moved_ms` are the times of
     * the last round of maintenance and of the last move of etcd's leader, or 0. */
    uint64_t since_ms = loop_now_ms(), round_ms = 0, moved_ms = 0;

    for (unsigned pause_ms = TICK_MS; !thread_pause(thread, pause_ms);) {
        uint64_t now = loop_now_ms();
        pause_ms = TICK_MS;

        bool may_move = !moved_ms || now - moved_ms >= MOVED_MS;
        if (may_move) {
            if (etcd_health_move_leader(cluster, etcd))
                moved_ms = now;
        }

        if (!cluster_etcd_is_full(cluster) || !cluster_reaches_etcd(cluster)) {
            since_ms = now;
            continue;
        }
        if (now - since_ms < delay_ms(cluster))
            continue;

        /* Give log_gc.c time to delete entries. If the last round did not help for long, it must
         * also delete the entries that are kept for other masters. */
        cluster->must_trim = round_ms && now - round_ms < RECURS_MS;
        if (thread_pause(thread, TRIM_MS))
            break;
        cluster->must_trim = false;

        compact(cluster, etcd);
        if (defragment(cluster, etcd) && clear_alarms(etcd))
            log_event(LOG_INFO, "etcd", "event=defragmented");
        since_ms = round_ms = loop_now_ms();
        pause_ms = RETRY_MS;
    }
    return NULL;
}
