/* Implements `larder key add`, which also changes an existing access key. */
#pragma once

#include "tools/larder/commands/keys/key_command.h"

/* Prints an error and returns false if --prefix seems meant to narrow --bucket. */
[[nodiscard]] bool key_add_check_prefixes(const struct key_command *key);
[[nodiscard]] bool key_add_run(struct key_command *key);
