/*
 * Reconciles restored indexes with the volumes, for `larder verify --repair`.
 *
 * For each index, the merge passes every version to history_add(). The records that
 * have changed are sent to the master in batches. A reconciliation can be interrupted and repeated,
 * because each record is sent in full and the master refuses writes until the end.
 *
 * Only one reconciliation may run at a time, so the master grants a lease; see larder-protocol(7),
 * 'Restored indexes'. The lease is identified by a random ID in the Larder-Repair header of every
 * POST. A separate thread renews it with its own clients, because a batch can keep the main thread
 * busy for a long time.
 */
#include "tools/larder/recovery/reconcile.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/base/thread.h"
#include "common/format/json_key.h"
#include "common/format/network/url.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/key.h"
#include "common/format/objects/record.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/headers.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/history.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/merge.h"
#include "tools/larder/recovery/metadata.h"
#include "tools/larder/recovery/missing_volumes.h"
#include "tools/larder/recovery/resolve.h"
#include "tools/larder/recovery/response.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/recovery/topology.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    RENEW_MS = 15000, /* The lease expires after a minute. */
    TIMEOUT_MS = 10000,
    /* The size of a batch of records. The master commits each batch as a whole. */
    BATCH_BYTES = 128 * 1024,
    POLL_MS = 100,
    IDLE_TRIES = 600,     /* The number of polls while waiting for writes in progress. */
    READY_MS = 5000,      /* The longest wait for the master to claim its disks. */
    POSITIONS_MS = 30000, /* The longest wait for shards to determine which keys they own. */
    KEYS_SHOWN = 20       /* The maximum number of keys to print for each kind of problem. */
};

/* An index to reconcile. */
struct target {
    unsigned shard; /* The shard's number, or 0 if the store has no shards. */
    struct client *client;
    /* A second client, for the renewal thread. reconcile_end() uses it after the thread ends. */
    struct client *lease_client;
};

struct reconciler {
    struct reconcile_options options;
    struct target targets[SHARDS_MAX];
    size_t count;
    char header[64]; /* The Larder-Repair header that identifies the lease. */
    struct thread thread;
    /* The remaining members are used by reconcile_run(). */
    struct client *client; /* The current target's client. */
    struct recovery_history history;
    struct metadata *metadata;
    struct http_fetcher *fetcher;
    struct progress *progress;

    struct buf batch; /* The unsent records, as comma-separated JSON objects. */
    uint64_t counts[RESOLVE_CHANGES];
    /* These add up the results of resolve(), for the summary and the exit status. `hidden` counts
     * `may_hide_newer`, and `unreadable` counts `lacks_fragments`. */
    uint64_t corrupt, conflicts, quarantined, lost, may_be_old, hidden, unreadable, unproven;
    uint64_t stranded;   /* The objects that only a lost disk may have. */
    bool has_dropped;    /* Whether name_dropped() has printed a key. */
    bool may_be_deleted; /* Whether a key is in doubt only because of --without. */
    bool is_takeover;
};

/* --- Requests to the master --- */

/* Fetches the master's own status into a zeroed struct. Prints an error on failure. */
static enum status fetch_status(struct client *client, struct store_status *status)
{
    static const char action[] = "get the master's status";
    enum status st;
    struct json *json = client_expect_json(client, ROUTE_STATUS "?own", action, &st);
    bool is_taken = store_status_take(status, json);
    if (!is_taken && !st)
        return client_explain(client, ST_PEER, action, NULL);
    return st;
}

enum status reconcile_is_needed(struct client *client, struct topology *topology, bool *needed)
{
    SCOPED_STATUS status = {};
    enum status st = topology_require_all(topology, client, "repair the store");
    *needed = false;
    for (size_t i = 0; !st && topology->map && i < topology->map->count; i++)
        *needed |= !topology_is_current(&topology->reports[i]);
    if (st || topology->map)
        return st;

    st = fetch_status(client, &status);
    *needed = status.restored;
    return st;
}

/* Sends a POST and expects 204. The request is repeated while the master responds with 202, which
 * means that it has done part of the work. Prints an error on failure, and returns ST_CONFLICT for
 * a 409. */
static enum status post(struct client *client, const char *path, const char *text,
                        const char *doing)
{
    enum status st;
    bool in_progress;
    do {
        st = client_post(client, path, text);
        in_progress = !st && client_status(client) == 202;
        if (in_progress && interrupt_seen())
            st = ST_CLOSED;
    } while (in_progress && !st);

    enum status result = response_expect(client, st, 204, doing);
    return !st && client_status(client) == 409 ? ST_CONFLICT : result;
}

/* Renews or releases the lease on all targets. Errors are ignored. If the lease has expired and
 * another command has acquired it, the next batch is refused, and that error is printed. */
static void post_lease(const struct reconciler *reconciler, const char *path)
{
    const char *const headers[] = {reconciler->header, NULL};
    const struct http_call_spec spec = {
        .method = "POST", .headers = headers, .timeout_ms = TIMEOUT_MS};
    for (size_t i = 0; i < reconciler->count; i++)
        (void)client_send(reconciler->targets[i].lease_client, &spec, path);
}

static void *renew(void *arg)
{
    struct reconciler *reconciler = arg;
    while (!thread_pause(&reconciler->thread, RENEW_MS))
        post_lease(reconciler, ROUTE_RECONCILE "?renew");
    return NULL;
}

/* Waits until the leader has no locked keys and no pending commits. The master accepts no new
 * writes at this point, so the index and the volumes then stay unchanged. Only the leader's status
 * shows the writes in progress. */
static enum status wait_until_idle(struct client *client)
{
    for (int i = 0; i < IDLE_TRIES && !interrupt_seen(); i++) {
        SCOPED_STATUS status = {};
        client_find_leader(client);
        enum status st = fetch_status(client, &status);
        bool idle =
            store_status_is_leader(&status) && !status.queues.locked_keys && !status.queues.commits;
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
        return ST_INTERNAL;
    client_set_post_header(target->client, reconciler->header);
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

/* Creates the lease ID and the list of targets, and starts the renewal thread. */
static enum status prepare(struct reconciler *reconciler)
{
    char id[IDENTITY_SIZE + 1];
    const struct topology *topology = reconciler->options.topology;
    enum status st = durable_new_identity(id);
    if (st)
        return st;
    (void)snprintf(reconciler->header, sizeof reconciler->header, HEADER_REPAIR ": %s", id);

    if (!topology->map)
        st = add_target(reconciler, 0, reconciler->options.masters);
    for (size_t i = 0; topology->map && i < topology->map->count && !st; i++)
        if (reconciler->options.all || !topology_is_current(&topology->reports[i]))
            st = add_target(reconciler, topology->map->shards[i].name,
                            topology->map->shards[i].masters);

    if (st)
        return st;
    if (!thread_spawn(&reconciler->thread, renew, reconciler))
        return ST_INTERNAL;
    return ST_OK;
}

static enum status stop_writes(struct client *client)
{
    return post(client, ROUTE_RECONCILE "?begin", NULL, "stop writes");
}

/* Returns the number of a target shard that is not ready, or 0 if all are ready. A shard is ready
 * once it has determined which keys it owns (SHARD_PLACED in shard_map.h), and has the same volume
 * list as the first shard. The first shard maintains that list for the store; see
 * shard_map_first(). */
static unsigned find_unready(const struct reconciler *reconciler)
{
    const struct topology *topology = reconciler->options.topology;
    const struct shard_report *first = topology_report(topology, shard_map_first(topology->map));
    for (size_t i = 0; i < reconciler->count; i++) {
        const struct shard_report *report = topology_report(topology, reconciler->targets[i].shard);
        if (!first || !report || report->stale || report->map->state != SHARD_PLACED ||
            report->volumes_digest != first->volumes_digest)
            return reconciler->targets[i].shard;
    }
    return 0;
}

/*
 * Waits until every target shard has determined which keys it owns, and then calls stop_writes()
 * again.
 *
 * stop_writes() has a second effect: the master records which epochs own its disks. It needs those
 * epochs to claim the disks later. The call is repeated because a master may have learned of more
 * volumes during the wait.
 */
static enum status wait_for_positions(struct reconciler *reconciler)
{
    const struct reconcile_options *options = &reconciler->options;
    uint64_t until_ms = loop_now_ms() + POSITIONS_MS;
    for (;;) {
        enum status st =
            topology_require_all(options->topology, options->client, "repair the store");
        if (st)
            return st;
        unsigned unready = find_unready(reconciler);
        if (!unready)
            break;

        if (loop_now_ms() > until_ms) {
            output_error("shard %u cannot determine which keys it owns. Check its log, and that it "
                         "can reach all other shards",
                         unready);
            return ST_SHARD_UNAVAILABLE;
        }
        interrupt_sleep(POLL_MS);
    }

    enum status st = ST_OK;
    for (size_t i = 0; i < reconciler->count && !st; i++) {
        st = stop_writes(reconciler->targets[i].client);
        if (!st)
            st = inventory_confirm(options->inventory, reconciler->targets[i].client);
    }
    return st;
}

/* Writes are stopped on all targets before this function waits for any of them, because the targets
 * may depend on each other. A shard starts to determine which keys it owns only when its writes are
 * stopped. If keys were moving between shards, a destination shard cannot finish that until its
 * source shards have reported how far the move had got. */
enum status reconcile_begin(struct reconciler **created, const struct reconcile_options *options)
{
    *created = NULL;
    enum status st = topology_check(options->topology, inventory_shards(options->inventory));
    if (st)
        return st;

    struct reconciler *reconciler = xcalloc(1, sizeof *reconciler);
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

    /* If another reconciliation has the first target, this one has stopped nothing. */
    if (st == ST_CONFLICT && asked == 1) {
        reconcile_end(reconciler);
        return st;
    }

    *created = reconciler;
    for (size_t i = 0; i < reconciler->count && !st; i++)
        st = wait_until_idle(reconciler->targets[i].client);
    if (!st && options->topology->map)
        st = wait_for_positions(reconciler);
    return st;
}

/* If a master is unreachable, its lease simply expires. */
void reconcile_end(struct reconciler *reconciler)
{
    if (!reconciler)
        return;
    thread_stop(&reconciler->thread);
    post_lease(reconciler, ROUTE_RECONCILE "?leave");
    thread_release(&reconciler->thread);
    reconciler_free(reconciler);
}

/* --- Sending records --- */

/* Sends the batch, if it has any records. The batch is cleared even on failure, because a failure
 * ends the run. */
static enum status send_batch(struct reconciler *reconciler)
{
    SCOPED_BUF text = {};
    if (!reconciler->batch.len)
        return ST_OK;

    json_begin(&text);
    json_open_array(&text, "records");
    json_put_raw(&text, NULL, buf_text(&reconciler->batch));
    json_close_array(&text);
    json_close_object(&text);

    enum status st =
        post(reconciler->client, ROUTE_RECONCILE, buf_text(&text), "send the recovered records");
    buf_clear(&reconciler->batch);
    return st;
}

/* Appends `text` as the JSON member `name`, and frees it. If `present` is false, the member is
 * null, which makes the master delete that entry from the index. */
static void add_text(struct buf *out, const char *name, bool present, struct buf *text)
{
    if (present)
        json_put_bytes(out, name, buf_text(text), text->len);
    else
        json_put_raw(out, name, "null");
    buf_free(text);
}

/* Adds a record to the batch, and sends the batch if it is full. */
static enum status add_record(void *arg, const struct history_entry *entry)
{
    struct reconciler *reconciler = arg;
    const struct key *key = entry->key;
    const struct record *record = entry->record;
    struct buf *out = &reconciler->batch;
    struct buf value = {}, work = {};

    json_open_object(out, NULL);
    json_put_key(out, "key", key->bytes, key->len);
    bool present = record_encode(record, key, &value);
    add_text(out, "value", present, &value);
    present = record_encode_work(record, &work);
    add_text(out, "work", present, &work);

    if (entry->reread)
        json_put_bool(out, "reread", true);
    /* If the master keeps its metadata, it does not matter what the replicas have lost. */
    if (entry->is_known) {
        json_put_bool(out, "known", true);
    } else {
        enum status st = metadata_put_json(reconciler->metadata, key, record, out);
        if (st)
            return st;
    }
    json_close_object(out);

    bool may_wait = out->len < BATCH_BYTES || entry->more;
    if (may_wait)
        return ST_OK;
    return send_batch(reconciler);
}

/* --- Files that were copied without attributes --- */

/*
 * Recognizes the objects of a restored index whose replicas were all copied without attributes.
 *
 * Such a file shows only when it was copied. A key that is deleted and written again reuses
 * generation 0, so only the content shows whether the file is the object in the index. If the
 * index's MD5 were applied to a later object, the volume servers would quarantine that object.
 */

/*
 * Returns whether all files are of generation 0, and lack attributes although their volumes would
 * have stored them.
 */
static bool are_copies(const struct inventory *inventory, const struct scan_list *files)
{
    for (size_t i = 0; i < files->count; i++) {
        const struct scan_file *file = &files->items[i];
        if (file->generation || file->md5[0] || file->has_expected ||
            !inventory_volume(inventory, file->volume)->is_larder)
            return false;
    }
    return true;
}

/* Returns true if a file differs from the known record, and the matching files do not suffice to
 * read the object. One matching fragment is not enough, because two objects can have a piece in
 * common. */
static bool has_other_content(struct http_fetcher *fetcher, const struct inventory *inventory,
                              const struct scan_group *group, const struct record *known)
{
    bool differs = false;
    struct label matching[RECORD_REPLICAS_MAX];
    size_t count = 0;

    for (size_t i = 0; i < group->files.count && count < RECORD_REPLICAS_MAX; i++) {
        const struct scan_file *file = &group->files.items[i];
        struct volume_copy copy;
        char address[INVENTORY_LOCATION], why[VOLUME_WHY];
        inventory_address(inventory, file->location, address);
        const struct volume_file stored = {address, &group->key, 0, file->naming, file->label};
        const char *md5 = record_file_md5(known, file->label);
        if (!md5[0])
            continue;
        if (volume_file_read(fetcher, &stored, &copy, NULL, NULL, why) || !copy.exists)
            continue;

        if (strcmp(copy.md5, md5) != 0) {
            differs = true;
            continue;
        }
        matching[count++] = file->label;
        if (form_is_readable(matching, count, ALL_FILES))
            return false;
    }
    return differs;
}

/* If `known` has generation 0 and its files have no attributes, reads them until a replica or K
 * fragments match its MD5s. Their creation times are then cleared, so that resolve() does not treat
 * them as a new object. The same is done if none is found to differ. `known` may be NULL. */
static void copied_files_recognize(struct http_fetcher *fetcher, const struct inventory *inventory,
                                   const struct record *known, struct scan_group *group)
{
    if (!known || known->generation || !known->md5[0] || !are_copies(inventory, &group->files))
        return;
    if (has_other_content(fetcher, inventory, group, known))
        return;

    for (size_t i = 0; i < group->files.count; i++)
        group->files.items[i].created = 0;
}

/* --- One key --- */

/* Counts a key whose last replicas are in quarantine. The first few are printed, because the
 * operator must decide what to do with them. */
static void count_quarantined(struct reconciler *reconciler, const struct scan_group *group)
{
    SCOPED_BUF key = {};
    reconciler->quarantined++;
    if (reconciler->quarantined > KEYS_SHOWN)
        return;

    history_full_name(&key, &group->key);
    output_error("%s: its last replicas are corrupt; one is in quarantine on %s", buf_text(&key),
                 group->quarantined.items[group->quarantined.count - 1].location);
}

/* Names a key that is kept without a file. Sidecars and settings need no replica, because the
 * master writes them again from its index. */
static void name_in_doubt(struct reconciler *reconciler, const struct key *home, bool was_lost)
{
    SCOPED_BUF key = {};
    if (key_is_sidecar(home) || key_is_settings(home))
        return;

    const char *why = "it may have been deleted after the backup, or be only on a skipped volume";
    if (reconciler->is_takeover)
        why = "only the lost disks may have it";
    else if (was_lost)
        why = "its files were already missing before the backup";
    if (reconciler->is_takeover || was_lost)
        reconciler->stranded++;
    else
        reconciler->may_be_deleted = true;

    history_full_name(&key, home);
    output_error("%s: in doubt; %s", buf_text(&key), why);
}

/* Names an object that has no files. A loss looks just like a completed deletion, and this line is
 * the last trace of the key, so the number of lines has no limit. */
static void name_dropped(struct reconciler *reconciler, const struct key *home)
{
    SCOPED_BUF name = {};
    if (!key_is_client_object(home))
        return;
    reconciler->has_dropped = true;
    history_full_name(&name, home);
    output_error("%s: dropped; its files are gone, so it was deleted or lost", buf_text(&name));
}

static void count_uncertain(void *arg, const struct key *uncertain)
{
    struct reconciler *reconciler = arg;
    SCOPED_BUF key = {};
    reconciler->may_be_old++;
    if (reconciler->may_be_old > KEYS_SHOWN)
        return;

    key_encode(&key, uncertain->bytes, uncertain->len);
    output_error("%s: kept, but it may be an object that was deleted or overwritten before the "
                 "backup. Check it",
                 buf_text(&key));
}

/* Resolves one version, and adds the records that have changed to the batch. */
static enum status visit(void *arg, struct version_records records, struct scan_group *group)
{
    struct reconciler *reconciler = arg;
    struct resolution resolution;
    progress_add(reconciler->progress, group->files.count);

    /* Other shards' keys are skipped. The master drops them from this index at the end. */
    if (!history_is_held(reconciler->history.map, &group->key))
        return interrupt_seen() ? ST_CLOSED : ST_OK;

    copied_files_recognize(reconciler->fetcher, reconciler->options.inventory,
                           history_find(&group->key, records), group);
    enum status st = history_add(&reconciler->history, group, &records, &resolution);

    /* Count each version in one row of the summary. An object's key is visited even if the object
     * never had a null version. history_add() counts lost keys, and sidecars that may be old. */
    bool exists = resolution.change != RESOLVE_SAME || history_find(&group->key, records);
    if (!st && resolution.quarantined)
        count_quarantined(reconciler, group);
    else if (!st && exists && !resolution.lost &&
             !(resolution.may_be_old && key_is_sidecar(&group->key)))
        reconciler->counts[resolution.change]++;

    if (!st && resolution.change == RESOLVE_KEPT && !resolution.quarantined)
        name_in_doubt(reconciler, &group->key, resolution.was_lost);
    if (!st && resolution.presumed_deleted)
        name_dropped(reconciler, &group->key);

    reconciler->hidden += resolution.may_hide_newer || resolution.may_be_abandoned;
    reconciler->corrupt += resolution.corrupt;
    reconciler->unreadable += resolution.lacks_fragments;
    reconciler->unproven += resolution.unproven;
    reconciler->conflicts += resolution.conflict;

    if (st)
        return st;
    return interrupt_seen() ? ST_CLOSED : ST_OK;
}

/* --- Running the reconciliation --- */

/* Waits until the master accepts writes, and returns false after a timeout. The master must first
 * claim the disks, which it does during its next health checks. */
static bool wait_for_writes(struct client *client)
{
    uint64_t until_ms = loop_now_ms() + READY_MS;
    while (loop_now_ms() < until_ms && !interrupt_seen()) {
        enum status st = client_request(client, "GET", ROUTE_READY);
        if (!st && client_status(client) == 200)
            return true;
        interrupt_sleep(POLL_MS);
    }
    return false;
}

/* Prints the summary. `writes` is set if all masters accept writes again. */
static void report(const struct reconciler *reconciler, bool writes)
{
    const uint64_t *counts = reconciler->counts;
    say("The index is reconciled with the volumes; %s.\n",
        writes ? "writes are accepted" : "'larder status' shows why writes are not accepted yet");

    progress_row(12, "new", counts[RESOLVE_NEW], "keys written after the backup");
    progress_row(12, "overwritten", counts[RESOLVE_OVERWRITTEN], "keys that have a newer version");
    progress_row(12, "unlinked", counts[RESOLVE_UNLINKED], "keys unlinked after the backup");
    progress_row(12, "deleted", counts[RESOLVE_DELETED],
                 "keys that no longer have a file on any volume");
    progress_row(12, "moved", counts[RESOLVE_MOVED], "keys whose replicas have changed");
    progress_row(12, "unchanged", counts[RESOLVE_SAME] + counts[RESOLVE_WORK], "keys");
    progress_row(
        12, "in doubt", counts[RESOLVE_KEPT],
        inventory_has_exclusions(reconciler->options.inventory)
            ? "keys without a file, kept because a volume that was not scanned may have one"
            : "keys without a file, kept because nothing shows that they were deleted");
    progress_row(12, "quarantined", reconciler->quarantined,
                 "keys whose last replicas are corrupt and in quarantine; records kept");
    progress_row(12, "lost", reconciler->lost,
                 "bucket settings, or tags and locks, without a replica; see larder-recovery(7)");
    progress_row(12, "lost objects", reconciler->unreadable,
                 "keys with too few intact fragments; records kept");
    progress_row(12, "no manifest", reconciler->unproven,
                 "fragments that have lost their attributes");
    progress_row(12, "uncertain", reconciler->may_be_old,
                 "keys that were kept, but may be outdated");
    progress_row(12, "corrupt", reconciler->corrupt, "replicas with the wrong size or MD5");
    progress_row(12, "conflicts", reconciler->conflicts, "keys whose replicas differ");

    if (reconciler->is_takeover)
        say("Changes that reached only the lost machines are undone. Check 'larder key list', and "
            "repeat\nrecent revocations of access keys, deletions, and changes to policies.\n");
    if (reconciler->has_dropped)
        say("If you had not deleted a key that was dropped, see larder-recovery(7),\n"
            "'Before you erase an old disk'.\n");
    if (reconciler->may_be_deleted)
        say("If you had deleted a key that is in doubt, delete it again.\n");
    if (reconciler->stranded && !reconciler->is_takeover)
        say("The keys in doubt cannot be read. Upload them again, delete them, or see\n"
            "larder-recovery(7), 'Recover objects from an old disk'.\n");
    else if (reconciler->stranded)
        say("The keys in doubt cannot be read, so keep the lost machines' disks. To recover the "
            "objects\nfrom them, see larder-recovery(7), 'Recover objects from an old disk'.\n");
}

/* Creates the resolver for the current target. It uses the master's settings, so that it computes
 * the same placement as the master. */
static enum status make_resolver(struct reconciler *reconciler)
{
    SCOPED_STATUS status = {};
    enum status st = fetch_status(reconciler->client, &status);
    const struct resolve_options options = {.inventory = reconciler->options.inventory,
                                            .subvolumes = (unsigned)status.subvolumes,
                                            .replicas = (unsigned)status.replicas,
                                            .index_ms = status.restored_made,
                                            .is_takeover = status.takeover};
    reconciler->is_takeover |= options.is_takeover;

    /* The master may not have checked its disks yet when the inventory was fetched. */
    if (!st && options.is_takeover)
        st = inventory_update_unswept(reconciler->options.inventory, reconciler->client);
    if (st) {
        reconciler->history.resolver = NULL;
        return st;
    }

    reconciler->history.resolver = resolver_new(&options);
    return ST_OK;
}

/* Tells the master which volumes it must still check (unverified.h), and which have missed a
 * takeover but are now part of the index with all their files. A master responds with 400 if it
 * does not have the volume, and then has nothing to record. */
static enum status report_unverified(const struct reconciler *reconciler)
{
    const struct inventory *inventory = reconciler->options.inventory;
    enum status st = ST_OK;

    for (size_t i = 0; i < inventory_count(inventory) && !st; i++) {
        const struct inventory_volume *volume = inventory_volume(inventory, i);
        bool was_trusted =
            volume->listed->unverified && !inventory_excludes(inventory, volume->name);
        if (!volume->unverified_ms && !was_trusted)
            continue;

        SCOPED_BUF path = {};
        buf_adds(&path, ROUTE_RECONCILE);
        url_put_text(&path, volume->unverified_ms ? "unverified" : "trusted", volume->name);
        st = client_post(reconciler->client, buf_text(&path), NULL);
        if (st || client_status(reconciler->client) != 400)
            st = response_expect(reconciler->client, st, 204, "record which volumes need a check");
    }
    return st;
}

/* Reconciles one index, and lets its master accept writes again. */
static enum status repair(struct reconciler *reconciler, const struct target *target,
                          struct scan *scan)
{
    reconciler->client = target->client;
    reconciler->history = (struct recovery_history){
        .store = add_record, .report_uncertain = count_uncertain, .arg = reconciler};
    reconciler->history.has_exclusions = inventory_has_exclusions(reconciler->options.inventory);
    reconciler->history.map =
        target->shard ? topology_report(reconciler->options.topology, target->shard)->map : NULL;

    enum status st = make_resolver(reconciler);
    if (!st)
        st = members_update_disks(reconciler->client, reconciler->options.inventory);
    if (!st)
        st = merge_run(reconciler->client, true, scan, visit, reconciler);

    st = history_finish(&reconciler->history, st);
    reconciler->lost += reconciler->history.lost_count;
    if (!st)
        st = send_batch(reconciler);

    if (!st) /* A disk that was given up may have been mounted in the meantime. */
        st = members_update_disks(reconciler->client, reconciler->options.inventory);
    if (!st)
        st = report_unverified(reconciler);
    if (!st)
        st = post(reconciler->client, ROUTE_RECONCILE "?end", NULL, "enable writes");
    if (!st && target->shard)
        say("Shard %u has recovered its keys.\n", target->shard);

    resolver_free(reconciler->history.resolver);
    return st;
}

enum status reconcile_run(struct reconciler *reconciler, struct scan *scan, uint64_t files,
                          bool *healthy)
{
    bool writes = true;
    reconciler->progress = progress_new("comparing", "files", files * reconciler->count + 1);
    reconciler->metadata = metadata_new(reconciler->options.inventory, scan);
    reconciler->fetcher = response_fetcher_new();

    enum status st = reconciler->metadata && reconciler->fetcher ? ST_OK : ST_IO;
    for (size_t i = 0; i < reconciler->count && !st; i++)
        st = repair(reconciler, &reconciler->targets[i], scan);
    progress_free(reconciler->progress);

    *healthy = !reconciler->quarantined && !reconciler->lost && !reconciler->may_be_old &&
               !reconciler->stranded && !reconciler->hidden && !reconciler->unreadable;
    for (size_t i = 0; i < reconciler->count && !st && writes; i++)
        writes = wait_for_writes(reconciler->targets[i].client);
    if (!st)
        report(reconciler, writes);
    metadata_report(reconciler->metadata);
    *healthy = *healthy && !metadata_any_lost(reconciler->metadata);

    metadata_free(reconciler->metadata);
    http_fetcher_free(reconciler->fetcher);
    buf_free(&reconciler->batch);
    return st;
}
