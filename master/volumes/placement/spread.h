/*
 * This module chooses the replica locations of a key from its placement order, so that they are
 * spread over the zones as evenly as possible; see larder-design(7), 'Placement'.
 */
#pragma once

#include <stddef.h>

#include "master/volumes/volumes.h"

/* How suitable a location is for the caller's purpose. */
enum spread_fit { SPREAD_FIT, SPREAD_LAST_RESORT, SPREAD_UNFIT };

enum { SPREAD_SPARES = 2, SPREAD_MAX = 2 * PLACEMENT_BEST_MAX + SPREAD_SPARES };

struct spread {
    const struct ranked *ranked; /* The result of volumes_rank(). */
    size_t ranked_count;
    enum spread_fit (*fit)(const void *arg, const struct ranked *location);
    const void *arg;
    /* The result, which points into `ranked`. `count` must be 0 at first. */
    const struct ranked *chosen[SPREAD_MAX];
    size_t count;
};

/* Chooses up to `wanted` locations, which is at most PLACEMENT_BEST_MAX. Each is the first in
 * placement order among those whose zones have been chosen least often. Among those, a
 * location is preferred if fewer of the chosen ones share its drive. The result is in placement
 * order, except that last resorts come last. */
void spread_choose(struct spread *spread, size_t wanted);

/* Appends locations that can replace a chosen one if it fails: the next SPREAD_SPARES by the same
 * rule, and one more for each chosen zone that has no spare among those. */
void spread_add_spares(struct spread *spread);
