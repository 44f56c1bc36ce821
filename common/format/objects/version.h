/*
 * This module defines version IDs, and the internal keys that hold an object's history
 * (larder-files(5), 'Versions').
 *
 * The newest version of an object is stored under the object's own key, unless it is a delete
 * marker. Every other version, and every delete marker, is stored under a "version key":
 *
 *   /admin/s3/h KEY \x01 TAIL
 *
 * TAIL is the inverted generation as 16 hex digits, so that newer versions sort first, followed by
 * 'v' for an object or 'd' for a delete marker. The null version, which may be either, has a TAIL
 * of 17 zeros. A "sidecar" holds later changes to a version's tags and lock. Its key has the same
 * form, with the version's generation and 's'. Version keys and sidecar keys are together called
 * "history keys".
 *
 * KEY may itself contain \x01, so history keys are split by length. All functions are thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"

#define KEY_HISTORY KEY_INTERNAL "h" /* The prefix of all history keys. */

enum {
    VERSION_TAIL = 17,   /* The length of TAIL. */
    VERSION_ID_TEXT = 22 /* The size of a buffer for a version ID. */
};

enum version_kind {
    VERSION_NONE,   /* No version is named. */
    VERSION_NULL,   /* The null version, which may be an object or a delete marker. */
    VERSION_OBJECT, /* An object that was stored while versioning was enabled. */
    VERSION_MARKER, /* A delete marker other than the null version. */
    VERSION_SIDECAR /* A sidecar. This occurs only in history keys, and is not a version ID. */
};

/* As text, a version ID is "null", or the decimal generation followed by 'v' or 'd'. */
struct version_id {
    enum version_kind kind;
    uint64_t generation; /* 0 for VERSION_NONE and VERSION_NULL */
};

/* Returns the ID of the version whose record or file has this generation and naming. */
struct version_id version_id_of(uint64_t generation, enum naming naming);
/* Parses a version ID. Returns false unless version_id_text() could have written the text. */
[[nodiscard]] bool version_id_parse(struct version_id *id, const char *text);
/* Writes the ID, or "" for VERSION_NONE, and returns `text`. */
const char *version_id_text(struct version_id id, char text[VERSION_ID_TEXT]);

static inline bool version_id_equal(struct version_id a, struct version_id b)
{
    return a.kind == b.kind && a.generation == b.generation;
}

/* Builds the history key for `id`, which must not be VERSION_NONE. `to` may be `key`. Returns
 * ST_URI_TOO_LONG if the result does not fit, which happens only if `key` is internal. */
[[nodiscard]] enum status version_key(struct key *to, const struct key *key, struct version_id id);
/* Builds the key of the sidecar of the version with this generation, which may be the null version
 * or an object in a bucket without versioning. */
[[nodiscard]] enum status version_sidecar_key(struct key *to, const struct key *key,
                                              uint64_t generation);

/* The parts of a history key. */
struct version_parts {
    const char *key; /* The object's key. It points into the history key, and has no NUL. */
    size_t len;
    struct version_id id;
};

/* Splits a history key. For any other key it returns false, and sets `parts` to the entire key and
 * VERSION_NONE. In both cases, `parts->key` decides the placement and the shard. */
bool version_key_split(const char *bytes, size_t len, struct version_parts *parts);
/* Copies the object's key out of a history key, or copies any other key unchanged. `to` may be
 * `key`. Returns the ID in the key. */
struct version_id version_key_object(struct key *to, const struct key *key);
