/*
 * Lets a master prefer the replica on its own machine, which saves a trip across the network. For
 * an erasure-coded object, it prefers the local volume server as the gatherer (gatherers.h).
 *
 * A local volume is preferred only while few reads are waiting for it. Behind a floating address,
 * one master gets all clients, so its disks would otherwise serve every read. A read that waits for
 * its client does not count, so a saturated network link never causes more remote reads.
 */
#ifndef LARDER_MASTER_LOCAL_READ_H
#define LARDER_MASTER_LOCAL_READ_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/format/objects/record.h"

struct master;

/* One read's share in the load of a local volume. It starts out zeroed. */
struct local_read {
    atomic_uint *load; /* NULL unless the read is local. */
    unsigned weight;
    bool is_waiting;
};

/* Chooses a file on a local volume that is not busy, and adds its bit to `*tried`, like
 * stored_next_file(). The read then counts as waiting for that volume. If there is no such file,
 * the location of the result is NULL. */
struct object_file local_read_begin(struct local_read *read, const struct master *master,
                                    const struct record *rec, bool small, uint64_t *tried);
/* Says whether the read is waiting for its volume server. The last call must pass false. */
void local_read_set_waiting(struct local_read *read, bool is_waiting);

#endif
