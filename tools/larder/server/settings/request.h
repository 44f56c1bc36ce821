/*
 * Takes the edits of `larder config set` and `unset` to the supervisor, for settings of the store.
 *
 * 1. The command creates REQUEST_FILE in the home directory. It is a JSON object that has the
 *    `value` and the `time_ms` of each setting's edit. The value is null for the default.
 * 2. The supervisor saves the edits in the record, and renames the file to REQUEST_TAKEN. A
 *    request for a stopped server waits, and applies from the beginning of the next start.
 * 3. It deletes that file when the roster, its own master and the report have the edits.
 */
#pragma once

#include "tools/larder/server/machine.h"

#define REQUEST_FILE  "edit.request"
#define REQUEST_TAKEN "edit.taken"

struct json;

/* Returns the request that is waiting in the directory, or NULL. Free it with json_free(). */
[[nodiscard]] struct json *request_read(int dir);
/* Prints a warning for each setting whose request is not complete. */
void request_warn(int dir);
/* Returns whether the directory has a request that is waiting, or is being carried out. */
[[nodiscard]] bool request_exists(int dir);

/* Puts the edits of a request that has waited for this start into the record, but writes nothing.
 * The request is on another disk if the home was unavailable. */
void request_begin(struct machine *machine);
/* Deletes the requests on those other disks. Call it once the record is saved. */
void request_delete_strays(const struct machine *machine);
/* Carries out step 2, if a request is waiting. */
void request_take(struct machine *machine);
/* Carries out step 3. Call it after in_force_report(), if the master has its present options. */
void request_finish(const struct machine *machine);
