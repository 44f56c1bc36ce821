/*
 * This module changes the history keys of an edit's key (common/format/objects/version.h). It locks
 * them, and modifies their records in memory. Every commit of the edit then writes those records
 * together with edit->rec, so a version moves atomically. The locks are released when the edit
 * ends.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "master/objects/edit.h"

/* Receives the edit once the history keys are locked, or with the error that prevented that. */
typedef void history_locked(void *edit, enum status st);

/* Locks what must change if the key gets a new version with this generation and naming. If the
 * bucket has no versioning, that is at most the current object's sidecar. */
void history_lock_for_put_eager(struct edit *edit, bool versioned, uint64_t generation,
                                enum naming naming, history_locked *locked);
/* Takes the current version out of edit->rec, for a new one with this naming. It becomes
 * noncurrent, except that a null version becomes garbage if the new version is null too. */
[[nodiscard]] enum status history_displace(struct edit *edit, enum naming naming);
/* Moves the delete marker that edit->rec has just received to its version key. */
[[nodiscard]] enum status history_file_marker(struct edit *edit, const struct meta *meta);

/* Makes history_lock_for_put_eager() also lock a version that the write has abandoned. */
[[nodiscard]] enum status history_want_abandoned(struct edit *edit, struct version_id id);
/* Locks only that version. */
void history_lock_version_eager(struct edit *edit, struct version_id id, history_locked *locked);
/* Moves that version's files from the garbage of edit->rec to its version key, and gives it a
 * tombstone. Returns that version, or NULL if it has no files. Call this after
 * history_displace(). */
struct edit_version *history_entomb_abandoned(struct edit *edit, struct version_id id);

/* Locks what must change if edit->named is destroyed, or the current object if none is named. It
 * first waits until a new version can no longer get the ID of edit->named. */
void history_lock_for_delete_eager(struct edit *edit, history_locked *locked);
/* Marks edit->named as deleted. If it was the newest version and the next one is an object, that
 * one moves to edit->rec, and *promoted points to its metadata or is NULL if there is none. */
[[nodiscard]] enum status history_destroy(struct edit *edit, const struct meta **promoted);

/* Returns the locked record number `i`, or NULL if there are not that many. */
struct edit_version *history_record(const struct edit *edit, size_t i);

/* Adds the locked records to a commit. This is for edit.c. */
void history_add_changes(const struct edit *edit, struct index_change *change);
/* Unlocks and forgets the history keys. The edit must have some. */
void history_release(struct edit *edit);
