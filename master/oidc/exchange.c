/*
 * An exchange takes these steps:
 *
 * 1. exchange_start_eager() parses the token. For the console, a thread first redeems the code.
 * 2. verify() checks the issuer and the signature. If no cached key fits, it fetches the keys once.
 * 3. check() checks the other claims, and lets the index of a follower catch up.
 * 4. grant() finds the policies, and issues the key. If they use a claim that the console's ID
 *    token lacks, a thread reads userinfo, and this step starts again.
 */
#include "master/oidc/exchange.h"

#include "common/access/credentials.h"
#include "common/access/web_session.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "common/protocol/sign_on.h"
#include "master/accounts/accounts.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/oidc/code_flow.h"
#include "master/oidc/issuer_client.h"
#include "master/oidc/session_claims.h"

static const struct oidc_options *options_of(const struct exchange *exchange)
{
    return &exchange->worker->master->config->oidc;
}

/* Completes `why`, to which `cause` is appended, and calls `done`. */
static void fail(struct exchange *exchange, enum exchange_result result, const char *cause)
{
    const char *claim = oidc_options_claim(options_of(exchange));
    bool blames_token = result == EXCHANGE_INVALID || result == EXCHANGE_EXPIRED;
    struct buf text = BUF_INIT;
    if (blames_token)
        buf_adds(&text, "The token is not valid: ");
    else if (!exchange->code) /* The console itself says that the sign-in failed. */
        buf_adds(&text, "The sign-in failed: ");
    buf_addf(&text, "%s%s", buf_text(&exchange->why), cause);
    if (exchange->userinfo && result == EXCHANGE_REFUSED) {
        buf_adds(&text, ". Claims from userinfo: ");
        claims_describe(&text, exchange->userinfo, claim);
    }
    if (exchange->parsed.claims && (blames_token || result == EXCHANGE_REFUSED)) {
        buf_adds(&text, ". Claims in the token: ");
        claims_describe(&text, exchange->parsed.claims, claim);
    }
    issuer_clean_text(&text);
    buf_free(&exchange->why);
    exchange->why = text;
    exchange->done(exchange->arg, result);
}

/* --- 4. Granting --- */

struct claimed {
    struct buf policies; /* The names are separated by commas. */
    size_t count;
    /* A name that --oidc-policies lists, but that has no policy. */
    char missing[POLICY_NAME_MAX + 1];
};

static void claim_policy(struct claimed *claimed, const struct exchange *exchange, const char *name)
{
    char alias[POLICY_ALIAS_SIZE];
    name = web_session_policy_name(name, alias);
    if (claimed->count > POLICIES_ATTACHED_MAX || !web_session_may_claim(name) ||
        policy_list_has(buf_text(&claimed->policies), name))
        return;
    if (credentials_have_policy(exchange->worker->master->credentials, name))
        buf_addf(&claimed->policies, "%s%s", claimed->count++ ? "," : "", name);
    else if (options_list_has(&options_of(exchange)->policies, name))
        (void)snprintf(claimed->missing, sizeof claimed->missing, "%s", name);
}

/* MinIO's users list several policies in one string. Other groups may have commas in their names,
 * and a part of such a name must not count. */
static void claim_policies(struct claimed *claimed, const struct exchange *exchange,
                           const struct json *claim)
{
    SCOPED_BUF names = BUF_INIT;
    bool splits = options_list_has(&options_of(exchange)->policies, OIDC_ANY_POLICY);
    for (size_t i = 0; i < (json_is_list(claim) ? json_count(claim) : 1); i++) {
        const char *value = json_text(json_is_list(claim) ? json_item(claim, i) : claim);
        buf_clear(&names);
        buf_adds(&names, value ? value : "");
        claimed->policies.failed |= !buf_ok(&names);
        for (char *rest = names.len ? names.data : NULL; rest;)
            claim_policy(claimed, exchange,
                         splits ? text_trim(strsep(&rest, ",")) : strsep(&rest, ""));
    }
}

static const char *name_in(const struct json *claims)
{
    const char *name = string_member(claims, "preferred_username");
    return *name ? name : string_member(claims, "email");
}

static void refuse_without_policy(struct exchange *exchange, bool has_claim, const char *listed)
{
    const struct oidc_options *options = options_of(exchange);
    const char *mapped =
        web_session_missing_policy(exchange->worker->master->credentials, exchange->subject);
    struct buf *why = &exchange->why;
    if (mapped || *listed) {
        buf_addf(why,
                 "%s grants the policy '%s', which does not exist. An admin can create it with "
                 "'larder key policy set'",
                 mapped ? "--oidc-subject" : "--oidc-policies", mapped ? mapped : listed);
    } else {
        buf_addf(why,
                 "%s '%s' (--oidc-claim)%s, and the subject has no valid policy. An admin can "
                 "grant access with --oidc-policies%s or --oidc-subject",
                 has_claim ? "the claim" : "there is no claim", oidc_options_claim(options),
                 has_claim ? " gives no valid policy" : "", exchange->code ? ", --oidc-admin" : "");
    }
    fail(exchange, EXCHANGE_REFUSED, "");
}

static void issue(struct exchange *exchange, const char *description)
{
    exchange->key.expires_s = clock_latest_ms(exchange->worker->master) / 1000 + exchange->seconds;
    enum status st =
        session_issue(exchange->identity, description, exchange->policy, &exchange->key);
    if (st == ST_BAD_REQUEST)
        fail(exchange, EXCHANGE_TOO_LARGE,
             "the session policy and the names of the other policies are too long for a session "
             "token. Shorten one of them");
    else if (st)
        fail(exchange, EXCHANGE_NOT_READY, status_text(st));
    else
        exchange->done(exchange->arg, EXCHANGE_OK);
}

/* The claims get only the space that the token has left, so they never make a sign-in fail. */
static void add_claims(struct buf *description, const struct exchange *exchange,
                       struct web_description parts)
{
    SCOPED_BUF claims = BUF_INIT;
    size_t spare = session_spare_bytes(description->data, exchange->policy);
    session_claims_write(&claims, exchange->identity, exchange->parsed.claims,
                         exchange->userinfo ? exchange->userinfo : exchange->profile,
                         spare ? spare - strlen("?") : 0);
    if (!claims.len || !buf_ok(&claims))
        return;
    parts.claims = claims.data;
    buf_clear(description);
    web_session_describe(description, &parts);
}

static void read_profile(void *exchange)
{
    code_flow_read_profile(exchange);
}

/* Returns true if a thread reads the missing claims, and then calls `done`. */
static bool awaits_profile(struct exchange *exchange, void (*done)(void *exchange))
{
    struct worker *worker = exchange->worker;
    if (!exchange->tokens ||
        !session_claims_are_missing(exchange->identity, exchange->parsed.claims))
        return false;
    exchange->wait.job =
        (struct pool_job){.run = read_profile, .done = done, .arg = exchange, .loop = worker->loop};
    return pool_submit(issuer_code_client(worker->master->issuer)->pool, &exchange->wait.job);
}

/* While policies may be missing, no key is issued, because one of them could have a Deny. */
static void grant(void *arg)
{
    struct exchange *exchange = arg;
    struct credentials *credentials = exchange->worker->master->credentials;
    const struct oidc_options *options = options_of(exchange);
    const struct json *claim =
        claims_find(exchange->userinfo ? exchange->userinfo : exchange->parsed.claims,
                    oidc_options_claim(options));
    bool is_admin = exchange->code && options->admin && json_has_text(claim, options->admin);
    const char *incomplete = credentials_why_incomplete(credentials);
    struct claimed claimed = {0};
    SCOPED_BUF description = BUF_INIT;
    if (!is_admin)
        claim_policies(&claimed, exchange, claim);
    exchange->name =
        name_in(*name_in(exchange->parsed.claims) ? exchange->parsed.claims : exchange->userinfo);
    enum web_kind kind = is_admin ? WEB_ADMIN : exchange->code ? WEB_CONSOLE : WEB_S3;
    struct web_description parts = {.kind = kind,
                                    .subject = exchange->subject,
                                    .audience = exchange->audience,
                                    .name = exchange->name,
                                    .policies = buf_text(&claimed.policies)};
    web_session_describe(&description, &parts);
    account_release(exchange->identity);
    exchange->identity = buf_ok(&description) && buf_ok(&claimed.policies)
                             ? web_session_open(credentials, description.data)
                             : NULL;
    if (exchange->identity)
        add_claims(&description, exchange, parts);
    buf_free(&claimed.policies);

    if (incomplete)
        fail(exchange, EXCHANGE_NOT_READY, incomplete);
    else if (claimed.count > POLICIES_ATTACHED_MAX)
        fail(exchange, EXCHANGE_TOO_LARGE, "the claim names more than 32 policies. Combine them");
    else if (!exchange->identity)
        fail(exchange, EXCHANGE_NOT_READY,
             "the store has no sign-in secret yet. The leader creates that secret as soon as it "
             "has --oidc-issuer and can write; see 'larder status'");
    else if (!is_admin && !account_policy(exchange->identity, 0))
        refuse_without_policy(exchange, claim != NULL, claimed.missing);
    else if (!buf_ok(&description))
        fail(exchange, EXCHANGE_NOT_READY, status_text(ST_NO_MEMORY));
    else if (!awaits_profile(exchange, grant))
        issue(exchange, description.data);
}

/* --- 3. Checking the claims --- */

static void check(struct exchange *exchange)
{
    const struct token *token = &exchange->parsed;
    uint64_t now_ms = clock_latest_ms(exchange->worker->master);
    exchange->subject = string_member(token->claims, "sub");
    exchange->audience =
        token_check_claims(token, options_of(exchange),
                           exchange->code ? exchange->code->nonce : NULL, now_ms, &exchange->why);
    if (!exchange->audience)
        fail(exchange, EXCHANGE_INVALID, "");
    else if (!token_check_expiry(token, now_ms, &exchange->why))
        fail(exchange, EXCHANGE_EXPIRED, "");
    else if (exchange->userinfo &&
             strcmp(string_member(exchange->userinfo, "sub"), exchange->subject) != 0)
        fail(exchange, EXCHANGE_REFUSED, "userinfo has another subject ('sub') than the token");
    else if (!accounts_catch_up(exchange->worker, ST_NO_ACCOUNT, grant, exchange))
        grant(exchange);
}

/* --- 2. Verifying the signature --- */

static void verify(void *arg)
{
    struct exchange *exchange = arg;
    struct issuer *issuer = exchange->worker->master->issuer;
    struct discovery discovery;
    bool is_known = issuer_discovery(issuer, &discovery);
    exchange->issuer = string_member(exchange->parsed.claims, "iss");
    if (is_known && strcmp(exchange->issuer, discovery.issuer) != 0) {
        buf_addf(&exchange->why, "its issuer ('iss') is not %s", discovery.issuer);
        fail(exchange, EXCHANGE_INVALID, "");
        return;
    }
    enum jws_result result = is_known ? issuer_verify(issuer, &exchange->parsed.jws) : JWS_NO_KEY;
    if (result == JWS_VALID) {
        check(exchange);
    } else if (!exchange->has_refreshed) {
        exchange->has_refreshed = true;
        exchange->wait = (struct issuer_wait){
            .job.loop = exchange->worker->loop, .done = verify, .arg = exchange};
        if (!issuer_refresh(issuer, &exchange->wait))
            fail(exchange, EXCHANGE_NO_ISSUER, "too many tokens wait for the issuer's keys");
    } else if (result == JWS_INVALID) {
        fail(exchange, EXCHANGE_INVALID, "its signature does not match the issuer's key");
    } else {
        SCOPED_BUF why = BUF_INIT;
        buf_adds(&why, "the issuer's keys cannot be read: ");
        if (issuer_add_problem(issuer, &why))
            fail(exchange, EXCHANGE_NO_ISSUER, buf_text(&why));
        else
            fail(exchange, EXCHANGE_INVALID,
                 "the issuer has no key for its signature ('kid' and 'alg'). If that key is new, "
                 "try again in 5 seconds");
    }
}

/* --- 1. Getting the token --- */

static void redeem(void *arg)
{
    struct exchange *exchange = arg;
    exchange->redeemed = code_flow_redeem(exchange);
}

static void redeemed(void *arg)
{
    struct exchange *exchange = arg;
    if (exchange->redeemed)
        fail(exchange, exchange->redeemed, "");
    else
        verify(exchange);
}

void exchange_start_eager(struct exchange *exchange)
{
    struct worker *worker = exchange->worker;
    if (exchange->code) {
        exchange->wait.job = (struct pool_job){
            .run = redeem, .done = redeemed, .arg = exchange, .loop = worker->loop};
        if (!pool_submit(issuer_code_client(worker->master->issuer)->pool, &exchange->wait.job))
            fail(exchange, EXCHANGE_NO_ISSUER, "too many sign-ins wait for the issuer");
    } else if (token_parse(&exchange->parsed, exchange->token, &exchange->why)) {
        verify(exchange);
    } else {
        fail(exchange, EXCHANGE_INVALID, "");
    }
}

void exchange_clear(struct exchange *exchange)
{
    buf_free(&exchange->why);
    buf_free(&exchange->key.token);
    account_release(exchange->identity);
    token_free(&exchange->parsed);
    json_free(exchange->userinfo);
    json_free(exchange->tokens);
    json_free(exchange->profile);
}
