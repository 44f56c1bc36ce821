/*
 * Exchanges an issuer's token for a temporary access key, in these steps:
 *
 * 1. exchange_start_eager() parses the token. For the console, a thread first redeems the code.
 * 2. verify() checks the issuer and the signature. If no cached key fits, it fetches the keys once.
 * 3. check() checks the other claims, and lets the index of a follower catch up. In a new store,
 *    await_secret() then waits for the leader to create the sign-in secret.
 * 4. grant() finds the policies, and issues the key. If they use a claim that the console's ID
 *    token lacks, a thread reads userinfo, and this step starts again.
 */
#include "master/oidc/exchange.h"

#include "common/access/accounts/credentials.h"
#include "common/access/web_session.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/protocol/sign_on.h"
#include "master/accounts/accounts.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/oidc/code_flow.h"
#include "master/oidc/grant.h"
#include "master/oidc/issuer_choice.h"
#include "master/oidc/issuer_client.h"

enum { SECRET_POLL_MS = 100, SECRET_WAIT_MS = 10000 };

/* Completes `why`, to which `cause` is appended, and calls `done`. */
static void fail(struct exchange *exchange, enum exchange_result result, const char *cause)
{
    const char *claim = oidc_options_claim(exchange->options);
    bool blames_token = result == EXCHANGE_INVALID || result == EXCHANGE_EXPIRED;
    SCOPED_BUF text = {};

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
    buf_assign(&exchange->why, &text);
    exchange->done(exchange->arg, result);
}

/* --- 4. Granting --- */

static void read_profile(void *exchange)
{
    code_flow_read_profile(exchange);
}

static void grant(void *arg)
{
    struct exchange *exchange = arg;
    struct worker *worker = exchange->worker;
    enum exchange_result result = grant_keys(exchange);
    exchange->wait.job = (struct pool_job){
        .run = read_profile, .done = grant, .arg = exchange, .loop = worker->loop};

    if (result) {
        fail(exchange, result, "");
        return;
    }

    /* If userinfo may have a missing claim, a thread reads it, and this function runs again. */
    bool needs_profile = exchange->tokens && exchange->lacks_claims;
    if (needs_profile &&
        pool_submit(issuer_code_client(worker->master->issuer)->pool, &exchange->wait.job))
        return;

    exchange->done(exchange->arg, EXCHANGE_OK);
}

/* --- 3. Checking the claims --- */

/* Grants once the store has a sign-in secret, or the wait has timed out. The store's readiness does
 * not wait for that secret, because clients with access keys must not depend on it. */
static void await_secret(void *arg)
{
    struct exchange *exchange = arg;
    struct worker *worker = exchange->worker;
    bool waits = !web_session_has_secret(worker->master->credentials) &&
                 exchange->waited_ms < SECRET_WAIT_MS;

    if (!waits) {
        grant(exchange);
        return;
    }

    if (!exchange->timer)
        exchange->timer = loop_timer_new(worker->loop, await_secret, exchange);
    exchange->waited_ms += SECRET_POLL_MS;
    loop_timer_set(exchange->timer, SECRET_POLL_MS);
}

static void check(struct exchange *exchange)
{
    const struct token *token = &exchange->parsed;
    uint64_t now_ms = clock_latest_ms(exchange->worker->master);
    exchange->subject = string_member(token->claims, "sub");
    exchange->audience =
        token_check_claims(token, exchange->options, exchange->code ? exchange->code->nonce : NULL,
                           now_ms, &exchange->why);

    /* After the checks, a follower lets its index catch up, as it does for an unknown access
     * key. */
    if (!exchange->audience)
        fail(exchange, EXCHANGE_INVALID, "");
    else if (!token_check_expiry(token, now_ms, &exchange->why))
        fail(exchange, EXCHANGE_EXPIRED, "");
    else if (exchange->userinfo &&
             strcmp(string_member(exchange->userinfo, "sub"), exchange->subject) != 0)
        fail(exchange, EXCHANGE_REFUSED, "userinfo has another subject ('sub') than the token");
    else if (!accounts_catch_up(exchange->worker, ST_NO_ACCOUNT, await_secret, exchange))
        await_secret(exchange);
}

/* --- 2. Verifying the signature --- */

static void verify(void *arg)
{
    struct exchange *exchange = arg;
    struct issuer *issuer = issuer_find(exchange->worker->master->issuer, exchange->options);
    struct discovery discovery;
    bool is_known = issuer_discovery(issuer, &discovery);

    exchange->issuer = string_member(exchange->parsed.claims, "iss");
    if (is_known &&
        !oidc_options_name_issuer(exchange->options, discovery.issuer, exchange->issuer)) {
        /* Extra issuers are mentioned if there are any, and the main issuer, whose `id` is "", has
         * checked a workload's token. */
        bool mentions_extras =
            exchange->options->next && !*exchange->options->id && !exchange->code;
        buf_addf(&exchange->why, "its issuer ('iss') is not %s%s", discovery.issuer,
                 mentions_extras ? ", or that of an --oidc-extra-issuer" : "");
        fail(exchange, EXCHANGE_INVALID, "");
        return;
    }

    enum jws_result result = is_known ? issuer_verify(issuer, &exchange->parsed.jws) : JWS_NO_KEY;
    if (result == JWS_VALID) {
        check(exchange);
    } else if (!exchange->has_refreshed) {
        /* The issuer may have a new key, so fetch its keys and verify again. */
        exchange->has_refreshed = true;
        exchange->wait = (struct issuer_wait){
            .job.loop = exchange->worker->loop, .done = verify, .arg = exchange};
        if (!issuer_refresh(issuer, &exchange->wait))
            fail(exchange, EXCHANGE_NO_ISSUER, "too many tokens wait for the issuer's keys");
    } else if (result == JWS_INVALID) {
        fail(exchange, EXCHANGE_INVALID, "its signature does not match the issuer's key");
    } else {
        SCOPED_BUF why = {};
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
    exchange->options = &worker->master->config->oidc;

    if (exchange->code) {
        exchange->wait.job = (struct pool_job){
            .run = redeem, .done = redeemed, .arg = exchange, .loop = worker->loop};
        if (!pool_submit(issuer_code_client(worker->master->issuer)->pool, &exchange->wait.job))
            fail(exchange, EXCHANGE_NO_ISSUER, "too many sign-ins wait for the issuer");
    } else if (token_parse(&exchange->parsed, exchange->token, &exchange->why)) {
        exchange->options = issuer_choose(worker->master->issuer, exchange->options,
                                          &exchange->parsed, exchange->role);
        verify(exchange);
    } else {
        fail(exchange, EXCHANGE_INVALID, "");
    }
}

void exchange_clear(struct exchange *exchange)
{
    buf_free(&exchange->why);
    buf_free(&exchange->key.token);
    buf_free(&exchange->tools_key.token);
    account_release(exchange->identity);
    loop_timer_free(exchange->timer);
    token_free(&exchange->parsed);
    json_free(exchange->userinfo);
    json_free(exchange->tokens);
    json_free(exchange->profile);
}
