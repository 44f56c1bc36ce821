/* Counts the reachable and the intact replicas of one key. */
#include "master/repair/replica_counts.h"

#include "common/format/record.h"
#include "master/volumes/volumes.h"

struct replica_counts count_replicas(struct volumes *volumes, const char *const *places,
                                     size_t count, const struct record *work)
{
    struct replica_counts tally = {0};
    uint64_t suspect_ms = record_suspect_since(work);
    uint64_t bad = record_bad_bits(work);
    for (size_t i = 0; i < count; i++) {
        if (!volume_readable(volumes_state(volumes, places[i])))
            continue;
        tally.reachable++;
        tally.intact += !(bad >> i & 1) && !volumes_in_doubt(volumes, places[i], suspect_ms);
    }
    /* A suspect key is assumed to lack at least one replica. */
    if (work->suspect && count && tally.intact == count)
        tally.intact--;
    return tally;
}
