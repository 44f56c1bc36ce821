/*
 * Decides which of the store's issuers checks a workload's token. The choice grants nothing,
 * because the token must then pass all checks with that issuer's own keys and options.
 */
#pragma once

#include "master/oidc/issuer.h"
#include "master/oidc/token.h"

enum { ROLE_ARN_SIZE = 64 };

/* Returns the `options` of the main issuer `first`, or those of an extra issuer. `role` is the
 * request's RoleArn, or NULL. */
const struct oidc_options *issuer_choose(struct issuer *first, const struct oidc_options *options,
                                         const struct token *token, const char *role);

/* Returns whether a RoleArn, which may be NULL, names the role of this client ID in any region. It
 * writes the expected ARN to `arn`. MinIO derives the same ARN, so its clients need no change. */
[[nodiscard]] bool role_is_of_client(const char *role, const char *client_id,
                                     char arn[ROLE_ARN_SIZE]);
