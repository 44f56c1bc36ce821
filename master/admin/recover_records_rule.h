/*
 * Decides whether the index may accept a revival (common/protocol/revival.h). A revival only fills
 * gaps: it never changes which version of an existing key is the newest, and replaces no record.
 */
#pragma once

#include "common/format/objects/properties.h"
#include "common/protocol/revival.h"

/* What the store has for the revival's key. */
struct recover_records_facts {
    bool is_settings;              /* The key holds a bucket's settings or the access keys. */
    bool has_versioning, has_lock; /* These describe the bucket. */
    bool is_removing;              /* Files or tombstones that could collide await removal. */
    bool is_unlinked;
    bool has_versions; /* The key has an object, a noncurrent version or a delete marker. */
    uint64_t newest;   /* The highest generation among those. */
    /* The version with the revival's ID, or for a sidecar alone, with its generation. It may be
     * NULL. Its time is 0 if that is unknown. */
    const struct record *version;
    uint64_t version_ms;
    const struct record *sidecar; /* The sidecar for the revival's generation, or NULL. */
    struct retention retention;   /* What the version's own headers say, if `version_ms` is set. */
    bool has_generation; /* Whether any version or delete marker has the revival's generation. */
    uint64_t now_ms;
};

/* Returns the reason for a refusal, or NULL if the parts that the store lacks may be added. */
const char *recover_records_refusal(const struct revival *revival,
                                    const struct recover_records_facts *facts);
