/* See local_read.h. */
#include "master/objects/local_read.h"

#include <string.h>

#include "common/base/table.h"
#include "common/format/objects/record.h"
#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/context.h"
#include "master/volumes/volumes.h"

enum { SMALL_WEIGHT = 1, LARGE_WEIGHT = 4, BUSY_LOAD = 6 * LARGE_WEIGHT, SLOTS = 1024 };

/* Returns the load counter of the location's volume. Volumes whose names hash to the same slot
 * share a counter, which only makes them seem busier. */
static atomic_uint *load_of(const char *location)
{
    static atomic_uint loads[SLOTS];
    return &loads[hash_bytes(0, location, strcspn(location, "/")) % SLOTS];
}

struct object_file local_read_begin(struct local_read *read, const struct master *master,
                                    const struct record *rec, bool small, uint64_t *tried)
{
    const char *self =
        master->cluster ? cluster_address(master->cluster) : master->config->advertise;
    local_read_set_waiting(read, false);
    *read = (struct local_read){.weight = small ? SMALL_WEIGHT : LARGE_WEIGHT};
    if (!self || rec->suspect)
        return replica_at(NULL);
    uint64_t nearest = volumes_nearest(master->volumes, self, (const char *const *)rec->locations,
                                       rec->location_count);
    for (size_t i = 0; i < rec->location_count; i++) {
        if (!((nearest & ~*tried) >> i & 1) || *load_of(rec->locations[i]) >= BUSY_LOAD)
            continue;
        *tried |= (uint64_t)1 << i;
        read->load = load_of(rec->locations[i]);
        local_read_set_waiting(read, true);
        return record_file(rec, i);
    }
    return replica_at(NULL);
}

void local_read_set_waiting(struct local_read *read, bool is_waiting)
{
    if (!read->load || read->is_waiting == is_waiting)
        return;
    read->is_waiting = is_waiting;
    if (is_waiting)
        *read->load += read->weight;
    else
        *read->load -= read->weight;
}
