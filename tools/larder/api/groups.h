/* Sends changes of groups to a master (larder-api-details(7), 'Groups'). */
#pragma once

#include "common/protocol/groups.h"
#include "tools/larder/api/accounts.h"

/* Returns like accounts_call(). Of `call`, the caller sets only `retries`. */
[[nodiscard]] struct json *groups_change(struct client *client, const struct group_change *change,
                                         struct accounts_call *call, struct buf *why);
