/*
 * Encrypts a TARGET with a passphrase (passphrase.h). The copy is then in a crypt remote of rclone
 * on the folder OFFSITE_ENCRYPTED, beside which TARGET has only a README.txt in plain text. A
 * function that returns false has printed why.
 */
#pragma once

#include "tools/larder/offsite/target.h"

#define OFFSITE_ENCRYPTED "@encrypted"

/* Defines the crypt remote, and makes it the target's `path`. This changes the environment, so no
 * other thread may run. */
[[nodiscard]] bool target_encryption_begin(struct offsite_target *target, const char *passphrase);
/* Checks the passphrase of a TARGET in whose crypt remote no copy is visible. */
[[nodiscard]] bool target_encryption_check_unused(const struct offsite_target *target);
[[nodiscard]] bool target_encryption_write_readme(const struct offsite_target *target);
