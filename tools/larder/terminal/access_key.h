/* Sets up the access key with which `larder` signs its requests. */
#ifndef LARDER_TOOLS_ACCESS_KEY_H
#define LARDER_TOOLS_ACCESS_KEY_H

#include <stdbool.h>

#include "common/base/attr.h"

/* Loads the access key from the file at `path`. If `path` is NULL, it uses LARDER_ACCESS_KEY and
 * LARDER_SECRET_KEY, if they are set. Call this before any thread starts. On failure, it prints an
 * error and returns false. */
bool access_key_setup(const char *path) MUST_CHECK;
/* Returns whether access_key_setup() has loaded an access key. */
bool access_key_is_set(void);

#endif
