/*
 * This file handles the requests that change which volumes belong to the store: POST
 * /admin/add-volume, /admin/drain and /admin/remove-volume. It also handles GET /admin/volume-keys,
 * which counts the keys on a volume.
 *
 * The steps are:
 *
 * 1. change_named() parses the volume's name from the body. Additions continue in add_volume.c.
 * 2. change_start() looks up the volume. A removal without ?lost must first check that the volume
 *    is drained and empty. With ?lost, a volume that is readable must have no key's last replica
 *    (last_replicas.h). All other changes skip to step 5.
 * 3. change_flushed() runs when every write that chose the volume before the drain has committed
 *    its intent. It starts a scan of the index on the thread pool.
 * 4. change_counted() refuses the removal if that check fails.
 * 5. change_recorded() runs when the change is in the index and in the volume table.
 * 6. change_finish() sends the response.
 *
 * In a store with shards, the first shard makes all changes. Its count_on_shards() sends
 * /admin/volume-keys?own to every shard, each shard counts its own keys, and change_summed() adds
 * up the results before step 4.
 *
 * If a string is one volume's name and another's address, it means the name. With shards, the first
 * shard responds when all shards that are up know of the change, or after 4 seconds.
 *
 * common/protocol/volume_keys.h describes the count. With ?work, the response is 503 if a shard is
 * down or restored, or if a move started or ended during the count.
 */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/format/network/url.h"
#include "common/format/objects/key.h"
#include "common/format/objects/record.h"
#include "common/format/placement/placement.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_keys.h"
#include "master/admin/admin.h"
#include "master/admin/last_replicas.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/http/input.h"
#include "master/http/request_log.h"
#include "master/index/index_cursor.h"
#include "master/index/index_later.h"
#include "master/index/trust.h"
#include "master/repair/flush_loops.h"
#include "master/repair/janitor.h"
#include "master/shards/broadcast.h"
#include "master/shards/route.h"
#include "master/shards/shard_requests.h"
#include "master/volumes/disks.h"
#include "master/volumes/registry.h"
#include "master/volumes/volumes.h"

#define NO_SUCH_VOLUME "the store has no such volume"

enum { COUNT_MS = 280 * 1000 }; /* The timeout for a shard to scan its index. */

enum action {
    ACTION_ADD,
    ACTION_DRAIN,
    ACTION_STOP_DRAIN,
    ACTION_REMOVE,
    ACTION_REMOVE_LOST,
    ACTION_REMEMBER_LOST, /* Tells a restored index of a volume that it has never had. */
    ACTION_GIVE_UP_DISK,
    ACTION_COUNT
};

/* The state of one request. It stays on its event loop, except while the thread pool counts. */
struct volume_change {
    struct worker *worker;
    struct http_request *req;
    enum action action;
    char name[VOLUME_NAME_MAX + 1];
    size_t disk; /* The disk to give up, as numbered by disks_number(), or 0 for none. */
    /* How often the volume's drain had been started or stopped when the request arrived. */
    unsigned drain_changes;
    struct flush_loops flush;
    struct pool_job job;
    struct volume_keys count;
    struct last_replicas last; /* Counted only if it names volumes. */
    enum status st;
    struct registry_change recorded;
};

static void change_counted(struct volume_change *change);
static void count_on_shards(struct volume_change *change);
static void change_recorded(void *arg, enum status st);
static void change_finish(struct volume_change *change, enum status st, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* --- Changing the volume's registry entry --- */

/* The registry calls this to apply the action to the volume's current entry. A removal without
 * ?lost fails if the drain was interrupted since the request arrived, because new keys may have
 * been written to the volume after the count. */
static enum status decide(void *arg, bool known, struct volume_facts *facts)
{
    struct volume_change *change = arg;
    if (change->action == ACTION_REMEMBER_LOST) {
        facts->removed |= !known;
        return ST_OK;
    }

    if (!known || facts->removed)
        return ST_NOT_FOUND;
    if (change->action == ACTION_GIVE_UP_DISK) {
        facts->given_up[change->disk] = true;
        return ST_OK;
    }

    if (change->action == ACTION_REMOVE &&
        (!facts->draining || facts->drain_changes != change->drain_changes))
        return ST_CONFLICT;
    facts->draining = change->action == ACTION_DRAIN;
    facts->removed = change->action == ACTION_REMOVE || change->action == ACTION_REMOVE_LOST;
    facts->local.drained = change->action == ACTION_REMOVE;
    if (facts->removed) /* If the volume has moved, forget its new address. */
        memcpy(facts->address, change->name, sizeof facts->address);
    return ST_OK;
}

static void submit(struct volume_change *change)
{
    change->recorded = (struct registry_change){
        .decide = decide, .done = change_recorded, .arg = change, .loop = change->worker->loop};
    memcpy(change->recorded.name, change->name, sizeof change->recorded.name);
    registry_submit(change->worker->master->registry, &change->recorded);
}

/* --- Counting a volume's keys, which can take minutes in a large index --- */

/* Returns true if the replica location `location` is `volume` itself or one of its disks. */
static bool is_on(const char *location, const char *volume)
{
    size_t len = strlen(volume);
    return strncmp(location, volume, len) == 0 && (location[len] == 0 || location[len] == '/');
}

static bool any_is_on(char *const *locations, size_t count, const char *volume)
{
    for (size_t i = 0; i < count; i++)
        if (is_on(locations[i], volume))
            return true;
    return false;
}

/* Returns true if the volume has or may have a tombstone file for the key, or has a replica of it
 * that is being written or removed. */
static bool has_work_on(const struct record *rec, const char *volume)
{
    bool involved = any_is_on(rec->holders, rec->holder_count, volume) ||
                    any_is_on(rec->maybes, rec->maybe_count, volume);
    for (size_t i = 0; i < rec->garbage.count; i++)
        involved = involved || is_on(rec->garbage.list[i].location, volume);
    return involved;
}

/*
 * Counts a key whose record lists the volume. No repair can move the files of an acknowledged loss,
 * so a drain does not wait for them. Such a key counts as a "remnant" instead, if a file of it may
 * still be on the volume.
 */
static void count_listed(struct volume_change *change, const char *name, size_t len)
{
    struct index *index = change->worker->master->index;
    SCOPED_RECORD rec = {};
    struct key key;
    bool is_acknowledged = !key_from_bytes(&key, name, len) && index_may_be_suspect(index, &key) &&
                           !index_get_all(index, &key, &rec) && record_is_acknowledged_loss(&rec);

    bool has_file = false;
    uint64_t files = 0;
    if (is_acknowledged)
        files = last_replicas_existing(change->worker->master->volumes, &rec);
    for (size_t i = 0; i < rec.location_count; i++)
        has_file |= files >> i & 1 && is_on(rec.locations[i], change->name);

    change->count.keys += !is_acknowledged;
    change->count.remnants += has_file;
}

/*
 * Counts one index entry if it is a record or a work entry that involves the volume. Returns false
 * to end the scan after an error.
 */
static bool count_entry(void *arg, const char *key, size_t len, const char *value, size_t value_len)
{
    struct volume_change *change = arg;
    SCOPED_RECORD rec = {};
    if (*change->last.leaving)
        change->st =
            last_replicas_add(&change->last, change->worker->master, key, len, value, value_len);

    /* Most entries do not contain the volume's name, and need not be decoded. */
    if (change->st || !memmem(value, value_len, change->name, strlen(change->name)))
        return !change->st;

    if (key[0] == '/') {
        change->st = record_decode(&rec, value, value_len, NULL, 0);
        if (any_is_on(rec.locations, rec.location_count, change->name))
            count_listed(change, key, len);
    } else if (len > strlen(INDEX_WORK) && !memcmp(key, INDEX_WORK, strlen(INDEX_WORK))) {
        change->st = record_decode(&rec, NULL, 0, value, value_len);
        change->count.work += has_work_on(&rec, change->name);
    }
    return !change->st;
}

/* Runs on the thread pool. It scans a snapshot, because a record could otherwise move behind the
 * scan: a write that completes changes from pending work into a key, and a version moves between
 * its object's key and its version key. */
static void count_keys(void *arg)
{
    struct volume_change *change = arg;
    struct index_snapshot *snapshot = NULL;
    uint64_t sequence;
    SCOPED_BUF after = {}; /* The work entries are the last ones before the records. */

    index_await_later(change->worker->master->index); /* An acknowledged DELETE is no work. */
    buf_adds(&after, change->count.has_work || *change->last.leaving ? INDEX_WORK : INDEX_LAST);

    enum status st = index_snapshot_take(change->worker->master->index, &snapshot, &sequence);
    if (!st)
        st = index_snapshot_scan(snapshot, &after, count_entry, change);
    if (st)
        change->st = st;
    index_snapshot_free(snapshot);
}

/*
 * Returns true if every shard must count. That is so in a store with shards, unless the request is
 * itself such a count of one shard (?own).
 */
static bool is_for_all_shards(const struct volume_change *change)
{
    return shards_active(change->worker->master->shards) &&
           (change->action != ACTION_COUNT || !http_request_has(change->req, "own"));
}

/* Continues after the local count. If a shard joined in the meantime, it may have taken keys that
 * were not counted yet, so the count is repeated on all shards. */
static void counted_locally(void *arg)
{
    struct volume_change *change = arg;
    if (is_for_all_shards(change)) {
        change->count.keys = change->count.work = change->count.remnants = 0;
        change->last.readable = change->last.unreadable = 0;
        count_on_shards(change);
    } else {
        change_counted(change);
    }
}

static void change_flushed(void *arg, enum status st)
{
    struct volume_change *change = arg;
    change->job = (struct pool_job){
        .run = count_keys, .done = counted_locally, .arg = change, .loop = change->worker->loop};
    if (!st && !pool_submit(change->worker->master->pool, &change->job))
        st = ST_BUSY;
    if (st)
        change_finish(change, st, NULL);
}

static void reply_count(struct volume_change *change)
{
    SCOPED_BUF text = {};
    change->count.has_last = *change->last.leaving != 0;
    change->count.last_readable = change->last.readable;
    change->count.last_unreadable = change->last.unreadable;

    volume_keys_write(&text, change->count);
    http_text_reply(change->req, 200, HTTP_TEXT_JSON, &text);
    flush_loops_free(&change->flush);
    free(change);
}

/* Removes the volume for ?lost, unless it can still be read and has the last replica of a key. */
static void give_up_unless_needed(struct volume_change *change)
{
    if (change->last.readable)
        change_finish(change, ST_CONFLICT,
                      "the volume is running, and has the last available replica of %" PRIu64
                      " key%s. Drain it first, or start the volumes that have the other replicas. "
                      "If an object is beyond repair, see 'larder help lost'",
                      change->last.readable, change->last.readable == 1 ? "" : "s");
    else
        submit(change);
}

static void change_counted(struct volume_change *change)
{
    if (change->st)
        change_finish(change, change->st, NULL);
    else if (change->action == ACTION_COUNT)
        reply_count(change);
    else if (change->action == ACTION_REMOVE_LOST)
        give_up_unless_needed(change);
    else if (change->count.keys)
        change_finish(change, ST_CONFLICT,
                      "%" PRIu64 " keys still have a replica on the volume. Drain it first, or "
                      "remove it with 'larder remove-volume --lost'",
                      change->count.keys);
    else if (!change->count.draining)
        change_finish(change, ST_CONFLICT,
                      "the volume has not been drained. Drain it first, or remove it with "
                      "'larder remove-volume --lost'");
    else if (change->count.work)
        change_finish(change, ST_CONFLICT,
                      "replicas of %" PRIu64
                      " keys are still being written or removed on the volume. Try again in a few "
                      "seconds. If an upload has paused, the wait ends when its client finishes or "
                      "disconnects, or after --upload-pause. To give up the volume without "
                      "waiting, run 'larder remove-volume --lost'",
                      change->count.work);
    else
        submit(change);
}

/* --- Counting on all shards --- */

static void change_summed(void *arg, const struct shard_responses *all)
{
    struct volume_change *change = arg;
    if (all->why[0]) {
        change_finish(change, ST_SHARD_UNAVAILABLE, "%s", all->why);
        return;
    }

    for (size_t i = 0; i < all->map->count; i++) {
        struct volume_keys shard = volume_keys_read(all->list[i].json);
        if (!shard.is_known || (*change->last.leaving && !shard.has_last))
            change->st = ST_PEER;
        change->count.keys += shard.keys;
        change->count.work += shard.work;
        change->count.remnants += shard.remnants;
        change->last.readable += shard.last_readable;
        change->last.unreadable += shard.last_unreadable;
        change->count.draining &= shard.draining;
    }

    if (!all->agree || (change->count.has_work && shard_map_is_moving(all->map)))
        change_finish(change, ST_SHARD_UNAVAILABLE,
                      "keys are moving between shards; try again when the move is done");
    else
        change_counted(change);
}

static void count_on_shards(struct volume_change *change)
{
    struct shards *shards = change->worker->master->shards;
    /* A removal needs every shard to know of the drain. `unaware` is a shard that does not, or
     * 0. */
    unsigned unaware = change->action == ACTION_REMOVE ? shards_with_old_volumes(shards, true) : 0;
    char why[SHARDS_WHY];

    SCOPED_BUF path = {};
    buf_adds(&path, ROUTE_VOLUME_KEYS "?own");
    if (change->count.has_work)
        url_put_flag(&path, "work");
    url_put_text(&path, "volume", change->name);
    if (*change->last.leaving)
        url_put_text(&path, "leaving", change->last.leaving);

    if (unaware)
        change_finish(change, ST_SHARD_UNAVAILABLE, "the drain has not reached all shards: %s",
                      shards_why(shards, unaware, why));
    else
        shards_broadcast(change->worker, "GET", buf_text(&path), COUNT_MS, change_summed, change);
}

/*
 * Starts the count. In a store with shards, a removal counts on all of them. A shard whose index is
 * marked as restored refuses to count.
 *
 * Before it counts pending work, the master waits for the commits that the event loops have already
 * submitted (flush_loops.h). A write chooses its volumes and submits its intent in a single loop
 * iteration. So after the wait, every write that has chosen the volume is in the index.
 */
static void change_count(struct volume_change *change)
{
    struct worker *worker = change->worker;
    struct master *master = worker->master;
    bool sharded = shards_active(master->shards);
    change->count.has_work =
        change->action != ACTION_COUNT || http_request_has(change->req, "work");

    if (is_for_all_shards(change))
        count_on_shards(change);
    else if (sharded && trust_needs_reconciling(master))
        change_finish(change, ST_SHARD_UNAVAILABLE,
                      "its index is out of date: run 'larder verify --repair'");
    else if (sharded && change->count.has_work && !master_may_write(master))
        change_finish(change, ST_NOT_LEADER, NULL);
    else if (change->count.has_work)
        flush_loops_start(&change->flush, master, worker->loop, change_flushed, change);
    else
        change_flushed(change, ST_OK);
}

/* --- Handling the request --- */

/* Handles a request that names a single disk. Only a disk that is down can be given up, because a
 * working disk may have last replicas. */
static void give_up_disk(struct volume_change *change)
{
    char disk[DISK_NAME], location[VOLUME_NAME_MAX + DISK_NAME + 1];
    struct volumes *volumes = change->worker->master->volumes;
    (void)snprintf(location, sizeof location, "%s/%s", change->name,
                   disks_name(change->disk, disk));

    if (change->action != ACTION_REMOVE_LOST) {
        change_finish(change, ST_BAD_REQUEST,
                      "%s is one disk of a volume, and cannot be drained or removed on its own. If "
                      "it has failed, give it up with 'larder remove-volume --lost %s'",
                      location, location);
    } else if (!disks_is_down(volumes, change->name, change->disk)) {
        change_finish(change, ST_CONFLICT,
                      "the volume does not report its disk %s as down. Check the name in 'larder "
                      "status'; to give up a disk that still works, unmount it first",
                      disk);
    } else {
        change->action = ACTION_GIVE_UP_DISK;
        submit(change);
    }
}

/* Returns true if the request gives up a volume that can still be read. The result is false with a
 * restored index, because `larder verify --repair` must be able to remove the volumes that have
 * left the store since. */
static bool gives_up_readable(const struct volume_change *change)
{
    const struct master *master = change->worker->master;
    return change->action == ACTION_REMOVE_LOST && !trust_needs_reconciling(master) &&
           volumes_has_responded(master->volumes, change->name) &&
           volume_readable(volumes_state(master->volumes, change->name));
}

/*
 * Chooses the volumes whose last replicas are counted: the volume that is given up while it is
 * readable, or those in the ?leaving of a count. Returns false if the query is invalid.
 */
static bool choose_leaving(struct volume_change *change)
{
    size_t len;
    const char *query = http_request_query(change->req, &len);
    if (gives_up_readable(change))
        memcpy(change->last.leaving, change->name, sizeof change->name);

    if (change->action != ACTION_COUNT || !key_query_has(query, len, "leaving"))
        return true;
    return key_query(query, len, "leaving", change->last.leaving, LEAVING_SIZE) > 0;
}

/* Starts an action on the volume or disk `name`. A count also accepts a volume that is not in the
 * store, since records may still refer to a removed volume. */
static void change_start(struct worker *worker, struct http_request *req, enum action action,
                         const char *name)
{
    struct volumes *volumes = worker->master->volumes;
    struct volume_facts facts;
    struct volume_change *change = xmalloc(sizeof *change);
    *change = (struct volume_change){.worker = worker, .req = req, .action = action};

    bool known = volumes_find(volumes, name, change->name);
    if (!known && action != ACTION_COUNT && action != ACTION_REMEMBER_LOST) {
        change->disk = disks_find(volumes, name, change->name);
        if (change->disk)
            give_up_disk(change);
        else
            change_finish(change, ST_NOT_FOUND, NO_SUCH_VOLUME);
        return;
    }

    if (!known)
        memcpy(change->name, name, strlen(name) + 1);
    (void)volumes_facts(volumes, change->name, &facts);
    change->count.draining = facts.draining;
    change->drain_changes = facts.drain_changes;

    if (!choose_leaving(change))
        change_finish(change, ST_BAD_REQUEST, "the list in ?leaving is empty, invalid or too long");
    else if (action == ACTION_REMOVE || action == ACTION_COUNT || *change->last.leaving)
        change_count(change);
    else
        submit(change);
}

/* Parses the volume's name from the request body, ignoring white space around it. */
static void change_named(struct worker *worker, struct http_request *req, enum status st,
                         const struct buf *body, int action)
{
    char name[VOLUME_NAME_MAX + 1];
    const char *text = buf_text(body);
    const char *end = text + body->len;
    while (end > text && strchr(" \t\r\n", end[-1]))
        end--;
    while (text < end && strchr(" \t\r\n", *text))
        text++;

    if (!st)
        st = placement_volume_name(text, (size_t)(end - text), name);

    if (st == ST_BAD_REQUEST || st == ST_TOO_LARGE) {
        http_reply_status(req, ST_BAD_REQUEST,
                          "invalid volume URL; expected http://host:port[/path]");
        return;
    }
    if (st) {
        http_reply_status(req, st, NULL);
        return;
    }

    if (route_to_first(worker, req))
        return;
    if (action == ACTION_ADD)
        add_volume_start(worker, req, name);
    else
        change_start(worker, req, (enum action)action, name);
}

static void read_name(struct worker *worker, struct http_request *req, enum action action)
{
    input_body(worker, req, VOLUME_NAME_MAX + 64, change_named, (int)action,
               "send the volume's base URL as the body, e.g. http://host:3001");
}

void volume_changes_add(struct worker *worker, struct http_request *req)
{
    read_name(worker, req, ACTION_ADD);
}

void volume_changes_drain(struct worker *worker, struct http_request *req)
{
    read_name(worker, req, http_request_has(req, "stop") ? ACTION_STOP_DRAIN : ACTION_DRAIN);
}

void volume_changes_remove(struct worker *worker, struct http_request *req)
{
    if (http_request_has(req, "remember"))
        read_name(worker, req, ACTION_REMEMBER_LOST);
    else
        read_name(worker, req, http_request_has(req, "lost") ? ACTION_REMOVE_LOST : ACTION_REMOVE);
}

void volume_changes_count(struct worker *worker, struct http_request *req)
{
    char text[VOLUME_NAME_MAX + 64];
    char name[VOLUME_NAME_MAX + 1];
    size_t query_len;
    const char *query = http_request_query(req, &query_len);
    long len = key_query(query, query_len, "volume", text, sizeof text);

    if (len <= 0 || placement_volume_name(text, (size_t)len, name))
        http_reply_status(req, ST_BAD_REQUEST, "name a volume: ?volume=host:port");
    else
        change_start(worker, req, ACTION_COUNT, name);
}

/* Returns why the objects of a volume or disk that was just given up cannot be re-replicated, or
 * NULL if they can. */
static const char *obstacle_to_repair(const struct volume_change *change)
{
    const struct master *master = change->worker->master;
    size_t keeping = volumes_keeping(master->volumes);

    /*
     * No other volume can take the replicas or fragments of a single disk if each already has a
     * file of every object.
     */
    if (change->disk && keeping <= master->config->replicas)
        return "every other volume already has a replica. Replace the disk, or add a volume; "
               "see larder-disks(7), 'Replace a disk'";
    code_set codes = change->disk ? health_lasting_codes(master) : 0;
    for (struct code code; code_set_take(&codes, &code);)
        if (keeping == code_fragments(code))
            return "every other volume already has a fragment. Replace the disk, or add a volume; "
                   "see larder-disks(7), 'Replace a disk'";

    bool loses_nothing = *change->last.leaving && !change->last.unreadable;
    if (master->config->replicas == 1 && !loses_nothing)
        return "the store keeps only one replica, so any object that was still there is lost";
    if (keeping < master->config->replicas)
        return "the store has fewer usable volumes than replicas. Add a volume, or lower the "
               "number of replicas; see larder-disks(7)";
    return NULL;
}

/* Logs the change and responds. A drain with too few other volumes succeeds with a warning, because
 * the operator may be about to add one. */
static void change_recorded(void *arg, enum status st)
{
    static const struct {
        const char *event, *text;
    } done[] = {
        [ACTION_DRAIN] = {"drains", "the volume's replicas are being moved to other volumes"},
        [ACTION_STOP_DRAIN] = {"kept", "the drain is canceled"},
        [ACTION_REMOVE] = {"removed", "the volume is removed"},
        [ACTION_REMOVE_LOST] = {"removed-as-lost",
                                "the volume is removed; its objects will be re-replicated"},
        [ACTION_REMEMBER_LOST] = {"remembered", "the index knows of the volume"},
        [ACTION_GIVE_UP_DISK] = {"disk-given-up",
                                 "the disk is given up; its objects will be re-replicated"}};
    struct volume_change *change = arg;
    struct master *master = change->worker->master;
    struct health health = {.count = 0};

    if (st == ST_CONFLICT) {
        change_finish(change, st, "the drain was canceled: drain the volume first");
        return;
    }
    if (st) {
        change_finish(change, st, st == ST_NOT_FOUND ? NO_SUCH_VOLUME : NULL);
        return;
    }

    janitor_wake(master->janitor);
    char disk[DISK_NAME];
    log_event(LOG_INFO, "volumes", "volume=%s%s%s event=%s", change->name,
              change->disk ? " disk=" : "", disks_name(change->disk, disk),
              done[change->action].event);
    request_log_note_change(change->req, done[change->action].event, change->name);

    if (change->action == ACTION_DRAIN)
        health_of_draining(master, &health);
    bool gives_up = change->action == ACTION_REMOVE_LOST || change->action == ACTION_GIVE_UP_DISK;
    const char *obstacle = gives_up ? obstacle_to_repair(change) : NULL;
    const char *given_up = change->disk ? "the disk is given up" : "the volume is removed";
    SCOPED_BUF text = {};
    if (gives_up)
        health_of_lasting_codes(master, "its fragments cannot be restored", &health);

    if (obstacle)
        buf_addf(&text, "%s, but its objects cannot be re-replicated: %s", given_up, obstacle);
    else
        buf_adds(&text, gives_up && health.count ? given_up : done[change->action].text);

    for (size_t i = 0; i < health.count; i++)
        buf_addf(&text, "\n%s %s. %s", i || obstacle ? "Also," : "But", health.list[i].what,
                 health.list[i].advice);
    if (change->count.remnants)
        buf_addf(&text,
                 "\nKeep its disks: they may still have files of %" PRIu64
                 " lost object%s, which a recovery may need. 'larder lost' lists the losses",
                 change->count.remnants, change->count.remnants == 1 ? "" : "s");

    change_finish(change, ST_OK, "%s", buf_text(&text));
}

/* Sends the response and frees `change`. If `format` is NULL, the default text for `st` is sent. */
static void change_finish(struct volume_change *change, enum status st, const char *format, ...)
{
    char text[HEALTH_TEXT + 128];
    va_list args;
    va_start(args, format);
    if (format)
        (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);

    if (st || !format)
        http_reply_status(change->req, st, format ? text : NULL);
    else
        shards_reply_when_known(change->worker, change->req, text);

    registry_change_free(&change->recorded);
    flush_loops_free(&change->flush);
    free(change);
}
