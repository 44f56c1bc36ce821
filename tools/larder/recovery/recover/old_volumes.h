/* Finds the old volumes in the directories that the user has named, and refuses the wrong ones. */
#pragma once

#include "common/base/buf.h"

struct live_disks;

struct old_volumes {
    /* The directories that contain "aa/bb/NAME", each followed by a NUL. */
    struct buf paths;
    const char *doubt; /* Why the store may still be using one of those, or NULL. */
};

/* Adds the old volumes in or below `dir`. Prints an error and returns false if there is none, or if
 * one belongs to another store. */
[[nodiscard]] bool old_volumes_add(struct old_volumes *old, char *dir,
                                   const struct live_disks *live);

/* Returns true if `path` is below one of the volumes. */
bool old_volumes_contain(const struct old_volumes *old, const char *path);

/* Appends the volumes that are not inside another, separated by commas. A verdict may name only
 * these, because nothing else in the user's directories is examined. */
void old_volumes_name(const struct old_volumes *old, struct buf *out);
