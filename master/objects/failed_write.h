/*
 * A failed write may leave complete files on a volume, and a rebuild of the index would take them
 * for the key's newest version. A later PUT outranks them with its higher generation. This module
 * is for the edits that store no object: they deal with such files before they are acknowledged.
 */
#pragma once

#include "master/objects/edit.h"

#define NO_TOMBSTONE                                                                               \
    "no volume could record the deletion, so a rebuild of the index would undo it. Send the "      \
    "request again; 'larder status' shows which volumes are down"

/*
 * Removes the files that failed writes have left under the edit's key, or covers them with
 * tombstones on the volumes. It also completes an earlier deletion that stored no tombstone. Call
 * it before the edit locks any history key or changes its record.
 *
 * `done` is called once. If a rebuild could still contradict the index, the status is
 * ST_UNAVAILABLE, and `why` is a static message. Otherwise `why` is NULL.
 */
void failed_write_settle_eager(struct edit *edit,
                               void (*done)(void *edit, enum status st, const char *why));
/* Does the same for an edit that has nothing to delete, and then ends it with ST_NOT_FOUND. */
void failed_write_settle_and_end(void *edit);

/* Returns whether losing the index would undo a deletion, because replicas remain and no volume
 * stores the tombstone. Replicas on WebDAV volumes do not count, since those volumes cannot store
 * tombstones. */
[[nodiscard]] bool failed_write_lacks_tombstone(const struct edit *edit, const struct record *rec);

/* Returns whether the record lists files that a rebuild would prefer to its version, or to its
 * absence. This is for internal keys, which have no other versions. */
[[nodiscard]] bool failed_write_outranks(const struct record *rec);
