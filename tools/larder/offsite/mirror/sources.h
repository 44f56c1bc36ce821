/* Fills the collation of a mirror with its files. This header is only for the mirror's own modules.
 */
#pragma once

#include "tools/larder/offsite/mirror/mirror.h"

/* Also sets `style` and `has_original_times`. Prints an error and returns false on failure. */
[[nodiscard]] bool mirror_list_files(struct mirror *mirror);
/* Returns whether TARGET is a directory, and the last change of this file was a write. */
[[nodiscard]] bool mirror_ends_with_write(const struct mirror *mirror, const char *file);
