/* Compares the settings in a file on an old disk with the newer settings that the store has. If the
 * index had lost the file, the newer settings were made from nothing, and so do not replace it. */
#pragma once

#include "common/base/buf.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/recovery/stored_settings.h"

/* Appends why the old file may still be needed, or nothing. `store` must have its record. */
void old_settings_compare(struct stored_settings *settings, const struct scan_group *store,
                          const struct scan_file *old, struct buf *why);
