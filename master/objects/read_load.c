/* Keeps one counter for each volume, which all event loops share. */
#include "master/objects/read_load.h"

#include <string.h>

#include "common/base/loop.h"
#include "common/base/table.h"
#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/context.h"
#include "master/objects/stored.h"
#include "master/volumes/volumes.h"

/* A local volume is busy once the weights of the reads that wait for it add up to BUSY_LOAD. */
enum { SMALL_WEIGHT = 1, LARGE_WEIGHT = 4, BUSY_LOAD = 6 * LARGE_WEIGHT, SLOTS = 1024 };

/* Returns the load counter of the location's volume. Volumes whose names hash to the same slot
 * share a counter, which only makes them seem busier. */
static atomic_uint *load_of(const char *location)
{
    static atomic_uint loads[SLOTS];
    return &loads[hash_bytes(0, location, strcspn(location, "/")) % SLOTS];
}

void read_load_set_waiting(struct read_load *read, bool is_waiting)
{
    if (!read->counter || read->is_waiting == is_waiting)
        return;

    if (read->weight == LARGE_WEIGHT) {
        uint64_t now_ms = loop_now_ms();
        read->waited_ms += is_waiting ? 0 : now_ms - read->since_ms;
        read->since_ms = now_ms;
    }

    read->is_waiting = is_waiting;
    if (is_waiting)
        *read->counter += read->weight;
    else
        *read->counter -= read->weight;
}

uint64_t read_load_waited_ms(const struct read_load *read, uint64_t now_ms)
{
    bool is_timed = read->is_waiting && read->weight == LARGE_WEIGHT;
    return read->waited_ms + (is_timed ? now_ms - read->since_ms : 0);
}

void read_load_begin_at(struct read_load *read, const char *location)
{
    read_load_set_waiting(read, false);
    *read = (struct read_load){.counter = load_of(location), .weight = LARGE_WEIGHT};
    read_load_set_waiting(read, true);
}

bool read_load_is_busy(const char *location)
{
    return *load_of(location) >= LARGE_WEIGHT;
}

struct object_file read_load_begin_local(struct read_load *read, const struct master *master,
                                         const struct record *rec, bool small, uint64_t *tried)
{
    const char *self =
        master->cluster ? cluster_address(master->cluster) : master->config->advertise;
    read_load_set_waiting(read, false);
    *read = (struct read_load){.weight = small ? SMALL_WEIGHT : LARGE_WEIGHT};
    if (!self || rec->suspect)
        return replica_at(NULL);

    uint64_t nearest = volumes_nearest(master->volumes, self, (const char *const *)rec->locations,
                                       rec->location_count);
    for (size_t i = 0; i < rec->location_count; i++) {
        if (!((nearest & ~*tried) >> i & 1) || *load_of(rec->locations[i]) >= BUSY_LOAD)
            continue;

        *tried |= (uint64_t)1 << i;
        read->counter = load_of(rec->locations[i]);
        read_load_set_waiting(read, true);
        return record_file(rec, i);
    }
    return replica_at(NULL);
}

struct object_file read_load_begin_idlest(struct read_load *read, struct worker *worker,
                                          const struct stored *object, uint64_t *tried)
{
    uint64_t seen = *tried;
    struct object_file best = stored_next_file(worker, object, false, &seen);
    uint64_t with_best = seen;
    if (!best.location)
        return best;

    /* The replicas come in random order, and those on slow volumes come last. */
    for (;;) {
        uint64_t before = seen;
        struct object_file file = stored_next_file(worker, object, false, &seen);
        if (!file.location || volumes_state(worker->master->volumes, file.location) == VOLUME_SLOW)
            break;
        if (*load_of(file.location) < *load_of(best.location)) {
            best = file;
            with_best = *tried | (seen & ~before);
        }
    }

    *tried = with_best;
    read_load_begin_at(read, best.location);
    return best;
}
