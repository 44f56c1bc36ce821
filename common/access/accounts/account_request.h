/* A request to add, change or remove one stored account or policy: the JSON body of a POST to
 * ROUTE_ACCOUNTS (larder-api(7), 'Access keys'). */
#pragma once

#include "common/access/accounts/account_table.h"
#include "common/access/accounts/account_text.h"
#include "common/base/status.h"

/* Updating a policy creates it if necessary. ACCOUNT_CHECK only asks about a policy's document. */
enum account_action { ACCOUNT_ADD, ACCOUNT_UPDATE, ACCOUNT_REMOVE, ACCOUNT_CHECK };

struct account_request {
    enum account_action action;
    struct buf name; /* That of a policy starts with POLICY_ENTRY. */
    struct account_text wanted;
    bool force;     /* The last admin may be removed or restricted, or an account added again. */
    bool generated; /* The secret key in `wanted` was generated while parsing. */
};

/* Parses a request into a zeroed struct. Returns NULL, or what is wrong with it. Call
 * account_request_free() in both cases. */
[[nodiscard]] const char *account_request_parse(struct account_request *request,
                                                const struct buf *body);
void account_request_format(const struct account_request *request, struct buf *out);
void account_request_free(struct account_request *request);

/* Applies the request to the table. `others` are the accounts that exist besides the table's, and
 * cannot be changed. On failure, it appends the reason to `why`. */
[[nodiscard]] enum status account_request_apply(const struct account_request *request,
                                                struct account_table *table,
                                                const struct account_table *others,
                                                struct buf *why);

/* Checks a request to change `table`; `others` has the accounts that exist outside that table.
 * Returns false, and appends the reason to `why`, if the request names a policy, group or parent
 * that neither table has, or if it would create or remove a policy whose name is attached to a user
 * or group. */
[[nodiscard]] bool account_links_check(const struct account_request *request,
                                       const struct account_table *table,
                                       const struct account_table *others, struct buf *why);
