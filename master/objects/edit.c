/*
 * The steps that all edits share, before and after the flow does its own work:
 *
 * 1. edit_try() waits until the volumes are ready. If the index is slow, a prefetch of the
 *    key's entries precedes it.
 * 2. edit_lock() locks the key, reads its record, and runs the flow's `check`. Versioning may
 *    replace the flow at this point (history.h). edit_check_quota() then applies the quota.
 * 3. edit_check_conditions() evaluates If-Match and similar conditions, which may need requests to
 *    the volume servers.
 * 4. edit_begin() hands over to the flow.
 * 5. The flow calls edit_end(), which unlocks the key and reports the result.
 *
 * Just after startup the volumes are still being checked and their disks claimed, so a write would
 * be refused or be under-replicated. Every edit waits for that. It also waits if a background job
 * or a rebalance has locked the key, which can take seconds on busy disks.
 *
 * If another client has locked the key, an edit with `exclusive` set (edit.h) fails at once with a
 * 409. Any other edit waits for the lock. The S3 endpoint uses edits that wait, because S3 clients
 * do not retry after a 409. Waiting edits poll, so they do not run in order of arrival. They hold
 * no lock, and a request's body stays unread in its connection.
 */
#include "master/objects/edit.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/base/table.h"
#include "common/encryption/cipher_label.h"
#include "common/format/objects/modified_time.h"
#include "common/format/objects/size_tag.h"
#include "common/http/conditions.h"
#include "common/store_key/masked_digests.h"
#include "master/config.h"
#include "master/context.h"
#include "master/health/health.h"
#include "master/index/cache/index_prefetch.h"
#include "master/index/index_later.h"
#include "master/index/keylock.h"
#include "master/index/trust.h"
#include "master/objects/versions/history.h"
#include "master/objects/versions/history_change.h"
#include "master/repair/late_md5.h"
#include "master/replicas/fanout.h"
#include "master/shards/map/shards.h"
#include "master/volumes/volumes.h"
#include "master/webhooks/enqueue.h"

/*
 * An edit that has to wait tries again every RETRY_MS. It waits at most:
 *
 * - VOLUMES_WAIT_MS for disks to be claimed, which is slow if a volume has many disks.
 * - LOCK_WAIT_MS for the key's lock, or for space in the bucket's quota. This is less than the
 *   timeout of S3 clients.
 */
enum { RETRY_MS = 5, VOLUMES_WAIT_MS = 10000, LOCK_WAIT_MS = 20000, HEAD_TIMEOUT_MS = 5000 };

static void edit_try(void *arg);
static void edit_lock(struct edit *edit);
static void edit_check_conditions(struct edit *edit);
static void edit_heads_done(void *arg, const struct fanout_response *responses, size_t count);
static void edit_begin(struct edit *edit, enum status st);
static void unlock(struct edit *edit);

/* Starts a prefetch if the index is slow. Returns true if edit_try() will be called once the key's
 * entries are in the cache. */
static bool prefetch(struct edit *edit)
{
    const struct edit_operation *op = &edit->op;
    struct index *index = edit->worker->master->index;
    bool conditional = op->match || op->none_match || op->unmodified || op->seen;
    const struct index_lookup lookup = {.key = &edit->key,
                                        .kind = conditional ? INDEX_LOOKUP_CONDITION
                                                            : INDEX_LOOKUP_EDIT,
                                        .version = op->version};
    if (!index_should_prefetch(index, &lookup))
        return false;
    return index_prefetch(index, &lookup, edit->worker->loop, edit_try, edit);
}

static void edit_new(struct worker *worker, const struct key *key, const struct edit_flow *flow,
                     const struct edit_operation *op, bool eager)
{
    struct edit *edit = xcalloc(1, flow->size);
    edit->worker = worker;
    edit->op = *op;
    edit->key = *key;
    edit->flow = flow;

    if (prefetch(edit))
        return;
    if (eager)
        edit_try(edit);
    else
        edit_restart(edit);
}

void edit_submit(struct worker *worker, const struct key *key, const struct edit_flow *flow,
                 const struct edit_operation *op)
{
    edit_new(worker, key, flow, op, false);
}

void edit_submit_eager(struct worker *worker, const struct key *key, const struct edit_flow *flow,
                       const struct edit_operation *op)
{
    edit_new(worker, key, flow, op, true);
}

void edit_restart(struct edit *edit)
{
    edit->wait_start_ms = loop_now_ms();
    edit->message = (struct loop_message){.fn = edit_try, .arg = edit};
    loop_post(edit->worker->loop, &edit->message);
}

/* Schedules another call of edit_try(). Returns false instead if the edit has already waited for
 * `limit_ms`. */
static bool retry_later(struct edit *edit, uint64_t limit_ms)
{
    if (!edit->timer) {
        edit->timer = loop_timer_new(edit->worker->loop, edit_try, edit);
        edit->wait_start_ms = loop_now_ms();
    }
    if (loop_now_ms() - edit->wait_start_ms >= limit_ms)
        return false;

    loop_timer_set(edit->timer, RETRY_MS);
    return true;
}

/* A restored index accepts no edits until it has been reconciled with the volumes, because an edit
 * could overwrite newer data or bring back deleted data. The master may discover that its index is
 * outdated while an edit waits, so every attempt checks this. */
static void edit_try(void *arg)
{
    struct edit *edit = arg;
    const struct master *master = edit->worker->master;
    if (trust_check_write(master) == ST_READ_ONLY) {
        edit_end(edit, ST_READ_ONLY, NULL);
        return;
    }

    bool waits = false;
    if (volumes_settling(master->volumes, master->config->replicas))
        waits = retry_later(edit, VOLUMES_WAIT_MS + volumes_spin_up_ms(master->volumes, NULL));
    if (!waits)
        edit_lock(edit);
}

/* Handles a key that has moved to another shard, or is being moved. The edit waits for the move to
 * finish before it fails with ST_WRONG_SHARD, so that the caller can retry on the key's new
 * shard. */
static void edit_wrong_shard(struct edit *edit)
{
    bool waits = false;
    if (!shards_other(edit->worker->master->shards, &edit->key))
        waits = retry_later(edit, SHARDS_WAIT_MS);
    if (!waits)
        edit_end(edit, ST_WRONG_SHARD, status_text(ST_WRONG_SHARD));
}

static bool is_any(const char *tags);

/* Returns true if the edit should wait for the object's pending MD5. A native client may give the
 * MD5 as an ETag, and a rebalance verifies new replicas with it. */
static bool needs_md5(const struct edit *edit)
{
    const struct edit_operation *op = &edit->op;
    bool has_tags =
        (op->match && !is_any(op->match)) || (op->none_match && !is_any(op->none_match));
    return record_awaits_md5(&edit->rec) && (op->rebalance || (op->exclusive && has_tags));
}

static void md5_awaited(void *arg, enum status st)
{
    struct edit *edit = arg;
    edit->awaited_md5 = true;
    if (st)
        edit_end(edit, st, st == ST_BUSY ? LATE_MD5_TIMEOUT : NULL);
    else
        edit_restart(edit);
}

/* Gives the edit another flow. Returns its new address. */
static struct edit *change_flow(struct edit *edit, const struct edit_flow *flow)
{
    struct edit *changed = xcalloc(1, flow->size);

    loop_timer_free(edit->timer); /* It points to the old address. */
    *changed = *edit;
    changed->timer = NULL;
    changed->flow = flow;
    free(edit);
    return changed;
}

/* Continues with the conditions if the quota admits the edit. An edit that must wait for space
 * releases its key meanwhile. */
static void edit_check_quota(struct edit *edit)
{
    SCOPED_BUF why = {};
    enum status st = quota_admit(edit, &why);
    bool waits = false;
    if (st == ST_BUSY)
        waits = retry_later(edit, LOCK_WAIT_MS);

    if (!st)
        edit_check_conditions(edit);
    else if (waits)
        edit_yield(edit);
    else
        edit_end(edit, st, why.len ? why.data : NULL);
}

/* Continues once the record has been read with the result `st`. It lets versioning replace the
 * flow, and runs the flow's `check`. */
static void edit_check(struct edit *edit, enum status st)
{
    const struct edit_flow *flow = edit->flow;
    void (*missing)(void *edit) = flow->missing;
    if (!st)
        st = history_prepare(edit, &flow);
    if (!st && flow != edit->flow)
        edit = change_flow(edit, flow);

    if (!st)
        st = flow->check(edit);
    if (st == ST_NOT_FOUND)
        st = trust_miss(edit->worker->master);

    if (st == ST_NOT_FOUND && missing)
        missing(edit);
    else if (st)
        edit_end(edit, st, NULL);
    else
        edit_check_quota(edit);
}

static void index_probed(void *edit, enum status st)
{
    if (st)
        edit_end(edit, st, NULL);
    else
        edit_restart(edit);
}

/* Handles a record that may be outdated. An empty commit either makes the index reliable again, or
 * yields the reason why the edit is impossible. */
static void probe_index(struct edit *edit)
{
    unlock(edit);
    record_free(&edit->rec);
    index_change_begin(&edit->change, edit->worker->loop, index_probed, edit);
    edit->change.uses_reserve = true;
    index_commit(edit->worker->master->index, &edit->change);
}

/* Handles a key that is locked only for the last commit of a DELETE, which takes about as long as
 * one append. Makes that commit start now, and moves the edit's next attempt forward. */
static void await_last_commit(struct edit *edit)
{
    index_hurry(edit->worker->master->index);
    loop_timer_set(edit->timer, 1);
}

/* Locks the key. If this returns false, the edit has ended or will try again. */
static bool take_lock(struct edit *edit)
{
    struct master *master = edit->worker->master;
    if (edit->op.nested)
        edit->locked = keylock_try_nested(master->locks, &edit->key);
    else if (edit->flow->is_maintenance)
        edit->locked = keylock_try_maintenance(master->locks, &edit->key);
    else
        edit->locked = keylock_try(master->locks, &edit->key);
    if (edit->locked)
        return true;

    if (!edit->op.nested && !shards_may_change(master->shards, &edit->key)) {
        edit_wrong_shard(edit);
        return false;
    }

    if (edit->op.exclusive && keylock_held_by_client(master->locks, &edit->key)) {
        edit_end(edit, ST_CONFLICT, NULL);
        return false;
    }

    bool waits = retry_later(edit, LOCK_WAIT_MS + volumes_spin_up_ms(master->volumes, NULL));
    if (!waits)
        edit_end(edit, ST_CONFLICT, NULL);
    else if (keylock_is_deleted(master->locks, &edit->key))
        await_last_commit(edit);
    return false;
}

static void edit_lock(struct edit *edit)
{
    struct master *master = edit->worker->master;
    enum status st = trust_check_write(master);
    if (st) {
        edit_end(edit, st, NULL);
        return;
    }

    /* The lock may be from an earlier term, after which another leader has moved the key. */
    if (edit->op.shares_lock && !shards_may_change(master->shards, &edit->key)) {
        edit_end(edit, ST_CONFLICT, NULL);
        return;
    }
    if (!edit->op.shares_lock && !take_lock(edit))
        return;

    st = index_get_all(master->index, &edit->key, &edit->rec);
    if (!st && edit->rec.term == INDEX_NO_TERM) {
        probe_index(edit);
        return;
    }

    if (!st && needs_md5(edit) && !edit->awaited_md5) {
        edit_yield(edit);
        late_md5_wait_eager(edit->worker, &edit->key, md5_awaited, edit);
        return;
    }

    /* The MD5 is still pending after the wait. Only a rebalance can continue without it. */
    if (!st && needs_md5(edit) && !edit->op.rebalance) {
        edit_end(edit, ST_UNAVAILABLE,
                 "the condition needs the object's MD5, which cannot be computed now. Try again "
                 "later; 'larder status' shows the cause");
        return;
    }

    edit_check(edit, st);
}

/*
 * --- Conditions: If-Match, If-None-Match, If-Unmodified-Since (RFC 9110, section 13) ---
 *
 * The index shows whether an object exists. However, a client gets the object's ETag and time from
 * a GET, and replicas on WebDAV volumes have their own ETags and times. Each replica is therefore
 * sent a HEAD with the same condition. The client may have read any replica, so one matching
 * replica is enough. The client may also have read the object through the master, which computes
 * the ETag from the index, so a match with that ETag is enough too.
 *
 * A fragment has the object's time, but an ETag of its own. For a coded object, the index alone
 * therefore decides about ETags.
 *
 * The key is locked, so a condition that holds now still holds when the change is committed.
 * If-Modified-Since is ignored. An unlinked key counts as having no object, and so does a delete
 * marker.
 */

/* These two return what the conditions apply to: the named version, or else the current one. */
static const struct key *subject_key(const struct edit *edit)
{
    return edit->named ? &edit->named->key : &edit->key;
}

static const struct record *subject_record(const struct edit *edit)
{
    return edit->named ? &edit->named->rec : &edit->rec;
}

/* Returns whether a list of ETags is "*". `tags` may be NULL. */
static bool is_any(const char *tags)
{
    return tags && tags[strspn(tags, " \t")] == '*';
}

/* Adds a condition that the volumes must evaluate. The index alone decides about "*". */
static void add_condition(struct edit *edit, const char *name, const char *value)
{
    if (!value || is_any(value))
        return;
    buf_addf(&edit->conditions, "%s: %s", name, value);
    buf_addc(&edit->conditions, 0);
}

/* Sends one HEAD per condition to each readable replica. The requests are grouped by condition, and
 * edit_heads_done() relies on that order. */
static enum status send_heads(struct edit *edit)
{
    const struct record *rec = subject_record(edit);
    struct volumes *volumes = edit->worker->master->volumes;
    struct fanout_item items[2 * RECORD_REPLICAS_MAX];
    struct object_file files[RECORD_REPLICAS_MAX];
    size_t replicas = 0;
    size_t count = 0;

    for (size_t i = 0; i < rec->location_count; i++)
        if (volume_readable(volumes_state(volumes, rec->locations[i])))
            files[replicas++] = record_file(rec, i);
    if (!replicas)
        return ST_UNAVAILABLE;

    const char *end = edit->conditions.data + edit->conditions.len;
    for (const char *header = edit->conditions.data; header < end; header += strlen(header) + 1)
        for (size_t i = 0; i < replicas; i++)
            items[count++] = (struct fanout_item){.location = files[i].location,
                                                  .label = files[i].label,
                                                  .generation = rec->generation,
                                                  .naming = rec->naming,
                                                  .header = header};
    fanout_start(edit->worker, edit->op.request_id, "HEAD", subject_key(edit), items, count,
                 HEAD_TIMEOUT_MS, edit_heads_done, edit);
    return ST_OK;
}

/* Returns whether the ETag that the index gives the object is among `tags`. NULL matches nothing,
 * and "*" matches everything. `weak` selects the weak comparison. */
static bool index_has_tag(const struct edit *edit, const char *tags, bool weak)
{
    const struct record *rec = subject_record(edit);
    SCOPED_BUF text = {};
    struct meta meta;
    char etag[META_ETAG];
    if (!tags || is_any(tags))
        return tags != NULL;

    bool known = !index_get_meta(edit->worker->master->index, subject_key(edit), rec, &text, &meta);
    if (known)
        client_etag(&meta, rec->md5, etag);
    if (known && conditions_match(tags, etag, weak))
        return true;

    /* The MD5 counts too, even if the object is multipart and its replicas have other ETags. */
    (void)snprintf(etag, sizeof etag, "\"%s\"", rec->md5);
    return *rec->md5 && conditions_match(tags, etag, weak);
}

/* Evaluates If-Unmodified-Since for an object with a kept time. For any other object, it leaves the
 * condition to the volumes, which compare it with their files' times. */
static enum status check_unmodified(struct edit *edit)
{
    const struct conditions conditions = {.if_unmodified_since = edit->op.unmodified};
    SCOPED_BUF text = {};
    struct meta meta;
    uint64_t offset, length;
    if (!edit->op.unmodified)
        return ST_OK;

    enum status st = index_get_meta(edit->worker->master->index, subject_key(edit),
                                    subject_record(edit), &text, &meta);
    if (st || !kept_time_ms(meta.headers)) {
        add_condition(edit, "If-Unmodified-Since", edit->op.unmodified);
        return ST_OK;
    }

    int http = conditions_status(&conditions, "", meta_last_modified(&meta), 0, &offset, &length);
    return http == 200 ? ST_OK : ST_CONDITION;
}

/* Returns ST_OK if the index shows that the object has this size. */
static enum status check_size(struct edit *edit, uint64_t size)
{
    SCOPED_BUF text = {};
    struct meta meta;
    enum status st = index_get_meta(edit->worker->master->index, subject_key(edit),
                                    subject_record(edit), &text, &meta);
    if (!st)
        return meta_client_size(&meta) == size ? ST_OK : ST_CONDITION;
    if (st != ST_NOT_FOUND)
        return st;

    edit->why = "the object's size cannot be compared, because the index does not have it yet. Run "
                "'larder ls --sizes' once";
    return ST_CONDITION;
}

/* Evaluates the conditions as far as the index allows, and sends the remaining ones to the volumes.
 * An If-Match may also carry a size that the object must have (size_tag_split()). */
static void edit_check_conditions(struct edit *edit)
{
    const struct record *rec = subject_record(edit);
    char etag[META_ETAG];
    uint64_t size;
    bool has_size = size_tag_split(edit->op.match, &size, etag);
    const char *match = has_size ? etag : edit->op.match;
    const char *none_match = edit->op.none_match;

    bool exists = rec->state == KEY_LIVE && !naming_is_marker(rec->naming);
    bool fails = exists ? index_has_tag(edit, none_match, true) : match != NULL;
    enum status st = fails ? ST_CONDITION : ST_OK;
    if (fails && !exists && trust_miss(edit->worker->master) == ST_LAGGING)
        st = ST_LAGGING;
    if (!st && has_size)
        st = check_size(edit, size);

    if (!st && exists) {
        /* If-Unmodified-Since counts only without If-Match. The volumes get an If-Match only if the
         * index's ETag does not match already. */
        bool is_coded = record_has_fragments(rec);
        bool unmatched = match && !index_has_tag(edit, match, false);
        if (!match)
            st = check_unmodified(edit);
        else if (unmatched)
            add_condition(edit, "If-Match", match);
        if (!is_coded)
            add_condition(edit, "If-None-Match", none_match);
        if (is_coded && unmatched)
            st = ST_CONDITION;
    }

    if (!st && edit->conditions.len) {
        st = send_heads(edit);
        if (!st)
            return; /* edit_heads_done() continues. */
    }
    edit_begin(edit, st);
}

/* Evaluates the replicas' responses to one condition. If `excluded` is set (If-None-Match), the
 * condition must hold for every replica. Otherwise it must hold for at least one. Replicas that
 * respond with an error, or not at all, are ignored. Returns ST_UNAVAILABLE if all are ignored. */
static enum status evaluate(const struct fanout_response *responses, size_t count, bool excluded)
{
    size_t holds = 0;
    size_t fails = 0;
    for (size_t i = 0; i < count; i++) {
        int http = responses[i].st ? 0 : responses[i].http;
        holds += http == 200;
        fails += http == 412 || http == 304;
    }

    if (!holds && !fails)
        return ST_UNAVAILABLE;
    bool satisfied = excluded ? fails == 0 : holds > 0;
    return satisfied ? ST_OK : ST_CONDITION;
}

static void edit_heads_done(void *arg, const struct fanout_response *responses, size_t count)
{
    struct edit *edit = arg;
    const char *header = edit->conditions.data;

    /* There are one or two conditions, and each has the same number of responses. */
    size_t headers = strlen(header) + 1 < edit->conditions.len ? 2 : 1;
    enum status st = ST_OK;
    for (size_t i = 0; i < headers && !st; i++) {
        size_t replicas = count / headers;
        st =
            evaluate(responses + i * replicas, replicas, strncmp(header, "If-None-Match", 13) == 0);
        header += strlen(header) + 1;
    }
    edit_begin(edit, st);
}

static void edit_begin(struct edit *edit, enum status st)
{
    if (st)
        edit_end(edit, st, NULL);
    else
        edit->flow->begin(edit);
}

/* --- Functions for the flows --- */

/* Adds the edit's event for webhooks to its commit, and clears the event so that no later commit
 * repeats it. */
static void add_notification(struct edit *edit, const struct meta *meta)
{
    struct object_event what = {edit->notification, &edit->key, edit->result.id, meta,
                                edit->rec.md5};
    edit->notification = NOTIFY_NOTHING;
    if (what.event == NOTIFY_NOTHING || edit->op.is_import ||
        key_is_internal(edit->key.bytes, edit->key.len))
        return;

    if (edit->op.is_expiry)
        what.event = what.event == NOTIFY_MARKER ? NOTIFY_EXPIRY_MARKER : NOTIFY_EXPIRY_DELETE;
    enum status st = webhooks_enqueue(edit->worker->master, &edit->change, &what);
    if (st) {
        edit->change.refusal = st;
        edit->why = SETTINGS_UNKNOWN;
    }
}

static void begin_change(struct edit *edit, const struct meta *meta,
                         void (*committed)(void *edit, enum status st))
{
    index_change_begin(&edit->change, edit->worker->loop, committed, edit);
    edit->change.at_end_of_iteration = true;
    edit->change.uses_reserve = !edit->adds_data;

    /* The key's own record comes last, because it was read first and so decides the term. */
    if (edit->history)
        history_add_changes(edit, &edit->change);
    index_change_record(&edit->change, &edit->key, &edit->rec);
    /* A version that has left the key must not leave its metadata behind. */
    if (edit->rec.state == KEY_DELETED || (edit->history && !edit->rec.location_count))
        index_change_meta(&edit->change, &edit->key, &edit->rec, NULL);

    add_notification(edit, meta);
}

void edit_commit(struct edit *edit, bool lazy, void (*committed)(void *edit, enum status st))
{
    begin_change(edit, NULL, committed);
    edit->change.lazy = lazy;
    index_commit(edit->worker->master->index, &edit->change);
}

/* The removal of a key's work entry, which holds the key's lock and outlives the edit. */
struct removal {
    struct keylock *locks;
    struct key key;
    struct index_change change;
};

/* Ignores a failure, because the janitor finds the work entry and removes it. */
static void removal_committed(void *arg, enum status)
{
    struct removal *removal = arg;
    keylock_release(removal->locks, &removal->key);
    index_change_free(&removal->change);
    free(removal);
}

/* Queues a struct removal. There are at most as many removals as concurrent edits, because an edit
 * queues one only after its first commit, which also completes all removals before it. */
bool edit_remove_later(struct edit *edit)
{
    struct master *master = edit->worker->master;
    assert(edit->rec.state == KEY_ABSENT);
    if (!edit->locked || edit->history || key_is_internal(edit->key.bytes, edit->key.len))
        return false;

    struct removal *removal = xcalloc(1, sizeof *removal);
    removal->locks = master->locks;
    removal->key = edit->key;
    edit->locked = false;
    keylock_mark_deleted(master->locks, &edit->key);

    index_change_begin(&removal->change, edit->worker->loop, removal_committed, removal);
    removal->change.lazy = removal->change.uses_reserve = true;
    removal->change.at_end_of_iteration = true;
    index_change_record(&removal->change, &edit->key, &edit->rec);
    index_commit_later(master->index, &removal->change);
    return true;
}

void edit_publish(struct edit *edit, enum changes_event event, const struct meta *meta,
                  void (*committed)(void *edit, enum status st))
{
    begin_change(edit, meta, committed);
    if (meta || edit->history)
        index_change_meta(&edit->change, &edit->key, &edit->rec, meta);
    if (edit->flow->publish)
        edit->flow->publish(edit, &edit->change);

    /* With the store's key, the record has the ciphertext's MD5, which would mislead a watcher. The
     * plain text's must not reach a cluster's log. */
    const char *md5 = meta && meta_has_store_key(meta) ? "" : edit->rec.md5;
    if (!key_is_internal(edit->key.bytes, edit->key.len))
        index_change_event(&edit->change, event, &edit->key, meta ? meta_client_size(meta) : 0,
                           md5);
    index_commit(edit->worker->master->index, &edit->change);
}

static void unlock(struct edit *edit)
{
    quota_release(edit);
    if (edit->history)
        history_release(edit);
    if (edit->locked)
        keylock_release(edit->worker->master->locks, &edit->key);
    edit->locked = false;
}

static void forget_named(struct edit *edit)
{
    if (edit->named)
        record_free(&edit->named->rec);
    free(edit->named);
    edit->named = NULL;
}

/* Returns the counter of the unfinished edits that have yielded this key (edit_yield()). Keys that
 * hash to the same slot share a counter. */
static atomic_uint *yield_count(const struct key *key)
{
    enum { SLOTS = 4096 };
    static atomic_uint counts[SLOTS];
    return &counts[hash_bytes(0, key->bytes, key->len) % SLOTS];
}

bool edit_may_have_yielded(const struct key *key)
{
    return atomic_load(yield_count(key)) > 0;
}

void edit_yield(struct edit *edit)
{
    if (!edit->has_yielded)
        atomic_fetch_add(yield_count(&edit->key), 1);
    edit->has_yielded = true;
    edit_release(edit);
}

void edit_release(struct edit *edit)
{
    unlock(edit);
    forget_named(edit);
    buf_clear(&edit->conditions);
    record_free(&edit->rec);
}

/* The key is unlocked before `done` is called, so that a client can change it again as soon as it
 * has the response. */
void edit_end(struct edit *edit, enum status st, const char *why)
{
    struct master *master = edit->worker->master;
    char text[HEALTH_TEXT];
    if (edit->has_yielded)
        atomic_fetch_sub(yield_count(&edit->key), 1);
    unlock(edit);

    if (!st)
        trust_note_write(master);
    if (!st && edit->op.result)
        *edit->op.result = edit->result;

    if (!why)
        why = edit->why;
    /* The master refuses writes until a quorum of the volumes has responded since startup
     * (votes.c). Report that as the cause. health_explain() would blame the volumes that are down,
     * although the others might be enough for a write. */
    bool no_quorum = st == ST_UNAVAILABLE && trust_voted(master) == TRUST_NO_QUORUM;
    if (!why && (no_quorum || st == ST_LAGGING))
        why = trust_why(master, text);
    if (st && !why)
        why = health_explain(master, st, text);
    edit->op.done(edit->op.arg, st, why, edit->rec.md5);

    if (edit->flow->free)
        edit->flow->free(edit);
    loop_timer_free(edit->timer);
    buf_free(&edit->conditions);
    index_change_free(&edit->change);
    forget_named(edit);
    record_free(&edit->rec);
    free(edit);
}
