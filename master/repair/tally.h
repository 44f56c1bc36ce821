/* Counts the replicas of one key. The census and the lists of keys share this, so that they agree.
 */
#ifndef LARDER_MASTER_TALLY_H
#define LARDER_MASTER_TALLY_H

#include <stddef.h>

struct record;
struct volumes;

struct replica_tally {
    size_t reachable; /* replicas on disks that can be read */
    size_t intact;    /* those of them that are known to exist, and were not reported as bad */
};

/* Only the key's flags and bad replicas are read from `work`. Asks no volume. Any thread. */
struct replica_tally tally_replicas(struct volumes *volumes, const char *const *places,
                                    size_t count, const struct record *work);

#endif
