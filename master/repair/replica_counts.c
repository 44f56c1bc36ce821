/* Counts the reachable and the intact replicas of one key. */
#include "master/repair/replica_counts.h"

#include "common/format/record.h"
#include "master/volumes/volumes.h"

struct replica_counts count_replicas(struct volumes *volumes, const char *const *locations,
                                     size_t count, const struct record *work)
{
    struct replica_counts tally = {0};
    uint64_t suspect_ms = record_suspect_since(work);
    uint64_t bad = record_bad_bits(work);
    for (size_t i = 0; i < count; i++) {
        if (!volume_readable(volumes_state(volumes, locations[i])))
            continue;
        tally.reachable++;
        if (bad >> i & 1 || volumes_in_doubt(volumes, locations[i], suspect_ms))
            continue;
        tally.intact++;
        tally.candidates |= UINT64_C(1) << i;
    }
    /* A suspect key is assumed to lack at least one replica. */
    if (work->suspect && count && tally.intact == count)
        tally.intact--;
    return tally;
}

struct redundancy redundancy_of_replicas(struct volumes *volumes, const char *const *locations,
                                         size_t count, const struct replica_counts *counts)
{
    struct redundancy found =
        redundancy_of_locations(volumes, locations, count, counts->candidates);
    if ((size_t)__builtin_popcountll(counts->candidates) == counts->intact)
        return found;
    /* The missing replica may have been the only one on its volume, disk or zone. */
    found.volumes -= found.volumes > 0;
    found.disks -= found.disks > 0;
    found.zones -= found.zones > 0;
    return found;
}
