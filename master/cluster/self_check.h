/*
 * Finds out whether this master is sick (sickness.h), by doing what a write needs: a thread syncs a
 * file on the index disk, passes a message to every event loop, and checks that the index makes
 * progress and that enough volumes respond. A master without a cluster does that too.
 */
#pragma once

#include "master/cluster/sickness.h"

struct master;
struct self_check;

/* Starts the thread. The index, the volume table and the event loops must exist. Returns NULL if
 * the thread cannot be started. */
[[nodiscard]] struct self_check *self_check_start(struct master *master);
/* Stops the thread, which waits for a disk that hangs. Accepts NULL. */
void self_check_stop(struct self_check *check);
/* Call this after the event loops have been freed, because they may hold messages. Accepts NULL. */
void self_check_free(struct self_check *check);

/* Returns the most severe sickness. Any thread may call it, and it never waits for the disk. */
struct sickness self_check_result(struct self_check *check);
