/* Restores the keys of a folder; see restore.h. A position is a letter for the part of the walk,
 * followed by the percent-encoded key at which that part continues. */
#include "tools/larder/api/restore.h"

#include <string.h>

#include "common/base/loop.h"

enum { IN_VERSIONS = 'v', IN_UNLINKED = 'u' };

/* --- Walking the folder --- */

void restore_walk_begin(struct restore_walk *walk, const struct restore *restore)
{
    const char *position = buf_text(&restore->position);
    *walk = (struct restore_walk){
        .list = {.client = restore->client,
                 .prefix = restore->prefix,
                 .quiet = true,
                 .retry = true,
                 .versions = true,
                 .unlinked = *position == IN_UNLINKED,
                 .start = *position ? position + 1 : NULL},
        .at_ms = restore->at_ms,
        .versioning = settings_versioning(restore->client, buf_text(restore->prefix)),
        .has_history = *position != 0};
}

/* Reads the newest version of the next key. A key whose markers have just been removed may be
 * listed as the latest a second time, so the previous key is skipped. */
static enum status next_with_versions(struct restore_walk *walk, struct listed_object *newest)
{
    enum status st = walk->versioning == BUCKET_UNVERSIONED ? ST_NOT_FOUND : ST_OK;
    while (!st) {
        st = object_list_next(&walk->list, newest);
        if (st)
            break;

        walk->has_keys = true;
        walk->has_history |= newest->marker || newest->version.kind != VERSION_NULL;
        if (newest->latest && strcmp(newest->key.bytes, walk->last.bytes) != 0) {
            walk->last = newest->key;
            break;
        }
    }
    return st;
}

/* The store does not record when a key was unlinked, so a point in time leaves those keys alone. */
enum status restore_walk_next(struct restore_walk *walk, struct listed_object *newest)
{
    if (!walk->list.unlinked) {
        enum status st = next_with_versions(walk, newest);
        if (st != ST_NOT_FOUND || walk->at_ms)
            return st;

        object_list_free(&walk->list);
        walk->list.unlinked = true;
        walk->list.start = NULL;
    }

    enum status st = object_list_next(&walk->list, newest);
    walk->has_history |= !st;
    return st;
}

bool restore_walk_end(struct restore_walk *walk, enum status st, struct buf *why)
{
    object_list_free(&walk->list);
    bool versioned = walk->versioning == BUCKET_VERSIONED;
    bool could_restore = walk->has_history || (versioned && walk->has_keys);
    if (!st || (st == ST_NOT_FOUND && could_restore))
        return true;

    if (st != ST_NOT_FOUND) {
        versions_why_unlisted(walk->list.client, st, why);
    } else if (versioned) {
        buf_adds(why, ": no key begins with that, not even a deleted one");
    } else {
        buf_adds(why, walk->at_ms ? ": it has no earlier versions. "
                                  : ": it has no earlier versions and no unlinked keys. ");
        versions_advise(buf_text(walk->list.prefix), walk->versioning, why);
    }
    return false;
}

/* --- Restoring keys --- */

/* An entry without a version is an unlinked key, which always has to be restored. */
bool restore_concerns(const struct listed_object *newest, uint64_t at_ms)
{
    return !newest->version.kind || (at_ms ? newest->time_ms > at_ms : newest->marker);
}

enum undo_result restore_key(struct undo *undo, const struct listed_object *newest)
{
    undo->key = &newest->key;
    undo->in_folder = true;
    if (newest->version.kind)
        return versions_undo(undo);
    return versions_undo_unlink(undo);
}

/* Restores and counts one key. Returns false if a request has failed. */
static bool restore_one(struct restore *restore, const struct listed_object *newest)
{
    struct undo undo = {.client = restore->client, .at_ms = restore->at_ms};
    enum undo_result result = restore_key(&undo, newest);
    restore->restored += result == UNDO_DONE;
    restore->kept += result == UNDO_TOO_NEW;
    restore->refused += result == UNDO_REFUSED;

    if (result == UNDO_FAILED || (result == UNDO_REFUSED && !restore->why.len)) {
        buf_clear(&restore->why);
        buf_addc(&restore->why, ' ');
        key_encode(&restore->why, newest->key.bytes, newest->key.len);
        buf_adds(&restore->why, buf_text(&undo.why));
    }

    buf_free(&undo.why);
    return result != UNDO_FAILED;
}

/* Returns whether the text is a position exactly as restore_step() writes it. A position may have
 * passed through a browser, and becomes part of a query. */
static bool is_position(const char *text)
{
    struct key key;
    SCOPED_BUF again = {};
    if ((*text == IN_VERSIONS || *text == IN_UNLINKED) &&
        !key_from_path(&key, text + 1, strlen(text + 1)))
        key_encode(&again, key.bytes, key.len);
    return again.len && !strcmp(buf_text(&again), text + 1);
}

bool restore_step(struct restore *restore, unsigned ms)
{
    if (restore->position.len && !is_position(buf_text(&restore->position))) {
        buf_adds(&restore->why, ": the position at which to continue is invalid. Start again");
        return false;
    }

    uint64_t until = loop_now_ms() + ms;
    struct restore_walk walk;
    struct listed_object newest;
    SCOPED_BUF why = {};
    bool ok = true;

    restore_walk_begin(&walk, restore);
    enum status st = restore_walk_next(&walk, &newest);
    while (!st) {
        if (restore_concerns(&newest, restore->at_ms))
            ok = restore_one(restore, &newest);
        if (!ok)
            break;

        st = restore_walk_next(&walk, &newest);
        if (loop_now_ms() >= until)
            break;
    }

    if (!restore_walk_end(&walk, st, &why)) {
        buf_clear(&restore->why);
        buf_adds(&restore->why, buf_text(&why));
        ok = false;
    } else {
        buf_clear(&restore->position);
    }

    /* If keys remain, the next step begins with the one that this step has not restored. */
    if (!st) {
        buf_addc(&restore->position, newest.version.kind ? IN_VERSIONS : IN_UNLINKED);
        key_encode(&restore->position, newest.key.bytes, newest.key.len);
    }
    return ok;
}

void restore_free(struct restore *restore)
{
    buf_free(&restore->position);
    buf_free(&restore->why);
}
