/* Converts a mirror (mirror.h) into a copy, without copying any object again. */
#pragma once

#include "tools/larder/offsite/copy/copy.h"
#include "tools/larder/offsite/target.h"

/* Saves the mirror's description as the first night, removes the old job's own files, and clears
 * `is_mirror`. Call this after offsite_target_mark(), which keeps the old job away, and before
 * copy_list_files(). Prints an error and returns false on failure, and may then be repeated. */
[[nodiscard]] bool mirror_convert(struct copy *copy, struct offsite_target *target);
