/*
 * A *rotation* gives all stored access keys new secret keys in one change. The client chooses them,
 * so that it can save them first. It names the revision that it has listed, so a rotation applies
 * at most once, and a delayed request cannot undo a later one.
 */
#pragma once

#include "common/access/accounts/account_table.h"
#include "common/base/status.h"

struct json;

/* The members of the body of POST ROUTE_ACCOUNTS?rotate. The second maps names to secret keys. */
#define ROTATION_REVISION    "revision"
#define ROTATION_SECRET_KEYS "secret_keys"

/* The response has a member for each kind of secret that the master uses but cannot change. Its
 * value is a path, or the names of the webhook targets, or "" for the root password. */
#define UNCHANGED_ROOT_PASSWORD "root_password"
#define UNCHANGED_CREDENTIALS   "credentials_file"
#define UNCHANGED_WEBHOOKS      "webhook_tokens"
#define UNCHANGED_CLIENT_SECRET "oidc_client_secret"
#define UNCHANGED_TLS_KEY       "tls_key"

/* Applies a request to a table whose stored form may have `limit` bytes, and replaces the sign-in
 * secret too. An access key that one in `others` hides gets a secret key that nobody is told.
 *
 * Returns ST_CONDITION unless the request has the table's revision and exactly its other access
 * keys. After a failure, `why` may have the reason, and the table must not be stored. */
[[nodiscard]] enum status account_rotation_apply(const struct json *request,
                                                 struct account_table *table,
                                                 const struct account_table *others, size_t limit,
                                                 struct buf *why);

/* Returns the table's *era*, a number that is at least 1, and rises with each stored rotation. */
uint64_t account_rotation_era(const struct account_table *table);

/* Notes that the secret keys may have leaked, so that a rotation is *due* until the next one. */
void account_rotation_demand(struct account_table *table);
[[nodiscard]] bool account_rotation_is_due(const struct account_table *table);
/* Returns whether the table has had such a demand, and the secret key of this line was revoked by
 * the last rotation or before it. */
[[nodiscard]] bool account_rotation_may_have_leaked(const struct account_table *table,
                                                    const char *line);
