/*
 * The fixture of master_exchange_*.c: a master with a fake issuer, clock and thread pool.
 *
 * The issuer is an OpenID Connect provider. A workload exchanges the issuer's token for a session,
 * and the web console (`is_console`) redeems an authorization code instead. For each row,
 * expect_exchange() builds a token, runs one exchange, and checks the result. The default token is
 * valid, and has the subject "ann" and the group "readonly". A row expects a session, unless it has
 * a `result`, in which case `cause` is a part of the message. JSON is written with single quotes.
 * INVALID(), REFUSED() and NO_ISSUER() set both the `result` and the `cause`.
 */
#pragma once

#define WALL_MS UINT64_C(1000000) /* The claims in the tables are checked at the second 1000. */

#include "common/protocol/sign_on.h"
#include "master/accounts/accounts.h"
#include "master/buckets/policy.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/oidc/exchange.h"
#include "master/oidc/issuer_client.h"
#include "master/oidc/jws.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_pool.h"
#include "tests/fuzz/oidc_checks.h"
#include "tests/fuzz/web_session_checks.h"
#include "tests/unit/common/access/token_fixture.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"

#define INVALID(text)   .result = EXCHANGE_INVALID, .cause = (text)
#define REFUSED(text)   .result = EXCHANGE_REFUSED, .cause = (text)
#define NO_ISSUER(text) .result = EXCHANGE_NO_ISSUER, .cause = (text)
#define NO_POLICY       REFUSED("no valid policy")

enum { MINUTE_MS = 60 * 1000, DAY_MS = 24 * 60 * MINUTE_MS, SESSION_SECONDS = 900 };

/* web_credentials() does not parse its policies. */
FAKE(unsigned, policy_claims, const struct policy *)
{
    return 0;
}

struct row {
    const char *name;

    /* The token. */
    const char *claims, *without; /* These replace or remove claims of a valid token. */
    const char *header;
    const char *signature; /* The name of the signing key, or "forged". */

    /* The request. */
    const char *session_policy;
    const char *role;
    bool is_console;

    /* The master and the issuer. */
    char *claim_option;     /* The claim that names policies, instead of "groups". */
    bool allows_any_policy; /* The master uses `any_policy` instead of its usual list. */
    const char *userinfo; /* The claims from the userinfo endpoint, which fails if this is NULL. */
    int token_status;     /* The token endpoint fails with this status. */
    unsigned waits_ms;    /* The exchange is still waiting just before this time. */
    bool gets_secret;     /* The sign-in secret is created at that moment. */

    /* The expected results. */
    enum exchange_result result;
    const char *cause;
    const char *grants; /* The session's policies. The default is "readonly". */
    const char *tools;  /* The policies of the key for tools, if they differ. "" means no key. */
    const char *display_name;
};

/* A group grants the policy of the same name if `policies` lists it, and `subjects` has entries of
 * the form "SUBJECT=POLICY". The store lacks the policies "absent" and "limits". */
static const struct oidc_options usual_options = {
    .issuer = ISSUER,
    .client_id = "larder",
    .ca = "ca.pem",
    .admin = "operators",
    .audiences = LIST("jobs", "pods"),
    .parties = LIST("ci"),
    .policies = LIST("readonly", "writeonly", "absent"),
    .subjects =
        LIST("job=readwrite", "cn%3Dann%2cou=writeonly", "limited=readwrite", "limited=limits")};
static struct option_list any_policy = LIST("*");
static struct config config;
static struct master fake_master = {.config = &config};
static struct worker fake_worker = {.master = &fake_master};

/* --- The fakes --- */

static struct {
    const struct row *row;
    const char *token, *key, *auth_methods;
    bool is_down;
    unsigned fetches;
    char redemption[300]; /* The last form for the token endpoint, and its authorization. */
} remote;

uint64_t clock_boot_ms(void)
{
    return fake_now;
}

uint64_t clock_latest_ms(const struct master *)
{
    return WALL_MS;
}

uint64_t clock_earliest_ms(const struct master *)
{
    return WALL_MS - MINUTE_MS;
}

bool accounts_catch_up(struct worker *, enum status st, void (*retry)(void *arg), void *arg)
{
    ck_assert_int_eq(st, ST_NO_ACCOUNT);
    note("catch-up");
    retry(arg);
    return true;
}

/* A valid signature is the name of the key, and the issuer's key is called "first" by default.
 * master_oidc.c tests the real function. */
FAKE(enum jws_result, jws_verify, const struct jws *jws, const struct json *key_set)
{
    if (!strcmp(jws->signature, "forged"))
        return JWS_INVALID;
    const char *wanted = or_else(jws->key_id, jws->signature);
    return strcmp(wanted, string_member(key_set, "name")) != 0 ? JWS_NO_KEY : JWS_VALID;
}

bool issuer_client_open(struct issuer_client *, const struct oidc_options *, size_t)
{
    return true;
}

void issuer_client_interrupt(struct issuer_client *)
{
}

void issuer_client_close(struct issuer_client *)
{
}

struct json *issuer_client_call(struct issuer_client *, struct issuer_request *request,
                                struct buf *why)
{
    SCOPED_BUF body = {};
    request->status = remote.is_down ? 503 : 200;
    if (!strcmp(request->url, ISSUER OIDC_DISCOVERY)) {
        remote.fetches++;
        buf_addf(&body,
                 "{'issuer':'" ISSUER
                 "','jwks_uri':'https://keys','token_endpoint':'https://token',"
                 "'userinfo_endpoint':'https://me','token_endpoint_auth_methods_supported':[%s]}",
                 or_else(remote.auth_methods, ""));
    } else if (!strcmp(request->url, "https://ci" OIDC_DISCOVERY)) {
        buf_adds(&body, "{'issuer':'https://ci','jwks_uri':'https://ci/keys'}");
    } else if (!strcmp(request->url, "https://ci/keys")) {
        buf_adds(&body, "{'name':'ci','keys':[{'kty':'EC','crv':'P-256'}]}");
    } else if (!strcmp(request->url, "https://keys")) {
        buf_addf(&body, "{'name':'%s','keys':[%s]}", remote.key,
                 *remote.key ? "{'kty':'EC','crv':'P-256'}" : "");
    } else if (!strcmp(request->url, "https://token")) {
        (void)snprintf(remote.redemption, sizeof remote.redemption, "%s\n%s", request->form->data,
                       or_else(request->authorization, ""));
        request->status = remote.row->token_status ? remote.row->token_status : 200;
        buf_addf(&body, "{'id_token':'%s','access_token':'a','token_type':'bearer'}", remote.token);
    } else {
        ck_assert_str_eq(request->authorization, "Authorization: Bearer a");
        request->status = remote.row->userinfo ? 200 : 500;
        buf_addf(&body, "{%s}", or_else(remote.row->userinfo, ""));
    }
    if (request->status == 200)
        return json_of(body.data);
    buf_addf(why, "HTTP %d", request->status);
    return NULL;
}

/* --- One exchange --- */

enum sign_in_secret { WITHOUT_SECRET, WITH_SECRET };

/* Gives the store the policies p0 to p32 and "a team", in addition to the built-in policies. If
 * `why_incomplete` is not NULL, the master knows that it may lack some policies. */
static inline void load_policies(enum sign_in_secret secret, const char *why_incomplete)
{
    SCOPED_BUF lines = {};
    char alias[POLICY_ALIAS_SIZE];
    if (secret == WITH_SECRET)
        buf_adds(&lines, WEB_SECRET_ENTRY " secret download #+iam document={}\n");
    for (int i = 0; i <= 32; i++)
        buf_addf(&lines, "policy#p%d none download #+iam document={}\n", i);
    buf_addf(&lines, "policy#%s none download #+iam document={}\n",
             web_session_policy_name("a team", alias));
    ck_assert(credentials_replace(fake_master.credentials, &lines, why_incomplete));
}

static inline void setup(void)
{
    be_quiet();
    remote.key = "first";
    config.oidc = usual_options;
    fake_master.credentials = web_credentials();
    web_session_setup(&config.oidc);
    load_policies(WITH_SECRET, NULL);
    fake_master.issuer = issuer_new(&fake_worker);
}

static inline void teardown(void)
{
    issuer_stop(fake_master.issuer);
    issuer_free(fake_master.issuer);
    oidc_extra_free(&config.oidc);
}

static inline void add_token(struct buf *token, const struct row *row)
{
    static const struct {
        const char *name, *value;
    } defaults[] = {{"'iss'", ("'" ISSUER "'")}, {"'aud'", "'larder'"}, {"'sub'", "'ann'"},
                    {"'iat'", "1000"},           {"'exp'", "1001"},     {"'nonce'", "'once'"},
                    {"'groups'", "['readonly']"}};
    SCOPED_BUF quoted = {};

    /* This 'jti' gives the token both characters in which base64url differs from base64. */
    buf_addf(&quoted, "{%s", or_else(row->claims, "'jti':'?????~~~~~'"));
    FOR_EACH (claim, defaults) {
        bool is_replaced = strstr(quoted.data, claim->name) != NULL;
        bool is_removed = !strcmp(or_else(row->without, ""), claim->name);
        if (!is_replaced && !is_removed)
            buf_addf(&quoted, ",%s:%s", claim->name, claim->value);
    }
    buf_addc(&quoted, '}');

    SCOPED_BUF header = {};
    SCOPED_BUF claims = {};
    add_json(&header, or_else(row->header, "{'alg':'ES256'}"));
    add_json(&claims, quoted.data);
    add_part(token, header.data, header.len);
    add_part(token, claims.data, claims.len);
    buf_adds(token, or_else(row->signature, "first"));
}

static inline void check_session(const struct row *row, const struct session_key *key)
{
    SCOPED_BUF grants = {};
    struct account *session =
        session_open(fake_master.credentials, key->access_key, key->token.data);
    ck_assert_msg(session, "%s", row->name);
    ck_assert_str_eq(account_secret(session), key->secret);
    ck_assert_uint_eq(account_expires_ms(session), WALL_MS + (uint64_t)SESSION_SECONDS * 1000);
    ck_assert_msg(account_is_console_session(session) == row->is_console, "%s", row->name);
    add_grants(&grants, account_parent(session));
    assert_text(row->name, grants.data, or_else(row->grants, "readonly"));
    assert_text(row->name, account_policy_text(session), row->session_policy);
    if (row->display_name)
        assert_text(row->name, account_display_name(session), row->display_name);
    account_release(session);
}

/* A sign-in to the console also yields a second session, the key for tools. */
static inline void check_tools_key(const struct row *row, const struct session_key *key)
{
    struct row tools = *row;
    tools.is_console = false;
    tools.grants = or_else(row->tools, row->grants);
    bool expects_no_key = !row->is_console || (row->tools && !*row->tools);
    if (expects_no_key) {
        ck_row(key->access_key[0] == 0);
        ck_row(key->token.len == 0);
    } else {
        check_session(&tools, key);
    }
}

static inline void done(void *arg, enum exchange_result result)
{
    *(enum exchange_result *)arg = result;
    note("done");
}

static inline void expect_exchange(const struct row *row)
{
    static const struct sign_on_code code = {
        .code = "c&d", .code_verifier = "v", .nonce = "once", .redirect_uri = "uri"};
    SCOPED_BUF token = {};
    enum exchange_result result = EXCHANGE_OK;
    add_token(&token, row);
    remote.row = row;
    remote.token = token.data;
    config.oidc.claim = row->claim_option;
    config.oidc.policies = row->allows_any_policy ? any_policy : usual_options.policies;
    struct exchange exchange = {.worker = &fake_worker,
                                .token = row->is_console ? NULL : token.data,
                                .code = row->is_console ? &code : NULL,
                                .policy = or_else(row->session_policy, ""),
                                .role = row->role,
                                .seconds = SESSION_SECONDS,
                                .done = done,
                                .arg = &result};

    trace[0] = 0;
    exchange_start_eager(&exchange);
    for (int jobs = 0; jobs < 2 && fake_pool.job; jobs++)
        pool_runs();
    if (row->waits_ms) {
        time_passes(row->waits_ms - 1);
        ck_assert_int_eq(count_words(trace, "done"), 0);
        load_policies(row->gets_secret ? WITH_SECRET : WITHOUT_SECRET, NULL);
        time_passes(1);
    }

    ck_row(count_words(trace, "done") == 1);
    ck_assert_msg(result == row->result, "%s: %d, %s", row->name, result, buf_text(&exchange.why));
    assert_cause(row->name, exchange.why.data, row->cause);
    if (result == EXCHANGE_OK) {
        check_session(row, &exchange.key);
        check_tools_key(row, &exchange.tools_key);
        ck_trace("catch-up done ");
    }
    exchange_clear(&exchange);
}

/* Lets the background job tick once, at the end of this time. */
static inline void tick_after(uint64_t ms)
{
    fake_now += ms;
    loop_turns();
    if (fake_pool.job)
        pool_runs();
}
