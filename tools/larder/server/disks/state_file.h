/*
 * The file in --state-file remembers, outside the disks, that this machine has had a store. Without
 * it, a start on which all disks are missing looks like the first one. Only its existence counts;
 * the text is for people.
 */
#pragma once

#include "tools/larder/server/machine.h"

/* Returns false, after printing an error, if this start would create a second store. */
[[nodiscard]] bool state_file_check(const struct machine *machine);
/* Returns whether the file is missing although it could be created, as after a reinstallation. */
[[nodiscard]] bool state_file_is_lost(const struct machine *machine);
/* Creates the file, except in a setup for an existing store. A failure is printed, but does not
 * keep the store from running. */
void state_file_create(const struct machine *machine);
