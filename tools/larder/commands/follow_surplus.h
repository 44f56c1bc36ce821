/*
 * Finds the surplus of `larder follow`: the objects that the target has and the source lacks. A
 * deletion leaves no trace in a store, so unless the watch reported one, the source may just as
 * well have lost the object. This module decides whether such "unseen" deletions are believable.
 *
 * The verdict rests only on the two stores, so it needs no state that a restart would lose.
 */
#ifndef LARDER_TOOLS_FOLLOW_SURPLUS_H
#define LARDER_TOOLS_FOLLOW_SURPLUS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/buf.h"

/* The caller sets the first three members, and zeroes the rest. */
struct surplus {
    bool (*saw_deletion)(void *arg, const char *name);
    void *arg;
    size_t allowed; /* The operator accepts this many unseen deletions without proof. */

    size_t source_count, target_count, unseen_count;
    /* Names for rclone_delete(). `unseen` is complete only if it is allowed or free of doubt. */
    struct buf seen, unseen;
    uint64_t oldest_unseen_ms;

    /* The sorted hashes of the source's names. A collision only postpones a deletion. */
    struct buf hashes;
    uint64_t seed;
};

/* Call these in this order. They print an error and return false on failure. */
bool surplus_list_source(struct surplus *surplus, const char *source) MUST_CHECK;
bool surplus_list_target(struct surplus *surplus, const char *target) MUST_CHECK;

/* Returns why the unseen deletions look like a loss, or NULL. `source_oldest_ms` is the earliest
 * time at which the source is known to have existed. */
const char *surplus_doubt(const struct surplus *surplus, uint64_t source_oldest_ms) MUST_CHECK;

void surplus_free(struct surplus *surplus);

#endif
