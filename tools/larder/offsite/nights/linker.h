/*
 * Decides when the copy job links a night, and removes the expired nights. If the copy keeps no
 * nights, these functions do nothing. A function that returns false has printed why.
 */
#ifndef LARDER_TOOLS_OFFSITE_NIGHTS_LINKER_H
#define LARDER_TOOLS_OFFSITE_NIGHTS_LINKER_H

#include "tools/larder/offsite/nights/nights.h"

struct list_keeper;

/* The caller sets the first two members, and zeroes the rest. */
struct night_linker {
    const struct offsite_target *target;
    uint64_t keep_seconds; /* With 0, no night is added or removed. */

    struct night newest; /* The newest night that is not in the future, or zero. */
};

/* Removes the expired nights, which a full disk may be waiting for. If TARGET has files from a day
 * without a night, it links them before their first change. */
bool linker_begin(struct night_linker *linker, struct list_keeper *keeper) MUST_CHECK;

bool linker_has_night_today(const struct night_linker *linker) MUST_CHECK;
/* Links TARGET as it is now. Its list must have been saved since its last change. */
bool linker_add_night(struct night_linker *linker, bool is_complete) MUST_CHECK;
bool linker_prune(const struct night_linker *linker) MUST_CHECK;

/* Prints advice if TARGET's disk is full. `lacks_space` says that an object did not fit. */
void linker_explain_full_disk(const struct night_linker *linker, bool lacks_space);

#endif
