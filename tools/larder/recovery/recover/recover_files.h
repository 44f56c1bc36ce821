/* Brings the files of one unreadable version from the old volumes back into the store. */
#pragma once

#include <stdatomic.h>

#include "tools/larder/recovery/examine.h"
#include "tools/larder/recovery/recover/live_disks.h"
#include "tools/larder/recovery/recover/old_volumes.h"

struct file_recovery {
    struct live_disks live;
    struct old_volumes old;
    bool dry_run;
    _Atomic uint64_t files, bytes; /* What was copied, or would be copied in a dry run. */
    atomic_bool is_refused;        /* The master accepts no files, so nothing more is tried. */
};

/* Copies an intact replica, or else the lacking fragments, and prints the outcome. `arg` is the
 * struct file_recovery. Several threads may call this at once, each with its own client. */
void recover_files_of_version(void *arg, struct client *client, const struct key *home,
                              const struct findings *findings);
