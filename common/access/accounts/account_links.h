/* Keeps valid the references from stored accounts to their policies, groups and parents. */
#pragma once

#include "common/access/accounts/account_text.h"

/* These check that a policy exists, and that nothing refers to the entry of a policy or group. */
[[nodiscard]] bool account_links_check_policy(const char *name, const struct account_table *table,
                                              const struct account_table *others, struct buf *why);
[[nodiscard]] bool account_links_check_unused(const char *used, const struct account_table *table,
                                              struct buf *why);
/* Returns whether removing the entry would give a user or group the built-in policy of the same
 * name. */
[[nodiscard]] bool account_links_rely_on(const struct account_table *table, const char *entry);
/* Gives `used` an entry without a line for each policy, group and parent that `table` refers to.
 * Returns false if one of the referring lines is invalid. */
[[nodiscard]] bool account_links_list(const struct account_table *table,
                                      struct account_table *used);
/* Removes the service accounts of `parent`. If `parent` is NULL, removes every service account
 * whose parent is marked as removed in the table. Returns false if a line that may have a parent is
 * invalid. The table must not be stored then. */
[[nodiscard]] bool account_links_remove_children(struct account_table *table, const char *parent);
