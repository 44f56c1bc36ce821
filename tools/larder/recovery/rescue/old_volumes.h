/* Finds the old volumes in the directories that the user has named, and refuses the wrong ones. */
#ifndef LARDER_TOOLS_OLD_VOLUMES_H
#define LARDER_TOOLS_OLD_VOLUMES_H

#include <stdbool.h>

#include "common/base/buf.h"

struct live_disks;

struct old_volumes {
    /* The directories that contain "aa/bb/NAME", each followed by a NUL. */
    struct buf paths;
    /* What the verdict is about, separated by commas. If a running server shares a named directory,
     * this has only the old volumes in that directory. */
    struct buf names;
    const char *doubt; /* Why the store may still be using one of those, or NULL. */
};

/* Adds the old volumes in or below `dir`. Prints an error and returns false if there is none, or if
 * one belongs to another store. */
bool old_volumes_add(struct old_volumes *old, char *dir, const struct live_disks *live) MUST_CHECK;

#endif
