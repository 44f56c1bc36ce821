/* Asks the master about the source of `larder follow`, for the facts that rclone cannot see. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/format/objects/key.h"

struct extras;
struct name_claims;

/* In these functions, `prefix` is that of the source's keys, and `name` is the rest of a key. */

enum source_key {
    SOURCE_KEY_VERBATIM,
    SOURCE_KEY_ENCODED,    /* Only a comparison can copy or delete it. */
    SOURCE_KEY_IMPOSSIBLE, /* The copy is incomplete while this object exists. */
    SOURCE_KEY_FOLDER,     /* It ends with a slash and has no content, so it needs no copy. */
    SOURCE_KEY_OUTSIDE     /* It is in no bucket, and therefore not a part of the source. */
};
[[nodiscard]] enum source_key source_classify(const struct buf *prefix, const char *name,
                                              uint64_t size);

#define SOURCE_RENAME_ADVICE "rclone cannot copy this key; rename it with 'larder mv'"
void source_log_skipped(const struct buf *prefix, const char *name, const char *why);

struct source_survey {
    /* The master and rclone list mostly different keys, so they may not mean the same store. */
    bool disagrees;
    size_t impossible_keys;     /* They include the keys whose file another key has claimed. */
    struct name_claims *claims; /* The caller sets this. The survey replaces its claims. */
    struct buf *encrypted; /* The caller sets this. It gets encrypted objects' names, as lines. */
    bool has_encoded_encrypted; /* Some are left out, because rclone spells them differently. */
    /* A bucket with objects that have the store's key, or empty. The caller frees it. */
    struct buf encrypting;
    struct key clash; /* The first object that has the name of a folder, if `len` is not 0. */
};

/* Lists the source, and logs the first few keys that rclone cannot copy. Prints an error and
 * returns false on failure, or if the master's index may lack keys, as it does after a restore. */
[[nodiscard]] bool source_survey(const char *masters, const struct buf *prefix,
                                 const struct extras *listed, struct source_survey *survey);
