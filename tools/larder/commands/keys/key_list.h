/* Implements `larder key list`. */
#pragma once

#include "tools/larder/commands/keys/key_command.h"

bool key_list_run(struct key_command *key) MUST_CHECK;
/* Prints the master's list of accounts in the same way. `key` is the struct key_command. */
bool key_list_print(void *key, const struct json *list) MUST_CHECK;
