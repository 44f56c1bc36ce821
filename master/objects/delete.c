/*
 * DELETE /key. The happy path, behind edit.c:
 *   delete_begin      the index says DELETED (a tombstone): nobody finds the key any more
 *   value_recorded    … and its files are removed; where a volume is away, the others keep the
 *                     tombstone
 *   value_purged
 *   delete_purged     the index forgets the key, or keeps what is still to do for the janitor
 *   delete_settled
 *
 * Possible failures: the index cannot be written (nothing has changed); no volume can take the
 * tombstone while copies remain (503: the key is hidden, and the janitor goes on).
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
        st = purge_start(edit->worker, edit->op.request, &edit->key, &edit->rec, false,
                         delete_purged, edit);
    if (st)
        edit_end(edit, st, NULL);
}

/* Where no volume keeps the tombstone, a record that gets lost does no harm: the older one is back
 * then, and the janitor finds the copies gone. */
static void delete_purged(void *arg)
{
    struct edit *edit = arg;
    if (!edit->rec.has_tombstone)
        record_move(&edit->rec, KEY_ABSENT);
    edit_commit(edit, edit->rec.holder_count == 0, delete_finished);
}

/* True where the deletion would be forgotten with the index: copies remain, and no volume that
 * could keep the tombstone does. Volumes that are not larder's cannot. */
static bool at_risk(const struct edit *edit)
{
    struct volumes *volumes = edit->worker->master->volumes;
    for (size_t i = 0; i < edit->rec.garbage.count && !edit->rec.holder_count; i++)
        if (volumes_kind(volumes, edit->rec.garbage.list[i].place) == VOLUME_LARDER)
            return true;
    return false;
}

/* Also where this commit has failed: the deletion itself is durable since value_recorded(). */
static void delete_finished(void *arg, enum status st UNUSED)
{
    struct edit *edit = arg;
    bool risk = at_risk(edit);
    if (risk)
        log_event(LOG_WARN, "delete", "request=%s event=no-tombstone copies=%zu", edit->op.request,
                  edit->rec.garbage.count);
    edit_end(edit, risk ? ST_UNAVAILABLE : ST_OK, NULL);
}
