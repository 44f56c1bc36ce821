/* Counts the reachable and the intact replicas of one key. */
#include "master/repair/census/replica_counts.h"

#include "common/format/erasure/form.h"
#include "common/format/objects/record.h"
#include "master/volumes/volumes.h"

struct replica_counts count_replicas(struct volumes *volumes, const char *const *locations,
                                     size_t count, const struct record *work)
{
    struct replica_counts tally = {};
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

/* Lowers the redundancy by one if a suspect key is assumed to lack a file, but it is not known
 * which. That file may have been the only one on its volume, disk or zone. */
static struct redundancy without_hidden_loss(struct redundancy found,
                                             const struct replica_counts *counts)
{
    if (!replica_counts_hide_loss(counts))
        return found;

    found.volumes -= found.volumes > 0;
    found.disks -= found.disks > 0;
    found.zones -= found.zones > 0;
    return found;
}

/* Returns the redundancy of the intact replicas among `locations`, for which `counts` was
 * computed. */
static struct redundancy redundancy_of_replicas(struct volumes *volumes,
                                                const char *const *locations, size_t count,
                                                const struct replica_counts *counts)
{
    return without_hidden_loss(
        redundancy_of_locations(volumes, locations, count, counts->candidates), counts);
}

struct object_count count_object(struct volumes *volumes, struct file_list files,
                                 const struct record *work, unsigned wanted)
{
    struct replica_counts counts = count_replicas(volumes, files.locations, files.count, work);
    struct object_count object = {.doubtful = counts.intact < counts.reachable};

    if (!form_has_fragments(files.labels, files.count)) {
        object.available = (unsigned)counts.intact;
        object.lacking = counts.intact < wanted;
        object.crowded = volumes_lack_zones(volumes, files.locations, files.count, wanted);
        object.redundancy = redundancy_of_replicas(volumes, files.locations, files.count, &counts);
        return object;
    }

    struct form_state best = forms_best(volumes, files, counts.candidates, wanted);
    object.code = best.code;
    object.available = form_strength(files.labels, files.count, best.files);
    object.available -= object.available && replica_counts_hide_loss(&counts);
    object.lacking = !best.complete || replica_counts_hide_loss(&counts);
    object.crowded = best.crowded;
    object.redundancy = without_hidden_loss(best.redundancy, &counts);
    return object;
}
