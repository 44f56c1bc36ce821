/*
 * The edit that deletes an object. After edit.c has locked the key, it has these steps:
 *
 * 1. delete_begin() commits a tombstone to the index. From then on, the key is not found.
 * 2. delete_recorded() removes the replicas. If a replica remains, for example on an offline
 *    volume, the tombstone is also written to the available volumes. A rebuild of the index then
 *    does not bring the object back.
 * 3. delete_purged() removes the record, or keeps the unfinished work in it for the janitor.
 * 4. delete_finished() reports the result.
 *
 * If the first commit fails, nothing has changed. If replicas remain and no volume can store the
 * tombstone, the edit fails with ST_UNAVAILABLE, but the key stays deleted and the janitor
 * continues the work.
 */
#include "common/base/log.h"
#include "master/config.h"
#include "master/context.h"
#include "master/copies/purge.h"
#include "master/objects/edit.h"
#include "master/volumes/volumes.h"

static void delete_recorded(void *arg, enum status st);
static void delete_purged(void *arg);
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

static void delete_begin(void *arg)
{
    struct edit *edit = arg;
    enum status st = record_mark_deleted(&edit->rec);
    if (st)
        edit_end(edit, st, NULL);
    else
        edit_publish(edit, CHANGES_DELETE, NULL, delete_recorded);
}

const struct edit_flow delete_flow = {
    .size = sizeof(struct edit), .check = delete_check, .begin = delete_begin};

static void delete_recorded(void *arg, enum status st)
{
    struct edit *edit = arg;
    if (!st)
        st = purge_start(edit->worker, edit->op.request_id, &edit->key, &edit->rec, false,
                         delete_purged, edit);
    if (st)
        edit_end(edit, st, NULL);
}

/* Commits what is left of the record. The commit is synced only if some volume stores the
 * tombstone. If a power failure loses an unsynced commit, the key is still deleted by the first
 * commit, and the janitor repeats the removal of the replicas. */
static void delete_purged(void *arg)
{
    struct edit *edit = arg;
    if (!edit->rec.has_tombstone)
        record_move(&edit->rec, KEY_ABSENT);
    edit_commit(edit, edit->rec.holder_count == 0, delete_finished);
}

/* Returns whether losing the index would undo the deletion, because replicas remain and no volume
 * stores the tombstone. Replicas on WebDAV volumes do not count, since those volumes cannot store
 * tombstones. */
static bool at_risk(const struct edit *edit)
{
    struct volumes *volumes = edit->worker->master->volumes;
    for (size_t i = 0; i < edit->rec.garbage.count && !edit->rec.holder_count; i++)
        if (volumes_kind(volumes, edit->rec.garbage.list[i].place) == VOLUME_LARDER)
            return true;
    return false;
}

/* Ignores a failure of the second commit, because the deletion has been durable since the first. */
static void delete_finished(void *arg, enum status st UNUSED)
{
    struct edit *edit = arg;
    bool risk = at_risk(edit);
    if (risk)
        log_event(LOG_WARN, "delete", "request=%s event=no-tombstone copies=%zu",
                  edit->op.request_id, edit->rec.garbage.count);
    edit_end(edit, risk ? ST_UNAVAILABLE : ST_OK, NULL);
}
