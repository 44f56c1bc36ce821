/* Lets a new root password reach the data disks before `larder key` returns. */
#pragma once

#include "tools/larder/commands/keys/key_command.h"

/* If the command has given the root access key of the local store a new secret key, this waits
 * until that opens the machine's encrypted copy of the secrets (server/security/secrets_copy.h).
 * If it gives up, it appends the reason to key->why, and returns false. */
[[nodiscard]] bool key_root_await_copy(struct key_command *key);
