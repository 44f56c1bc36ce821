/*
 * This module answers an edit's questions about the versions of its key
 * (common/format/objects/version.h). The edit holds the key's lock, so no version appears or
 * disappears meanwhile. If it shares the lock, other noncurrent versions may disappear, but never
 * the newest. history_change.h moves and removes versions.
 */
#pragma once

#include <stdint.h>

#include "master/buckets/settings.h"
#include "master/objects/edit.h"

/* The settings that decide how a new version is stored. */
struct history_mode {
    enum versioning versioning;
    uint64_t lock_fingerprint; /* a hash of the bucket's object lock setting, or 0 */
};

/* Gets the mode for the edit's key. Returns ST_LAGGING, and sets edit->why, if the bucket's
 * settings are not known yet. */
[[nodiscard]] enum status history_mode(struct edit *edit, struct history_mode *mode);

/* Finds the version that the operation names, and checks its `seen`. Replaces *flow if a delete or
 * unlink needs another flow because of versioning. */
[[nodiscard]] enum status history_prepare(struct edit *edit, const struct edit_flow **flow);

/* Gets a number that is never 0, and that changes whenever the version with this generation gets
 * other tags, another lock or another ACL. The key need not be locked. */
[[nodiscard]] enum status history_properties_revision(struct index *index, const struct key *key,
                                                      uint64_t generation, uint64_t *revision);

/* Gets the key's newest version that is older than `generation` and is stored under a version key.
 * The caller must free found->rec. Returns ST_NOT_FOUND if there is none. */
[[nodiscard]] enum status history_before(const struct edit *edit, uint64_t generation,
                                         struct edit_version *found);
/* Gets the generation of the key's null version. Returns ST_NOT_FOUND if there is none. */
[[nodiscard]] enum status history_null_generation(const struct edit *edit, uint64_t *generation);
/* Finds out whether edit->named is the key's newest version. */
[[nodiscard]] enum status history_is_newest(const struct edit *edit, bool *newest);

/* Chooses the generation of a new version in a bucket with versioning. It is at least `now_ms`, is
 * never 0, and exceeds the generations of all versions of the key. */
[[nodiscard]] enum status history_next_generation(const struct edit *edit, enum naming naming,
                                                  uint64_t now_ms, uint64_t *generation);

/*
 * Returns true if the version with this generation must not be destroyed yet. The next write could
 * otherwise get its ID, on this master or another, and a client that repeats its delete would
 * destroy the new version.
 *
 * That is so while the generation is less than a second ahead of `now_ms`, modulo STRIDE_MS
 * (history.c). The result therefore stays true for at most a second at a time, even if the
 * generation is far ahead of the clock.
 */
[[nodiscard]] bool history_could_repeat(uint64_t generation, uint64_t now_ms);
