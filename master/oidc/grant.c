/* Finds the policies that a verified token's claim names, and issues the temporary access keys. */
#include "master/oidc/grant.h"

#include "common/access/accounts/credentials.h"
#include "common/access/web_session.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/oidc/issuer_choice.h"
#include "master/oidc/session_claims.h"

static bool is_unverified(const struct exchange *exchange, const char *claim_name)
{
    return session_claims_is_unverified(claim_name, exchange->parsed.claims, exchange->userinfo);
}

/* --- The policies that the claim names --- */

struct claimed {
    struct buf policies; /* The names are separated by commas. */
    size_t count;
    /* A name that --oidc-policies lists, but that has no policy. */
    char missing[POLICY_NAME_MAX + 1];
};

/* Adds the policy that one value of the claim names, if the policy exists and may be claimed. The
 * count stops at one above POLICIES_ATTACHED_MAX, which shows that there are too many. */
static void claim_policy(struct claimed *claimed, const struct exchange *exchange, const char *name)
{
    char alias[POLICY_ALIAS_SIZE];
    bool is_path = *name == '/' && options_list_has(&exchange->options->policies, OIDC_GROUP_PATHS);
    name = web_session_policy_name(name + is_path, alias);

    /* As on MinIO, a group's path never names a built-in policy. */
    if (is_path && !credentials_have_own_policy(exchange->worker->master->credentials, name))
        return;

    if (claimed->count > POLICIES_ATTACHED_MAX || !web_session_may_claim(name) ||
        policy_list_has(buf_text(&claimed->policies), name))
        return;

    if (credentials_have_policy(exchange->worker->master->credentials, name)) {
        buf_addf(&claimed->policies, "%s%s", claimed->count ? "," : "", name);
        claimed->count++;
    } else if (options_list_has(&exchange->options->policies, name) &&
               strcmp(name, OIDC_ANY_POLICY) != 0) {
        (void)snprintf(claimed->missing, sizeof claimed->missing, "%s", name);
    }
}

/* Adds the policies that a claim names, which is either a string or a list of strings. Splits each
 * value at its commas only if any policy may be claimed, because MinIO's users list several
 * policies in one string. Otherwise, a group may have commas in its name, and a part of such a name
 * must not count. */
static void claim_policies(struct claimed *claimed, const struct exchange *exchange,
                           const struct json *claim)
{
    SCOPED_BUF names = {};
    bool splits = options_list_has(&exchange->options->policies, OIDC_ANY_POLICY);

    for (size_t i = 0; i < (json_is_list(claim) ? json_count(claim) : 1); i++) {
        const char *value = json_text(json_is_list(claim) ? json_item(claim, i) : claim);
        buf_clear(&names);
        buf_adds(&names, value ? value : "");

        for (char *rest = names.len ? names.data : NULL; rest;) {
            char *name = strsep(&rest, splits ? "," : "");
            claim_policy(claimed, exchange, splits ? text_trim(name) : name);
        }
    }
}

/* --- Refusals --- */

static enum exchange_result refuse(struct exchange *exchange, enum exchange_result result,
                                   const char *why)
{
    buf_adds(&exchange->why, why);
    return result;
}

/* Returns the option that grants a missing policy. `mapped` is that policy's name, or NULL if the
 * name has come from the claim. */
static const char *granting_option(const struct oidc_options *options, const char *mapped)
{
    /* Only an extra issuer has an `id`. */
    if (*options->id)
        return "--oidc-extra-issuer";
    if (!mapped)
        return "--oidc-policies";
    if (options_list_has(&options->role_policies, mapped))
        return "--oidc-role-policies";
    return "--oidc-subject";
}

/* Explains why a valid token gets no policy. `listed` is a missing policy that --oidc-policies
 * lists, or "". */
static enum exchange_result refuse_without_policy(struct exchange *exchange, bool has_claim,
                                                  const char *listed)
{
    const struct oidc_options *options = exchange->options;
    const char *mapped = web_session_missing_policy(exchange->worker->master->credentials, options,
                                                    exchange->subject, exchange->audience);
    struct buf *why = &exchange->why;

    if (mapped || *listed)
        buf_addf(why,
                 "%s grants the policy '%s', which does not exist. An admin can create it with "
                 "'larder key policy set'",
                 granting_option(options, mapped), mapped ? mapped : listed);
    else if (!*options->id && is_unverified(exchange, oidc_options_claim(options)))
        buf_adds(
            why,
            "the issuer has not verified the email address. Verify it there, and sign in again");
    else if (*options->id)
        buf_adds(why, "the subject has no valid policy. An admin can add subject=SUBJECT=POLICY to "
                      "--oidc-extra-issuer");
    else if (options_list_has(&options->policies, OIDC_ANY_POLICY))
        buf_addf(why,
                 "%s '%s', so the token has no valid policy. --oidc-policies allows any, so let "
                 "the issuer put the name of a "
                 "policy into that claim; see 'larder key policy list'",
                 has_claim ? "no existing policy is in the claim" : "there is no claim",
                 oidc_options_claim(options));
    else
        buf_addf(why,
                 "%s '%s' (--oidc-claim)%s, and the subject has no valid policy. An admin can "
                 "grant access with --oidc-policies%s or --oidc-subject",
                 has_claim ? "the claim" : "there is no claim", oidc_options_claim(options),
                 has_claim ? " gives no valid policy" : "", exchange->code ? ", --oidc-admin" : "");
    return EXCHANGE_REFUSED;
}

/* Returns false, and explains that, if the request does not name the role of the token's client. As
 * on MinIO, a workload gets a role's policies only if it asks for that role. */
static bool check_role(struct exchange *exchange)
{
    char arn[ROLE_ARN_SIZE];
    if (exchange->code || !web_session_has_role(exchange->options, exchange->audience) ||
        role_is_of_client(exchange->role, exchange->audience, arn))
        return true;

    buf_addf(&exchange->why,
             "the request does not name the role of the token's client. Set RoleArn, or "
             "AWS_ROLE_ARN, to %s",
             arn);
    return false;
}

/* --- Issuing --- */

static const char *name_in(const struct exchange *exchange, const struct json *claims)
{
    const char *name = string_member(claims, "preferred_username");
    return *name || is_unverified(exchange, "email") ? name : string_member(claims, "email");
}

/* Rewrites the session's description with the claims that its policies use. The claims get only the
 * space that the token has left, so they never make a sign-in fail. */
static void add_claims(struct buf *description, const struct exchange *exchange,
                       const struct account *identity, struct web_description parts)
{
    SCOPED_BUF claims = {};
    size_t spare = session_spare_bytes(description->data, exchange->policy);
    session_claims_write(&claims, identity, exchange->parsed.claims,
                         exchange->userinfo ? exchange->userinfo : exchange->profile,
                         spare ? spare - strlen("?") : 0);
    if (!claims.len)
        return;

    parts.claims = claims.data;
    buf_clear(description);
    web_session_describe(description, &parts);
}

static void clear_key(struct session_key *key)
{
    buf_free(&key->token);
    *key = (struct session_key){};
}

/* Replaces `*identity`, and fills in the empty `key` unless the identity gets nothing. Returns
 * ST_NO_ACCOUNT without a sign-in secret, ST_DENIED without a policy, or what session_issue()
 * does. */
static enum status issue(struct exchange *exchange, enum web_kind kind, const char *policies,
                         struct account **identity, struct session_key *key)
{
    const struct web_description parts = {.kind = kind,
                                          .issuer_id = exchange->options->id,
                                          .subject = exchange->subject,
                                          .audience = exchange->audience,
                                          .name = exchange->name,
                                          .policies = policies};
    SCOPED_BUF description = {};
    web_session_describe(&description, &parts);

    account_release(*identity);
    *identity = web_session_open(exchange->worker->master->credentials, description.data);
    if (!*identity)
        return ST_NO_ACCOUNT;
    if (kind != WEB_ADMIN && !account_policy(*identity, 0))
        return ST_DENIED;

    exchange->lacks_claims |= session_claims_are_missing(*identity, exchange->parsed.claims);
    add_claims(&description, exchange, *identity, parts);
    return session_issue(*identity, description.data, exchange->policy, key);
}

/* Issues the S3 access key that the console offers for other tools. A failure leaves that key
 * empty, because an admin can sign in even without it. */
static void issue_for_tools(struct exchange *exchange, const struct claimed *claimed)
{
    struct account *identity = NULL;
    exchange->tools_key.expires_s = exchange->key.expires_s;

    bool issued = false;
    if (claimed->count <= POLICIES_ATTACHED_MAX)
        issued = issue(exchange, WEB_S3, buf_text(&claimed->policies), &identity,
                       &exchange->tools_key) == ST_OK;
    if (!issued)
        clear_key(&exchange->tools_key);
    account_release(identity);
}

static enum exchange_result issue_keys(struct exchange *exchange, const struct json *claim,
                                       const struct claimed *claimed)
{
    const struct master *master = exchange->worker->master;
    const char *admin = exchange->options->admin;
    bool is_admin = exchange->code && admin && json_has_text(claim, admin);
    if (!is_admin && claimed->count > POLICIES_ATTACHED_MAX)
        return refuse(exchange, EXCHANGE_TOO_LARGE,
                      "the claim names more than 32 policies. Combine them");

    enum web_kind kind = WEB_S3;
    if (is_admin)
        kind = WEB_ADMIN;
    else if (exchange->code)
        kind = WEB_CONSOLE;

    exchange->key.expires_s = clock_latest_ms(master) / 1000 + exchange->seconds;
    enum status st = issue(exchange, kind, is_admin ? "" : buf_text(&claimed->policies),
                           &exchange->identity, &exchange->key);

    switch (st) {
    case ST_OK:
        if (exchange->code)
            issue_for_tools(exchange, claimed);
        return EXCHANGE_OK;
    case ST_DENIED:
        return refuse_without_policy(exchange, claim != NULL, claimed->missing);
    case ST_NO_ACCOUNT:
        return refuse(
            exchange, EXCHANGE_NOT_READY,
            "the store has no sign-in secret yet. The leader creates that secret as soon as it "
            "has --oidc-issuer and can write; see 'larder status'");
    case ST_BAD_REQUEST:
        return refuse(
            exchange, EXCHANGE_TOO_LARGE,
            "the session policy and the names of the other policies are too long for a session "
            "token. Shorten one of them");
    default:
        return refuse(exchange, EXCHANGE_NOT_READY, status_text(st));
    }
}

/* While policies may be missing, no key is issued, because one of them could have a Deny. */
enum exchange_result grant_keys(struct exchange *exchange)
{
    const struct json *claims = exchange->parsed.claims;
    const struct json *claim = claims_find(exchange->userinfo ? exchange->userinfo : claims,
                                           oidc_options_claim(exchange->options));
    const char *incomplete = credentials_why_incomplete(exchange->worker->master->credentials);
    struct claimed claimed = {};

    clear_key(&exchange->key);
    clear_key(&exchange->tools_key);

    if (incomplete)
        return refuse(exchange, EXCHANGE_NOT_READY, incomplete);
    if (!check_role(exchange))
        return EXCHANGE_REFUSED;

    exchange->name = name_in(exchange, *name_in(exchange, claims) ? claims : exchange->userinfo);
    if (is_unverified(exchange, oidc_options_claim(exchange->options)))
        claim = NULL;
    if (exchange->options->policies.count)
        claim_policies(&claimed, exchange, claim);
    enum exchange_result result = issue_keys(exchange, claim, &claimed);
    buf_free(&claimed.policies);
    return result;
}
