/* Reads and edits the credentials file of `larder key`. */
#pragma once

#include "tools/larder/commands/keys/key_command.h"

/* Returns whether the path is that of a mirror, and not of the operator's own file. */
bool key_file_is_mirror(const char *path) MUST_CHECK;
/* Reads the file, and locks it if the command names an account to change. */
bool key_file_load(struct key_command *key, bool must_exist) MUST_CHECK;
/* Adds the account to the file, or with `changes`, changes the existing account. */
bool key_file_add(struct key_command *key, bool changes) MUST_CHECK;
bool key_file_remove(struct key_command *key) MUST_CHECK;
