/* Waits while the store fills this machine's new disks, even if another machine is absent. */
#pragma once

#include "tools/larder/commands/machine/job.h"

/* Waits until every object has its replicas, except those that need an absent machine. Prints an
 * error and returns false if that does not happen. The job must have fetched the store's state. */
[[nodiscard]] bool refill_await(struct job *job);
/* Says which replicas the store still lacks after refill_await(), if any. */
void refill_say_rest(const struct job *job);
