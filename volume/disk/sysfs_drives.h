/* Finds the drives below a file system. These functions read only sysfs, and so wake no disk. */
#pragma once

#include "common/format/placement/drives.h"

/* Returns the drives of the file system of the directory `fd`. A drive's ID is a hash of the
 * kernel's name for it, so it is unique only within this machine. */
struct drives sysfs_drives_of(int fd);

/* Returns the drives below the block devices whose directories in sysfs match a glob pattern. */
struct drives sysfs_drives_below(const char *pattern);
