/* Checks that `setup` may use a TARGET. A function that returns false has printed why. */
#ifndef LARDER_TOOLS_OFFSITE_TARGET_CHECKS_H
#define LARDER_TOOLS_OFFSITE_TARGET_CHECKS_H

#include "tools/larder/offsite/target.h"

struct target_check {
    const struct offsite_target *target;
    const struct offsite_store *store;
    bool is_set_up; /* This machine already copies to TARGET. */
    bool takes_over;
};

/* Checks that TARGET is mounted and outside the store, and has nothing that the copy would lose. */
bool offsite_check_target(const struct target_check *check) MUST_CHECK;
/* Refuses a file system that ignores case, by looking for the marker's folder in upper case. On a
 * disk with exFAT, for example, the object "a" would silently replace the object "A". */
bool offsite_check_case(const struct buf *path) MUST_CHECK;

#endif
