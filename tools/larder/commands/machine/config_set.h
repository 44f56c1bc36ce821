/* The parts of `larder config set` and `unset` that may change the package's service. */
#pragma once

#include "tools/larder/commands/machine/job.h"
#include "tools/larder/commands/machine/new_settings.h"
#include "tools/larder/server/settings/report.h"

/* Applies checked settings, and returns the exit status. `report` is that of the local store, or
 * NULL. Settings of the store need only that report, and any others need the service. */
int config_set_run(struct job_options *options, struct settings_report *report,
                   const struct new_settings *settings);
/* Returns whether the package's server.conf has a line for the setting. It appends that file's
 * path to `path`. */
[[nodiscard]] bool config_set_has_line(const struct setting_spec *spec, struct buf *path);
/* Deletes that line, restarts the service if it is running, and returns the exit status. */
int config_set_delete_line(struct job_options *options, const struct setting_spec *spec);
/* Asks like job_confirm(), for a change that needs no job. */
[[nodiscard]] bool config_set_confirm(const struct job_options *options);
/* Opens the report of the service's last run. If there is none, the report has no rows. */
void config_set_open_report(const struct job *job, struct settings_report *report);
