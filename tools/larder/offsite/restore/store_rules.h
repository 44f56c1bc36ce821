/* The rules by which a store's settings and access keys return. They do no I/O. */
#pragma once

#include "common/protocol/store_backup.h"

struct offsite_options;

/* Returns whether a restore of `path`, which is "" for everything, concerns them at all. */
[[nodiscard]] bool store_rules_concern(const struct offsite_options *options, const char *path);
/* Returns whether the restore rebuilds another store in this one. `copied` is the ID of the chosen
 * state's store, or "". After `setup --take-over`, the rest of the other store is in a held state.
 */
[[nodiscard]] bool store_rules_replace_store(const char *copied, const char *present,
                                             bool lacks_former_store);

enum setting_step {
    STEP_NONE, /* The store has the saved value, or the copied store had the default. */
    STEP_KEEP, /* This store has been given another value, which stays. */
    STEP_BEFORE_BUCKETS,
    STEP_AFTER_BUCKETS,
    STEP_AFTER_KEYS /* A URL for alerts may be unreachable, which must not keep the access keys
                       away. */
};

/* The values are as in struct backup_settings. */
enum setting_step store_rules_setting(enum roster_option option, const char *saved,
                                      const char *present);
