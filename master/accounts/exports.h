/* Exports and imports the access keys of this master's store
 * (common/access/accounts/account_export.h). */
#pragma once

#include "common/access/accounts/account_export.h"

struct master;

/* Appends the export. Unless `root_password` is NULL, it also appends the secret key of any root
 * access key to that. Returns NULL, or why the export cannot be made at present. */
[[nodiscard]] const char *accounts_export(const struct master *master, struct buf *out,
                                          struct buf *root_password);
/* Returns whether the store has access keys, but no root password that may encrypt their backup. */
[[nodiscard]] bool accounts_lack_backup_password(const struct master *master);
/* Call this in the `edit` of accounts_change(). It supplies the guards, and replaces the results of
 * an earlier attempt. On failure, it appends the reason to `why`. */
[[nodiscard]] enum status accounts_import(const struct master *master, struct account_table *table,
                                          struct account_import *import, struct buf *why);
