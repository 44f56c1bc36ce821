/* Reads and edits the credentials file of `larder key`. */
#pragma once

#include "tools/larder/commands/keys/key_command.h"

/* Returns whether the path is that of a mirror, and not of the operator's own file. */
[[nodiscard]] bool key_file_is_mirror(const char *path);
/* Reads the file, and locks it if the command names an account to change. */
[[nodiscard]] bool key_file_load(struct key_command *key, bool must_exist);
/* Adds the account to the file, or with `changes`, changes the existing account. */
[[nodiscard]] bool key_file_add(struct key_command *key, bool changes);
[[nodiscard]] bool key_file_remove(struct key_command *key);
