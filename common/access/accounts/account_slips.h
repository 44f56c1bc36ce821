/*
 * Finds *slips*, which are valid lines of a credentials file that do not do what their author
 * meant. A *mistyped* line (account_marks.h) grants nothing. A *misleading* line grants more than
 * it seems to, in one of these ways:
 *
 *   ann SECRET read /photos/ #+iam policies=readonly     (the policy replaces the prefix)
 *   ann SECRET download #+iam                            (without policies=, "download" applies)
 *
 * A misleading line that is already in force stays so, because an upgrade must lock nobody out.
 */
#pragma once

#include "common/access/accounts/account_table.h"

/* In a message, this follows the name in a misleading line. */
#define MISLEADING_LINE                                                                            \
    "has a line that may cover all buckets, because policies replace its prefixes, or because "    \
    "'#+iam' names no policies. Give it either prefixes or '#+iam policies=LIST'"

enum account_slip { SLIP_MISTYPED, SLIP_MISLEADING, SLIP_KINDS };

/* For each kind of slip, the lines in their normalized form. A zeroed struct is empty. */
struct account_slips {
    struct account_table lines[SLIP_KINDS];
};

/* Adds the slips in the content of a valid credentials file. */
void account_slips_find(struct account_slips *slips, const struct buf *content);
void account_slips_free(struct account_slips *slips);

/* Checks a change of a file that the store does not keep (SOURCE_SEPARATE). Returns false, and
 * appends the reason to `why`, if a misleading line is new or has changed, or if the file's users
 * would get a built-in policy instead of the file's own. */
[[nodiscard]] bool account_slips_check_edit(const struct buf *before, const struct buf *after,
                                            struct buf *why);

/* Returns a warning if the line, which may be NULL, limits the root access key. Otherwise returns
 * NULL. */
const char *account_slips_root_warning(const char *line);
