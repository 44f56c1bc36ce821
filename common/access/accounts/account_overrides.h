/*
 * An *override* is a stored policy that has the name of a built-in policy. Releases up to 1.4.0 do
 * not see the policies of groups and members, so they let an admin remove an override that is in
 * use. The lines of groups and members therefore name their overrides in DETAIL_OVERRIDES. If one
 * is gone, it counts as a missing policy, and the built-in policy does not take its place.
 */
#pragma once

#include "common/access/accounts/account_table.h"

struct account_text;

/* Brings DETAIL_OVERRIDES up to date in all lines. Call it before a table is stored. A user that
 * has left its last group cannot keep that detail, so an override that is gone gets the name of a
 * missing policy, such as "readonly-removed". Returns false if a line that needs the update is
 * invalid. The table must not be stored then. */
[[nodiscard]] bool account_overrides_update(struct account_table *table);
/* Copies DETAIL_OVERRIDES from the entry `name` to the account that is about to replace it.
 * Returns false if the entry's line is invalid. */
[[nodiscard]] bool account_overrides_keep(const struct account_table *table, const char *name,
                                          struct account_text *account);

/* Returns false, and appends an explanation to `why`, if an override of the entry `name` is gone.
 * It checks only the overrides in the list `policies`, or all of them if that is NULL. */
[[nodiscard]] bool account_overrides_check(const struct account_table *table, const char *name,
                                           const char *policies, struct buf *why);

/* Returns the digest of a line without DETAIL_OVERRIDES, which is how its author wrote it. It fails
 * like account_line_digest(). */
uint64_t account_overrides_digest(const char *line);
/* Returns whether the lines are equal, except that `given` may lack DETAIL_OVERRIDES. */
[[nodiscard]] bool account_overrides_match(const char *stored, const char *given);
