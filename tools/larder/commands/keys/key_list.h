/* Implements `larder key list`. */
#pragma once

#include "tools/larder/commands/keys/key_command.h"

[[nodiscard]] bool key_list_run(struct key_command *key);
/* Prints the master's list of accounts in the same way. `key` is the struct key_command. */
[[nodiscard]] bool key_list_print(void *key, const struct json *list);
