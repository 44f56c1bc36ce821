/*
 * Completes a PUT whose replicas have been written.
 *
 * put_replicated() decides what is left to do. put_publish() commits the new record, which makes
 * the object visible. In a bucket with versioning, the same commit moves the previous record to its
 * version key (history_change.h).
 */
#include <stdio.h>

#include "common/base/log.h"
#include "common/format/objects/properties.h"
#include "master/buckets/deletion_mark.h"
#include "master/cluster/one_machine_uploads.h"
#include "master/config.h"
#include "master/context.h"
#include "master/objects/put/put_state.h"
#include "master/objects/stored.h"
#include "master/objects/versions/history_change.h"
#include "master/objects/versions/sidecar.h"
#include "master/volumes/volumes.h"

enum { ONE_MACHINE_POLL_MS = 500 };

static void put_committed(void *arg, enum status st);

/* Turns the replicas of the previous version into garbage. They are kept for the grace period,
 * because clients may already have been redirected to them. A staged PUT removes them at once
 * (put_hidden.c). */
static void retire_old_version(struct put *put)
{
    struct record *rec = &put->edit.rec;
    if (rec->state != KEY_LIVE && rec->state != KEY_UNLINKED)
        return;

    uint64_t due = loop_wall_ms() + put->edit.worker->master->config->grace_ms;
    if (put->state == PUT_STAGED || put->state == PUT_COPYING_STAGED)
        due = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        record_add_late_garbage(rec, rec->generation, rec->naming, record_file(rec, i), due);
}

/* Lists the locations that have stored the new version, and returns their number. */
static size_t list_stored(const struct put *put, const char *stored[SPREAD_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < put->candidate_count; i++)
        if (put_result_of(put, i) == REPLICA_STORED)
            stored[count++] = put->candidates[i];
    return count;
}

/*
 * Makes the new version live in the record, and resolves the intent.
 *
 * A replica does not count towards --replicas if its volume began to drain or was lost during the
 * upload. The key is then marked as under-replicated here, because the sweep (sweep.h) that looks
 * for that volume's keys may already have passed it. The same applies if the replicas could be
 * spread over the zones more evenly by now.
 */
enum status put_update_record(struct put *put)
{
    const struct master *master = put->edit.worker->master;
    struct record *rec = &put->edit.rec;
    const char *stored[SPREAD_MAX];
    size_t count = list_stored(put, stored);
    size_t kept = 0;

    enum status st = ST_OK;
    if (put_is_versioned(put))
        st = history_displace(&put->edit, put->naming);
    else
        retire_old_version(put);
    if (st)
        return st;
    put_entomb_abandoned(put);

    for (size_t i = 0; i < count; i++)
        kept += volumes_keeps(master->volumes, stored[i]);

    /* A candidate that failed stays listed as garbage, because it may have a file or may still
     * create one. */
    for (size_t i = 0; i < put->candidate_count; i++)
        if (put_result_of(put, i) != REPLICA_FAILED)
            record_drop_garbage(rec, put->generation, replica_at(put->candidates[i]));

    st = record_set_replicas(rec, stored, count);
    record_move(rec, KEY_LIVE);
    rec->generation = put->generation;
    rec->naming = put->naming;
    rec->under_replicated =
        kept < master->config->replicas ||
        volumes_spreading(master->volumes, &put->edit.key, stored, count, master->config->replicas);
    rec->suspect = false;
    rec->since = rec->under_replicated ? loop_wall_ms() : 0;

    const char *md5 = replicate_md5(put->rep);
    (void)snprintf(rec->md5, sizeof rec->md5, "%s", put->op.skip_md5 ? "" : md5);
    rec->md5_pending = put->op.late_md5 && !rec->md5[0] ? loop_wall_ms() : 0;
    return st;
}

/* Commits a delete marker. Watchers are notified only if the marker hides an object. */
static void publish_marker(struct put *put, const struct meta *meta, bool was_live)
{
    enum status st = history_file_marker(&put->edit, meta);
    if (st)
        put_end(put, st);
    else if (was_live)
        edit_publish(&put->edit, CHANGES_DELETE, NULL, put_committed);
    else
        edit_commit(&put->edit, false, put_committed);
}

static enum notification_event event_of(const struct put *put)
{
    if (put->stores != OBJECT)
        return NOTIFY_MARKER;
    if (put->op.joins_parts)
        return NOTIFY_MULTIPART;
    if (put->op.original)
        return NOTIFY_COPY;
    return put->op.is_from_post ? NOTIFY_POST : NOTIFY_PUT;
}

/* Returns whether the key has an object that the new version hides or destroys. A null version also
 * destroys a noncurrent null version. */
static bool displaces_object(const struct put *put)
{
    const struct edit_version *old;
    for (size_t i = 0; naming_is_null(put->naming) && (old = history_record(&put->edit, i)); i++)
        if (old->rec.location_count && naming_is_null(old->rec.naming) &&
            !naming_is_marker(old->rec.naming))
            return true;
    return put->edit.rec.location_count > 0;
}

/* Commits the new record, unless the bucket is being deleted. The check for a deletion mark and the
 * commit are in one callback. A DeleteBucket therefore either stops this PUT or finds its object
 * (settings_spread()). */
static void put_publish(struct put *put)
{
    const struct key *key = &put->edit.key;
    if (deletion_mark_of(bucket_settings_of(put->edit.worker->master, key->bytes, key->len))) {
        buf_adds(&put->why, DELETION_IN_PROGRESS);
        put_end(put, ST_BUSY);
        return;
    }

    bool was_live = put->edit.rec.state == KEY_LIVE;
    bool was_absent = put->stores != OBJECT && !displaces_object(put);
    enum status st = put_update_record(put);

    if (put_is_versioned(put))
        put->edit.result = (struct version_result){version_id_of(put->generation, put->naming),
                                                   put->stores != OBJECT, was_absent};
    put->edit.notification = event_of(put);
    if (put->edit.op.time_ms)
        *put->edit.op.time_ms = put->time_ms;

    SCOPED_BUF lines = {};
    meta_add_type(&lines, put->op.type);
    if (put->op.headers)
        buf_adds(&lines, put->op.headers);
    if (put->large_tags)
        buf_addf(&lines, PROPERTY_TAGS ": %s\n", put->op.tags);
    if (!st && put->op.add_index_headers)
        put->op.add_index_headers(put->edit.op.arg, &lines);
    const struct meta meta = {.stored_size = put->op.parts ? (uint64_t)put->length : put->received,
                              .time_ms = put->time_ms,
                              .headers = buf_text(&lines)};

    if (st)
        put_end(put, st);
    else if (put->stores != OBJECT)
        publish_marker(put, &meta, was_live);
    else
        edit_publish(&put->edit, was_live ? CHANGES_OVERWRITE : CHANGES_PUT, &meta, put_committed);
}

/* Returns ST_BUSY if the bucket's versioning or object lock has changed. The files' names and
 * headers were chosen for the settings at the start of the PUT. */
static enum status check_mode(struct put *put)
{
    struct history_mode mode;
    enum status st = history_mode(&put->edit, &mode);
    if (st || (mode.versioning == put->mode.versioning &&
               mode.lock_fingerprint == put->mode.lock_fingerprint))
        return st;

    buf_adds(
        &put->why,
        "the bucket's versioning or object lock setting changed during the request. Try again");
    return ST_BUSY;
}

static void put_history_locked(void *arg, enum status st)
{
    struct put *put = arg;
    if (!st)
        st = check_mode(put);

    if (st) {
        put_end(put, st);
        return;
    }

    if (put_should_stage(put))
        put_move(put, PUT_STAGED);
    put_publish(put);
}

/* Decides whether the object may be published, or must wait because only one machine has stored it
 * (one_machine_uploads.h). With --min-replicas 1, the operator has accepted uploads that depend on
 * one machine. */
static enum one_machine_verdict judge_one_machine(struct put *put)
{
    const struct master *master = put->edit.worker->master;
    const char *stored[SPREAD_MAX];
    if (!master->cluster || master->config->min_replicas < 2 || put->stores != OBJECT ||
        !put->edit.adds_data)
        return ONE_MACHINE_PUBLISH;
    return one_machine_judge(master, &put->one_machine, stored, list_stored(put, stored));
}

/* Locks the history keys for the final commit. If the object must wait, a timer calls this function
 * again. */
static void publish_after_warning(void *arg)
{
    struct put *put = arg;
    enum status st = ST_OK;
    if (put->one_machine_timer && !master_may_write(put->edit.worker->master)) {
        put_end(put, ST_NOT_LEADER);
        return;
    }

    switch (judge_one_machine(put)) {
    case ONE_MACHINE_WAIT:
        if (!put->one_machine_timer)
            put->one_machine_timer =
                loop_timer_new(put->edit.worker->loop, publish_after_warning, put);
        loop_timer_set(put->one_machine_timer, ONE_MACHINE_POLL_MS);
        return;
    case ONE_MACHINE_FAIL:
        buf_adds(&put->why, "only one machine could store the object, and it may be about to stop. "
                            "Try again, and see 'larder status'");
        st = ST_UNAVAILABLE;
        break;
    case ONE_MACHINE_PUBLISH:
        st = put_want_abandoned(put);
        break;
    }

    if (st)
        put_end(put, st);
    else
        history_lock_for_put_eager(&put->edit, put_is_versioned(put), put->generation, put->naming,
                                   put_history_locked);
}

void put_replicated(void *arg, enum status st)
{
    struct put *put = arg;
    if (put->state == PUT_COPYING_STAGED) {
        if (st || put_count_stored(put) < put->staged->rec.location_count ||
            judge_one_machine(put) != ONE_MACHINE_PUBLISH)
            put_keep_staged(put);
        else
            put_switch_to_copy(put);
    } else if (st) {
        replicate_explain(put->rep, st, &put->why);
        put_end(put, st);
    } else if (put->state == PUT_OVERTAKEN) {
        put_to_next_generation(put);
    } else {
        publish_after_warning(put);
    }
}

static void put_committed(void *arg, enum status st)
{
    struct put *put = arg;
    const struct record *rec = &put->edit.rec;
    if (!st)
        put->saved_due = 0;
    if (!st && put->stores == OBJECT &&
        rec->location_count < put->edit.worker->master->config->replicas)
        log_event(LOG_WARN, "put", "request=%s event=few-copies stored=%zu wanted=%u",
                  put->edit.op.request_id, rec->location_count,
                  put->edit.worker->master->config->replicas);

    if (st)
        put_end(put, st);
    else if (put->state == PUT_STAGED)
        put_staged(put);
    else
        put_purge_abandoned(put);
}

/* Ends a PUT whose object is stored. Tags that only the index has would not survive a rebuild, so
 * they are first put in a sidecar. */
void put_succeeded(struct put *put)
{
    if (put->large_tags && !key_is_internal(put->edit.key.bytes, put->edit.key.len))
        sidecar_add_and_end(&put->edit, buf_text(&put->headers), put->op.tags);
    else
        put_end(put, ST_OK);
}
