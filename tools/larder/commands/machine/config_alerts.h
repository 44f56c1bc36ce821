/*
 * The steps that `larder config set` adds for the URLs of `alert` and `heartbeat`. The functions
 * skip other settings. If they return false, they have printed an error.
 */
#pragma once

#include "tools/larder/commands/machine/new_settings.h"

/* Replaces the value "-" with the URLs of standard input, and checks the form of all URLs. */
[[nodiscard]] bool config_alerts_read(struct new_settings *settings);
/* Makes `normal` the encrypted URL. `dir` is a directory of the store, or "" if it has not run. */
[[nodiscard]] bool config_alerts_encrypt(struct new_settings *settings, const char *dir);
/* Sends a test message, and a first heartbeat. */
[[nodiscard]] bool config_alerts_test(const struct new_settings *settings);
