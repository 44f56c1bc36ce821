/*
 * Makes a machine advertise the name that it has in --machines. A machine that has lost its disks
 * has only that name by which the store can recognize it.
 */
#pragma once

#include "tools/larder/server/machine.h"

/* Gives the listed name to a machine that has neither a record nor a token, and returns its entry.
 * If the machine is not listed, prints an error and returns NULL. */
[[nodiscard]] const struct peer *listed_name_require(struct machine *machine);
/* Gives the listed name to a machine that has a record or a token. Call it after join_load_token().
 * If the machine is not listed, or would not work with that name, it prints a warning instead. */
void listed_name_follow(struct machine *machine);
