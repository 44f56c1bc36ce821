/* Measures the table of accounts (account_table.h), and keeps expired ones from filling it. */
#pragma once

#include "common/access/accounts/account_table.h"

enum { ACCOUNTS_CROWDED_PERCENT = 80, ACCOUNTS_EXPIRED_DAYS = 30 };

/* Returns how much of `limit` bytes the accounts and policies take, in percent. Removed entries do
 * not count, because a full table forgets them. Neither do lasting links (link_entry.h). */
unsigned account_space_percent(const struct account_table *table, size_t limit);
/* Returns the bytes that lasting links take in addition. */
size_t account_space_of_links(const struct account_table *table);

/* Returns the bytes that the accounts and policies would take if all were enabled, and all had
 * secret keys of at least the length that is generated. No revocation raises this *demand*, so a
 * change that does not raise it may use a reserve beyond the table's limit. */
size_t account_space_demand(const struct account_table *table);

/* If the table is ACCOUNTS_CROWDED_PERCENT full, this removes the service accounts that expired
 * more than ACCOUNTS_EXPIRED_DAYS before `now_ms`, and revokes their secret keys. It spares those
 * that have changed since the last commit. It appends each removed name and a space to `names`. */
void account_space_reclaim(struct account_table *table, size_t limit, uint64_t now_ms,
                           struct buf *names);
