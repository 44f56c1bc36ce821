/*
 * Changes settings of the store through the local supervisor (server/settings/request.h), which
 * needs neither the package's service nor a restart. The functions skip any setting that belongs to
 * the machine. If they return false, they have printed an error.
 */
#pragma once

#include "tools/larder/commands/machine/new_settings.h"
#include "tools/larder/server/settings/report.h"

/* Checks that this machine can make the change, and that the store can work with it. */
[[nodiscard]] bool config_store_check(const struct settings_report *report,
                                      const struct new_settings *settings);
/* Only leaves the request for the supervisor. */
[[nodiscard]] bool config_store_request(const struct settings_report *report,
                                        const struct new_settings *settings);
/* Leaves the request and, if the supervisor is running, waits for it. It reloads the report, and
 * prints the result. */
[[nodiscard]] bool config_store_change(struct settings_report *report,
                                       const struct new_settings *settings);
