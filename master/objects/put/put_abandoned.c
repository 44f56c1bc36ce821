/*
 * Deletes the versions that a PUT has abandoned.
 *
 * A write can start over under a new version ID after some volumes have stored complete files under
 * the old one. That happens if it was overtaken (put_yield.c), or if too few volumes could join its
 * parts (s3/multipart/complete.c). A rebuild of the index would take those files for another
 * version of the object, which would even outlive the deletion of the real one.
 *
 * The commit that publishes the object therefore gives each abandoned version a tombstone. Before
 * the PUT is acknowledged, the files are removed, or else the tombstone is written to the volumes.
 * If neither is possible, the PUT still succeeds, because its object is stored, and the janitor
 * tries again. A null version needs none of this, because the higher generation wins.
 */
#include "master/objects/put/put_state.h"
#include "master/objects/versions/history_change.h"
#include "master/replicas/purge.h"

/* Returns abandoned version number `i`. Its kind is VERSION_NONE if there is nothing to delete. */
static struct version_id abandoned_id(const struct put *put, size_t i)
{
    struct version_id id = i ? put->overtaken_id : put->op.abandoned;
    bool matters = id.kind == VERSION_OBJECT && id.generation != put->generation;
    return matters ? id : (struct version_id){VERSION_NONE, 0};
}

/* Asks for the abandoned versions to be locked together with the key's history. */
enum status put_want_abandoned(struct put *put)
{
    enum status st = ST_OK;
    for (size_t i = 0; i < ABANDONED_MAX && !st; i++)
        if (abandoned_id(put, i).kind)
            st = history_want_abandoned(&put->edit, abandoned_id(put, i));
    return st;
}

/* Gives the abandoned versions their tombstones in memory, for the commit that publishes the
 * object. */
void put_entomb_abandoned(struct put *put)
{
    for (size_t i = 0; i < ABANDONED_MAX; i++)
        if (abandoned_id(put, i).kind)
            put->abandoned[i] = history_entomb_abandoned(&put->edit, abandoned_id(put, i));
}

/* The object is stored even if this commit fails. The janitor then repeats the purge. */
static void put_purge_recorded(void *arg, enum status)
{
    put_purge_abandoned(arg);
}

static void put_abandoned_purged(void *arg)
{
    struct put *put = arg;
    struct record *rec = &put->abandoned[put->purged++]->rec;
    if (!rec->has_tombstone)
        record_move(rec, KEY_ABSENT);
    edit_commit(&put->edit, true, put_purge_recorded);
}

/* Purges the remaining abandoned versions, and then ends the PUT. */
void put_purge_abandoned(struct put *put)
{
    struct edit *edit = &put->edit;
    for (; put->purged < ABANDONED_MAX; put->purged++) {
        struct edit_version *version = put->abandoned[put->purged];
        if (!version)
            continue;

        enum status st = purge_start(edit->worker, edit->op.request_id, &version->key,
                                     &version->rec, false, put_abandoned_purged, put);
        if (!st)
            return;
    }
    put_succeeded(put);
}
