/* These functions enter the result of a repair or a move into the record. */
#pragma once

#include "common/format/objects/record.h"

/* Makes `list` the record's files, and clears `bad`. Every other file in the record becomes
 * garbage, to be removed after `grace_ms`. That includes files that were not found, because a fetch
 * may still complete. An empty list leaves the files unchanged. */
[[nodiscard]] enum status place_result_files(struct record *rec, const struct object_file *list,
                                             size_t count, uint64_t grace_ms);

struct volumes;

/* Returns true if some of `files` are in doubt, all of those are `confirmed`, and the sweeps of
 * their disks have ended. A file on a replaced disk is in doubt, and counts as missing, if its key
 * became suspect before the disk's sweep ended (disks.h). If the result is true and the key stays
 * suspect, the caller sets `rec->since` to the current time, so that the files count again. */
[[nodiscard]] bool place_result_resolves_doubts(struct volumes *volumes, const struct record *rec,
                                                uint64_t files, uint64_t confirmed);

/* Sets both flags, and the time since which the key has needed repair. */
void place_result_flags(struct record *rec, bool under_replicated, bool suspect);
