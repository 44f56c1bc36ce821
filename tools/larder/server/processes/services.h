/*
 * Starts, stops and restarts the master, the console and etcd, so that they match this machine's
 * role and seat in the roster. Every step is recorded before it takes effect, so a start after a
 * crash continues where the last run ended.
 */
#pragma once

#include <stdint.h>

#include "tools/larder/server/machine.h"
#include "tools/larder/server/processes/processes.h"

/* Set `machine` and `processes`, and zero the rest. */
struct services {
    struct machine *machine;
    struct processes *processes;
    struct buf master_options; /* The master's command line, without what may vary. */
    struct buf volume_masters; /* The masters that the running volume servers know. */
    struct buf console_names;  /* The --name of the running console. */
    uint64_t master_log;       /* The roster's `log` if the running master uses etcd, or 0. */
    uint64_t restart_ms;       /* When the master restarts with new options, or 0. */
    bool lacks_etcd;           /* The machine has a seat but no etcd, which has been reported. */
    uint64_t etcd_replaced_ms; /* When a member that kept failing was last replaced, or 0. */
};

/* Starts the volume server of a disk. */
[[nodiscard]] bool services_start_volume(struct services *services, const struct disk *disk);
/* Makes the other programs match the roster. It returns true if it has started the master, or is
 * restarting it. A program that cannot be started is tried again later. */
bool services_apply(struct services *services);
/* Ends a cluster that dissolves: this machine's master goes on alone. */
void services_go_alone(struct services *services);
void services_free(struct services *services);
