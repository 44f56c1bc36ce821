/*
 * An *override* is a stored policy that has the name of a built-in policy. Releases up to 1.4.0 do
 * not see the policies of groups and members, so they let an admin remove an override that is in
 * use. The lines of groups and members therefore name their overrides in DETAIL_OVERRIDES. If one
 * is gone, it counts as a missing policy, and the built-in policy does not take its place.
 */
#ifndef LARDER_COMMON_ACCOUNT_OVERRIDES_H
#define LARDER_COMMON_ACCOUNT_OVERRIDES_H

#include "common/access/account_table.h"

/* Brings DETAIL_OVERRIDES up to date in all lines. Call it before a table is stored. A user that
 * has left its last group cannot keep that detail, so it is disabled if its override is gone. */
void account_overrides_update(struct account_table *table);

/* Returns the digest of a line without DETAIL_OVERRIDES, which is how its author wrote it. Returns
 * 0 only if memory runs out. */
uint64_t account_overrides_digest(const char *line);

#endif
