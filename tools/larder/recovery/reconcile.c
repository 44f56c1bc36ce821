/*
 * The path: reconcile_begin → reconcile_run → visit_all (the list of keys and the scan side by
 * side, then keys that only have work) → visit (one key) → send (a few hundred records) → … → the
 * end.
 *
 * It can be begun again at any moment: records are sent whole, so one that was sent already comes
 * out as RESOLVE_SAME, and until the last of them has arrived the master takes no writes.
 *
 * The master refuses all other repairs while this one is heard of (larder-protocol(7), 'Restored
 * indexes'). Its name is random, so two repairs never have the same, also on one machine. It goes
 * with everything that the client posts, and by itself every 15 s from a thread with a client of
 * its own: a client is one thread's, and the repair's is busy for as long as a batch takes.
 */
#include "tools/larder/recovery/reconcile.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/durable.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/thread.h"
#include "common/format/key.h"
#include "common/format/record.h"
#include "common/http/http_client.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/merge.h"
#include "tools/larder/recovery/resolve.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/recovery/topology.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    RENEW_MS = 15000, /* the master forgets the name after a minute */
    TIMEOUT_MS = 10000,
    BATCH_BYTES = 128 * 1024, /* of records in one request, each of which is one commit */
    POLL_MS = 100,
    IDLE_TRIES = 600,      /* for writes that are under way */
    READY_MS = 5000,       /* for the master to claim its disks */
    POSITIONS_MS = 30000,  /* for shards to hear of each other */
    QUARANTINED_SHOWN = 20 /* keys of which the last copies are in quarantine */
};

/* An index that is repaired. */
struct target {
    unsigned shard; /* 0: the store has none */
    struct client *client;
    struct client *lease_client; /* the thread's, and after its end reconcile_end()'s */
};

struct reconciler {
    struct reconcile_options options;
    struct target targets[SHARDS_MAX];
    size_t count;
    char header[64]; /* as a header */
    struct thread thread;
    /* While it runs: */
    struct client *client;       /* of the target at hand, */
    const struct shard_map *map; /* and its map, or NULL */
    struct resolver *resolver;
    struct progress *progress;
    struct keylist *work;  /* x1 */
    struct info next_work; /* x2 */
    enum status work_st;   /* x3 */

    struct buf batch; /* records as JSON, with commas between */
    uint64_t counts[RESOLVE_ENDS];
    uint64_t corrupt, conflicts, quarantined;
};

/* --- what is said to the master, and by it --- */

static enum status fetch_status(struct client *client, struct json **status)
{
    enum status st = client_request(client, "GET", "/admin/status?own");
    *status = !st && client_status(client) == 200 ? client_json(client) : NULL;
    if (*status)
        return ST_OK;
    client_explain(client, st, "get the master's status", NULL);
    return st ? st : ST_PEER;
}

enum status reconcile_is_needed(struct client *client, struct topology *topology, bool *needed)
{
    struct json *status;
    enum status st = topology_require_all(topology, client, "repair the store");
    *needed = false;
    for (size_t i = 0; !st && topology->map && i < topology->map->count; i++)
        *needed |= !topology_is_current(&topology->reports[i]);
    if (st || topology->map)
        return st;
    st = fetch_status(client, &status);
    *needed = json_bool(json_member(status, "restored"), false);
    json_free(status);
    return st;
}

/* 202: the master has done a part of it. */
static enum status post(struct client *client, const char *path, const char *text,
                        const char *doing)
{
    enum status st;
    do
        st = client_post(client, path, text);
    while (!st && client_status(client) == 202 && !(st = interrupt_seen() ? ST_CLOSED : ST_OK));
    if (!st && client_status(client) == 204)
        return ST_OK;
    client_explain(client, st, doing, NULL);
    return st ? st : client_status(client) == 409 ? ST_CONFLICT : ST_PEER;
}

/* What fails is not said: where the name was forgotten and another has begun, the next that is sent
 * is refused, and that is said. */
static void post_lease(const struct reconciler *reconciler, const char *path)
{
    const char *const headers[] = {reconciler->header, NULL};
    const struct http_call_spec spec = {
        .method = "POST", .fields = headers, .timeout_ms = TIMEOUT_MS};
    for (size_t i = 0; i < reconciler->count; i++)
        (void)!client_send(reconciler->targets[i].lease_client, &spec, path);
}

static void *renew(void *arg)
{
    struct reconciler *reconciler = arg;
    while (!thread_pause(&reconciler->thread, RENEW_MS))
        post_lease(reconciler, "/admin/reconcile?renew");
    return NULL;
}

/* Of several masters only the one that writes knows of writes that are under way. Once no lock is
 * held nothing writes any more: no new ones are given. */
static enum status wait_until_idle(struct client *client)
{
    for (int i = 0; i < IDLE_TRIES && !interrupt_seen(); i++) {
        struct json *status;
        client_find_leader(client);
        enum status st = fetch_status(client, &status);
        const struct json *queues = json_member(status, "queues");
        bool idle = client_is_leader(status) &&
                    json_int(json_member(queues, "locked_keys"), 0) == 0 &&
                    json_int(json_member(queues, "commits"), 0) == 0;
        json_free(status);
        if (st || idle)
            return st;
        interrupt_sleep(POLL_MS);
    }
    if (!interrupt_seen())
        output_error("writes in progress did not finish within a minute; try again");
    return ST_BUSY;
}

static enum status add_target(struct reconciler *reconciler, unsigned shard, const char *masters)
{
    struct target *target = &reconciler->targets[reconciler->count++];
    *target = (struct target){shard, client_new(masters), client_new(masters)};
    if (!target->client || !target->lease_client)
        return ST_NO_MEMORY;
    client_post_with(target->client, reconciler->header);
    return ST_OK;
}

static void reconciler_free(struct reconciler *reconciler)
{
    for (size_t i = 0; i < reconciler->count; i++) {
        client_free(reconciler->targets[i].client);
        client_free(reconciler->targets[i].lease_client);
    }
    free(reconciler);
}

static enum status prepare(struct reconciler *reconciler)
{
    char id[IDENTITY_SIZE + 1];
    const struct topology *topology = reconciler->options.topology;
    enum status st = durable_new_identity(id);
    if (st)
        return st;
    (void)snprintf(reconciler->header, sizeof reconciler->header, "Larder-Repair: %s", id);
    if (!topology->map)
        st = add_target(reconciler, 0, reconciler->options.masters);
    for (size_t i = 0; topology->map && i < topology->map->count && !st; i++)
        if (reconciler->options.all || !topology_is_current(&topology->reports[i]))
            st = add_target(reconciler, topology->map->shards[i].name,
                            topology->map->shards[i].masters);
    return st || thread_begin(&reconciler->thread, renew, reconciler) ? st : ST_NO_MEMORY;
}

static enum status stop_writes(struct client *client)
{
    return post(client, "/admin/reconcile?begin", NULL, "stop writes");
}

/* A target that does not know its keys yet, or the first shard's volumes; 0: none. */
static unsigned find_unready(const struct reconciler *reconciler)
{
    const struct topology *topology = reconciler->options.topology;
    const struct shard_report *first = topology_report(topology, shard_map_first(topology->map));
    for (size_t i = 0; i < reconciler->count; i++) {
        const struct shard_report *report = topology_report(topology, reconciler->targets[i].shard);
        if (!first || !report || report->astray || report->map->standing != SHARD_PLACED ||
            report->roll != first->roll)
            return reconciler->targets[i].shard;
    }
    return 0;
}

/* The second ?begin notes the owners of volumes that a shard has learnt meanwhile. */
static enum status wait_for_positions(struct reconciler *reconciler)
{
    const struct reconcile_options *options = &reconciler->options;
    uint64_t until_ms = loop_now_ms() + POSITIONS_MS;
    unsigned unready;
    enum status st;
    while (!(st = topology_require_all(options->topology, options->client, "repair the store")) &&
           (unready = find_unready(reconciler))) {
        if (loop_now_ms() > until_ms) {
            output_error("shard %u cannot determine which keys it owns. Check its log, and that it "
                         "can reach all other shards",
                         unready);
            return ST_SHARD_UNAVAILABLE;
        }
        interrupt_sleep(POLL_MS);
    }
    for (size_t i = 0; i < reconciler->count && !st; i++)
        if (!(st = stop_writes(reconciler->targets[i].client)))
            st = inventory_confirm(options->inventory, reconciler->targets[i].client);
    return st;
}

/* All shards seek before any is waited for: a taker's place follows from its givers'. */
enum status reconcile_begin(struct reconciler **created, const struct reconcile_options *options)
{
    *created = NULL;
    enum status st = topology_check(options->topology, inventory_shards(options->inventory));
    struct reconciler *reconciler = st ? NULL : calloc(1, sizeof *reconciler);
    if (!reconciler)
        return st ? st : ST_NO_MEMORY;
    reconciler->options = *options;
    st = prepare(reconciler);
    if (st) {
        output_error("could not start the repair: %s", status_text(st));
        reconciler_free(reconciler);
        return st;
    }
    size_t asked = 0;
    while (asked < reconciler->count && !st)
        st = stop_writes(reconciler->targets[asked++].client);
    if (st == ST_CONFLICT && asked == 1) {
        reconcile_end(reconciler);
        return st;
    }
    *created = reconciler;
    for (size_t i = 0; i < reconciler->count && !st; i++)
        st = wait_until_idle(reconciler->targets[i].client);
    return st || !options->topology->map ? st : wait_for_positions(reconciler);
}

/* Where the master is away by now it forgets the name by itself. */
void reconcile_end(struct reconciler *reconciler)
{
    if (!reconciler)
        return;
    thread_end(&reconciler->thread);
    post_lease(reconciler, "/admin/reconcile?leave");
    thread_release(&reconciler->thread);
    reconciler_free(reconciler);
}

/* --- sending --- */

/* The batch is emptied also where it failed: a failure ends the run. */
static enum status send_batch(struct reconciler *reconciler)
{
    struct buf text = BUF_INIT;
    if (!reconciler->batch.len)
        return ST_OK;
    buf_addf(&text, "{\"records\":[%s]}", buf_text(&reconciler->batch));
    enum status st = buf_ok(&text) && buf_ok(&reconciler->batch)
                         ? post(reconciler->client, "/admin/reconcile", buf_text(&text),
                                "send the recovered records")
                         : ST_NO_MEMORY;
    buf_free(&text);
    buf_clear(&reconciler->batch);
    return st;
}

/* Frees the text. null: the index is to have nothing there, and drops what it has. */
static void add_text(struct buf *out, const char *name, bool present, struct buf *text)
{
    buf_addf(out, ",\"%s\":", name);
    if (present)
        json_add_string(out, buf_text(text), text->len);
    else
        buf_adds(out, "null");
    out->failed |= !buf_ok(text);
    buf_free(text);
}

static enum status add_record(struct reconciler *reconciler, const struct key *key,
                              const struct resolution *resolution)
{
    const struct record *record = &resolution->record;
    struct buf *out = &reconciler->batch;
    struct buf value = BUF_INIT, work = BUF_INIT;
    buf_adds(out, out->len ? ",{\"key\":\"" : "{\"key\":\"");
    key_encode(out, key->bytes, key->len);
    buf_addc(out, '"');
    bool present = record_encode(record, key, &value);
    add_text(out, "value", present, &value);
    present = record_encode_work(record, &work);
    add_text(out, "work", present, &work);
    buf_adds(out, resolution->reread ? ",\"reread\":true}" : "}");
    return out->len < BATCH_BYTES && buf_ok(out) ? ST_OK : send_batch(reconciler);
}

/* --- one key --- */

/* The first few by name: they are to be looked after by people. */
static void count_quarantined(struct reconciler *reconciler, const struct scan_group *group)
{
    struct buf key = BUF_INIT;
    if (++reconciler->quarantined > QUARANTINED_SHOWN)
        return;
    key_encode(&key, group->key.bytes, group->key.len);
    output_error("%s: its last replicas are corrupt; one is in quarantine on %s", buf_text(&key),
                 group->quarantined.items[group->quarantined.count - 1].place);
    buf_free(&key);
}

/* `known`: what the index says of it. What is as it was, or in doubt, is not sent: most keys are.
 */
static enum status visit(struct reconciler *reconciler, const struct record *known,
                         struct scan_group *group)
{
    struct resolution resolution;
    progress_add(reconciler->progress, group->files.count);
    if (reconciler->map && !shard_map_holds(reconciler->map, group->key.bytes, group->key.len))
        return interrupt_seen() ? ST_CLOSED : ST_OK; /* the master drops it at the end */
    enum status st = resolve(reconciler->resolver, group, known, &resolution);
    if (!st && (resolution.end != RESOLVE_SAME || resolution.reread) &&
        resolution.end != RESOLVE_KEPT)
        st = add_record(reconciler, &group->key, &resolution);
    if (!st && resolution.laid_aside)
        count_quarantined(reconciler, group);
    else if (!st)
        reconciler->counts[resolution.end]++;
    reconciler->corrupt += resolution.damaged;
    reconciler->conflicts += resolution.conflict;
    record_free(&resolution.record);
    return interrupt_seen() && !st ? ST_CLOSED : st;
}

/* A key that the list does not show may have a tombstone in the index, or a write under way. */
static enum status visit_merged(void *arg, const struct info *info, struct scan_group *group)
{
    struct reconciler *reconciler = arg;
    if (info)
        return visit(reconciler, &info->record, group);
    struct info *next = &reconciler->next_work;
    struct record absent;
    int order = 1;
    record_init(&absent);
    while (!reconciler->work_st && (order = strcmp(next->key.bytes, group->key.bytes)) < 0)
        reconciler->work_st = keylist_next(reconciler->work, next);
    if (reconciler->work_st && reconciler->work_st != ST_NOT_FOUND)
        return reconciler->work_st;
    return visit(reconciler, order ? &absent : &next->record, group);
}

/* --- all keys --- */

/* x4 */
static enum status visit_all_keys(struct reconciler *reconciler, const struct scan *scan)
{
    reconciler->work = keylist_new_restored(reconciler->client, true);
    if (!reconciler->work)
        return ST_NO_MEMORY;
    reconciler->work_st = ST_OK;
    info_init(&reconciler->next_work);
    enum status st =
        merge_run(keylist_new_restored(reconciler->client, false), scan, visit_merged, reconciler);
    info_free(&reconciler->next_work);
    keylist_free(reconciler->work);
    return st ? st : send_batch(reconciler);
}

/* Keys that are neither in the list nor on a volume: work that has nothing to speak of any more. */
static enum status visit_work(struct reconciler *reconciler, const struct scan *scan)
{
    struct scan_group group = {0};
    struct info info;
    info_init(&info);
    struct keylist *list = keylist_new_restored(reconciler->client, true);
    struct scan_reader *reader = scan_reader_new(scan);
    enum status st = list && reader ? ST_OK : ST_NO_MEMORY;
    while (!st && !(st = keylist_next(list, &info))) {
        if (info_is_visible(&info.record))
            continue;
        st = scan_lookup(reader, &info.key, &group);
        if (!st && group.files.count + group.tombstones.count == 0)
            st = visit(reconciler, &info.record, &group);
    }
    info_free(&info);
    scan_group_free(&group);
    scan_reader_free(reader);
    keylist_free(list);
    return st == ST_NOT_FOUND ? send_batch(reconciler) : st;
}

/* --- all of it --- */

/* The master claims the disks with its next health checks. False where it goes on refusing. */
static bool wait_for_writes(struct client *client)
{
    uint64_t until_ms = loop_now_ms() + READY_MS;
    while (loop_now_ms() < until_ms && !interrupt_seen()) {
        if (!client_request(client, "GET", "/admin/ready") && client_status(client) == 200)
            return true;
        interrupt_sleep(POLL_MS);
    }
    return false;
}

static void report(const struct reconciler *reconciler, bool writes)
{
    const uint64_t *counts = reconciler->counts;
    say("The index is reconciled with the volumes; %s.\n",
        writes ? "writes are accepted" : "'larder status' shows why writes are not accepted yet");
    progress_row(12, "new", counts[RESOLVE_NEW], "keys written after the backup");
    progress_row(12, "overwritten", counts[RESOLVE_VERSION], "keys that have a newer version");
    progress_row(12, "unlinked", counts[RESOLVE_HIDDEN], "keys unlinked after the backup");
    progress_row(12, "deleted", counts[RESOLVE_DELETED],
                 "keys that no longer have a file on any volume");
    progress_row(12, "moved", counts[RESOLVE_MOVED], "keys whose replicas have changed");
    progress_row(12, "unchanged", counts[RESOLVE_SAME] + counts[RESOLVE_WORK], "keys");
    progress_row(12, "in doubt", counts[RESOLVE_KEPT],
                 "keys without a file, kept because a volume in --without may have one");
    progress_row(12, "quarantined", reconciler->quarantined,
                 "keys whose last replicas are corrupt and in quarantine");
    progress_row(12, "corrupt", reconciler->corrupt, "replicas with the wrong size or MD5");
    progress_row(12, "conflicts", reconciler->conflicts, "keys whose replicas differ");
}

/* The master's numbers, not ours: placement has to come out as it does there. */
static enum status make_resolver(struct reconciler *reconciler)
{
    struct json *status;
    enum status st = fetch_status(reconciler->client, &status);
    const struct resolve_options options = {
        .inventory = reconciler->options.inventory,
        .subvolumes = (unsigned)json_int(json_member(status, "subvolumes"), 0),
        .replicas = (unsigned)json_int(json_member(status, "replicas"), 0),
        .made_ms = (uint64_t)json_int(json_member(status, "restored_made"), 0)};
    json_free(status);
    reconciler->resolver = st ? NULL : resolver_new(&options);
    return st || reconciler->resolver ? st : ST_NO_MEMORY;
}

static enum status repair(struct reconciler *reconciler, const struct target *target,
                          const struct scan *scan)
{
    reconciler->client = target->client;
    reconciler->map =
        target->shard ? topology_report(reconciler->options.topology, target->shard)->map : NULL;
    enum status st = make_resolver(reconciler);
    if (!st)
        st = visit_all_keys(reconciler, scan);
    if (!st)
        st = visit_work(reconciler, scan);
    if (!st)
        st = post(reconciler->client, "/admin/reconcile?end", NULL, "enable writes");
    if (!st && target->shard)
        say("Shard %u has recovered its keys.\n", target->shard);
    resolver_free(reconciler->resolver);
    return st;
}

enum status reconcile_run(struct reconciler *reconciler, const struct scan *scan, uint64_t files,
                          bool *healthy)
{
    bool writes = true;
    reconciler->progress = progress_new("comparing", "files", files * reconciler->count + 1);
    enum status st = reconciler->progress ? ST_OK : ST_NO_MEMORY;
    for (size_t i = 0; i < reconciler->count && !st; i++)
        st = repair(reconciler, &reconciler->targets[i], scan);
    progress_free(reconciler->progress);
    *healthy = reconciler->quarantined == 0;
    for (size_t i = 0; i < reconciler->count && !st && writes; i++)
        writes = wait_for_writes(reconciler->targets[i].client);
    if (!st)
        report(reconciler, writes);
    buf_free(&reconciler->batch);
    return st;
}
