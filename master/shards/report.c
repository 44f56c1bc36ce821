/*
 * Writes this master's report for heartbeats, and processes the reports of other masters.
 * report_receive() works in two steps: merge_report() commits the persistent information to the
 * map, and report_merged() stores the rest in the peer's state.
 *
 * Reports can arrive late and out of order. Conclusions are therefore drawn only from numbers that
 * never decrease: the version of the list, a shard's incarnation, and the positions within one
 * version and incarnation.
 *
 * If the first shard receives an outdated digest of the volume list, it includes the list in its
 * response. `buckets` is the digest of all bucket settings. A new or rebuilt shard serves no bucket
 * and is not ready until that digest has matched that of a shard that is ready, or those of all
 * other shards.
 */
#include <string.h>

#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/http/server/http_text.h"
#include "master/buckets/table.h"
#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/index/trust.h"
#include "master/shards/internal.h"
#include "master/volumes/volumes.h"
#include "master/webhooks/webhooks.h"

enum { VOUCH_MS = 5000 };

/* A shard is not ready until it has claimed the disks. If its previous master was killed, the claim
 * cancels any writes that were left in progress. A joining shard must also reach enough volume
 * servers, or it would receive keys that it cannot serve. */
bool report_is_ready(struct shards *shards)
{
    struct master *master = shards->master;
    size_t writable, checked, full;

    /* A shard is informed if it serves its keys and has the volume list. A store that has never had
     * a second shard needs only an index that is not restored. */
    const struct shard_map *map = shards_hold(shards);
    bool informed = map->number ? shards_serves(shards) && shards->volumes_digest
                                : map->self && !shards->restored;
    bool cramped = shards_lack_space(shards);
    bool joins = map->joins == map->self;
    shards_release(shards);

    volumes_count_states(master->volumes, &writable, &checked, &full);
    if (joins && writable + full < master->config->min_replicas &&
        writable + full < volumes_members(master->volumes))
        return false;

    return informed && !bucket_settings_incomplete(master) && !cramped &&
           master_may_write(master) && !index_health(master->index) &&
           !volumes_settling(master->volumes, master->config->replicas);
}

/* Returns true if the first shard may send its volume list. If the first shard's index is an
 * outdated copy, sending the list would roll back the volume list of every shard. After startup,
 * the first shard therefore waits until a volume server has accepted its index, but for at most
 * VOUCH_MS. A joining shard gets the list at once. */
static bool may_send_volumes(const struct master *master, const struct shard_map *requester)
{
    return trust_is_accepted(master) || requester->joins == requester->self ||
           loop_now_ms() - master->started_ms > VOUCH_MS;
}

void report_write(struct shards *shards, const struct shard_report *requester, struct buf *out)
{
    struct master *master = shards->master;
    struct shard_report report = {.clustered = master->cluster != NULL,
                                  .is_leader = master_may_write(master),
                                  .ready = report_is_ready(shards),
                                  .volumes_digest = shards->volumes_digest,
                                  .owning_ms = index_owning_ms(master->index)};
    char laggard[CLUSTER_ADDRESS_MAX];
    report.worst_release = cluster_worst_release(master->cluster, laggard);
    report.buckets_digest = master->buckets->list->digest;
    index_store(master->index, report.store);
    index_id(master->index, report.id);
    memcpy(report.address, shards->address, SHARD_ADDRESS);
    memcpy(report.settings, shards->settings, SHARD_SETTINGS);

    const struct shard_map *map = shards_hold(shards);
    const struct shard *self = shard_map_find(map, map->self);
    unsigned first = shard_map_first(map);
    bool is_first = first == map->self;
    bool normal = map->state == SHARD_NORMAL;

    /* An index that has recovered its positions does not report itself as stale, although it is
     * still marked as restored. */
    bool placed = map->state == SHARD_PLACED && self && !strcmp(self->id, report.id);
    report.stale = !placed && (shards->restored || map->state != SHARD_NORMAL);
    report.map = shards->map;
    /* This is read after the map, so that it covers the last change of the last key. */
    report.has_events = map->self && map->leaves == map->self && webhooks_may_have_events(master);

    json_begin(out);
    shard_report_write(&report, out);
    shards_release(shards);

    /* Normally the first shard sends the volume list. If its index was lost, any other shard sends
     * the list to it. */
    bool sends_volumes = false;
    if (requester && !report.stale) {
        if (is_first)
            sends_volumes = requester->volumes_digest != report.volumes_digest &&
                            (placed || may_send_volumes(master, requester->map));
        else
            sends_volumes = normal && requester->stale && requester->map->self == first;
    }
    if (sends_volumes)
        volume_list_write(master->volumes, out);

    json_close_object(out);
    json_break(out);
}

void report_reply(struct shards *shards, struct http_request *req,
                  const struct shard_report *requester)
{
    SCOPED_BUF text = {};
    report_write(shards, requester, &text);
    http_text_reply(req, 200, HTTP_TEXT_JSON, &text);
}

/* --- identifying the sender --- */

static bool is_same_store(const struct shards *shards, const struct shard_report *report)
{
    char store[IDENTITY_SIZE + 1];
    index_store(shards->master->index, store);
    return !strcmp(store, report->store);
}

/* Returns true if the sender's list dates from before `larder rebuild` merged all shards into one
 * index. */
static bool predates_rebuild(const struct shards *shards, const struct shard_map *map,
                             const struct shard_map *theirs)
{
    const struct master *master = shards->master;
    uint64_t since_ms = map->number || trust_needs_reconciling(master)
                            ? map->since_ms
                            : index_owning_ms(master->index);
    return theirs->number > map->number && theirs->since_ms < since_ms;
}

/* Returns true if the sender is another shard of the map, has the incarnation that the map records,
 * and is at one of that shard's known addresses. */
static bool is_trusted(const struct shard_map *map, const struct shard_report *report)
{
    const struct shard *known = shard_map_find(map, report->map->self);
    const struct shard *claimed = shard_map_find(report->map, report->map->self);
    return known && claimed && known->name != map->self &&
           known->incarnation == claimed->incarnation && shard_has_master(known, report->address);
}

/* Updates the sender's entry in the map. A shard's leader learns the addresses of its followers
 * from their heartbeats, and reports them to the other shards. A master that runs on a copy of an
 * index does not displace the original while the original is up. */
static void merge_sender(struct shards *shards, struct shard_map *map,
                         const struct shard_report *report)
{
    struct shard *known = shard_map_find(map, report->map->self);
    const struct shard *claimed = shard_map_find(report->map, report->map->self);
    if (!known || !claimed || claimed->incarnation < known->incarnation)
        return;

    bool same_cluster = report->clustered && !strcmp(known->id, report->id);
    if (known->name == map->self && same_cluster && shards->master->cluster)
        shard_add_master(known, report->address, true);
    if (known->name == map->self || !report->is_leader)
        return;

    /* Adopt the addresses that the sender claims for its shard, if the known master is down or
     * stale, or if the sender is of the same cluster, has a newer index, or is known already. */
    (void)shards_hold(shards);
    const struct peer *peer = shards_peer(shards, known->name);
    bool vacant = peer && (peer->down || (peer->status.stale && !report->stale));
    shards_release(shards);
    if (shard_has_master(claimed, report->address) &&
        (vacant || same_cluster || claimed->incarnation > known->incarnation ||
         shard_has_master(known, report->address)))
        memcpy(known->masters, claimed->masters, SHARD_MASTERS);

    if (claimed->incarnation > known->incarnation) {
        known->incarnation = claimed->incarnation;
        memcpy(known->id, report->id, sizeof known->id);
    }
}

/* --- merging the report --- */

/* Returns the reason if the report shows that this shard has done more than its index records.
 * Otherwise returns NULL. */
static const char *stale_reason(const struct shard_map *map, const struct shard_report *report)
{
    const struct shard_map *theirs = report->map;
    const struct shard *self = shard_map_find(map, map->self),
                       *us = shard_map_find(theirs, map->self);
    const struct shard *sender = shard_map_find(map, theirs->self);
    if (!self || (map->leaves == map->self && shard_map_sent_all(map)))
        return NULL;

    if (map->joins && !shard_map_find(theirs, map->joins) && !map->sent[0] &&
        (map->joins == map->self || theirs->number == map->number + 1))
        return NULL; /* the join was cancelled */

    if (us && us->incarnation > self->incarnation)
        return "another index has replaced this one";
    if (theirs->number > map->number + 1)
        return "shards have joined or left since this index was current";

    /* The remaining tests rely on the sender's list and positions, so they need a trusted sender
     * whose list is not older. */
    if (!sender || !is_trusted(map, report) || theirs->number < map->number)
        return NULL;

    /* The sender is one version ahead, and this index knows of no move. That is normal when a move
     * begins, except on the first shard, which creates every list. */
    if (theirs->number > map->number && !shard_map_is_moving(map))
        return shard_map_first(map) == map->self
                   ? "this shard has added or removed a shard since this index was current"
                   : NULL;

    /* If the sender is one version ahead, the move has ended, so this shard must have finished its
     * part. With the same version, the sender must not have received more than this shard has sent,
     * or have handed over more than this shard has received. */
    bool behind = !shard_map_sent_all(map) || !shard_map_received_all(map);
    if (theirs->number == map->number) {
        behind = false;
        if (us && us->incarnation == self->incarnation && !report->stale) {
            bool has_sent_more = strcmp(us->taken, map->sent) > 0;
            bool has_received_more = shard_map_sends(map, sender->name, map->self) &&
                                     strcmp(theirs->given, sender->taken) > 0;
            behind = has_sent_more || has_received_more;
        }
    }
    return behind ? "objects have moved since this index was current" : NULL;
}

/* Makes this master a shard if the report's list names its index as the joining shard. */
static void complete_join(struct shards *shards, struct shard_map *map,
                          const struct shard_report *report, struct index_change *change)
{
    char id[IDENTITY_SIZE + 1];
    const struct shard *joiner = shard_map_find(report->map, report->map->joins);
    index_id(shards->master->index, id);
    if (!joiner || strcmp(joiner->id, id) != 0)
        return;

    map->count = 0;
    map->self = joiner->name;
    shard_map_adopt(map, report->map);
    memcpy(map->settings, shards->settings, SHARD_SETTINGS);
    index_change_store(change, report->store, map->since_ms);
    if (report->buckets_digest > BUCKETS_NO_COPIES)
        buckets_change_incomplete(change, true);
}

/* Returns true if the report shows that this shard has the settings of all buckets. The digest of
 * a sender that is ready is enough, because it has them all, and every later change is sent here.
 * Any other sender may lack some itself, as after a rebuild, so all shards must then agree. */
static bool confirms_settings(struct shards *shards, const struct shard_report *report)
{
    uint64_t digest = shards->master->buckets->list->digest;
    bool confirms = report->is_leader && !report->stale && report->buckets_digest == digest;
    const struct shard_map *map = shards_hold(shards);
    for (size_t i = 0; confirms && !report->ready && i < map->count; i++)
        confirms = map->shards[i].name == map->self || map->shards[i].name == report->map->self ||
                   shards->peers[i].status.buckets_digest == digest;
    shards_release(shards);
    return confirms;
}

/* Merges a report into the map. It completes a join, updates the sender's entry, and marks this
 * index as restored if the report shows that it is outdated. It then adopts a newer shard list and
 * the first shard's settings. */
static enum status merge_report(void *arg, struct shard_map *map, struct index_change *change)
{
    const struct incoming_report *incoming = arg;
    const struct shard_report *report = &incoming->report;
    struct shards *shards = incoming->change.shards;
    if (!map->self) {
        complete_join(shards, map, report, change);
        return ST_OK;
    }

    if (!is_same_store(shards, report) || predates_rebuild(shards, map, report->map))
        return ST_FOREIGN;
    merge_sender(shards, map, report);

    bool stale = map->state == SHARD_STALE || map->state == SHARD_SEEKING;
    const char *why = stale || !report->is_leader ? NULL : stale_reason(map, report);
    if (why) {
        log_event(LOG_ERROR, "shards",
                  "event=older-index shard=%u told-by=%s error=\"%s\" advice=\"stop this master "
                  "and use the shard's newest index; if that is lost, run 'larder verify "
                  "--repair'\"",
                  map->self, report->address, why);
        map->state = SHARD_STALE;
        index_change_restored(change, true);
    }

    struct shard *self = shard_map_find(map, map->self);
    const struct shard *us = shard_map_find(report->map, map->self);
    /*
     * The sender may know a higher incarnation of this shard than the map has. Other shards ignore
     * the address in a report with a lower incarnation, so a stale shard raises its own:
     *
     * - In SHARD_STALE, it adopts the higher incarnation.
     * - In SHARD_SEEKING, it adopts the higher incarnation plus one, because its index must replace
     *   all earlier indexes of this shard. This case arises if the shard's clock is slow, because
     *   the shard has already taken a new incarnation from that clock.
     */
    if (stale && self && us && us->incarnation > self->incarnation)
        self->incarnation = us->incarnation + (map->state == SHARD_SEEKING);

    /* A newer list normally counts only from a trusted sender. A shard that is stale or has left
     * accepts it from any leader. */
    bool trusted = is_trusted(map, report);
    if (report->map->number > map->number && report->is_leader &&
        (trusted || stale || why || !self))
        shard_map_adopt(map, report->map);
    if (trusted && report->is_leader && report->map->self == shard_map_first(map))
        memcpy(map->settings, report->settings, SHARD_SETTINGS);
    if (shards->master->buckets->list->incomplete && trusted && confirms_settings(shards, report))
        buckets_change_incomplete(change, false);
    return ST_OK;
}

/* Updates the peer's state from a trusted report. The write lock must be held. */
static void note_peer(struct shards *shards, struct peer *peer, const struct shard_report *report,
                      bool is_response)
{
    const struct shard_map *map = shards->map;
    const struct shard *us = shard_map_find(report->map, map->self);

    /* A shard that is down is marked as up again when it responds, or when it sends a heartbeat of
     * its own. But a shard may be able to send heartbeats and still be unreachable at its address.
     * Its own heartbeat therefore marks it as up only once. After that, the shard must respond or
     * report a different address. */
    bool revives = peer->down && peer->release != RELEASE_REFUSED &&
                   (is_response || !peer->revived || strcmp(peer->address, report->address) != 0);
    peer->revived = !is_response && (peer->revived || revives);
    if (revives)
        log_event(LOG_INFO, "shards", "event=up shard=%u address=%s", report->map->self,
                  report->address);
    peer->down &= !revives;

    peer->knows_us = us && shard_has_master(us, shards->address);
    memcpy(peer->address, report->address, SHARD_ADDRESS);
    if (report->volumes_digest != peer->status.volumes_digest &&
        report->map->self == shard_map_first(map))
        peer->due_ms = 0; /* send a heartbeat now; the response will have the volume list */
    peer_status_from_report(&peer->status, report, map->self);

    /* Only a response shows the peer's release. No keys move before that is known. */
    bool may_be_refused = !peer->has_responded || peer->release == RELEASE_REFUSED;
    if (may_be_refused && report->map->self != map->self)
        peer->status.ready = false;

    /* The sender may know another address of a shard that is down. */
    for (size_t i = 0; i < map->count; i++) {
        const struct shard *third =
            shards->peers[i].down ? shard_map_find(report->map, map->shards[i].name) : NULL;
        if (third && strcmp(third->masters, map->shards[i].masters) != 0)
            (void)shard_master(third, 0, shards->peers[i].hint);
    }
}

/* Updates the peer's state. This also runs if the map could not be changed, for example on a
 * follower. */
static void report_merged(void *arg, enum status)
{
    struct incoming_report *incoming = arg;
    const struct shard_report *report = &incoming->report;
    struct shards *shards = incoming->change.shards;
    bool trusted = report->is_leader && is_same_store(shards, report);

    (void)pthread_rwlock_wrlock(&shards->lock);
    trusted = trusted && is_trusted(shards->map, report);
    if (trusted)
        note_peer(shards, shards_peer(shards, report->map->self), report, incoming->is_response);
    shards_release(shards);

    /* A shard that has left the store is no longer sent the changes of bucket settings. */
    struct buckets *buckets = shards->master->buckets;
    if (trusted && report->buckets_digest)
        buckets->left_behind =
            !shards_self(shards) && report->buckets_digest != buckets->list->digest;
    incoming->done(incoming->arg, trusted);
}

void report_receive(struct worker *worker, struct incoming_report *incoming)
{
    incoming->change = (struct map_change){.decide = merge_report,
                                           .done = report_merged,
                                           .arg = incoming,
                                           .loop = worker->loop,
                                           .urgent = true};
    map_change(worker->master->shards, &incoming->change);
}
