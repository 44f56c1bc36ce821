/*
 * Says which files may be written to a full disk. Whatever frees space or protects data must work
 * on a full store, so the small files that record it may use a part of the disk's reserve. Masters
 * and volume servers both decide this from the file's name.
 */
#pragma once

#include "common/format/objects/key.h"
#include "common/format/objects/name.h"

/* Returns true for delete markers, sidecars and the settings of buckets. */
[[nodiscard]] bool reserve_is_open_to(const struct key *key, enum naming naming);
