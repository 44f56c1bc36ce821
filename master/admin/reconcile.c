/*
 * This file handles POST /admin/reconcile, through which `larder verify --repair` brings a restored
 * index up to date with the volumes. While an index is marked as restored, no key locks are
 * granted, so only these requests can change its records.
 *
 * A repair sends these requests:
 *
 * - ?begin checks that no other master is using the volumes, and marks the index as restored. If
 *   this master is a shard, it then starts to find out which keys belong to it.
 * - A request with a JSON body stores corrected records. If one is invalid, none is stored.
 * - The body {"volume":NAME,"given_up":["svXX",...]} sets which disks of a volume are given up.
 * - ?end clears the mark. If this master is a shard, it first drops the entries of other shards'
 *   keys, in batches, and responds with 202 if the request must be repeated.
 * - ?renew and ?leave extend and release the lease that is described below.
 * - ?trusted=VOLUME clears the volume's fact `unverified`, because the repair has taken over all of
 *   its files. ?unverified=VOLUME sets that fact, because the repair has left out doubtful ones.
 *
 * Client writes that started before ?begin may still be in progress afterwards. They have finished
 * when `queues.locked_keys` and `queues.commits` in the status are both 0. A body gets 204, 400 or
 * 409, and any request gets 409 while another repair holds the lease.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/entry.h"
#include "common/format/objects/key.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/objects/version.h"
#include "common/http/server/http_server.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "master/admin/admin.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/repair/janitor.h"
#include "master/shards/map/shards.h"
#include "master/shards/restored.h"
#include "master/shards/shard_requests.h"
#include "master/volumes/disks.h"
#include "master/volumes/registry.h"
#include "master/volumes/volumes.h"

enum {
    BODY_MAX = 4 * 1024 * 1024,
    /* How long ?begin waits for other masters to stop using the volumes. A volume still reports a
     * master as active for one second after that master is killed, or after its own start. If it
     * then stalls, that report stays in effect until it responds again. */
    WAIT_MS = 10000,
    POLL_MS = 200,
    LEASE_MS = 60000, /* The lease expires after this long without a request. */
    NAME_MAX_LEN = 64,
    META_TEXT_MAX = 8192 /* More than the metadata that the attributes of a file can hold. */
};

/* The state of one request that changes the index. reconcile_finish() frees it. */
struct reconcile {
    struct worker *worker;
    struct http_request *req;
    char busy[VOLUME_NAME_MAX + 1]; /* A volume that another master is using, or "". */
    /* The epochs that last owned the disks, each with the highest sequence number that a disk
     * reports for it. */
    struct epoch *epochs;
    size_t epoch_count;
    struct loop_timer *timer; /* Repeats the checks of ?begin. */
    uint64_t until_ms;        /* The deadline for those checks. */
    bool again;               /* ?end is not finished, and the client must repeat it. */
    struct index_change change;
    bool given_up[VOLUME_DISKS]; /* The value that `volume_change` stores. */
    bool is_unverified;          /* Likewise. */
    struct registry_change volume_change;
};

static void reconcile_begin(void *arg);
static void reconcile_committed(void *arg, enum status st);
static void reconcile_finish(struct reconcile *reconcile, enum status st, const char *detail);

/*
 * --- The lease ---
 *
 * Only one repair may run at a time. A second repair would see the first one's changes to the
 * records, and would treat them as errors. Clients can write again after the first repair's ?end,
 * and the second repair would treat their writes as errors too.
 *
 * A repair identifies itself in the Larder-Repair header, and holds the lease until ?end, ?leave or
 * a timeout. The lease is kept in memory only, so after a restart it goes to the first repair that
 * sends a request.
 */

static struct {
    pthread_mutex_t lock;
    char name[NAME_MAX_LEN + 1]; /* The holder's ID, or "" if the lease is free. */
    uint64_t until_ms;           /* The expiry time, by loop_now_ms(). */
} lease = {.lock = PTHREAD_MUTEX_INITIALIZER};

static const char *repair_id(const struct http_request *req)
{
    const char *name = http_request_header(req, HEADER_REPAIR);
    return name ? name : "";
}

/* Acquires or renews the lease. Returns false if another repair holds it. A request without an ID
 * succeeds if the lease is free, but does not exclude others. */
static bool acquire_lease(const struct http_request *req)
{
    const char *name = repair_id(req);
    uint64_t now = loop_now_ms();

    SCOPED_LOCK(&lease.lock);
    bool granted = strlen(name) <= NAME_MAX_LEN &&
                   (!lease.name[0] || strcmp(lease.name, name) == 0 || now >= lease.until_ms);
    if (granted) {
        memcpy(lease.name, name, strlen(name) + 1);
        lease.until_ms = now + LEASE_MS;
    }
    return granted;
}

static void release_lease(const struct http_request *req)
{
    SCOPED_LOCK(&lease.lock);
    if (strcmp(lease.name, repair_id(req)) == 0)
        lease.name[0] = 0;
}

/* --- ?begin and ?end --- */

static struct reconcile *reconcile_new(struct worker *worker, struct http_request *req)
{
    struct reconcile *reconcile = xcalloc(1, sizeof *reconcile);
    reconcile->timer = loop_timer_new(worker->loop, reconcile_begin, reconcile);
    reconcile->worker = worker;
    reconcile->req = req;
    reconcile->until_ms = loop_now_ms() + WAIT_MS;

    index_change_begin(&reconcile->change, worker->loop, reconcile_committed, reconcile);
    /* The individual changes since the backup are unknown, so watchers get a reset event. */
    index_change_event(&reconcile->change, CHANGES_RESET, NULL, 0, "");
    return reconcile;
}

/* Commits the change that marks the index as restored (?begin), or that clears the mark (?end). */
static void change_state(struct reconcile *reconcile, bool restored)
{
    log_event(LOG_WARN, "reconcile", "event=%s", restored ? "begun" : "ended");
    if (restored) {
        index_change_reconciling(&reconcile->change);
    } else {
        index_change_restored(&reconcile->change, false);
        /* A disk that was not scanned may have the last replicas of keys that this index has
         * dropped or never had. The audit must not remove those as orphans. */
        index_change_owning(&reconcile->change);
    }

    index_commit(reconcile->worker->master->index, &reconcile->change);
}

static void note_busy(void *arg, const char *volume, const struct epoch *, bool active)
{
    struct reconcile *reconcile = arg;
    if (active)
        (void)snprintf(reconcile->busy, sizeof reconcile->busy, "%s", volume);
}

/* Collects the epochs that last owned the disks. This master may claim a disk only if its index has
 * all changes that the disk's owner made. So ?begin records in the index that it has all changes of
 * the collected epochs. The repair makes that statement true by the time it ends, because it reads
 * the volumes' files after the epochs were collected. */
static void note_owner(void *arg, const char *, const struct epoch *owner, bool)
{
    struct reconcile *reconcile = arg;
    size_t i = 0;
    while (i < reconcile->epoch_count && strcmp(reconcile->epochs[i].id, owner->id) != 0)
        i++;

    if (i == reconcile->epoch_count) {
        reconcile->epochs = xreallocarray(reconcile->epochs, i + 1, sizeof *reconcile->epochs);
        reconcile->epochs[reconcile->epoch_count++] = *owner;
    } else if (owner->number > reconcile->epochs[i].number) {
        reconcile->epochs[i].number = owner->number;
    }
}

/* Returns true if the master has volumes that it has not checked yet, so that their owners are
 * unknown. This happens when it has only just started, or has only just learned of a volume. */
static bool lacks_owners(struct master *master)
{
    size_t writable, checked, full;
    volumes_count_states(master->volumes, &writable, &checked, &full);
    return checked < volumes_members(master->volumes);
}

/*
 * Handles ?begin. It repeats itself through the timer until no other master is active and all
 * owners are known, or until WAIT_MS has passed. After that time, only an active master makes it
 * fail.
 */
static void reconcile_begin(void *arg)
{
    struct reconcile *reconcile = arg;
    struct master *master = reconcile->worker->master;
    char detail[sizeof reconcile->busy + 128];

    reconcile->busy[0] = '\0';
    volumes_each_owner(master->volumes, note_busy, reconcile);

    if ((reconcile->busy[0] || lacks_owners(master)) && loop_now_ms() < reconcile->until_ms) {
        loop_timer_set(reconcile->timer, POLL_MS);
        return;
    }

    if (reconcile->busy[0]) {
        (void)snprintf(detail, sizeof detail,
                       "another master of this store is using %s: stop it first. GET " ROUTE_HEALTH
                       "?owners on that volume identifies it",
                       reconcile->busy);
        release_lease(reconcile->req);
        if (shards_are_unknown(master->shards))
            reconcile_finish(reconcile, ST_CONFLICT, SHARDS_UNKNOWN ". " SHARDS_UNKNOWN_ADVICE);
        else
            reconcile_finish(reconcile, ST_CONFLICT, detail);
        return;
    }

    volumes_each_owner(master->volumes, note_owner, reconcile);
    for (size_t i = 0; i < reconcile->epoch_count; i++)
        index_change_known_epoch(master->index, &reconcile->change, &reconcile->epochs[i]);
    change_state(reconcile, true);
}

/*
 * Continues ?end on a shard, after a batch of other shards' entries has been dropped. ST_BUSY means
 * that more such entries remain.
 */
static void reconcile_end(void *arg, enum status st)
{
    struct reconcile *reconcile = arg;
    reconcile->again = st == ST_BUSY;
    if (reconcile->again)
        reconcile_finish(reconcile, ST_OK, NULL);
    else if (st)
        reconcile_finish(reconcile, st, NULL);
    else
        change_state(reconcile, false);
}

/* --- Disks that were given up --- */

static enum status decide_given_up(void *arg, bool, struct volume_facts *facts)
{
    const struct reconcile *reconcile = arg;
    memcpy(facts->given_up, reconcile->given_up, sizeof facts->given_up);
    return ST_OK;
}

/* Stores which disks of a volume are given up, if that has changed. Only the first shard stores
 * this, and the others copy its list of volumes. */
static void set_given_up(struct reconcile *reconcile, const char *volume, const struct json *json)
{
    struct master *master = reconcile->worker->master;
    struct registry_change *change = &reconcile->volume_change;
    struct volume_facts facts = {};
    disks_read(&facts, json);
    memcpy(reconcile->given_up, facts.given_up, sizeof facts.given_up);

    *change = (struct registry_change){.decide = decide_given_up,
                                       .done = reconcile_committed,
                                       .arg = reconcile,
                                       .loop = reconcile->worker->loop};

    bool keeps_volumes = !shards_active(master->shards) || shards_keep_volumes(master->shards);
    bool is_known = keeps_volumes && volumes_find(master->volumes, volume, change->name) &&
                    volumes_facts(master->volumes, change->name, &facts);
    if (is_known && memcmp(facts.given_up, reconcile->given_up, sizeof facts.given_up) != 0)
        registry_submit(master->registry, change);
    else
        reconcile_finish(reconcile, ST_OK, NULL);
}

/* --- Volumes that have returned --- */

static enum status decide_verified(void *arg, bool known, struct volume_facts *facts)
{
    const struct reconcile *reconcile = arg;
    facts->local.unverified = reconcile->is_unverified;
    return known ? ST_OK : ST_NOT_FOUND;
}

static void verified_committed(void *reconcile, enum status st)
{
    reconcile_finish(reconcile, st, NULL);
}

/* Handles the parameter "trusted" or "unverified". */
static void set_verified(struct worker *worker, struct http_request *req)
{
    SCOPED_BUF volume = {};
    struct reconcile *reconcile = reconcile_new(worker, req);

    struct registry_change *change = &reconcile->volume_change;
    *change = (struct registry_change){.decide = decide_verified,
                                       .done = verified_committed,
                                       .arg = reconcile,
                                       .loop = worker->loop};
    reconcile->is_unverified = http_request_has(req, "unverified");
    if (!input_text(req, reconcile->is_unverified ? "unverified" : "trusted", &volume) &&
        volumes_find(worker->master->volumes, buf_text(&volume), change->name))
        registry_submit(worker->master->registry, change);
    else
        reconcile_finish(reconcile, ST_BAD_REQUEST,
                         "the parameter must name a volume of the store");
}

/* --- Storing records --- */

/* Stores the percent-encoded metadata if the index has none for the version, or if "reread" says
 * that it may be outdated. If `encoded` is NULL, outdated metadata is removed, and is read from the
 * volumes again when it is needed. */
static enum status update_meta(struct reconcile *reconcile, const struct key *key,
                               const struct record *rec, const char *encoded, bool reread)
{
    SCOPED_BUF old = {};
    struct meta meta;
    if (!reread &&
        (!encoded || !index_get_meta(reconcile->worker->master->index, key, rec, &old, &meta)))
        return ST_OK;

    char text[META_TEXT_MAX + 1];
    long len = encoded ? key_decode(text, META_TEXT_MAX, encoded, strlen(encoded)) : 0;
    if (len < 0)
        return ST_BAD_REQUEST;
    text[len] = '\0';
    if (encoded && !meta_decode(&meta, text, rec->generation, rec->md5))
        return ST_BAD_REQUEST;

    index_change_meta(&reconcile->change, key, rec, encoded ? &meta : NULL);
    return ST_OK;
}

/* Keeps the metadata that the index has for a version, which may be moving between the object's key
 * and its version key. The command does not know how long an INDEXED_LABEL is, so that label is
 * dropped if the batch might not fit into a log entry. */
static enum status keep_meta(struct reconcile *reconcile, const struct key *key,
                             const struct record *rec)
{
    struct index *index = reconcile->worker->master->index;
    SCOPED_BUF text = {}, headers = {};
    struct meta meta;
    struct key other;

    enum status st = index_get_meta(index, key, rec, &text, &meta);
    if (st != ST_NOT_FOUND)
        return st;

    /* Try the other key under which the index may have this version. */
    bool has_other;
    if (key_is_internal(key->bytes, key->len))
        has_other = version_key_object(&other, key).kind != VERSION_SIDECAR;
    else
        has_other = !version_key(&other, key, version_id_of(rec->generation, rec->naming));
    if (has_other)
        st = index_get_meta(index, &other, rec, &text, &meta);

    if (!st && reconcile->change.ops.len > ENTRY_MAX / 4) {
        stored_headers_omit_indexed(&headers, meta.headers);
        meta.headers = buf_text(&headers);
    }

    index_change_meta(&reconcile->change, key, rec, st ? NULL : &meta);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/*
 * Adds one record to the index change. "value" and "work" are the record's two encoded index
 * entries, and either may be null. Returns ST_CONFLICT if the key belongs to another shard.
 */
static enum status add_record(struct reconcile *reconcile, const struct json *json)
{
    const char *name = json_text(json_member(json, "key"));
    const char *value = json_text(json_member(json, "value"));
    const char *work = json_text(json_member(json, "work"));
    SCOPED_RECORD rec = {};
    struct key key;
    if (!name || key_from_path(&key, name, strlen(name)))
        return ST_BAD_REQUEST;
    if (!shards_is_placed(reconcile->worker->master->shards, &key))
        return ST_CONFLICT;

    enum status st =
        record_decode(&rec, value, value ? strlen(value) : 0, work, work ? strlen(work) : 0);
    if (!st)
        index_change_record(&reconcile->change, &key, &rec);

    /*
     * With "known", the index keeps its own metadata for the version. A record without "value"
     * loses its metadata.
     */
    const char *encoded = value ? json_text(json_member(json, "meta")) : NULL;
    bool reread = !value || json_bool(json_member(json, "reread"), false);
    if (!st && value && json_bool(json_member(json, "known"), false))
        st = keep_meta(reconcile, &key, &rec);
    else if (!st)
        st = update_meta(reconcile, &key, &rec, encoded, reread);

    return st == ST_CORRUPT ? ST_BAD_REQUEST : st;
}

static void reconcile_read(struct worker *worker, struct http_request *req, enum status st,
                           const struct buf *text, int)
{
    struct reconcile *reconcile = reconcile_new(worker, req);

    SCOPED_JSON *json = st ? NULL : json_parse(buf_text(text), text->len, NULL);
    const char *volume = json_text(json_member(json, "volume"));
    if (volume) {
        set_given_up(reconcile, volume, json);
        return;
    }

    const struct json *records = json_member(json, "records");
    if (!st && !records)
        st = ST_BAD_REQUEST;
    for (size_t i = 0; i < json_count(records) && !st; i++)
        st = add_record(reconcile, json_item(records, i));

    if (st == ST_CONFLICT)
        reconcile_finish(reconcile, st,
                         "a key belongs to another shard; upgrade the larder command");
    else if (st)
        reconcile_finish(reconcile, st, NULL);
    else
        index_commit(worker->master->index, &reconcile->change);
}

/* --- Handling the request --- */

static void begin_or_end(struct worker *worker, struct http_request *req, bool begins)
{
    struct reconcile *reconcile = reconcile_new(worker, req);

    if (begins)
        reconcile_begin(reconcile);
    else if (shards_active(worker->master->shards))
        shards_purge(worker, reconcile_end, reconcile);
    else
        change_state(reconcile, false);
}

void reconcile_start(struct worker *worker, struct http_request *req)
{
    bool begins = http_request_has(req, "begin");
    bool ends = http_request_has(req, "end");

    if (http_request_has(req, "leave")) {
        release_lease(req);
        http_reply(req, 204, NULL, 0);
    } else if (!begins && !trust_needs_reconciling(worker->master)) {
        http_reply_status(req, ST_CONFLICT, "this index is not marked as restored");
    } else if (!acquire_lease(req)) {
        http_reply_status(req, ST_CONFLICT,
                          "another 'larder verify --repair' is running on this index. Wait for it "
                          "to finish, or for one minute if it was killed");
    } else if (!begins && http_request_has(req, "renew")) {
        http_reply(req, 204, NULL, 0);
    } else if (!begins && !shards_is_placed(worker->master->shards, NULL)) {
        http_reply_status(req, ST_CONFLICT,
                          "this shard must reach all other shards to find out which keys it has");
    } else if (http_request_has(req, "trusted") || http_request_has(req, "unverified")) {
        set_verified(worker, req);
    } else if (begins || ends) {
        begin_or_end(worker, req, begins);
    } else {
        input_body(worker, req, BODY_MAX, reconcile_read, 0, "send {\"records\":[...]}");
    }
}

/* Ends ?begin on a shard, once shards_seek() has started to find out which keys it has. */
static void reconcile_sought(void *reconcile, enum status st)
{
    reconcile_finish(reconcile, st,
                     st == ST_SHARD_UNAVAILABLE ? "this master is not a shard of the store" : NULL);
}

static void reconcile_committed(void *arg, enum status st)
{
    struct reconcile *reconcile = arg;
    const struct master *master = reconcile->worker->master;
    /* The repair has ended. Restored records may refer to volumes that have since been drained or
     * lost, so start a scan of the index that finds those records (sweep.h). */
    if (!st && !trust_needs_reconciling(master)) {
        volumes_will_be_claimed(master->volumes); /* Writes wait until the disks are claimed. */
        janitor_request_sweep(master->janitor);
        release_lease(reconcile->req);
    }

    if (!st && shards_active(master->shards) && http_request_has(reconcile->req, "begin"))
        shards_seek(reconcile->worker, reconcile_sought, reconcile);
    else
        reconcile_finish(reconcile, st, NULL);
}

static void reconcile_finish(struct reconcile *reconcile, enum status st, const char *detail)
{
    if (st)
        http_reply_status(reconcile->req, st, detail);
    else
        http_reply(reconcile->req, reconcile->again ? 202 : 204, NULL, 0);

    loop_timer_free(reconcile->timer);
    free(reconcile->epochs);
    registry_change_free(&reconcile->volume_change);
    index_change_free(&reconcile->change);
    free(reconcile);
}
