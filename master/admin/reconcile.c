/*
 * POST /admin/reconcile: what `larder verify --repair` has found out about keys of an index that
 * was restored. The path:
 *   reconcile_start
 *   reconcile_begin      ?begin: no other master uses the volumes; the index counts as restored
 *   reconcile_read       a body: every record in it is good, or nothing is done
 *   reconcile_end        ?end: a shard has no entries of other shards' keys any more
 *   reconcile_committed  the index has it; after ?begin a shard seeks its place
 *   reconcile_finish
 *
 * While an index counts as restored nobody else writes it: key locks are not given out.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/key.h"
#include "common/format/record.h"
#include "common/http/http_server.h"
#include "master/admin/admin.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/index.h"
#include "master/repair/janitor.h"
#include "master/shards/members.h"
#include "master/shards/restored.h"
#include "master/volumes/volumes.h"

enum {
    BODY_MAX = 4 * 1024 * 1024,
    WAIT_MS = 4000, /* another master that was killed counts as heard for a second */
    POLL_MS = 200,
    LEASE_MS = 60000, /* a repair that says nothing for so long is forgotten */
    NAME_MAX_LEN = 64
};

/* A change of the index; owns itself until reconcile_finish(). */
struct reconcile {
    struct worker *worker;
    struct http_request *req;
    char busy[VOLUME_NAME_MAX + 1]; /* a volume that another master is using; "": none */
    struct epoch *epochs;           /* whose the disks were, each with its highest number */
    size_t epoch_count;
    struct loop_timer *timer; /* while such a one is waited for, */
    uint64_t until_ms;        /* but not for long */
    bool again;               /* ?end has done a part */
    struct index_change change;
};

static void reconcile_begin(void *arg);
static void reconcile_committed(void *arg, enum status st);
static void reconcile_finish(struct reconcile *reconcile, enum status st, const char *detail);

/* --- one at a time ---
 *
 * Whoever names himself (Larder-Repair) with ?begin is the one who does this, until ?end or ?leave,
 * or until he has not been heard of for a minute: of two at once each would take the other's
 * records, or the writes that come after the first one's end, for faults. In memory only: after a
 * restart the next to come has it. */

static struct {
    pthread_mutex_t lock;
    char name[NAME_MAX_LEN + 1]; /* "": nobody */
    uint64_t until_ms;           /* of loop_now_ms() */
} lease = {.lock = PTHREAD_MUTEX_INITIALIZER};

static const char *repair_id(const struct http_request *req)
{
    const char *name = http_request_header(req, "Larder-Repair");
    return name ? name : "";
}

/* One without a name is let through while nobody is at it, and does not keep others out. One whose
 * time is over goes on where nobody else has come. */
static bool acquire_lease(const struct http_request *req)
{
    const char *name = repair_id(req);
    uint64_t now = loop_now_ms();
    (void)pthread_mutex_lock(&lease.lock);
    bool granted = strlen(name) <= NAME_MAX_LEN &&
                   (!lease.name[0] || strcmp(lease.name, name) == 0 || now >= lease.until_ms);
    if (granted) {
        memcpy(lease.name, name, strlen(name) + 1);
        lease.until_ms = now + LEASE_MS;
    }
    (void)pthread_mutex_unlock(&lease.lock);
    return granted;
}

static void release_lease(const struct http_request *req)
{
    (void)pthread_mutex_lock(&lease.lock);
    if (strcmp(lease.name, repair_id(req)) == 0)
        lease.name[0] = 0;
    (void)pthread_mutex_unlock(&lease.lock);
}

/* --- ?begin and ?end: the state of the index --- */

/* NULL: no memory, which was answered. */
static struct reconcile *reconcile_new(struct worker *worker, struct http_request *req)
{
    struct reconcile *reconcile = calloc(1, sizeof *reconcile);
    if (reconcile)
        reconcile->timer = loop_timer_new(worker->loop, reconcile_begin, reconcile);
    if (!reconcile || !reconcile->timer) {
        free(reconcile);
        http_reply_status(req, ST_NO_MEMORY, NULL);
        return NULL;
    }
    reconcile->worker = worker;
    reconcile->req = req;
    reconcile->until_ms = loop_now_ms() + WAIT_MS;
    index_change_begin(&reconcile->change, worker->loop, reconcile_committed, reconcile);
    /* Watchers cannot be told what became of each key since the backup. */
    index_change_event(&reconcile->change, CHANGES_RESET, NULL, 0, "");
    return reconcile;
}

static void change_state(struct reconcile *reconcile, bool restored)
{
    log_event(LOG_WARN, "reconcile", "event=%s", restored ? "begun" : "ended");
    if (restored)
        index_change_reconciling(&reconcile->change);
    else
        index_change_restored(&reconcile->change, false);
    index_commit(reconcile->worker->master->index, &reconcile->change);
}

static void note_busy(void *arg, const char *volume, const struct epoch *owner UNUSED, bool active)
{
    struct reconcile *reconcile = arg;
    if (active)
        (void)snprintf(reconcile->busy, sizeof reconcile->busy, "%s", volume);
}

/* Whose the disks were last, before their files are read: so all that was written up to now is
 * known when those have been gone through. */
static void note_owner(void *arg, const char *volume UNUSED, const struct epoch *owner,
                       bool active UNUSED)
{
    struct reconcile *reconcile = arg;
    size_t i = 0;
    while (i < reconcile->epoch_count && strcmp(reconcile->epochs[i].id, owner->id) != 0)
        i++;
    if (i == reconcile->epoch_count) {
        struct epoch *more = realloc(reconcile->epochs, (i + 1) * sizeof *more);
        if (!more)
            return; /* its disks are not ours then, and the repair has to be made once more */
        reconcile->epochs = more;
        more[reconcile->epoch_count++] = *owner;
    } else if (owner->number > reconcile->epochs[i].number) {
        reconcile->epochs[i].number = owner->number;
    }
}

/* A shard may have learnt of volumes just now. */
static bool lacks_owners(struct master *master)
{
    size_t writable, checked, full;
    if (!shards_active(master->shards))
        return false;
    volumes_tally(master->volumes, &writable, &checked, &full);
    return checked < volumes_members(master->volumes);
}

static void reconcile_begin(void *arg)
{
    struct reconcile *reconcile = arg;
    struct master *master = reconcile->worker->master;
    char detail[sizeof reconcile->busy + 128];
    reconcile->busy[0] = '\0';
    volumes_each_owner(master->volumes, note_busy, reconcile);
    if ((reconcile->busy[0] || lacks_owners(master)) && loop_now_ms() < reconcile->until_ms) {
        loop_timer_set(reconcile->timer, POLL_MS);
    } else if (reconcile->busy[0]) {
        (void)snprintf(detail, sizeof detail,
                       "another master of this store is using %s: stop it first. GET "
                       "/admin/health?owners on that volume identifies it",
                       reconcile->busy);
        release_lease(reconcile->req);
        reconcile_finish(reconcile, ST_CONFLICT,
                         shards_are_unknown(master->shards) ? SHARDS_UNKNOWN
                             ". " SHARDS_UNKNOWN_ADVICE
                                                            : detail);
    } else {
        volumes_each_owner(master->volumes, note_owner, reconcile);
        for (size_t i = 0; i < reconcile->epoch_count; i++)
            index_change_known_epoch(master->index, &reconcile->change, &reconcile->epochs[i]);
        change_state(reconcile, true);
    }
}

static void reconcile_end(void *arg, enum status st)
{
    struct reconcile *reconcile = arg;
    reconcile->again = st == ST_BUSY;
    if (st)
        reconcile_finish(reconcile, reconcile->again ? ST_OK : st, NULL);
    else
        change_state(reconcile, false);
}

/* --- records --- */

/* One record, as the index keeps it: two texts, either may be null. */
static enum status add_record(struct reconcile *reconcile, const struct json *json)
{
    const char *name = json_text(json_member(json, "key"));
    const char *value = json_text(json_member(json, "value"));
    const char *work = json_text(json_member(json, "work"));
    struct record rec;
    struct key key;
    if (!name || key_from_path(&key, name, strlen(name)))
        return ST_BAD_REQUEST;
    if (!shards_is_placed(reconcile->worker->master->shards, &key))
        return ST_CONFLICT;
    record_init(&rec);
    enum status st =
        record_decode(&rec, value, value ? strlen(value) : 0, work, work ? strlen(work) : 0);
    if (!st)
        index_change_record(&reconcile->change, &key, &rec);
    /* Metadata that the index lacks is read from the volumes when it is needed. */
    if (!st && (!value || json_bool(json_member(json, "reread"), false)))
        index_change_meta(&reconcile->change, &key, &rec, NULL);
    record_free(&rec);
    return st == ST_CORRUPT ? ST_BAD_REQUEST : st;
}

static void reconcile_read(struct worker *worker, struct http_request *req, enum status st,
                           const struct buf *text, int what UNUSED)
{
    struct reconcile *reconcile = reconcile_new(worker, req);
    if (!reconcile)
        return;
    struct json *json = st ? NULL : json_parse(buf_text(text), text->len, NULL);
    const struct json *records = json_member(json, "records");
    if (!st && !records)
        st = ST_BAD_REQUEST;
    for (size_t i = 0; i < json_count(records) && !st; i++)
        st = add_record(reconcile, json_item(records, i));
    json_free(json);
    if (st)
        reconcile_finish(reconcile, st,
                         st == ST_CONFLICT
                             ? "a key belongs to another shard; upgrade the larder command"
                             : NULL);
    else
        index_commit(worker->master->index, &reconcile->change);
}

/* --- the way of a request --- */

void reconcile_start(struct worker *worker, struct http_request *req)
{
    bool begins = http_request_has(req, "begin");
    bool ends = http_request_has(req, "end");
    if (http_request_has(req, "leave")) {
        release_lease(req);
        http_reply(req, 204, NULL, 0);
    } else if (!begins && !index_restored(worker->master->index)) {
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
    } else if (begins || ends) {
        struct reconcile *reconcile = reconcile_new(worker, req);
        if (reconcile && begins)
            reconcile_begin(reconcile);
        else if (reconcile && shards_active(worker->master->shards))
            shards_purge(worker, reconcile_end, reconcile);
        else if (reconcile)
            change_state(reconcile, false);
    } else {
        input_body(worker, req, BODY_MAX, reconcile_read, 0, "send {\"records\":[...]}");
    }
}

static void reconcile_sought(void *reconcile, enum status st)
{
    reconcile_finish(reconcile, st,
                     st == ST_SHARD_UNAVAILABLE ? "this master is not a shard of the store" : NULL);
}

static void reconcile_committed(void *arg, enum status st)
{
    struct reconcile *reconcile = arg;
    const struct master *master = reconcile->worker->master;
    /* What was restored may stand on volumes that are drained or lost by now. */
    if (!st && !index_restored(master->index)) {
        volumes_will_be_claimed(master->volumes); /* writes wait for that */
        janitor_demand_sweep(master->janitor);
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
    index_change_free(&reconcile->change);
    free(reconcile);
}
