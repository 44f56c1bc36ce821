/*
 * Gives the volumes that have no zone the host in their address as a "default zone", so that a
 * machine with several volume servers does not get all replicas of an object.
 */
#pragma once

#include <stddef.h>

#include "common/format/erasure/fragment.h"
#include "common/format/placement/zoning.h"

struct zoned_volume {
    /* The caller sets these members. */
    const char *address;
    /* The volume is known to be a larder-volume. Any other volume gets no default zone, because
     * nginx volumes must be chosen as minikeyvalue chooses them. */
    bool is_larder;
    const struct zoning *given; /* What the operator has set. */
    /* The result, which placement uses. */
    struct zoning effective;
};

enum host_zones {
    /* The larder-volumes are all on one host, or no volume would share its default zone. */
    HOST_ZONES_NEEDLESS,
    HOST_ZONES_IN_USE,
    HOST_ZONES_UNFIT /* The erasure code fits the volumes only without the default zones. */
};

/* Sets `effective` for all volumes of a store. It equals `given`, unless the result is
 * HOST_ZONES_IN_USE. `code` is the store's erasure code, or NO_CODE. */
enum host_zones host_zones_assign(struct zoned_volume *list, size_t count, struct code code);
