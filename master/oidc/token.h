/*
 * Parses a token of the issuer (RFC 7519), and checks its claims. The functions that return false
 * append the failed check to `why`. None of them verifies the signature; see issuer_verify().
 */
#pragma once

#include "common/base/buf.h"
#include "master/oidc/jws.h"

struct oidc_options;

enum { TOKEN_MAX = 20000 }; /* This is AWS's limit too. */

struct token {
    struct jws jws;
    struct json *header, *claims;
    struct buf text; /* The parts of `jws` point into this. */
};

/* Fills in a zeroed struct, and checks the header. White space around the text is ignored. Call
 * token_free() in both cases. */
[[nodiscard]] bool token_parse(struct token *token, const char *text, struct buf *why);
void token_free(struct token *token);

/* Returns the audience or the party for which the token is accepted, or NULL. `nonce` is NULL for a
 * workload. Otherwise, this must be the ID token of the console's sign-in with that nonce. The
 * function also checks the subject, and the times other than the expiry. */
[[nodiscard]] const char *token_check_claims(const struct token *token,
                                             const struct oidc_options *options, const char *nonce,
                                             uint64_t now_ms, struct buf *why);
/* This is the part of that check which concerns `aud` and `azp`. */
[[nodiscard]] const char *token_find_audience(const struct token *token,
                                              const struct oidc_options *options, bool is_console,
                                              struct buf *why);
[[nodiscard]] bool token_check_expiry(const struct token *token, uint64_t now_ms, struct buf *why);

/* Returns the claim with this name, or otherwise the one at a path such as "realm_access.roles".
 * Returns NULL if there is neither. */
const struct json *claims_find(const struct json *claims, const char *name);
/* Appends the names of all claims, and the values of those that decide. */
void claims_describe(struct buf *out, const struct json *claims, const char *policy_claim);
