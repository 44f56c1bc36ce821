/*
 * This file moves records between an object's own key and its version keys. No file moves. It keeps
 * these invariants:
 *
 * 1. The object's own key holds the newest version, unless that is a delete marker. Every version
 *    has exactly one record.
 * 2. A record moves with its metadata, its repair flags and all garbage of its generation.
 * 3. The garbage and the tombstone of a destroyed null version belong to the object's own key. Any
 *    other version leaves them under its version key.
 * 4. A sidecar is deleted in the same commit as its version.
 *
 * An edit locks its own key first and then the history keys. Edits that share the first lock name
 * different versions, and background jobs lock only one key at a time, so waiting for a history key
 * cannot deadlock.
 */
#include "master/objects/versions/history_change.h"

#include <assert.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/format/objects/import_stamp.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/index/keylock.h"
#include "master/objects/versions/history.h"
#include "master/replicas/fragment_layout.h"
#include "master/volumes/volumes.h"

enum {
    /* An edit changes at most three version keys and one sidecar. */
    SLOTS_MAX = 4,
    RETRY_MS = 5,
    WAIT_MS = 15000 /* A repair keeps a version locked while it copies the file. */
};

/* A history key that the edit changes. */
struct slot {
    struct version_id id;
    struct edit_version version;
    /* The metadata of a version that moves to or from this key. `headers` is NULL if it has
     * none. */
    struct meta meta;
    struct buf text;
    bool filled; /* This edit has moved a version here. */
};

struct history_change {
    struct slot slots[SLOTS_MAX];
    size_t count;
    size_t locked;              /* The first `locked` slots are locked, and have been read. */
    struct version_id promoted; /* the version that becomes current after a delete, if any */
    uint64_t destroyed;         /* the generation of the version to destroy, or 0 */
    history_locked *done;
    struct loop_timer *timer;
    uint64_t deadline_ms;
};

static const struct version_id null_id = {VERSION_NULL, 0};

static struct version_id id_of(const struct record *rec)
{
    return version_id_of(rec->generation, rec->naming);
}

/* --- Locking --- */

static struct slot *find_slot(const struct edit *edit, struct version_id id)
{
    for (size_t i = 0; edit->history && i < edit->history->count; i++)
        if (version_id_equal(edit->history->slots[i].id, id))
            return &edit->history->slots[i];
    return NULL;
}

/* Adds a slot for a history key, which lock_slots() will lock. */
static enum status want(struct edit *edit, struct version_id id)
{
    if (find_slot(edit, id))
        return ST_OK;

    if (!edit->history)
        edit->history = xcalloc(1, sizeof *edit->history);

    assert(edit->history->count < SLOTS_MAX);
    struct slot *slot = &edit->history->slots[edit->history->count++];
    slot->id = id;
    return version_key(&slot->version.key, &edit->key, id);
}

/* Works like want(), but returns ST_NOT_FOUND if the history key has no record. Otherwise it sets
 * *generation to that of the record. */
static enum status want_existing(struct edit *edit, struct version_id id, uint64_t *generation)
{
    struct index *index = edit->worker->master->index;
    struct edit_version found;
    if (key_is_internal(edit->key.bytes, edit->key.len) ||
        !index_may_have_history(index, &edit->key) || version_key(&found.key, &edit->key, id))
        return ST_NOT_FOUND;

    enum status st = index_get(index, &found.key, &found.rec);
    *generation = found.rec.generation;
    record_free(&found.rec);
    if (st)
        return st;
    return want(edit, id);
}

/* Arranges for the sidecar of this generation to be deleted, if it exists. */
static enum status doom_sidecar(struct edit *edit, uint64_t generation)
{
    enum status st =
        want_existing(edit, (struct version_id){VERSION_SIDECAR, generation}, &generation);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

static void lock_slots(void *arg);

/* Schedules another call of lock_slots(). Returns ST_BUSY instead once the deadline has passed. */
static enum status retry_later(struct edit *edit)
{
    struct history_change *history = edit->history;
    if (loop_now_ms() >= history->deadline_ms) {
        edit->why = "a version of the object is being repaired or moved. Try again later";
        return ST_BUSY;
    }

    if (!history->timer)
        history->timer = loop_timer_new(edit->worker->loop, lock_slots, edit);
    loop_timer_set(history->timer, RETRY_MS);
    return ST_OK;
}

/* Locks and reads the remaining slots. A sidecar has a slot only if it is to be deleted, so its
 * record is marked as deleted at once. */
static void lock_slots(void *arg)
{
    struct edit *edit = arg;
    struct master *master = edit->worker->master;
    struct history_change *history = edit->history;
    enum status st = ST_OK;

    /* Wait while the key's next version could get the ID of the version that is destroyed. */
    if (history_could_repeat(history->destroyed, clock_latest_ms(master))) {
        st = retry_later(edit);
        if (!st)
            return;
    }

    while (!st && history->locked < history->count) {
        struct slot *slot = &history->slots[history->locked];
        if (!keylock_try_nested(master->locks, &slot->version.key)) {
            st = retry_later(edit);
            if (!st)
                return;
            break;
        }

        history->locked++;
        st = index_get_all(master->index, &slot->version.key, &slot->version.rec);
        if (!st && slot->id.kind == VERSION_SIDECAR && slot->version.rec.location_count)
            record_mark_deleted(&slot->version.rec);
    }
    history->done(edit, st);
}

/* Locks all slots that want() has added, and calls `locked`. If `st` is an error, it only passes
 * that on. */
static void lock_wanted_eager(struct edit *edit, enum status st, history_locked *locked)
{
    if (st || !edit->history) {
        locked(edit, st);
        return;
    }

    edit->history->done = locked;
    edit->history->deadline_ms =
        loop_now_ms() + WAIT_MS + volumes_spin_up_ms(edit->worker->master->volumes, NULL);
    lock_slots(edit);
}

/* --- Moving records --- */

/* Gives a record without a version the state that its work implies. */
static void settle(struct record *rec)
{
    if (rec->location_count)
        return;
    if (rec->has_tombstone)
        rec->state = KEY_DELETED;
    else if (rec->garbage.count)
        rec->state = KEY_PENDING;
    else
        rec->state = KEY_ABSENT;
}

/* Leaves only the record's garbage and tombstone. */
static void clear_version(struct record *rec)
{
    record_clear_files(rec);
    rec->generation = rec->md5_pending = rec->since = 0;
    rec->naming = NAMING_LARDER;
    rec->md5[0] = 0;
    rec->under_replicated = rec->suspect = false;
    settle(rec);
}

static void move_garbage(struct record *to, struct record *from, uint64_t generation)
{
    for (size_t i = from->garbage.count; i-- > 0;) {
        const struct garbage_entry *file = &from->garbage.list[i];
        if (file->generation != generation)
            continue;

        record_add_late_garbage(to, file->generation, file->naming, garbage_file(file), file->due);
        record_drop_file(from, file);
    }
}

/* Flags a record that has moved if it needs repair. A sweep (repair/sweep.h) that looks for the
 * keys of a lost or draining volume misses a record that moves to a key which it has already
 * passed. */
static void flag_for_repair(const struct edit *edit, struct record *rec)
{
    const struct master *master = edit->worker->master;
    size_t kept = 0;
    for (size_t i = 0; i < rec->location_count; i++) {
        kept += volumes_keeps(master->volumes, rec->locations[i]);
        rec->suspect |= volumes_in_doubt(master->volumes, rec->locations[i], 0);
    }

    unsigned replicas = master->config->replicas;
    const struct file_list files = FILES_OF(rec);
    if (record_has_fragments(rec))
        rec->under_replicated |= fragments_need_repair(master->volumes, files);
    else
        rec->under_replicated |=
            kept < files.count || kept < replicas ||
            volumes_spreading(master->volumes, &edit->key, files.locations, files.count, replicas);
    if ((rec->under_replicated || rec->suspect) && !rec->since)
        rec->since = loop_wall_ms();
}

static enum status move_version(const struct edit *edit, struct record *to, struct record *from)
{
    if (to->location_count || !from->location_count) /* The index violates invariant 1. */
        return ST_CORRUPT;

    record_copy_version(to, from);
    move_garbage(to, from, from->generation);
    flag_for_repair(edit, to);
    clear_version(from);
    return ST_OK;
}

/* Reads the metadata of the version that is about to move to or from `slot`. */
static enum status read_meta(const struct edit *edit, struct slot *slot, const struct key *key,
                             const struct record *rec)
{
    enum status st =
        index_get_meta(edit->worker->master->index, key, rec, &slot->text, &slot->meta);
    if (st)
        slot->meta.headers = NULL;
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Moves the version in edit->rec to its version key. */
static enum status move_to_history(struct edit *edit, struct slot *slot)
{
    slot->filled = true;
    return move_version(edit, &slot->version.rec, &edit->rec);
}

/* Turns the null version in `from`, which may be edit->rec, into garbage of the object's own
 * key. */
static void discard_null(struct edit *edit, struct record *from, uint64_t due)
{
    if (from != &edit->rec)
        move_garbage(&edit->rec, from, from->generation);
    for (size_t i = 0; i < from->location_count; i++)
        record_add_late_garbage(&edit->rec, from->generation, from->naming, record_file(from, i),
                                due);
    clear_version(from);
}

/* Covers the files of all null versions with the key's tombstone, and makes them due for removal at
 * once. */
static void entomb_nulls(struct record *rec)
{
    for (size_t i = 0; i < rec->garbage.count; i++)
        if (naming_is_null(rec->garbage.list[i].naming)) {
            rec->garbage.list[i].due = 0;
            record_entomb(rec, rec->garbage.list[i].generation);
        }
    settle(rec);
}

/* --- Adding a version --- */

/* Returns true if the current object becomes noncurrent when a version with this naming is added.
 * A hidden object does not: it was unlinked before versioning was enabled, and counts as
 * deleted. */
static bool survives(const struct record *current, enum naming naming)
{
    return current->state == KEY_LIVE &&
           !(naming_is_null(current->naming) && naming_is_null(naming));
}

void history_lock_for_put_eager(struct edit *edit, bool versioned, uint64_t generation,
                                enum naming naming, history_locked *locked)
{
    const struct record *current = &edit->rec;
    uint64_t null_generation;
    enum status st = ST_OK;
    if (survives(current, naming))
        st = want(edit, id_of(current));
    else if (current->location_count)
        st = doom_sidecar(edit, current->generation);

    if (!st && versioned && naming_is_null(naming)) {
        st = want_existing(edit, null_id, &null_generation);
        if (!st)
            st = doom_sidecar(edit, null_generation);
        else if (st == ST_NOT_FOUND) /* There is no null version to replace. */
            st = ST_OK;
    }

    if (!st && naming_is_marker(naming))
        st = want(edit, version_id_of(generation, naming));
    lock_wanted_eager(edit, st, locked);
}

/* A new null version needs no tombstone for the old one, because the higher generation wins. */
enum status history_displace(struct edit *edit, enum naming naming)
{
    struct record *current = &edit->rec;
    struct slot *null = find_slot(edit, null_id);
    uint64_t due = loop_wall_ms() + edit->worker->master->config->grace_ms;
    if (null && naming_is_null(naming) && null->version.rec.location_count)
        discard_null(edit, &null->version.rec, due);
    if (!current->location_count)
        return ST_OK;

    if (!survives(current, naming)) {
        discard_null(edit, current, due);
        if (!naming_is_null(naming))
            entomb_nulls(current);
        return ST_OK;
    }

    struct slot *slot = find_slot(edit, id_of(current));
    enum status st = read_meta(edit, slot, &edit->key, current);
    if (st)
        return st;
    return move_to_history(edit, slot);
}

enum status history_file_marker(struct edit *edit, const struct meta *meta)
{
    struct slot *slot = find_slot(edit, id_of(&edit->rec));
    buf_clear(&slot->text);
    if (edit->op.marker_kept_ms)
        buf_adds(&slot->text, meta->headers);
    if (edit->op.marker_stamp)
        buf_addf(&slot->text, IMPORT_STAMP ": %.*s\n", IMPORT_STAMP_LENGTH, edit->op.marker_stamp);

    slot->meta = (struct meta){.time_ms = meta->time_ms, .headers = buf_text(&slot->text)};
    return move_to_history(edit, slot);
}

enum status history_want_abandoned(struct edit *edit, struct version_id id)
{
    return want(edit, id);
}

void history_lock_version_eager(struct edit *edit, struct version_id id, history_locked *locked)
{
    lock_wanted_eager(edit, want(edit, id), locked);
}

struct edit_version *history_entomb_abandoned(struct edit *edit, struct version_id id)
{
    struct slot *slot = find_slot(edit, id);
    struct record *rec = &slot->version.rec;
    /* Once the janitor has removed the files, another write may reuse the ID. */
    if (rec->location_count)
        return NULL;

    move_garbage(rec, &edit->rec, id.generation);
    if (!rec->garbage.count)
        return NULL;

    record_entomb(rec, id.generation);
    settle(rec);
    return &slot->version;
}

/* --- Destroying a version --- */

/* Returns whether edit->named is stored under the object's own key. A version key is always
 * longer. */
static bool names_current(const struct edit *edit)
{
    return edit->named->key.len == edit->key.len;
}

/* Adds a slot for the version that becomes current when edit->named is destroyed, if there is
 * one. */
static enum status want_promoted(struct edit *edit)
{
    struct edit_version next;
    bool newest;
    enum status st = history_is_newest(edit, &newest);
    if (st || !newest)
        return st;

    st = history_before(edit, edit->named->rec.generation, &next);
    if (!st && !naming_is_marker(next.rec.naming)) {
        st = want(edit, id_of(&next.rec));
        if (!st)
            edit->history->promoted = id_of(&next.rec);
    }
    record_free(&next.rec);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

void history_lock_for_delete_eager(struct edit *edit, history_locked *locked)
{
    const struct edit_version *named = edit->named;
    enum status st = ST_OK;

    /* A current null version needs no version key, because its tombstone belongs to the object's
     * own key (invariant 3). */
    if (named && !(names_current(edit) && naming_is_null(named->rec.naming)))
        st = want(edit, edit->op.version);
    if (!st && named)
        st = want_promoted(edit);

    /* The sidecar gets the last slot, because delete.c removes the files in that order. */
    if (!st)
        st = doom_sidecar(edit, named ? named->rec.generation : edit->rec.generation);

    if (!st && named && !naming_is_null(named->rec.naming))
        edit->history->destroyed = named->rec.generation;
    lock_wanted_eager(edit, st, locked);
}

static enum status destroy_named(struct edit *edit)
{
    struct slot *slot = find_slot(edit, edit->op.version);
    struct record *rec = names_current(edit) ? &edit->rec : &slot->version.rec;
    if (!rec->location_count)
        return ST_NOT_FOUND;

    if (naming_is_null(rec->naming)) {
        discard_null(edit, rec, 0);
        entomb_nulls(&edit->rec);
        return ST_OK;
    }

    if (names_current(edit)) {
        enum status st = move_to_history(edit, slot);
        if (st)
            return st;
    }
    record_mark_deleted(&slot->version.rec);
    return ST_OK;
}

enum status history_destroy(struct edit *edit, const struct meta **promoted)
{
    struct slot *next = edit->history ? find_slot(edit, edit->history->promoted) : NULL;
    enum status st = destroy_named(edit);
    *promoted = NULL;
    if (st || !next)
        return st;

    st = read_meta(edit, next, &next->version.key, &next->version.rec);
    if (st)
        return st;

    if (next->meta.headers)
        *promoted = &next->meta;
    return move_version(edit, &edit->rec, &next->version.rec);
}

/* --- Committing --- */

struct edit_version *history_record(const struct edit *edit, size_t i)
{
    return edit->history && i < edit->history->locked ? &edit->history->slots[i].version : NULL;
}

void history_add_changes(const struct edit *edit, struct index_change *change)
{
    for (size_t i = 0; i < edit->history->locked; i++) {
        const struct slot *slot = &edit->history->slots[i];
        const struct edit_version *version = &slot->version;
        index_change_record(change, &version->key, &version->rec);
        if (!version->rec.location_count)
            index_change_meta(change, &version->key, &version->rec, NULL);
        else if (slot->filled && slot->meta.headers)
            index_change_meta(change, &version->key, &version->rec, &slot->meta);
    }
}

void history_release(struct edit *edit)
{
    struct history_change *history = edit->history;
    for (size_t i = 0; i < history->locked; i++) {
        keylock_release(edit->worker->master->locks, &history->slots[i].version.key);
        record_free(&history->slots[i].version.rec);
        buf_free(&history->slots[i].text);
    }
    loop_timer_free(history->timer);
    free(history);
    edit->history = NULL;
}
