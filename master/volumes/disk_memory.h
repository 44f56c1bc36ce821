/*
 * This module saves and loads the marks and stamps that this master has seen on each disk (see
 * disks.h), and whether each volume has declared --encrypted-disks.
 *
 * The entries are not part of the index's log, so saving them does not advance its sequence number.
 * In a cluster, each master saves the results of its own health checks.
 */
#pragma once

#include <stdint.h>

#include "common/base/pool.h"
#include "common/base/status.h"

struct master;

/* The state of the saving job. It must be zeroed at first, and must outlive the master's thread
 * pool. */
struct disk_saver {
    struct pool_job job;
    struct master *master;
    uint64_t started_ms; /* When the last job was submitted (loop_now_ms()). */
    bool changed;        /* The memory has changed since the last job was submitted. */
    _Atomic bool busy;
};

/* Reads the saved entries into the volume table, which must have its volumes already. Blocks. */
[[nodiscard]] enum status disk_memory_load(struct master *master);

/* Saves the entries on the thread pool if they have changed, and otherwise every ten seconds. Call
 * this after every health check, always from the same event loop. `changed` is the result of
 * disks_learn(). */
void disk_memory_save(struct disk_saver *saver, struct master *master, bool changed);
