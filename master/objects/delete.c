/*
 * The edit that deletes an object. After edit.c has locked the key, it has these steps:
 *
 * 1. delete_locked() commits a tombstone to the index, and another for the sidecar if the object
 *    has one. From then on, the key is not found.
 * 2. delete_recorded() removes the replicas (purge.h). If a replica remains, for example on an
 *    offline volume, the tombstone is also written to the available volumes. A rebuild of the index
 *    then does not bring the object back. The sidecar goes last, because an object that came back
 *    without it would have its former ACL, tags and lock.
 * 3. delete_purged() removes the record, or keeps the unfinished work in it for the janitor.
 * 4. delete_finished() reports the result. It does not wait for step 3 if the record is only
 *    removed, because that commit would wait for etcd, or for the syncs of other requests.
 *
 * If the first commit fails, nothing has changed. If replicas remain and no volume can store the
 * tombstone, the edit fails with ST_UNAVAILABLE, but the key stays deleted and the janitor
 * continues the work. A DELETE that finds no object stores any tombstone that is still needed
 * (failed_write.h), so a retry fails in the same way until a volume has one.
 */
#include "master/objects/delete.h"

#include "common/base/log.h"
#include "common/format/objects/guard_keys.h"
#include "master/config.h"
#include "master/context.h"
#include "master/objects/failed_write.h"
#include "master/objects/versions/history_change.h"
#include "master/replicas/purge.h"

static void delete_purged(struct edit *edit);
static void delete_finished(void *arg, enum status st);

static enum status delete_check(void *arg)
{
    const struct edit *edit = arg;
    if (edit->rec.state != KEY_LIVE && edit->rec.state != KEY_UNLINKED)
        return ST_NOT_FOUND;
    if (edit->rec.state == KEY_LIVE && edit->worker->master->config->protect &&
        !key_is_internal(edit->key.bytes, edit->key.len))
        return ST_PROTECTED;
    return ST_OK;
}

static void delete_locked(void *arg, enum status st)
{
    struct edit *edit = arg;
    edit->notification = NOTIFY_DELETE;
    if (st) {
        edit_end(edit, st, NULL);
        return;
    }

    record_mark_deleted(&edit->rec);
    edit_publish(edit, CHANGES_DELETE, NULL, delete_recorded);
}

static void delete_begin(void *arg)
{
    history_lock_for_delete_eager(arg, delete_locked);
}

const struct edit_flow delete_flow = {.size = sizeof(struct deletion),
                                      .check = delete_check,
                                      .begin = delete_begin,
                                      .missing = failed_write_settle_and_end};

/* Returns record number `i` of the edit, or NULL if there are not that many. The first is that of
 * the edit's own key, and the others are those of the history keys that it has changed. */
static struct record *record_at(struct edit *edit, size_t i, const struct key **key)
{
    *key = &edit->key;
    if (i == 0)
        return &edit->rec;

    struct edit_version *version = history_record(edit, i - 1);
    if (!version)
        return NULL;
    *key = &version->key;
    return &version->rec;
}

/* Returns the first record whose deletion no volume has recorded, or NULL. */
static const struct record *first_unrecorded(struct edit *edit)
{
    const struct key *key;
    const struct record *rec = &edit->rec;
    for (size_t i = 1; rec && !failed_write_lacks_tombstone(edit, rec); i++)
        rec = record_at(edit, i, &key);
    return rec;
}

/* Purges the next record that has a tombstone, or continues with delete_purged() after the last.
 * If a rebuild could still bring the object back, its sidecar is left to the janitor. */
static void purge_next(void *arg)
{
    struct deletion *deletion = arg;
    struct edit *edit = &deletion->edit;
    const struct key *key;
    struct record *rec = record_at(edit, deletion->purged++, &key);
    while (rec && !rec->has_tombstone)
        rec = record_at(edit, deletion->purged++, &key);

    const struct record *unrecorded = first_unrecorded(edit);
    bool keeps_sidecar = rec && key_is_sidecar(key) && unrecorded && unrecorded != rec;
    if (!rec || keeps_sidecar) {
        delete_purged(edit);
        return;
    }

    enum status st =
        purge_start(edit->worker, edit->op.request_id, key, rec, false, purge_next, edit);
    if (st)
        edit_end(edit, st, NULL);
}

void delete_recorded(void *deletion, enum status st)
{
    if (st)
        edit_end(deletion, st, NULL);
    else
        purge_next(deletion);
}

/* Commits what is left of the records. The commit is synced only if some volume stores a tombstone.
 * If a power failure loses an unsynced commit, the key is still deleted by the first commit, and
 * the janitor repeats the removal of the replicas. */
static void delete_purged(struct edit *edit)
{
    const struct key *key;
    struct record *rec;
    size_t holders = 0;
    for (size_t i = 0; (rec = record_at(edit, i, &key)); i++) {
        if (rec->state == KEY_DELETED && !rec->has_tombstone)
            record_move(rec, KEY_ABSENT);
        holders += rec->holder_count;
    }

    bool is_queued = false;
    if (edit->rec.state == KEY_ABSENT)
        is_queued = edit_remove_later(edit);
    if (is_queued)
        delete_finished(edit, ST_OK);
    else
        edit_commit(edit, holders == 0, delete_finished);
}

/* Ignores a failure of the second commit, because the deletion has been durable since the first. */
static void delete_finished(void *arg, enum status)
{
    struct edit *edit = arg;
    const struct record *rec = first_unrecorded(edit);
    if (rec)
        log_event(LOG_WARN, "delete", "request=%s event=no-tombstone copies=%zu",
                  edit->op.request_id, rec->garbage.count);
    edit_end(edit, rec ? ST_UNAVAILABLE : ST_OK, rec ? NO_TOMBSTONE : NULL);
}
