/* The master's part of `larder key rotate-all` (common/access/accounts/account_rotation.h). */
#pragma once

#include "common/access/accounts/account_rotation.h"

struct master;

/* Applies the request in `body`. Call it in the `edit` of accounts_change(). */
[[nodiscard]] enum status accounts_rotate(const struct master *master, struct account_table *table,
                                          const struct buf *body, struct buf *why);
/* Adds the members of the response to an open JSON object. */
void accounts_add_unchanged(const struct master *master, const struct account_table *table,
                            struct buf *out);
