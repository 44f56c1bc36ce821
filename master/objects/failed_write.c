/*
 * Settles the failed writes of a key (failed_write.h), in these steps:
 *
 * 1. find_files() copies their files from the key's garbage. Usually there are none.
 * 2. remove_files() purges that copy. The janitor removes the entries from the key's record later.
 * 3. next_version() gives a tombstone to each version whose files remain.
 * 4. settle_null() does that for the null version. A tombstone covers all earlier generations too,
 *    so there can be none while the key has a null version. The edit must then be refused.
 */
#include "master/objects/failed_write.h"

#include <stdlib.h>

#include "common/base/alloc.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/objects/versions/history.h"
#include "master/objects/versions/history_change.h"
#include "master/replicas/purge.h"
#include "master/volumes/volumes.h"

#define OUTRANKED                                                                                  \
    "a failed upload to this key may have left a file on a volume that is offline or has only "    \
    "just started, and a rebuild of the index would prefer that file. Try again in a few "         \
    "seconds, start that volume if it is down, or store the object again"

#define INTERRUPTED                                                                                \
    "an upload to this key was in progress when the master stopped, and may have left a file "     \
    "on a volume that is offline or has only just started. Try again in a few seconds, or "        \
    "start that volume if it is down"

struct settling {
    struct edit *edit;
    struct record failed; /* Its garbage lists the files that have not been dealt with yet. */
    bool has_null;        /* The key has a null version, with the following generation. */
    uint64_t null_generation;
    struct version_id id; /* The version to give a tombstone next, or VERSION_NONE. */
    /* The record that is getting its tombstone. */
    const struct key *key;
    struct record *rec;
    void (*done)(void *edit, enum status st, const char *why);
};

static bool is_on_larder_volume(const struct edit *edit, const struct garbage_entry *file)
{
    return volumes_kind(edit->worker->master->volumes, file->location) == VOLUME_LARDER;
}

bool failed_write_lacks_tombstone(const struct edit *edit, const struct record *rec)
{
    if (!record_lacks_tombstone_file(rec))
        return false;

    for (size_t i = 0; i < rec->garbage.count; i++)
        if (is_on_larder_volume(edit, &rec->garbage.list[i]))
            return true;
    return false;
}

bool failed_write_outranks(const struct record *rec)
{
    for (size_t i = 0; i < rec->garbage.count; i++) {
        const struct garbage_entry *file = &rec->garbage.list[i];

        /* If the record has a version, only a later generation outranks it. Otherwise any file
         * does, unless a volume stores a tombstone that covers it. */
        if (rec->location_count ? file->generation > rec->generation
                                : !record_entombs(rec, file->generation) || !rec->holder_count)
            return true;
    }
    return false;
}

/* --- The steps --- */

/* The state of the steps is found through the edit, which is what commits and locks call back. */
static struct settling *settling_of(void *edit)
{
    return ((struct edit *)edit)->settling;
}

static void finish(struct settling *settling, enum status st, const char *why)
{
    struct edit *edit = settling->edit;
    void (*done)(void *edit, enum status st, const char *why) = settling->done;
    record_free(&settling->failed);
    free(settling);
    edit->settling = NULL;
    done(edit, st, why);
}

static void next_version(struct settling *settling);

/* Ignores a failure of the commit, because the volumes already have what matters. */
static void purge_recorded(void *edit, enum status)
{
    struct settling *settling = settling_of(edit);
    bool at_risk = failed_write_lacks_tombstone(edit, settling->rec);
    bool is_last = settling->rec == &settling->edit->rec;
    if (!is_last)
        history_release(edit);

    if (at_risk)
        finish(settling, ST_UNAVAILABLE, NO_TOMBSTONE);
    else if (is_last)
        finish(settling, ST_OK, NULL);
    else
        next_version(settling);
}

static void purged(void *edit)
{
    struct record *rec = settling_of(edit)->rec;
    if (rec->state == KEY_DELETED && !rec->has_tombstone)
        record_move(rec, KEY_ABSENT);
    edit_commit(edit, !rec->holder_count, purge_recorded);
}

static void tombstone_recorded(void *arg, enum status st)
{
    struct edit *edit = arg;
    struct settling *settling = settling_of(edit);
    if (!st)
        st = purge_start(edit->worker, edit->op.request_id, settling->key, settling->rec, false,
                         purged, edit);
    if (st)
        finish(settling, st, NULL);
}

/* Commits a record that has a new tombstone, and then purges it, which writes the tombstone to the
 * volumes. */
static void store_tombstone(struct settling *settling, const struct key *key, struct record *rec)
{
    settling->key = key;
    settling->rec = rec;
    edit_commit(settling->edit, false, tombstone_recorded);
}

/* Deals with the remaining files, all of which belong to the null version (step 4 above). */
static void settle_null(struct settling *settling)
{
    struct edit *edit = settling->edit;
    struct record *rec = &edit->rec;
    enum status st = ST_OK;
    for (size_t i = 0; i < settling->failed.garbage.count && !st; i++) {
        const struct garbage_entry *file = &settling->failed.garbage.list[i];
        if (!is_on_larder_volume(edit, file))
            continue;
        if (settling->has_null)
            st = ST_UNAVAILABLE;
        else
            record_entomb(rec, file->generation);
    }

    if (rec->has_tombstone && rec->state == KEY_PENDING)
        record_move(rec, KEY_DELETED);
    if (st || !failed_write_lacks_tombstone(edit, rec))
        finish(settling, st, st == ST_UNAVAILABLE ? OUTRANKED : NULL);
    else
        store_tombstone(settling, &edit->key, rec);
}

static void version_locked(void *arg, enum status st)
{
    struct edit *edit = arg;
    struct settling *settling = settling_of(edit);
    if (st) {
        finish(settling, st, NULL);
        return;
    }

    struct edit_version *version = history_entomb_abandoned(edit, settling->id);
    settling->id.kind = VERSION_NONE;
    if (edit->rec.state == KEY_PENDING && !edit->rec.garbage.count)
        record_move(&edit->rec, KEY_ABSENT);

    if (version) {
        store_tombstone(settling, &version->key, &version->rec);
        return;
    }
    history_release(edit);
    next_version(settling);
}

/* Returns true if a version that the edit does not name has files of an inherited intent left. A
 * tombstone would have those deleted instead of set aside. */
static bool has_inherited_version(const struct settling *settling)
{
    const struct edit *edit = settling->edit;
    const struct record *failed = &settling->failed;
    for (size_t i = 0; i < failed->garbage.count; i++) {
        const struct garbage_entry *file = &failed->garbage.list[i];
        if (!naming_is_null(file->naming) &&
            !version_id_equal(version_id_of(file->generation, file->naming), edit->op.version) &&
            index_is_inherited_intent(edit->worker->master->index, &edit->key, failed, file))
            return true;
    }
    return false;
}

/* Chooses the next version that has files left, drops those files from `failed`, and locks that
 * version. If only files of the null version remain, it continues with settle_null(). */
static void next_version(struct settling *settling)
{
    struct record *failed = &settling->failed;
    for (size_t i = failed->garbage.count; i-- > 0;) {
        const struct garbage_entry *file = &failed->garbage.list[i];
        if (naming_is_null(file->naming))
            continue;
        struct version_id id = version_id_of(file->generation, file->naming);
        if (settling->id.kind == VERSION_NONE)
            settling->id = id;
        if (version_id_equal(id, settling->id))
            record_drop_file(failed, file);
    }

    if (settling->id.kind == VERSION_NONE)
        settle_null(settling);
    else
        history_lock_version_eager(settling->edit, settling->id, version_locked);
}

static void files_removed(void *settling)
{
    if (has_inherited_version(settling))
        finish(settling, ST_UNAVAILABLE, INTERRUPTED);
    else
        next_version(settling);
}

/* Continues after a commit of the unchanged record. If an earlier commit has failed, its write may
 * still take effect, so the files may be removed only once a later one has succeeded. */
static void remove_files(void *arg, enum status st)
{
    struct edit *edit = arg;
    struct settling *settling = settling_of(edit);
    if (!st)
        st = purge_start(edit->worker, edit->op.request_id, &edit->key, &settling->failed, false,
                         files_removed, settling);
    if (st)
        finish(settling, st, NULL);
}

/* Returns whether the file comes from a failed write that matters to the edit. */
static bool is_failed(const struct settling *settling, const struct garbage_entry *file)
{
    const struct edit *edit = settling->edit;
    enum version_kind named = edit->op.version.kind;
    if (file->due && edit_may_have_yielded(&edit->key)) /* The upload is still in progress. */
        return false;
    /* A version takes its garbage along when it leaves the key. */
    if (!naming_is_null(file->naming))
        return file->generation != edit->rec.generation;
    if (!settling->has_null)
        return !record_entombs(&edit->rec, file->generation);

    /* The key has a null version. The file matters if a rebuild would prefer it to that version,
     * and the edit concerns either the null version or a current version that is older than the
     * file. */
    return file->generation > settling->null_generation &&
           (named == VERSION_NULL ||
            (named == VERSION_NONE && file->generation > edit->rec.generation));
}

static enum status find_files(struct settling *settling)
{
    const struct garbage_list *garbage = &settling->edit->rec.garbage;
    enum status st = history_null_generation(settling->edit, &settling->null_generation);
    settling->has_null = !st;
    if (st && st != ST_NOT_FOUND)
        return st;

    for (size_t i = 0; i < garbage->count; i++) {
        const struct garbage_entry *file = &garbage->list[i];
        if (is_failed(settling, file))
            record_add_garbage(&settling->failed, file->generation, file->naming,
                               garbage_file(file));
    }
    return ST_OK;
}

/* Sets *id if the edit names a deleted version that still needs its tombstone on the volumes. */
static enum status find_unfinished_deletion(const struct edit *edit, struct version_id *id)
{
    struct edit_version deleted;
    if (!edit->named || edit->named->rec.location_count || edit->op.version.kind == VERSION_NULL ||
        version_key(&deleted.key, &edit->key, edit->op.version))
        return ST_OK;

    record_init(&deleted.rec);
    enum status st = index_get_all(edit->worker->master->index, &deleted.key, &deleted.rec);
    if (!st && failed_write_lacks_tombstone(edit, &deleted.rec))
        *id = edit->op.version;
    record_free(&deleted.rec);
    return st;
}

void failed_write_settle_eager(struct edit *edit,
                               void (*done)(void *edit, enum status st, const char *why))
{
    struct version_id id = {VERSION_NONE, 0};
    enum status st = find_unfinished_deletion(edit, &id);
    if (st || (id.kind == VERSION_NONE && !edit->rec.garbage.count)) {
        done(edit, st, NULL);
        return;
    }

    struct settling *settling = edit->settling = xmalloc(sizeof *settling);
    *settling = (struct settling){.edit = edit, .id = id, .done = done};
    st = find_files(settling);
    if (st)
        finish(settling, st, NULL);
    else if (settling->failed.garbage.count)
        edit_commit(edit, false, remove_files);
    else
        next_version(settling);
}

static void end_missing(void *edit, enum status st, const char *why)
{
    edit_end(edit, st ? st : ST_NOT_FOUND, why);
}

void failed_write_settle_and_end(void *edit)
{
    failed_write_settle_eager(edit, end_missing);
}
