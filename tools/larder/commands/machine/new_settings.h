/*
 * The settings on the command line of `larder config set`, and the rules by which that command
 * refuses them or asks first. Functions that return false have printed an error.
 */
#pragma once

#include "tools/larder/server/settings/table.h"

struct new_setting {
    const struct setting_spec *spec;
    struct buf value;  /* A path is absolute. */
    struct buf normal; /* The value as the store keeps it. new_settings_check() sets it. */
    bool is_unset;     /* The setting returns to its default. */
};

struct new_settings {
    struct new_setting items[SETTING_SPECS_MAX];
    size_t count;
};

/* Reads "NAME VALUE", "NAME=VALUE" or "NAME = VALUE" for each setting, into a zeroed struct. It
 * refuses a setting that another command changes. Free the struct even after a failure. */
[[nodiscard]] bool new_settings_parse(struct new_settings *settings, char *const *words,
                                      size_t count);
/* Checks the values with the parser of `larder server`. */
[[nodiscard]] bool new_settings_check(struct new_settings *settings);
/* Adds a setting that returns to its default. It needs no check. */
void new_settings_add_default(struct new_settings *settings, const struct setting_spec *spec);
/* Returns the setting with this name, or NULL. */
const struct new_setting *new_settings_find(const struct new_settings *settings, const char *name);
size_t new_settings_count_for_store(const struct new_settings *settings);
void new_settings_free(struct new_settings *settings);

/* Returns NULL if `larder config` can change the setting, and otherwise what to do instead. */
const char *new_setting_other_job(const struct setting_spec *spec);
/* Returns whether the value is a file that the service must read. It prints nothing. */
[[nodiscard]] bool new_setting_names_file(const struct new_setting *setting);
/* Returns whether a switch is turned on. It prints nothing. */
[[nodiscard]] bool new_setting_is_on(const struct new_setting *setting);
/* Returns the number of replicas that the setting fixes, or 0. */
unsigned new_setting_replicas(const struct new_setting *setting);
/* Describes the harm that the change may do to a store that keeps this many replicas. Returns NULL
 * if the change needs no confirmation. */
const char *new_setting_risk(const struct new_setting *setting, unsigned replicas,
                             bool has_other_machines);
