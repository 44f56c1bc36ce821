/*
 * Refuses to give up a disk that still works if objects would be lost with it. --forget gives up a
 * disk, and so does --replace with another path. A disk that is gone has nothing left to protect.
 */
#pragma once

#include "tools/larder/server/machine.h"

/* Adds the disk to `machine->given_up` if it still works. Call it before the record changes. */
void giving_up_note(struct machine *machine, const struct disk *disk);
/* Sets `machine->old_index` if the disk still works, and has the store's only index. Call it before
 * the record changes. */
void giving_up_note_index(struct machine *machine, const struct disk *disk);
/* Returns true if the store can do without those disks, or if --allow-loss was given. Call it after
 * the addresses have been chosen, and before the record is saved. It may read the whole index. */
[[nodiscard]] bool giving_up_check(struct machine *machine);
/* Sets `still_runs` for the lost volumes that a rebuild must read, unless --allow-loss was given.
 * `larder remove-volume --lost` can save only the objects that the new index has. Call it before
 * this machine's volume servers start, because a replacement has the address of the lost volume. */
void giving_up_find_running(struct machine *machine);
