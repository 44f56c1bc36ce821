/*
 * The edit that destroys one version of an object, which is named by its ID. It is the only edit
 * that can destroy a version other than the null version. After edit.c has locked the key and found
 * the version, it has these steps:
 *
 * 1. may_destroy() checks the version's object lock.
 * 2. permitted() makes sure that no failed write takes the version's place in a rebuild.
 * 3. destroy() commits the version's tombstone. If the version was the newest, the same commit
 *    makes the next one current (history_change.h).
 * 4. delete_recorded() removes the files, as for any other delete.
 */
#include "master/config.h"
#include "master/context.h"
#include "master/objects/delete.h"
#include "master/objects/failed_write.h"
#include "master/objects/versions/history_change.h"
#include "master/objects/versions/sidecar.h"

/* With --protect, an object must be hidden before it can be destroyed. A noncurrent version counts
 * as hidden, so only the current one is refused. */
static enum status check_protection(void *arg)
{
    const struct edit *edit = arg;
    bool current =
        edit->rec.state == KEY_LIVE && edit->rec.generation == edit->named->rec.generation;
    return current && edit->worker->master->config->protect ? ST_PROTECTED : ST_OK;
}

static void destroy(void *arg, enum status st)
{
    struct edit *edit = arg;
    const struct meta *promoted = NULL;
    bool was_live = edit->rec.state == KEY_LIVE;
    bool had_object = edit->rec.location_count > 0;
    uint64_t generation = edit->rec.generation;

    if (!st)
        st = history_destroy(edit, &promoted);
    if (st) {
        edit_end(edit, st, NULL);
        return;
    }

    edit->result = (struct version_result){.id = edit->op.version,
                                           .is_marker = naming_is_marker(edit->named->rec.naming)};
    edit->notification = NOTIFY_DELETE;

    /* Watchers get an event only if the key has lost its object, or another version has become
     * current. */
    if (had_object && !edit->rec.location_count)
        edit_publish(edit, CHANGES_DELETE, NULL, delete_recorded);
    else if (edit->rec.location_count && (!had_object || edit->rec.generation != generation))
        edit_publish(edit, was_live ? CHANGES_OVERWRITE : CHANGES_PUT, promoted, delete_recorded);
    else
        edit_commit(edit, false, delete_recorded);
}

static void settled(void *arg, enum status st, const char *why)
{
    if (st)
        edit_end(arg, st, why);
    else
        history_lock_for_delete_eager(arg, destroy);
}

/* Continues once it is known whether the version may be destroyed. The tombstone of the null
 * version covers failed writes of that version too. */
static void permitted(void *arg, enum status st, const char *why)
{
    struct edit *edit = arg;
    if (st || edit->op.version.kind == VERSION_NULL)
        settled(edit, st, why);
    else
        failed_write_settle_eager(edit, settled);
}

static void may_destroy(void *arg)
{
    sidecar_check_lock_eager(arg, permitted);
}

const struct edit_flow delete_version_flow = {
    .size = sizeof(struct deletion), .check = check_protection, .begin = may_destroy};
