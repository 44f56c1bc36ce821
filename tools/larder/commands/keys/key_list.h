/* Implements `larder key list`. */
#ifndef LARDER_TOOLS_KEY_LIST_H
#define LARDER_TOOLS_KEY_LIST_H

#include "tools/larder/commands/keys/key_command.h"

bool key_list_run(struct key_command *key) MUST_CHECK;
/* Prints the master's list of accounts in the same way. `key` is the struct key_command. */
bool key_list_print(void *key, const struct json *list) MUST_CHECK;

#endif
