/* Checks that `setup` may use a TARGET. A function that returns false has printed why. */
#pragma once

#include "tools/larder/offsite/target.h"

struct target_check {
    const struct offsite_target *target;
    const struct offsite_store *store;
    bool has_lists;
    bool is_set_up; /* This machine already copies to TARGET. */
    bool takes_over;
};

/* Checks that TARGET is mounted, is outside the store and other copies, and has nothing that the
 * copy would lose. */
[[nodiscard]] bool offsite_check_target(const struct target_check *check);
/* Prints a note if an existing TARGET shares its file system with the system or with a store. */
void offsite_warn_of_shared_disk(const struct offsite_target *target);
