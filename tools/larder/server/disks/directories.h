/*
 * Decides what each directory on the command line is: a known disk, a new one, or the replacement
 * for a lost one. A known disk that is empty or absent may merely be unmounted, so it is left
 * alone. The machine runs without such a *missing* disk, unless it holds a sole master's index.
 */
#pragma once

#include "tools/larder/server/machine.h"

/* The volume server and the master create these files when they first start. */
#define VOLUME_EVIDENCE "volume/.larder/id"
#define INDEX_EVIDENCE  "index/CURRENT"

/* Sets `machine->members` to the newest record, or to a new one, with the changes that the command
 * line asks for. It writes nothing. */
[[nodiscard]] bool directories_load(struct machine *machine);
/* Returns true if the machine was found empty, but a disk has been mounted since. It must then load
 * the directories again. Call it only before directories_initialize(). */
[[nodiscard]] bool directories_have_changed(const struct machine *machine);
/* Creates the directories that do not exist, and writes the record to all of them. */
[[nodiscard]] bool directories_initialize(struct machine *machine);
/* Writes the record if it has changed. A directory that cannot be written is reported and skipped,
 * because the newest record in any directory counts. Returns false if none could be written, and
 * tries again in a later call. */
bool directories_save(struct machine *machine);
/* Notes that the home directory has the index and etcd's data, so that it remains the home. */
void directories_keep_index_here(struct machine *machine);
void directories_close(struct machine *machine);

/* Returns whether this run uses the disk, which is false for one that is missing or that
 * --without names. It is valid after directories_initialize(). */
static inline bool directories_uses(const struct disk *disk)
{
    return disk->fd >= 0;
}
/* Returns NULL if no disk is missing. */
const struct disk *directories_first_missing(const struct membership *members);
/* Returns the disk that holds DIR/security: the one with the index, or else the first in use. If
 * that is missing (role_missing_home()), the first in use stands in, with its DIR/security-copy. */
const struct disk *directories_home(const struct machine *machine);
