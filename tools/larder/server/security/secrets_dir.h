/*
 * Implements --secrets-dir. That directory takes the home disk's place for the folder security/ and
 * for the files that are generated from MinIO's variables. The data disks keep only ca.pem.
 *
 * The setting says where the secrets should be, and the record's `secrets_at` where they are. If
 * the two differ, a start copies the files, saves the record, and only then deletes the old files.
 * After a crash, the next start repeats these steps.
 *
 * Without the setting, the directory may be in memory (secrets_memory.h). The setting moves the
 * secrets out of that directory in the same way.
 */
#pragma once

#include "tools/larder/server/machine.h"

#define MINIO_WEBHOOKS_FILE      "minio-webhooks"
#define MINIO_CLIENT_SECRET_FILE "minio-client-secret"

/* Returns the directory that has the secrets, which is the home disk by default. */
const struct disk *secrets_home(const struct machine *machine);
/* Returns the directory that should have the secrets after this start, or "" for the data disks. */
const char *secrets_dir_wanted(const struct machine *machine);
/* Returns the name of the folder in secrets_home() whose files are in use. */
const char *secrets_folder(const struct machine *machine);
/* Returns the name of the folder in which a data disk has its ca.pem, and by default the rest. */
const char *secrets_folder_of(const struct machine *machine, const struct disk *disk);
/* Returns whether the store that a new machine joins keeps its secrets off any machine's disks. */
[[nodiscard]] bool secrets_dir_is_used_by_others(const struct machine *machine);

/* A start calls the following functions in this order. */

/* Opens the directory in the record, unless it is lost or in memory. */
[[nodiscard]] bool secrets_dir_load(struct machine *machine);
/* Checks that the setting can keep its promise. It writes nothing. */
[[nodiscard]] bool secrets_dir_check(const struct machine *machine);
/* Copies the secrets to where the setting wants them, and makes secrets_home() return that. */
[[nodiscard]] bool secrets_dir_move(struct machine *machine);
/* Saves the record, and deletes the secrets elsewhere. Call it after the token has been written. */
void secrets_dir_finish(struct machine *machine);
void secrets_dir_close(struct machine *machine);
