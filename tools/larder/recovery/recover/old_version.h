/* Verifies the files of a version that only old disks have, and derives its record from them. */
#pragma once

#include "common/protocol/revival.h"
#include "tools/larder/recovery/recover/live_disks.h"
#include "tools/larder/recovery/scan.h"

/* Fills in an empty `part` for the newest object among the group's files. Its record lists a disk
 * of this machine. Returns why that object cannot be brought back, or NULL. */
[[nodiscard]] const char *old_version_describe(struct revival_part *part,
                                               const struct scan_group *group,
                                               const struct live_disks *live);
