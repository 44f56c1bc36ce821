/*
 * Counts the reads that wait for each volume, and chooses a read's replica by those counts.
 *
 * A read is *local* if it uses the replica on the master's own machine. That is preferred, because
 * it saves a trip across the network. For an erasure-coded object, the local volume server is
 * preferred as the gatherer (gatherers.h).
 *
 * A local volume is preferred only while few reads are waiting for it. Behind a floating address,
 * one master gets all clients, so its disks would otherwise serve every read. A read that waits for
 * its client does not count, so a saturated network link never causes more remote reads.
 *
 * A large read that is not local goes to the replica for whose volume the fewest reads are waiting.
 */
#pragma once

#include <stdatomic.h>

#include "common/format/objects/record.h"

struct master;
struct stored;
struct worker;

/* One read's share in the load of a volume. It starts out zeroed. */
struct read_load {
    atomic_uint *counter; /* NULL unless the read is local, or a large read of a replica. */
    unsigned weight;
    bool is_waiting;
    uint64_t waited_ms, since_ms; /* A large read's earlier waits, and the start of this one. */
};

/* Records whether the read is waiting for its volume server. The last call must pass false. */
void read_load_set_waiting(struct read_load *read, bool is_waiting);
/* Returns how long a large read has waited for its current volume so far. */
[[nodiscard]] uint64_t read_load_waited_ms(const struct read_load *read, uint64_t now_ms);
/* Makes a large read wait for the volume of this location. */
void read_load_begin_at(struct read_load *read, const char *location);
/* Returns whether any large read is waiting for the volume of this location. */
[[nodiscard]] bool read_load_is_busy(const char *location);

/* Chooses a file on a local volume that is not busy, and adds its bit to `*tried`, like
 * stored_next_file(). The read then counts as waiting for that volume. If there is no such file,
 * the location of the result is NULL. */
struct object_file read_load_begin_local(struct read_load *read, const struct master *master,
                                         const struct record *rec, bool small, uint64_t *tried);
/* Works likewise, but chooses the untried replica whose volume has the lowest load. A random choice
 * would often put several long downloads on one disk while another disk is idle. */
struct object_file read_load_begin_idlest(struct read_load *read, struct worker *worker,
                                          const struct stored *object, uint64_t *tried);
