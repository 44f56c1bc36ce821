/* The rules by which a store's settings and access keys return. They do no I/O. */
#ifndef LARDER_TOOLS_OFFSITE_RESTORE_STORE_RULES_H
#define LARDER_TOOLS_OFFSITE_RESTORE_STORE_RULES_H

#include "common/protocol/store_backup.h"

struct offsite_options;

/* Returns whether a restore of `path`, which is "" for everything, concerns them at all. `copied`
 * and `present` are the IDs of the copied store, or "", and of the store that is restored. */
bool store_rules_apply(const struct offsite_options *options, const char *path, const char *copied,
                       const char *present) MUST_CHECK;

enum setting_step {
    STEP_NONE, /* The store has the saved value, or the copied store had the default. */
    STEP_KEEP, /* This store has been given another value, which stays. */
    STEP_BEFORE_BUCKETS,
    STEP_AFTER_BUCKETS
};

/* The values are as in struct backup_settings. */
enum setting_step store_rules_setting(enum roster_option option, const char *saved,
                                      const char *present);

#endif
