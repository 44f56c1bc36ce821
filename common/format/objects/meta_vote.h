/*
 * Determines an object's metadata (meta.h) from its replicas, if the index does not have it. Any
 * replica may have lost its attributes, for example to `cp -r`, or may have a corrupt one.
 *
 * - Headers get lost, but do not appear from nowhere. A replica therefore supports every replica of
 *   the same size that has all its headers, and the one with the most support wins.
 * - A replica without intact attributes wins only if there is no other. So does a replica with a
 *   lost label (lost_label.h), which a repair has copied from such a replica.
 * - A copy is never older than its original, so the object's time is the earliest.
 *
 * The module does no I/O.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/status.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"

/* A zeroed struct has no votes. */
struct meta_votes {
    struct meta_vote {
        uint64_t size, time_ms;
        size_t headers; /* The offset of the headers in `text`. */
        bool has_attributes;
    } list[RECORD_REPLICAS_MAX];
    size_t count;
    struct buf text;
};

enum meta_verdict {
    META_CERTAIN,
    META_DISPUTED,     /* Replicas with different headers have the same support. */
    META_NO_ATTRIBUTES /* No replica has intact attributes. */
};

/* Adds what one replica says. Its time is 0 if that is unknown. */
void meta_votes_add(struct meta_votes *votes, const struct meta *meta, bool has_attributes);
/* Removes all votes, and frees their memory. */
void meta_votes_free(struct meta_votes *votes);

/* Sets `meta`, whose headers then point into `text`, for the version that `rec` describes. Returns
 * ST_NOT_FOUND if there are no votes. */
[[nodiscard]] enum status meta_votes_count(const struct meta_votes *votes, const struct record *rec,
                                           struct buf *text, struct meta *meta,
                                           enum meta_verdict *verdict);

/* Puts a legal hold on a version whose lock is not certain. `meta` and `text` come from
 * meta_votes_count(). */
void meta_add_hold(struct meta *meta, struct buf *text);
/* Sets the tags to TAGS_LOST in the same way. */
void meta_mark_tags_lost(struct meta *meta, struct buf *text);
