/* The access key with which the tool signs its requests. */
#ifndef LARDER_TOOLS_ACCESS_KEY_H
#define LARDER_TOOLS_ACCESS_KEY_H

#include <stdbool.h>

#include "common/base/attr.h"

/* Takes it from the file; for NULL from LARDER_ACCESS_KEY and LARDER_SECRET_KEY, where they are
 * set. Before there are threads. False: said. */
bool access_key_setup(const char *path) MUST_CHECK;

#endif
