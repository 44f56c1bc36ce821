/* Builds the command lines of the programs that `larder server` runs. */
#pragma once

#include "tools/larder/server/machine.h"
#include "tools/larder/server/processes/child.h"

void programs_master(const struct machine *machine, struct child *child);
/* Adds the disks that the store does not know yet to the master's command line. */
void programs_add_new_disks(const struct machine *machine, struct child *child);
/* Appends the masters that a volume server is given, separated by commas. */
void programs_list_volume_masters(const struct machine *machine, struct buf *out);
void programs_volume(const struct machine *machine, const struct disk *disk, struct child *child);
void programs_console(const struct machine *machine, struct child *child);
void programs_rebuild(const struct machine *machine, struct child *child);
void programs_remove_lost(const struct machine *machine, const char *volume, struct child *child);
void programs_rebalance(const struct machine *machine, struct child *child);

/* Returns how many of the directories in use are on the same file system as `disk`, including
 * itself. */
unsigned programs_sharing_count(const struct machine *machine, const struct disk *disk);
