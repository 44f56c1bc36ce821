/* Plans and applies a store's saved settings, by running `larder config set`. */
#pragma once

#include "tools/larder/offsite/restore/store_rules.h"

/* A zeroed struct changes nothing. It borrows its texts. */
struct store_settings {
    const char *dir; /* A directory of the store, or NULL unless it runs on this machine. */
    struct backup_settings saved;
    enum setting_step steps[SHARED_SETTINGS];
};

/* Prints what becomes of each setting, and chooses the steps. The caller sets the other members.
 * `saved` must come from the encrypted content. */
void store_settings_plan(struct store_settings *settings, const struct backup_settings *present);
/* Applies the settings of one step. On failure, it prints why, and returns false. */
[[nodiscard]] bool store_settings_apply(const struct store_settings *settings,
                                        enum setting_step step);
/* Does the same for STEP_AFTER_KEYS. */
[[nodiscard]] bool store_settings_apply_secrets(const struct store_settings *settings);

/* Prints settings that were saved in the clear, as commands for the user to check. */
void store_settings_show_unverified(const struct backup_settings *saved);
