/*
 * A *web identity* is a person or a workload that has presented a valid token of an OpenID
 * Connect issuer. It is the parent of a session (session.h), but it is not stored. Instead, the
 * session's token has its *description*, from which every request builds its account again:
 *
 *   KIND[@ISSUER] SUBJECT NAME[?CLAIMS] POLICIES AUDIENCE
 *
 * KIND is "s3", "console" or "admin". POLICIES are those that the claim has named, and the other
 * words are percent-encoded. The account gets only what the options and the stored policies grant
 * at the time of the request. CLAIMS is the text for account_claims(). Release 1.4.0 takes it for a
 * part of the name, which only logs show.
 *
 * ISSUER is the `id` of an extra issuer, whose sessions release 1.4.0 refuses.
 *
 * The account's secret key, which signs the description, comes from the stored *sign-in secret* and
 * the cluster secret. Replacing either ends all sessions.
 */
#pragma once

#include "common/access/accounts/account_details.h"

struct account;
struct account_table;
struct credentials;
struct oidc_options;

/* The sign-in secret is the secret key of this entry among the stored accounts. The entry is a
 * policy that denies everything, so every release preserves it, and none accepts it as an access
 * key. No other policy can have this name, because of the second '#'. */
#define WEB_SECRET_ENTRY POLICY_ENTRY "sign-in#secret"

enum web_kind {
    WEB_S3,      /* The session works only on the S3 port. */
    WEB_CONSOLE, /* The console holds the session, which also works on the native port. */
    WEB_ADMIN    /* It also has the admin permission, instead of policies. */
};

/* Makes this process accept web identities. Call it before starting threads. */
void web_session_setup(const struct oidc_options *given);

/* Returns the name under which the store has a policy that a claim, or MinIO, calls `name`. That is
 * `name` itself, unless the store does not allow it. It is then derived, and written to `alias`. */
enum { POLICY_ALIAS_SIZE = sizeof "policy-0123456789abcdef" };
const char *web_session_policy_name(const char *name, char alias[POLICY_ALIAS_SIZE]);
/* Returns whether the options let a claim name this policy. */
[[nodiscard]] bool web_session_may_claim(const char *policy);
/* Returns whether any issuer's options give this policy to a subject or a role. */
[[nodiscard]] bool web_session_grants_to_subject(const char *policy);
/* Returns whether a stored entry replaces a built-in policy that a claim or a subject could get.
 * Such an entry must not be removed, because the built-in policy may allow much more. It is false
 * without an issuer. */
[[nodiscard]] bool web_session_relies_on(const struct account_table *table, const char *entry);

/* Returns a policy that the issuer's options give the subject or its role, but that does not exist,
 * or NULL. That subject gets no policy at all, because the missing one may have been meant to deny
 * something. */
const char *web_session_missing_policy(struct credentials *credentials,
                                       const struct oidc_options *issuer, const char *subject,
                                       const char *audience);
/* Returns whether a token that was accepted for this audience gets --oidc-role-policies. */
[[nodiscard]] bool web_session_has_role(const struct oidc_options *issuer, const char *audience);

struct web_description {
    enum web_kind kind;
    const char *issuer_id; /* It is NULL or "" for the main issuer. */
    const char *subject, *audience;
    const char *name;     /* It may be "". */
    const char *policies; /* Their names are separated by commas. */
    const char *claims;   /* One word, or NULL. */
};
void web_session_describe(struct buf *out, const struct web_description *description);
/* Returns the account of a description. Returns NULL if the description is malformed, if its
 * audience is no longer accepted, or if there is no issuer or no sign-in secret. */
[[nodiscard]] struct account *web_session_open(struct credentials *credentials,
                                               const char *description);

[[nodiscard]] bool web_session_has_secret(struct credentials *credentials);
/* Gives the table a new sign-in secret. Returns false if no random bytes are available. */
[[nodiscard]] bool web_session_replace_secret(struct account_table *table);
