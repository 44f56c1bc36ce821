/*
 * Saves and loads what this master has seen of each disk (see disks.h).
 *
 * The entries are outside the log, so saving them does not advance the index's sequence number.
 * Each of several masters saves the results of its own health checks.
 */
#ifndef LARDER_MASTER_DISK_MEMORY_H
#define LARDER_MASTER_DISK_MEMORY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/pool.h"
#include "common/base/status.h"

struct master;

/* Starts out zeroed, and must outlive the master's pool. */
struct disk_saver {
    struct pool_job job;
    struct master *master;
    uint64_t started_ms; /* loop_now_ms() when the last job was submitted */
    bool changed;        /* since then */
    _Atomic bool busy;
};

/* Reads the saved entries into the volume table, which must have its volumes already. Blocks. */
enum status disk_memory_load(struct master *master) MUST_CHECK;

/* Saves the entries on the pool if that is due. Call this after every health check, always from the
 * same loop. `changed` is the result of disks_learn(). */
void disk_memory_save(struct disk_saver *saver, struct master *master, bool changed);

#endif
