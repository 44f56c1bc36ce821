/* Compares the Content-Type, the other headers and the metadata of the store's object with those of
 * the copy, because a client may have uploaded the same bytes again. This does no I/O. */
#pragma once

#include "tools/larder/offsite/copy/line.h"

enum header_match { MATCH_SAME, MATCH_DIFFERENT, MATCH_UNKNOWN };

/* Adds a header of the store's response to a struct buf, unless it does not count. */
void header_match_collect(void *lines, const char *name, const char *value);
/* Compares those lines with the saved headers, in any order. */
[[nodiscard]] enum header_match header_match_compare(const struct version_entry *saved,
                                                     const struct buf *present);
