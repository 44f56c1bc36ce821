/*
 * This module works out which erasure codes a set of volumes can hold. That depends only on how
 * many of the volumes each zone has.
 */
#pragma once

#include "common/format/erasure/fragment.h"

/* A zeroed struct has no volumes. */
struct zone_sizes {
    unsigned volumes;
    unsigned above[FRAGMENTS_MAX]; /* Item N counts the zones with more than N volumes. */
};

/* Adds a zone, which may be empty. */
void zone_sizes_add(struct zone_sizes *sizes, unsigned volumes);

/* Returns how many zones must fail to make an object unreadable, if its fragments are spread as
 * evenly as possible. Returns 0 if there are too few volumes. */
[[nodiscard]] unsigned zone_sizes_redundancy(const struct zone_sizes *sizes, struct code code);

/* Returns true if objects may be converted to `code` on the volumes `usable`, in a store that has
 * the volumes `all`. There must be a volume for each fragment. If the store has several zones, an
 * object must also survive the loss of any one zone. */
[[nodiscard]] bool zone_sizes_accept(const struct zone_sizes *usable, const struct zone_sizes *all,
                                     struct code code);

/* Appends advice such as "use --erasure 3+2 or --erasure off". It names the code most like `code`
 * that zone_sizes_accept() and --replicas allow, if there is one. */
void zone_sizes_advise(const struct zone_sizes *usable, const struct zone_sizes *all,
                       struct code code, unsigned replicas, struct buf *out);

/* Returns true, and appends the reason to `why`, if the volumes `left`, a subset of `all`, cannot
 * hold the fragments of `code`. Either they are too few, or an object on them would not survive the
 * loss of a zone, although it would on `all`. */
[[nodiscard]] bool zone_sizes_lack(const struct zone_sizes *left, const struct zone_sizes *all,
                                   struct code code, struct buf *why);
