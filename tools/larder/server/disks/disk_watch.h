/*
 * Notices that a missing disk has appeared, or that a machine without the sole master has lost its
 * home directory. The machine then starts again, so that only a start decides which disks to use.
 * The home directory is the one with the index and DIR/security (directories_home()).
 *
 * Any other disk that fails is closed without a restart, and counts as missing from then on.
 */
#pragma once

#include "tools/larder/server/disks/probe.h"
#include "tools/larder/server/machine.h"

/* Zero it before the first check. */
struct disk_watch {
    struct probe probes[DISKS_MAX];
    bool has_reported[DISKS_MAX]; /* The log says that the directory holds something else. */
    uint64_t due_ms[DISKS_MAX];   /* When the probes of a missing disk begin, or 0 at first. */
};

/* Returns true, after saying why, if the machine must start again. Call it every second or so.
 * `has_failing_process` says that a program with files in the home directory has exited. */
[[nodiscard]] bool disk_watch_check(struct disk_watch *watch, struct machine *machine,
                                    bool has_failing_process);
void disk_watch_free(struct disk_watch *watch);
