/* Finds the root password, which protects the store's backup and its key. */
#pragma once

#include "common/protocol/store_backup.h"

struct account_table;
struct buf;

/* Appends the secret key of any root access key. Returns false if its line is invalid. */
[[nodiscard]] bool root_password_find(const struct account_table *table, struct buf *password);
/* Says whether that password is strong enough. An invalid line counts as no password. */
[[nodiscard]] enum backup_keys root_password_judge(const struct account_table *table);
