/* Finds the process that has locked a file or a directory. */
#pragma once

#include <sys/types.h>

#include "common/base/attr.h"

/* Returns the process that holds an exclusive flock() on the open file `fd`. Returns 0 if the
 * kernel does not show it, for example because it runs in another container. */
pid_t lock_holder_find(int fd) MUST_CHECK;
