/* Reads an object's record and metadata together, through the record cache. */
#pragma once

#include "master/index/index.h"

/* Does the work of index_get() and index_get_meta(). Returns ST_NO_METADATA, with `rec` filled in,
 * if the index has no metadata for that version. The caller must free `rec` in any case. May block
 * on a disk read, unless both are cached. */
[[nodiscard]] enum status index_get_object(struct index *index, const struct key *key,
                                           struct record *rec, struct buf *text, struct meta *meta);
