/*
 * Reads and changes the groups in a table of accounts.
 *
 * A group's line has its status and policies, and each member's line names its groups. A membership
 * therefore ends with its user, and a member notices if its group's line has been lost.
 */
#pragma once

#include "common/access/accounts/account_table.h"
#include "common/base/status.h"
#include "common/protocol/groups.h"

#define MEMBER_IS_IN_FILE                                                                          \
    "the master's credentials file defines '%s', so its groups must be in that file too; see "     \
    "larder-access-keys(7), 'Groups'"

/* Lists all groups. Returns false if the line of a group or member is invalid. In any case, the
 * caller frees `list->memory` with wire_memory_free(). */
[[nodiscard]] bool account_groups_list(const struct account_table *table, struct group_list *list);

/* Applies a change. `others` are the entries of a credentials file, which cannot be changed. On
 * failure, it appends the reason to `why`, and the table must not be stored. */
[[nodiscard]] enum status account_groups_apply(const struct group_change *change,
                                               struct account_table *table,
                                               const struct account_table *others, struct buf *why);
