/* Notices that a directory's disk is not mounted, by comparing /etc/fstab with the mount table. */
#pragma once

#include "tools/larder/server/disks/membership.h"

/* Returns whether a mount point in /etc/fstab is not mounted, but would hide the directory if it
 * were, and copies that mount point. `path` is absolute and has no symbolic links. It need not
 * exist. The result is false if either table cannot be read. */
[[nodiscard]] bool mounts_find_missing(const char *path, char point[DISK_PATH_SIZE]);
