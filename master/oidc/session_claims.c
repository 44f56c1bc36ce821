/* Copies the claims that a session's policies use from its token, or from userinfo. */
#include "master/oidc/session_claims.h"

#include <string.h>

#include "common/access/accounts/credentials.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "master/buckets/claim_text.h"
#include "master/buckets/policy.h"

/* Some issuers, such as Amazon Cognito, send a string instead of a boolean. */
static bool denies_verification(const struct json *claims)
{
    const struct json *verified = json_member(claims, "email_verified");
    return !json_bool(verified, true) || text_is_one_of("false", json_text(verified));
}

bool session_claims_is_unverified(const char *name, const struct json *token,
                                  const struct json *userinfo)
{
    return !strcmp(name, claim_names[CLAIM_EMAIL]) &&
           (denies_verification(token) || denies_verification(userinfo));
}

/* Returns whether any of the identity's policies uses the claim. */
static bool uses(const struct account *identity, enum claim claim)
{
    for (size_t i = 0; account_policy(identity, i); i++)
        if (policy_claims(account_policy(identity, i)) & 1U << claim)
            return true;
    return false;
}

bool session_claims_are_missing(const struct account *identity, const struct json *token)
{
    for (enum claim claim = 0; claim < CLAIM_COUNT; claim++)
        if (uses(identity, claim) && json_is_absent(json_member(token, claim_names[claim])))
            return true;
    return false;
}

static bool names_group(const struct account *identity, const char *group)
{
    for (size_t i = 0; account_policy(identity, i); i++)
        if (policy_names_group(account_policy(identity, i), group))
            return true;
    return false;
}

static const char *text_of(const struct json *value)
{
    return json_text(value) ? json_text(value) : "";
}

/* Appends the groups in `list`, each followed by a NUL. Those that the policies name come first,
 * because the last ones may not fit. */
static void add_groups(struct buf *values, const struct account *identity, const struct json *list)
{
    SCOPED_BUF others = {};
    for (size_t i = 0; i < json_count(list); i++) {
        const char *group = text_of(json_item(list, i));
        buf_add(names_group(identity, group) ? values : &others, group, strlen(group) + 1);
    }

    buf_add(values, buf_text(&others), others.len);
}

void session_claims_write(struct buf *text, const struct account *identity,
                          const struct json *token, const struct json *userinfo, size_t max)
{
    for (enum claim claim = 0; claim < CLAIM_COUNT; claim++) {
        if (!uses(identity, claim))
            continue;

        SCOPED_BUF values = {};
        const struct json *value = json_member(token, claim_names[claim]);
        if (json_is_absent(value) &&
            !strcmp(string_member(userinfo, "sub"), string_member(token, "sub")))
            value = json_member(userinfo, claim_names[claim]);
        if (session_claims_is_unverified(claim_names[claim], token, userinfo))
            value = NULL;

        if (claim == CLAIM_GROUPS && json_is_list(value))
            add_groups(&values, identity, value);
        else
            buf_add(&values, text_of(value), strlen(text_of(value)) + 1);
        claim_text_add(text, claim, &values, max);
    }
}
