/*
 * Which tokens and codes of the issuer yield a session, and how long the issuer's keys are cached.
 *
 * The issuer is an OpenID Connect provider. A workload exchanges the issuer's token for a session,
 * and the web console (`is_console`) redeems an authorization code instead. For each row,
 * expect_exchange() builds a token, runs one exchange, and checks the result. The default token is
 * valid, and has the subject "ann" and the group "readonly". A row expects a session, unless it has
 * a `result`, in which case `cause` is a part of the message. JSON is written with single quotes.
 * INVALID(), REFUSED() and NO_ISSUER() set both the `result` and the `cause`.
 */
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
FAKE(unsigned, policy_claims, const struct policy *policy UNUSED)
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

uint64_t clock_latest_ms(const struct master *master UNUSED)
{
    return WALL_MS;
}

uint64_t clock_earliest_ms(const struct master *master UNUSED)
{
    return WALL_MS - MINUTE_MS;
}

bool accounts_catch_up(struct worker *worker UNUSED, enum status st, void (*retry)(void *arg),
                       void *arg)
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

bool issuer_client_open(struct issuer_client *client UNUSED,
                        const struct oidc_options *options UNUSED, size_t max_queued UNUSED)
{
    return true;
}

void issuer_client_interrupt(struct issuer_client *client UNUSED)
{
}

void issuer_client_close(struct issuer_client *client UNUSED)
{
}

struct json *issuer_client_call(struct issuer_client *client UNUSED, struct issuer_request *request,
                                struct buf *why)
{
    SCOPED_BUF body = BUF_INIT;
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
static void load_policies(enum sign_in_secret secret, const char *why_incomplete)
{
    SCOPED_BUF lines = BUF_INIT;
    char alias[POLICY_ALIAS_SIZE];
    if (secret == WITH_SECRET)
        buf_adds(&lines, WEB_SECRET_ENTRY " secret download #+iam document={}\n");
    for (int i = 0; i <= 32; i++)
        buf_addf(&lines, "policy#p%d none download #+iam document={}\n", i);
    buf_addf(&lines, "policy#%s none download #+iam document={}\n",
             web_session_policy_name("a team", alias));
    ck_assert(credentials_replace(fake_master.credentials, &lines, why_incomplete));
}

static void setup(void)
{
    be_quiet();
    remote.key = "first";
    config.oidc = usual_options;
    fake_master.credentials = web_credentials();
    web_session_setup(&config.oidc);
    load_policies(WITH_SECRET, NULL);
    fake_master.issuer = issuer_new(&fake_worker);
}

static void teardown(void)
{
    issuer_stop(fake_master.issuer);
    issuer_free(fake_master.issuer);
    oidc_extra_free(&config.oidc);
}

static void add_token(struct buf *token, const struct row *row)
{
    static const struct {
        const char *name, *value;
    } defaults[] = {{"'iss'", ("'" ISSUER "'")}, {"'aud'", "'larder'"}, {"'sub'", "'ann'"},
                    {"'iat'", "1000"},           {"'exp'", "1001"},     {"'nonce'", "'once'"},
                    {"'groups'", "['readonly']"}};
    SCOPED_BUF quoted = BUF_INIT;

    /* This 'jti' gives the token both characters in which base64url differs from base64. */
    buf_addf(&quoted, "{%s", or_else(row->claims, "'jti':'?????~~~~~'"));
    FOR_EACH (claim, defaults) {
        bool is_replaced = strstr(quoted.data, claim->name) != NULL;
        bool is_removed = !strcmp(or_else(row->without, ""), claim->name);
        if (!is_replaced && !is_removed)
            buf_addf(&quoted, ",%s:%s", claim->name, claim->value);
    }
    buf_addc(&quoted, '}');

    SCOPED_BUF header = BUF_INIT;
    SCOPED_BUF claims = BUF_INIT;
    add_json(&header, or_else(row->header, "{'alg':'ES256'}"));
    add_json(&claims, quoted.data);
    add_part(token, header.data, header.len);
    add_part(token, claims.data, claims.len);
    buf_adds(token, or_else(row->signature, "first"));
}

static void check_session(const struct row *row, const struct session_key *key)
{
    SCOPED_BUF grants = BUF_INIT;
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
static void check_tools_key(const struct row *row, const struct session_key *key)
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

static void done(void *arg, enum exchange_result result)
{
    *(enum exchange_result *)arg = result;
    note("done");
}

static void expect_exchange(const struct row *row)
{
    static const struct sign_on_code code = {
        .code = "c&d", .code_verifier = "v", .nonce = "once", .redirect_uri = "uri"};
    SCOPED_BUF token = BUF_INIT;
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
static void tick_after(uint64_t ms)
{
    fake_now += ms;
    loop_turns();
    if (fake_pool.job)
        pool_runs();
}

/* --- The tests --- */

START_TEST(a_token_needs_a_signature_from_a_key_of_the_issuer)
{
    static const struct row rows[] = {
        {.name = "white space", .signature = "first\t\r\n"},
        {.name = "a forgery", .signature = "forged", INVALID("does not match")},
        {.name = "an unknown key", .signature = "other", INVALID("no key for")},
        {.name = "an unknown key ID",
         .header = "{'alg':'ES256','kid':'other'}",
         INVALID("no key for")},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

START_TEST(the_header_must_name_a_supported_algorithm_and_type)
{
    static const struct row rows[] = {
        {.name = "the algorithm 'none'", .header = "{'alg':'none'}", INVALID("algorithm")},
        {.name = "a symmetric algorithm", .header = "{'alg':'HS256'}", INVALID("algorithm")},
        {.name = "an algorithm in lower case", .header = "{'alg':'es256'}", INVALID("algorithm")},
        {.name = "no algorithm", .header = "{}", INVALID("algorithm")},
        {.name = "an extension", .header = "{'alg':'ES256','crit':['b64']}", INVALID("'crit'")},
        {.name = "an access token", .header = "{'alg':'ES256','typ':'at+jwt'}"},
        {.name = "a logout token", .header = "{'alg':'ES256','typ':'logout+jwt'}", INVALID("type")},
        {.name = "a number as the type", .header = "{'alg':'ES256','typ':7}", INVALID("type")},
        {.name = "an event", .claims = "'events':{}", INVALID("type")},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

START_TEST(the_issuer_must_match_exactly)
{
    static const struct row rows[] = {
        {.name = "no issuer", .without = "'iss'", INVALID("('iss')")},
        {.name = "a longer issuer", .claims = "'iss':'" ISSUER "/'", INVALID("('iss')")},
        {.name = "a shorter issuer", .claims = "'iss':'https://issuer'", INVALID("('iss')")},
        {.name = "an issuer in upper case",
         .claims = "'iss':'https://ISSUER.example'",
         INVALID("('iss')")},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

START_TEST(the_audience_or_the_authorized_party_must_be_configured)
{
    static const struct row rows[] = {
        {.name = "several audiences", .claims = "'aud':['other','larder']"},
        {.name = "a workload's audience", .claims = "'aud':'pods','azp':'other'"},
        {.name = "no audience", .without = "'aud'", INVALID("('aud')")},
        {.name = "similar audiences",
         .claims = "'aud':['larde','larder2','jobs,pods',['larder']]",
         INVALID("('aud')")},
        {.name = "the client as the party", .claims = "'azp':'larder'"},
        {.name = "another party", .claims = "'azp':'larder2'", INVALID("('azp')")},
        {.name = "a list as the party", .claims = "'azp':['larder']", INVALID("('azp')")},
        {.name = "a listed party", .claims = "'aud':'account','azp':'ci'"},
        {.name = "a party as the audience", .claims = "'aud':'ci'", INVALID("('aud')")},
        {.name = "a number as the audience", .claims = "'azp':'ci','aud':7", INVALID("('aud')")},
        {.name = "a party without an audience",
         .claims = "'azp':'ci'",
         .without = "'aud'",
         INVALID("('aud')")},
        {.name = "the client only as the party",
         .claims = "'aud':'account','azp':'larder'",
         INVALID("--oidc-party=larder")},
        {.name = "the client only as an audience",
         .claims = "'aud':['larder','account'],'azp':'app'",
         INVALID("--oidc-audience=larder")},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

START_TEST(the_subject_must_be_a_text_without_a_nul)
{
    static const struct row rows[] = {
        {.name = "no subject", .without = "'sub'", INVALID("('sub')")},
        {.name = "a number as the subject", .claims = "'sub':7", INVALID("('sub')")},
        {.name = "a NUL in the subject", .claims = "'sub':'job\\u0000x'", INVALID("not valid")},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

/* The time is 1000, and the issuer's clock may be five minutes ahead. */
START_TEST(a_token_is_valid_only_between_its_start_and_its_expiry)
{
    static const struct row rows[] = {
        {.name = "half a second is left", .claims = "'exp':1000.5"},
        {.name = "expired", .claims = "'exp':1000", .result = EXCHANGE_EXPIRED, .cause = "expired"},
        {.name = "no expiry", .without = "'exp'", INVALID("lacks")},
        {.name = "a text as the expiry", .claims = "'exp':'2000'", INVALID("not a number")},
        {.name = "no time of issue", .without = "'iat'", INVALID("lacks")},
        {.name = "a text as the start", .claims = "'nbf':'2000'", INVALID("not a number")},
        {.name = "the start 0", .claims = "'nbf':0"},
        {.name = "five minutes early", .claims = "'iat':1300,'nbf':1300"},
        {.name = "issued later", .claims = "'iat':1301,'nbf':1000", INVALID("not valid before")},
        {.name = "starting later", .claims = "'nbf':1301", INVALID("not valid before")},
        {.name = "never starting", .claims = "'nbf':1e300", INVALID("not valid before")},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

START_TEST(a_group_grants_the_listed_policy_of_the_same_name)
{
    static const struct row rows[] = {
        {.name = "a text", .claims = "'groups':'writeonly'", .grants = "writeonly"},
        {.name = "two policies",
         .claims = "'groups':['readonly','writeonly']",
         .grants = "readonly,writeonly"},
        {.name = "among other groups",
         .claims = "'groups':['readwrite','operators','absent',7,'readonly']"},
        {.name = "a policy that is not listed", .claims = "'groups':['readwrite','*']", NO_POLICY},
        {.name = "similar names",
         .claims = "'groups':['READONLY','read','/readonly',' readonly',['readonly']]",
         NO_POLICY},
        {.name = "a group with a comma", .claims = "'groups':'staff,readonly'", NO_POLICY},
        {.name = "a workload is no admin", .claims = "'groups':['operators']", NO_POLICY},
        {.name = "no claim",
         .claims = "'policy':'readonly'",
         .without = "'groups'",
         REFUSED("no claim 'groups'")},
        {.name = "a listed policy that is missing",
         .claims = "'groups':'absent'",
         REFUSED("'absent', which does not")},
        {.name = "unsafe characters",
         .claims = "'groups':'B\\u00fcro\\u0085\\uffff'",
         REFUSED("groups='Büro?\?\?\?\?'")},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

START_TEST(a_claim_may_name_any_policy_if_that_is_allowed_but_is_never_a_pattern)
{
    static const struct row rows[] = {
        {.name = "MinIO's list",
         .claims = "'groups':'absent, readwrite,p0'",
         .allows_any_policy = true,
         .grants = "readwrite,p0"},
        {.name = "a name that the store does not allow",
         .claims = "'groups':'a team'",
         .allows_any_policy = true,
         .grants = "policy-28a7d54d15acfd45"},
        {.name = "no policy of any name",
         .claims = "'groups':',sign-in#secret'",
         .allows_any_policy = true,
         NO_POLICY},
        {.name = "a group's path",
         .claims = "'groups':'/p0'",
         .allows_any_policy = true,
         NO_POLICY},
        {.name = "a claim is no pattern",
         .claims = "'groups':'*'",
         .allows_any_policy = true,
         NO_POLICY},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

START_TEST(a_subject_that_matches_exactly_has_policies_of_its_own)
{
    static const struct row rows[] = {
        {.name = "a subject",
         .claims = "'sub':'job'",
         .without = "'groups'",
         .grants = "readwrite"},
        {.name = "a subject and a claim", .claims = "'sub':'job'", .grants = "readonly,readwrite"},
        {.name = "an escaped subject",
         .claims = "'sub':'cn=ann,ou'",
         .grants = "readonly,writeonly"},
        {.name = "a longer subject", .claims = "'sub':'job2'"},
        {.name = "a shorter subject", .claims = "'sub':'jo'"},
        {.name = "a subject in upper case", .claims = "'sub':'JOB'"},
        {.name = "a subject with a missing policy",
         .claims = "'sub':'limited'",
         REFUSED("'limits', which does not")},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

START_TEST(the_name_of_the_claim_may_be_a_path)
{
    static const struct row rows[] = {
        {.name = "a nested claim",
         .claims = "'a':{'b':'writeonly'}",
         .claim_option = "a.b",
         .grants = "writeonly"},
        {.name = "a claim with a dot",
         .claims = "'a.b':'writeonly'",
         .claim_option = "a.b",
         .grants = "writeonly"},
        {.name = "parts of the path",
         .claims = "'a':'readonly','b':'readonly'",
         .claim_option = "a.b",
         NO_POLICY},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

START_TEST(a_session_policy_alone_grants_nothing)
{
    static const struct row rows[] = {
        {.name = "a session policy", .session_policy = "{}"},
        {.name = "only a session policy",
         .claims = "'groups':[]",
         .session_policy = "{}",
         NO_POLICY},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

START_TEST(the_display_name_is_escaped)
{
    static const struct row rows[] = {
        {.name = "a name",
         .claims = "'preferred_username':'a b','email':'c@d'",
         .display_name = "oidc:ann/a%20b"},
        {.name = "an address",
         .claims = "'sub':'a/b','email':'c@d'",
         .display_name = "oidc:a%2Fb/c@d"},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

START_TEST(a_group_with_a_path_names_a_policy_only_at_the_top_level)
{
    /* If paths are allowed, the group "/p0" names the policy p0, but a nested path names none. */
    any_policy = (struct option_list)LIST("*", "/*");
    expect_exchange(
        &(struct row){.name = "paths",
                      .claims = "'groups':['/p0','/a/p1','//p2','/*','/readwrite','p3']",
                      .allows_any_policy = true,
                      .grants = "p0,p3"});
}
END_TEST

START_TEST(an_exchange_is_refused_while_policies_may_be_missing)
{
    load_policies(WITH_SECRET, "policies may be missing");
    expect_exchange(&(struct row){
        .name = "incomplete", .result = EXCHANGE_NOT_READY, .cause = "may be missing"});
}
END_TEST

START_TEST(an_exchange_waits_ten_seconds_for_the_sign_in_secret)
{
    load_policies(WITHOUT_SECRET, NULL);
    expect_exchange(&(struct row){.name = "no secret",
                                  .waits_ms = 10000,
                                  .result = EXCHANGE_NOT_READY,
                                  .cause = "no sign-in secret"});
}
END_TEST

START_TEST(a_waiting_exchange_succeeds_once_the_sign_in_secret_exists)
{
    load_policies(WITHOUT_SECRET, NULL);
    expect_exchange(&(struct row){.name = "a late secret", .waits_ms = 2000, .gets_secret = true});
}
END_TEST

/* The name of a role has the SHA-1 of a client ID, which is "larder" or "app" here. */
#define ROLE        "role/u8a_GOC7IT-gAyfL7cP0fr34_-0"
#define ROLE_OF_APP "arn:minio:iam:::role/fRBDRz1Vv6kOhTDTWAHU44G8afA"

/* The role grants p1. REFUSED(ROLE) means that the message names the role which the client needs.
 */
START_TEST(only_the_client_of_a_role_gets_its_policies)
{
    static const struct row rows[] = {
        {.name = "the role", .role = "arn:minio:iam:::" ROLE, .grants = "readonly,p1"},
        {.name = "with a region",
         .role = "arn:minio:iam:eu::" ROLE,
         .without = "'groups'",
         .grants = "p1"},
        {.name = "no role", REFUSED(ROLE)},
        {.name = "another client's role", .role = ROLE_OF_APP, REFUSED(ROLE)},
        {.name = "a further audience", .claims = "'aud':['jobs','larder']", REFUSED(ROLE)},
        {.name = "another audience", .claims = "'aud':'jobs'", .role = "arn:minio:iam:::" ROLE},
        {.name = "another party", .claims = "'azp':'ci'", .role = "arn:minio:iam:::" ROLE},
        {.name = "the console", .is_console = true, .grants = "readonly,p1"},
    };

    config.oidc.role_policies = (struct option_list)LIST("p1");
    FOR_EACH (row, rows)
        expect_exchange(row);
}
END_TEST

START_TEST(a_role_is_refused_if_one_of_its_policies_is_missing)
{
    tick_after(0); /* The background job fetches the issuer's configuration. */
    config.oidc.role_policies = (struct option_list)LIST("p1", "limits");
    expect_exchange(&(struct row){
        .name = "a missing policy", .is_console = true, REFUSED("'limits', which does not")});
}
END_TEST

START_TEST(each_issuer_has_its_own_keys_and_grants)
{
/* This makes a token that the extra issuer https://ci has issued and signed. */
#define OF_CI(more) .claims = "'iss':'https://ci'," more, .signature = "ci"
    static const struct row rows[] = {
        {.name = "the main issuer", .display_name = "oidc:ann"},
        {.name = "the same subject",
         OF_CI("'aud':'builds'"),
         .grants = "p1",
         .display_name = "oidc@ci:ann"},
        {.name = "the main issuer's subject", OF_CI("'aud':'builds','sub':'job'"), NO_POLICY},
        {.name = "the main issuer's audience", OF_CI("'aud':'jobs'"), INVALID("('aud')")},
        {.name = "the main issuer's key",
         .claims = "'iss':'https://ci','aud':'builds'",
         INVALID("no key")},
        {.name = "the extra issuer's audience", .claims = "'aud':'builds'", INVALID("('aud')")},
        {.name = "the extra issuer's key", .signature = "ci", INVALID("no key")},
        {.name = "a second client",
         .claims = "'aud':'app'",
         .role = ROLE_OF_APP,
         .grants = "p2",
         .display_name = "oidc:ann"},
        {.name = "without its role", .claims = "'aud':'app'", REFUSED(ROLE_OF_APP)},
        {.name = "its role for the first client", .role = ROLE_OF_APP, INVALID("('aud')")},
        {.name = "its role for another issuer",
         OF_CI("'aud':'app'"),
         .role = ROLE_OF_APP,
         INVALID("('iss')")},
        {.name = "the console", OF_CI("'aud':'larder'"), .is_console = true, INVALID("('iss')")},
    };

    SCOPED_BUF why = BUF_INIT;
    teardown(); /* The issuer is created again below, with the new options. */
    config.oidc.extra_issuers =
        (struct option_list)LIST("https://ci audience=builds subject=ann=p1 ca=a",
                                 (ISSUER " client-id=app role-policies=p2 ca=a"));
    ck_assert(oidc_extra_parse(&config.oidc, &why));
    fake_master.issuer = issuer_new(&fake_worker);

    FOR_EACH (row, rows)
        expect_exchange(row);
    ck_assert(web_session_grants_to_subject("p1"));
    ck_assert(web_session_grants_to_subject("p2"));
}
END_TEST

/* The master must not drop policies to make them fit, because one may have a Deny. */
START_TEST(a_session_has_at_most_32_policies)
{
    SCOPED_BUF names = BUF_INIT;
    SCOPED_BUF claims = BUF_INIT;
    for (int i = 0; i < 32; i++)
        buf_addf(&names, "%sp%d", i ? "," : "", i);

    /* A session may have 32 policies. The repeated p0 counts only once. */
    buf_addf(&claims, "'groups':'%s,p0'", names.data);
    expect_exchange(&(struct row){.name = "32 policies",
                                  .claims = claims.data,
                                  .allows_any_policy = true,
                                  .grants = names.data});

    /* The subject "job" adds the policy "readwrite". */
    buf_adds(&claims, ",'sub':'job'");
    expect_exchange(&(struct row){.name = "a 33rd from the subject",
                                  .claims = claims.data,
                                  .allows_any_policy = true,
                                  NO_POLICY});

    replace(&claims, ",p0'", ",p32'");
    expect_exchange(&(struct row){.name = "33 policies",
                                  .claims = claims.data,
                                  .allows_any_policy = true,
                                  .result = EXCHANGE_TOO_LARGE,
                                  .cause = "more than 32"});
}
END_TEST

START_TEST(the_subject_and_the_session_policy_must_fit_into_a_session)
{
    /* A subject may have 255 bytes, and a session policy 2048, but both together do not fit. */
    SCOPED_BUF claims = BUF_INIT;
    SCOPED_BUF policy = BUF_INIT;
    buf_addf(&claims, "'sub':'%255s'", "x");
    buf_addf(&policy, "%2048s", "{}");
    expect_exchange(&(struct row){.name = "the longest subject", .claims = claims.data});
    expect_exchange(&(struct row){.name = "the longest policy", .session_policy = policy.data});
    expect_exchange(&(struct row){.name = "both",
                                  .claims = claims.data,
                                  .session_policy = policy.data,
                                  .result = EXCHANGE_TOO_LARGE,
                                  .cause = "too long"});

    /* The subject grows to 256 bytes. */
    replace(&claims, "x", "xx");
    expect_exchange(
        &(struct row){.name = "a longer subject", .claims = claims.data, INVALID("('sub')")});
}
END_TEST

START_TEST(nobody_signs_in_before_the_configuration_of_the_issuer_is_fetched)
{
    expect_exchange(&(struct row){
        .name = "before the first fetch", .is_console = true, NO_ISSUER("is not known")});

    tick_after(0); /* The background job fetches it. */
    expect_exchange(&(struct row){.name = "after the first fetch", .is_console = true});
}
END_TEST

/* Lets the background job fetch the issuer's configuration, and then redeems a code. */
static void sign_in_to_the_console(struct row row)
{
    tick_after(0);
    row.is_console = true;
    expect_exchange(&row);
}

/* The members of the group "operators" are admins. */
START_TEST(the_console_accepts_only_a_valid_token_for_its_own_client_and_nonce)
{
    static const struct row rows[] = {
        {.name = "a person", .display_name = "oidc:ann"},
        {.name = "an admin",
         .claims = "'groups':['readonly','operators']",
         .grants = "(admin)",
         .tools = "readonly"},
        {.name = "an admin without a policy",
         .claims = "'groups':'operators'",
         .grants = "(admin)",
         .tools = ""},
        {.name = "a workload's party", .claims = "'azp':'ci'", INVALID("('azp')")},
        {.name = "almost an admin",
         .claims = "'groups':['operators2','Operators'],'sub':'operators'",
         NO_POLICY},
        {.name = "a forgery", .signature = "forged", INVALID("does not match")},
        {.name = "no JSON Web Token", .header = "[]", INVALID("not a signed")},
        {.name = "expired", .claims = "'exp':1000", .result = EXCHANGE_EXPIRED, .cause = "expired"},
        {.name = "another nonce", .claims = "'nonce':'once more'", INVALID("its nonce")},
        {.name = "no nonce", .without = "'nonce'", INVALID("its nonce")},
        {.name = "a workload's audience", .claims = "'aud':'jobs'", INVALID("('aud')")},
        {.name = "a list of one audience", .claims = "'aud':['larder']"},
        {.name = "two audiences", .claims = "'aud':['larder','other']", INVALID("('azp')")},
        {.name = "two audiences and the party",
         .claims = "'aud':['larder','other'],'azp':'larder'"},
    };

    FOR_EACH (row, rows)
        sign_in_to_the_console(*row);
}
END_TEST

START_TEST(a_missing_claim_comes_from_userinfo_about_the_same_subject)
{
    static const struct row rows[] = {
        {.name = "the claim from userinfo",
         .claims = "'groups':null",
         .userinfo = "'sub':'ann','groups':'writeonly','email':'a@b'",
         .grants = "writeonly",
         .display_name = "oidc:ann/a@b"},
        {.name = "the token's claim comes first", .userinfo = "'sub':'ann','groups':'operators'"},
        {.name = "userinfo of another person",
         .without = "'groups'",
         .userinfo = "'sub':'anna','groups':'readonly'",
         REFUSED("another subject")},
        {.name = "userinfo of nobody",
         .without = "'groups'",
         .userinfo = "'groups':'readonly'",
         REFUSED("another subject")},
        {.name = "no userinfo",
         .claims = "'sub':'job'",
         .without = "'groups'",
         NO_ISSUER("userinfo cannot be read")},
    };

    FOR_EACH (row, rows)
        sign_in_to_the_console(*row);
}
END_TEST

START_TEST(a_sign_in_fails_if_the_issuer_refuses_the_code)
{
    static const struct row rows[] = {
        {.name = "a used code", .token_status = 400, REFUSED("HTTP 400")},
        {.name = "a wrong client secret", .token_status = 401, REFUSED("Check --oidc-client-id")},
        {.name = "a failing issuer", .token_status = 500, NO_ISSUER("HTTP 500")},
    };

    FOR_EACH (row, rows)
        sign_in_to_the_console(*row);
}
END_TEST

START_TEST(nobody_is_an_admin_without_the_option_oidc_admin)
{
    tick_after(0); /* The background job fetches the issuer's configuration. */
    config.oidc.admin = NULL;
    expect_exchange(&(struct row){.name = "userinfo without --oidc-admin",
                                  .without = "'groups'",
                                  .is_console = true,
                                  .userinfo = "'sub':'ann','groups':['operators','readonly']"});
}
END_TEST

START_TEST(the_client_authenticates_with_a_method_that_the_issuer_supports)
{
#define FORM  "grant_type=authorization_code&code=c%26d&code_verifier=v&redirect_uri=uri"
#define BASIC "\nAuthorization: Basic bGFyZGVyOmElMjZi" /* larder:a%26b */
    static const struct {
        const char *name;
        const char *secret;  /* The content of the file with the client secret. */
        const char *methods; /* The methods of authentication that the issuer supports. */
        const char *sent;    /* The expected form and Authorization header. */
    } rows[] = {
        {.name = "the default", .secret = "a&b\r\n", .methods = "", .sent = FORM BASIC},
        {.name = "both methods",
         .secret = "a&b",
         .methods = "'client_secret_post','client_secret_basic'",
         .sent = FORM BASIC},
        {.name = "only the form",
         .secret = "a&b",
         .methods = "'client_secret_post'",
         .sent = FORM "&client_id=larder&client_secret=a%26b\n"},
        {.name = "a public client",
         .secret = NULL,
         .methods = "'none'",
         .sent = FORM "&client_id=larder\n"},
    };

    FOR_EACH (row, rows) {
        config.oidc.client_secret_file = row->secret ? file_with(row->secret) : NULL;
        remote.auth_methods = row->methods;
        tick_after(DAY_MS); /* The master fetches the issuer's methods again. */

        expect_exchange(&(struct row){.name = row->name, .is_console = true});
        assert_text(row->name, remote.redemption, row->sent);
    }
}
END_TEST

#define ISSUER_IS_DOWN NULL

START_TEST(keys_are_cached_for_five_minutes_or_for_a_day_during_an_outage)
{
    /* Each step begins `after_ms` after the one before. The issuer then offers `key`, or is down if
     * that is NULL, and must be asked `fetches` times. The master fetches the keys every five
     * minutes, and for an unknown key, but at most once in five seconds. During an outage, it uses
     * the cached keys for a day. */
    static const struct {
        struct row exchange;
        const char *key;
        unsigned after_ms, fetches;
    } steps[] = {
        {.exchange = {.name = "down at the start", NO_ISSUER("HTTP 503")},
         .key = ISSUER_IS_DOWN,
         .after_ms = 0,
         .fetches = 1},
        {.exchange = {.name = "up again", .signature = "first"},
         .key = "first",
         .after_ms = 5000,
         .fetches = 1},
        {.exchange = {.name = "a new key, too soon", .signature = "next", INVALID("no key")},
         .key = "next",
         .after_ms = 4999,
         .fetches = 0},
        {.exchange = {.name = "a new key", .signature = "next"},
         .key = "next",
         .after_ms = 1,
         .fetches = 1},
        {.exchange = {.name = "the replaced key", .signature = "first", INVALID("no key")},
         .key = "next",
         .after_ms = 0,
         .fetches = 0},
        {.exchange = {.name = "withdrawn, but cached", .signature = "next"},
         .key = "last",
         .after_ms = 5 * MINUTE_MS - 1000,
         .fetches = 0},
        {.exchange = {.name = "withdrawn", .signature = "next", INVALID("no key")},
         .key = "last",
         .after_ms = 1000,
         .fetches = 1},
        {.exchange = {.name = "an outage", .signature = "last"},
         .key = ISSUER_IS_DOWN,
         .after_ms = 5 * MINUTE_MS,
         .fetches = 1},
        {.exchange = {.name = "the next attempt", .signature = "last"},
         .key = ISSUER_IS_DOWN,
         .after_ms = 5000,
         .fetches = 1},
        {.exchange = {.name = "almost a day", .signature = "last"},
         .key = ISSUER_IS_DOWN,
         .after_ms = DAY_MS - 5 * MINUTE_MS - 5001,
         .fetches = 1},
        {.exchange = {.name = "a day", .signature = "last", NO_ISSUER("HTTP 503")},
         .key = ISSUER_IS_DOWN,
         .after_ms = 1,
         .fetches = 0},
        {.exchange = {.name = "the end of the outage", .signature = "last"},
         .key = "last",
         .after_ms = 5000,
         .fetches = 1},
        {.exchange = {.name = "all keys withdrawn", .signature = "last", NO_ISSUER("no key")},
         .key = "",
         .after_ms = 5 * MINUTE_MS,
         .fetches = 1},
    };

    FOR_EACH (row, steps) {
        remote.key = row->key;
        remote.is_down = row->key == ISSUER_IS_DOWN;
        remote.fetches = 0;
        tick_after(row->after_ms);
        expect_exchange(&row->exchange);
        ck_assert_msg(remote.fetches == row->fetches, "%s", row->exchange.name);
    }
}
END_TEST

START_TEST(tokens_and_codes_are_refused_while_the_thread_pool_is_full)
{
    /* The issuer has withdrawn all keys, so a token needs the pool to fetch them again. */
    remote.key = "";
    tick_after(0); /* The background job fetches the issuer's configuration. */
    fake_pool.full = true;
    expect_exchange(&(struct row){.name = "a flood of tokens", NO_ISSUER("too many tokens")});
    expect_exchange(&(struct row){
        .name = "a flood of codes", .is_console = true, NO_ISSUER("too many sign-ins")});
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        a_token_needs_a_signature_from_a_key_of_the_issuer,
        the_header_must_name_a_supported_algorithm_and_type,
        the_issuer_must_match_exactly,
        the_audience_or_the_authorized_party_must_be_configured,
        the_subject_must_be_a_text_without_a_nul,
        a_token_is_valid_only_between_its_start_and_its_expiry,
        a_group_grants_the_listed_policy_of_the_same_name,
        a_claim_may_name_any_policy_if_that_is_allowed_but_is_never_a_pattern,
        a_subject_that_matches_exactly_has_policies_of_its_own,
        the_name_of_the_claim_may_be_a_path,
        a_session_policy_alone_grants_nothing,
        the_display_name_is_escaped,
        a_group_with_a_path_names_a_policy_only_at_the_top_level,
        an_exchange_is_refused_while_policies_may_be_missing,
        an_exchange_waits_ten_seconds_for_the_sign_in_secret,
        a_waiting_exchange_succeeds_once_the_sign_in_secret_exists,
        only_the_client_of_a_role_gets_its_policies,
        a_role_is_refused_if_one_of_its_policies_is_missing,
        each_issuer_has_its_own_keys_and_grants,
        a_session_has_at_most_32_policies,
        the_subject_and_the_session_policy_must_fit_into_a_session,
        nobody_signs_in_before_the_configuration_of_the_issuer_is_fetched,
        the_console_accepts_only_a_valid_token_for_its_own_client_and_nonce,
        a_missing_claim_comes_from_userinfo_about_the_same_subject,
        a_sign_in_fails_if_the_issuer_refuses_the_code,
        nobody_is_an_admin_without_the_option_oidc_admin,
        the_client_authenticates_with_a_method_that_the_issuer_supports,
        keys_are_cached_for_five_minutes_or_for_a_day_during_an_outage,
        tokens_and_codes_are_refused_while_the_thread_pool_is_full,
        NULL};
    Suite *suite = suite_create("master_exchange");
    tcase_add_checked_fixture(suite_case(suite, "master_exchange", tests), setup, teardown);
    return suite_run(suite);
}
