/*
 * Counts the replicas of one key. The store's statistics (census.h) and the key listings both use
 * this, so that their numbers agree.
 */
#ifndef LARDER_MASTER_REPLICA_COUNTS_H
#define LARDER_MASTER_REPLICA_COUNTS_H

#include <stddef.h>
#include <stdint.h>

#include "master/volumes/redundancy.h"

struct record;
struct volumes;

struct replica_counts {
    size_t reachable; /* Replicas on readable disks. */
    size_t intact;    /* Reachable replicas that are known to exist and were not reported as bad. */
    /* Bit N is set if replica N may be intact. For a suspect key, it is not known which replica is
     * missing, so one more bit may be set than `intact` says. */
    uint64_t candidates;
};

/* Counts the replicas at the `count` locations in `locations`. `work` is the key's record, of which
 * only the members `suspect`, `since` and `bad` are read. Sends no requests, and may be called from
 * any thread. */
struct replica_counts count_replicas(struct volumes *volumes, const char *const *locations,
                                     size_t count, const struct record *work);

/* Returns the redundancy of the intact replicas among `locations`, for which `counts` was computed.
 */
struct redundancy redundancy_of_replicas(struct volumes *volumes, const char *const *locations,
                                         size_t count, const struct replica_counts *counts);

#endif
