/*
 * Counts the replicas of one key. The store's statistics (census.h) and the key listings both use
 * this, so that their numbers agree.
 */
#ifndef LARDER_MASTER_REPLICA_COUNTS_H
#define LARDER_MASTER_REPLICA_COUNTS_H

#include <stddef.h>

struct record;
struct volumes;

struct replica_counts {
    size_t reachable; /* Replicas on readable disks. */
    size_t intact;    /* Reachable replicas that are known to exist and were not reported as bad. */
};

/* Counts the replicas at the `count` locations in `places`. `work` is the key's record, of which
 * only the members `suspect`, `since` and `bad` are read. Sends no requests, and may be called from
 * any thread. */
struct replica_counts count_replicas(struct volumes *volumes, const char *const *places,
                                     size_t count, const struct record *work);

#endif
