/*
 * Drops a setting that this machine's disks remember, for `larder config unset`. For the settings
 * of the store, see request.h.
 *
 * The command creates UNSET_REQUEST in the home directory, with the setting's name as its content.
 * The machine then starts again as if it had been given the default. It deletes the request when
 * the record has the change, so a start after a crash continues the job.
 */
#pragma once

#include "tools/larder/server/machine.h"
#include "tools/larder/server/settings/table.h"

#define UNSET_REQUEST "unset.request"

/* Returns whether the directory has a request, and copies its name, or otherwise "". */
[[nodiscard]] bool unset_read_request(int dir, char name[SETTING_NAME_SIZE]);
/* Returns why this machine cannot change the remembered setting and what to do, or otherwise "". */
const char *unset_find_obstacle(const struct machine *machine, const struct setting_spec *setting);

/* Returns whether a new request is waiting, so that the machine must start again. */
[[nodiscard]] bool unset_is_requested(const struct machine *machine);
/* Makes this start drop the setting of a request, if there is one. Call it after
 * own_files_read(). */
void unset_begin(struct machine *machine);
/* Deletes a request that has been carried out. Call it after in_force_report(). */
void unset_finish(struct machine *machine);
/* Deletes the request of a start that was refused. Returns true if there was one. */
[[nodiscard]] bool unset_cancel(struct machine *machine);
