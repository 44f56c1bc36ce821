/*
 * Restores a folder: brings back its deleted and unlinked objects, or gives each key the content
 * that it had at some time. Objects that did not exist at that time are kept. A restore destroys no
 * data, and repeating it changes nothing. These functions print nothing.
 */
#pragma once

#include "tools/larder/api/versions.h"

/* The caller sets the first four members, and zeroes the rest. */
struct restore {
    struct client *client;
    const struct buf *prefix; /* It begins and ends with '/'. */
    uint64_t at_ms;           /* The point in time, or 0 to bring back what was deleted. */
    /* Where to continue, as printable ASCII. It is empty at the start, and again at the end. */
    struct buf position;
    uint64_t restored;
    uint64_t kept;    /* Objects that stay as they are, because they have no version that old. */
    uint64_t refused; /* Keys that could not be restored. `why` names the first, with the reason. */
    struct buf why;   /* Follows "could not restore", and starts with a space or a colon. */
};

/* Restores keys for about `ms` milliseconds, and adds to the counts. Call it again, in this or in
 * another struct, while `position` is not empty. Returns false, and sets `why`, if it cannot
 * continue. That includes a bucket without versioning, unless it has unlinked keys to restore. */
[[nodiscard]] bool restore_step(struct restore *restore, unsigned ms);
void restore_free(struct restore *restore);

/* --- The parts of a step, for a caller that restores keys in parallel --- */

/* A listing of a folder's keys: first those with versions, and then the unlinked ones. */
struct restore_walk {
    struct object_list list;
    uint64_t at_ms;
    enum bucket_versioning versioning;
    struct key last; /* The previous key of the listing of versions. */
    /* Whether the folder has any key, and any that has a version ID, is deleted or is unlinked. A
     * walk that continues an earlier one assumes the latter. */
    bool has_keys, has_history;
};

/* Starts at the position of `restore`, which must not change before restore_walk_end(). */
void restore_walk_begin(struct restore_walk *walk, const struct restore *restore);
/* Reads the newest version of the next key. Returns ST_NOT_FOUND after the last key. */
[[nodiscard]] enum status restore_walk_next(struct restore_walk *walk,
                                            struct listed_object *newest);
/* Frees a walk whose last result was `st`. Returns false, and appends the reason, if the listing
 * has failed, or if it has covered the whole folder and found no history to restore from. */
[[nodiscard]] bool restore_walk_end(struct restore_walk *walk, enum status st, struct buf *why);

/* Returns whether a key from the walk may have to be restored. */
[[nodiscard]] bool restore_concerns(const struct listed_object *newest, uint64_t at_ms);
/* Restores such a key. The caller sets `client`, `at_ms` and `dry_run`, and frees `why`. */
[[nodiscard]] enum undo_result restore_key(struct undo *undo, const struct listed_object *newest);
