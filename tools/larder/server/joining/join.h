/*
 * Handles the join token. A token has three uses: it adds a machine to a store, it tells a machine
 * that has joined where the master has moved, and it brings back a machine that has lost all its
 * disks.
 */
#pragma once

#include "tools/larder/server/machine.h"

/* Loads the token that --token names or that an earlier run stored, unless founding.c has made one.
 * If there is a token, applies it to the membership record. It writes nothing. */
[[nodiscard]] bool join_load_token(struct machine *machine);
/* Prints an error and returns false if another machine's master runs an old release. A machine that
 * does not respond is no obstacle. Call it after join_load_token(). It writes nothing. */
[[nodiscard]] bool join_check_releases(struct machine *machine);
/* Checks with the master that this machine can join with its addresses, and chooses its zone. Call
 * it only for a machine that is joining for the first time. It waits up to 30 seconds for
 * the master. */
[[nodiscard]] bool join_contact_master(struct machine *machine);
