/* Decides whether this machine declares its disks as encrypted, and refuses a start that needs such
 * a declaration but lacks it (larder-encryption(7)). */
#pragma once

struct machine;

/* Returns whether the setting is on. For the checks of a start, --no-encrypted-disks counts even
 * though a line in --volume-config overrides it for the volume servers. */
[[nodiscard]] bool encrypted_disks_are_declared(const struct machine *machine);

/* The next functions return false after printing an error. */

/* Checks MINIO_KMS_AUTO_ENCRYPTION. Call it once the token is loaded. */
[[nodiscard]] bool encrypted_disks_check_variables(const struct machine *machine);
/* Checks that the store would accept the disks that this start adds or replaces. The master may not
 * be running yet, so this relies on the record's `needs_encryption`. */
[[nodiscard]] bool encrypted_disks_check_new(const struct machine *machine);
