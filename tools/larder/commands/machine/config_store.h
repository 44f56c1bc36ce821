/*
 * Changes settings of the store through the local supervisor (server/settings/request.h), which
 * needs neither the package's service nor a restart. The functions skip any setting that belongs to
 * the machine. If they return false, they have printed an error.
 */
#pragma once

#include "tools/larder/commands/machine/new_settings.h"
#include "tools/larder/server/settings/report.h"

/* Checks that this machine can make the change, and that the store can work with it. */
bool config_store_check(const struct settings_report *report,
                        const struct new_settings *settings) MUST_CHECK;
/* Only leaves the request for the supervisor. */
bool config_store_request(const struct settings_report *report,
                          const struct new_settings *settings) MUST_CHECK;
/* Leaves the request and, if the supervisor is running, waits for it. It reloads the report, and
 * prints the result. */
bool config_store_change(struct settings_report *report,
                         const struct new_settings *settings) MUST_CHECK;
