/*
 * Which tokens and codes of the issuer yield a session, and how long the issuer's keys are cached.
 *
 * The issuer is an OpenID Connect provider. A workload exchanges the issuer's token for a session,
 * and the web console (`is_console`) redeems an authorization code instead. For each row,
 * run_exchange() builds a token, runs one exchange, and checks the result. The default token is
 * valid, and has the subject "ann" and the group "readonly". A row expects a session, unless it has
 * a `result`, in which case `cause` is a part of the message. JSON is written with single quotes.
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
    const char *claims, *without; /* These replace or remove claims of a valid token. */
    const char *header, *signature, *userinfo, *session_policy;
    const char *role;
    const char *tools; /* The policies of the key for tools, if they differ. "" means no key. */
    char *claim_option;
    bool is_console, allows_any_policy;
    unsigned waits_ms; /* The exchange is still waiting just before this time. */
    bool gets_secret;  /* The sign-in secret is created at that moment. */
    int token_status;  /* The token endpoint fails with this status. */
    enum exchange_result result;
    const char *cause, *grants,
        *display_name; /* A session has "readonly" unless `grants` is set. */
};

/* A group grants the policy of the same name if `policies` lists it, and `subjects` has entries of
 * the form "SUBJECT=POLICY". The store lacks the policies "absent" and "limits". */
static const struct oidc_options usual = {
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

/* The store has the built-in policies, and the policies p0 to p32. */
static void load_policies(bool has_secret, const char *why_incomplete)
{
    SCOPED_BUF lines = BUF_INIT;
    char alias[POLICY_ALIAS_SIZE];
    if (has_secret)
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
    config.oidc = usual;
    fake_master.credentials = web_credentials();
    web_session_setup(&config.oidc);
    load_policies(true, NULL);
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
    static const char *const defaults[][2] = {{"'iss'", ("'" ISSUER "'")}, {"'aud'", "'larder'"},
                                              {"'sub'", "'ann'"},          {"'iat'", "1000"},
                                              {"'exp'", "1001"},           {"'nonce'", "'once'"},
                                              {"'groups'", "['readonly']"}};
    SCOPED_BUF quoted = BUF_INIT, header = BUF_INIT, claims = BUF_INIT;

    /* This 'jti' gives the token both characters in which base64url differs from base64. */
    buf_addf(&quoted, "{%s", or_else(row->claims, "'jti':'?????~~~~~'"));
    for (size_t i = 0; i < sizeof defaults / sizeof *defaults; i++)
        if (!strstr(quoted.data, defaults[i][0]) &&
            strcmp(or_else(row->without, ""), defaults[i][0]) != 0)
            buf_addf(&quoted, ",%s:%s", defaults[i][0], defaults[i][1]);
    buf_addc(&quoted, '}');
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
    if (row->is_console && (!row->tools || *row->tools))
        check_session(&tools, key);
    else
        ck_assert_msg(!*key->access_key && !key->token.len, "%s", row->name);
}

static void done(void *arg, enum exchange_result result)
{
    *(enum exchange_result *)arg = result;
    note("done");
}

static void run_exchange(const struct row *row)
{
    static const struct sign_on_code code = {"c&d", "v", "once", "uri"};
    SCOPED_BUF token = BUF_INIT;
    enum exchange_result result = EXCHANGE_OK;
    add_token(&token, row);
    remote.row = row;
    remote.token = token.data;
    config.oidc.claim = row->claim_option;
    config.oidc.policies = row->allows_any_policy ? any_policy : usual.policies;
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
        load_policies(row->gets_secret, NULL);
        time_passes(1);
    }
    ck_assert_msg(count_words(trace, "done") == 1 && result == row->result, "%s: %d, %s", row->name,
                  result, buf_text(&exchange.why));
    assert_cause(row->name, exchange.why.data, row->cause);
    if (!result) {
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

START_TEST(which_tokens_are_valid)
{
    static const struct row rows[] = {
        {"white space", .signature = "first\t\r\n"},
        {"a forgery", .signature = "forged", INVALID("does not match")},
        {"an unknown key", .signature = "other", INVALID("no key for")},
        {"an unknown key ID", .header = "{'alg':'ES256','kid':'other'}", INVALID("no key for")},

        /* The header must name a supported algorithm and type. */
        {"the algorithm 'none'", .header = "{'alg':'none'}", INVALID("algorithm")},
        {"a symmetric algorithm", .header = "{'alg':'HS256'}", INVALID("algorithm")},
        {"an algorithm in lower case", .header = "{'alg':'es256'}", INVALID("algorithm")},
        {"no algorithm", .header = "{}", INVALID("algorithm")},
        {"an extension", .header = "{'alg':'ES256','crit':['b64']}", INVALID("'crit'")},
        {"an access token", .header = "{'alg':'ES256','typ':'at+jwt'}"},
        {"a logout token", .header = "{'alg':'ES256','typ':'logout+jwt'}", INVALID("type")},
        {"a number as the type", .header = "{'alg':'ES256','typ':7}", INVALID("type")},
        {"an event", "'events':{}", INVALID("type")},

        /* The issuer must match exactly. */
        {"no issuer", .without = "'iss'", INVALID("('iss')")},
        {"a longer issuer", "'iss':'" ISSUER "/'", INVALID("('iss')")},
        {"a shorter issuer", "'iss':'https://issuer'", INVALID("('iss')")},
        {"an issuer in upper case", "'iss':'https://ISSUER.example'", INVALID("('iss')")},

        /* The audience or the authorized party must be configured. */
        {"several audiences", .claims = "'aud':['other','larder']"},
        {"a workload's audience", .claims = "'aud':'pods','azp':'other'"},
        {"no audience", .without = "'aud'", INVALID("('aud')")},
        {"similar audiences", "'aud':['larde','larder2','jobs,pods',['larder']]",
         INVALID("('aud')")},
        {"the client as the party", .claims = "'azp':'larder'"},
        {"another party", "'azp':'larder2'", INVALID("('azp')")},
        {"a list as the party", "'azp':['larder']", INVALID("('azp')")},
        {"a listed party", .claims = "'aud':'account','azp':'ci'"},
        {"a party as the audience", "'aud':'ci'", INVALID("('aud')")},
        {"a number as the audience", "'azp':'ci','aud':7", INVALID("('aud')")},
        {"a party without an audience", "'azp':'ci'", .without = "'aud'", INVALID("('aud')")},
        {"the client only as the party", "'aud':'account','azp':'larder'",
         INVALID("--oidc-party=larder")},
        {"the client only as an audience", "'aud':['larder','account'],'azp':'app'",
         INVALID("--oidc-audience=larder")},

        /* The subject must be a text without a NUL. */
        {"no subject", .without = "'sub'", INVALID("('sub')")},
        {"a number as the subject", "'sub':7", INVALID("('sub')")},
        {"a NUL in the subject", "'sub':'job\\u0000x'", INVALID("not valid")},

        /* The time is 1000, and the issuer's clock may be five minutes ahead. */
        {"half a second is left", .claims = "'exp':1000.5"},
        {"expired", "'exp':1000", .result = EXCHANGE_EXPIRED, .cause = "expired"},
        {"no expiry", .without = "'exp'", INVALID("lacks")},
        {"a text as the expiry", "'exp':'2000'", INVALID("not a number")},
        {"no time of issue", .without = "'iat'", INVALID("lacks")},
        {"a text as the start", "'nbf':'2000'", INVALID("not a number")},
        {"the start 0", .claims = "'nbf':0"},
        {"five minutes early", .claims = "'iat':1300,'nbf':1300"},
        {"issued later", "'iat':1301,'nbf':1000", INVALID("not valid before")},
        {"starting later", "'nbf':1301", INVALID("not valid before")},
        {"never starting", "'nbf':1e300", INVALID("not valid before")},
    };

    FOR_EACH (row, rows)
        run_exchange(row);
}
END_TEST

START_TEST(what_a_token_is_granted)
{
    static const struct row rows[] = {
        {"a text", "'groups':'writeonly'", .grants = "writeonly"},
        {"two policies", "'groups':['readonly','writeonly']", .grants = "readonly,writeonly"},
        {"among other groups",
         .claims = "'groups':['readwrite','operators','absent',7,'readonly']"},
        {"a policy that is not listed", "'groups':['readwrite','*']", NO_POLICY},
        {"similar names", "'groups':['READONLY','read','/readonly',' readonly',['readonly']]",
         NO_POLICY},
        {"a group with a comma", "'groups':'staff,readonly'", NO_POLICY},
        {"a workload is no admin", "'groups':['operators']", NO_POLICY},
        {"no claim", "'policy':'readonly'", .without = "'groups'", REFUSED("no claim 'groups'")},
        {"a listed policy that is missing", "'groups':'absent'",
         REFUSED("'absent', which does not")},
        {"unsafe characters", "'groups':'B\\u00fcro\\u0085\\uffff'",
         REFUSED("groups='Büro?\?\?\?\?'")},

        /* If any policy is allowed, a claim names policies, but is never a pattern. */
        {"MinIO's list", "'groups':'absent, readwrite,p0'", .allows_any_policy = true,
         .grants = "readwrite,p0"},
        {"a name that the store does not allow", "'groups':'a team'", .allows_any_policy = true,
         .grants = "policy-28a7d54d15acfd45"},
        {"no policy of any name", "'groups':',sign-in#secret'", .allows_any_policy = true,
         NO_POLICY},
        {"a group's path", "'groups':'/p0'", .allows_any_policy = true, NO_POLICY},
        {"a claim is no pattern", "'groups':'*'", .allows_any_policy = true, NO_POLICY},

        /* A subject that matches exactly has policies of its own. */
        {"a subject", "'sub':'job'", .without = "'groups'", .grants = "readwrite"},
        {"a subject and a claim", "'sub':'job'", .grants = "readonly,readwrite"},
        {"an escaped subject", "'sub':'cn=ann,ou'", .grants = "readonly,writeonly"},
        {"a longer subject", .claims = "'sub':'job2'"},
        {"a shorter subject", .claims = "'sub':'jo'"},
        {"a subject in upper case", .claims = "'sub':'JOB'"},
        {"a subject with a missing policy", "'sub':'limited'", REFUSED("'limits', which does not")},

        /* The claim's name may be a path. */
        {"a nested claim", "'a':{'b':'writeonly'}", .claim_option = "a.b", .grants = "writeonly"},
        {"a claim with a dot", "'a.b':'writeonly'", .claim_option = "a.b", .grants = "writeonly"},
        {"parts of the path", "'a':'readonly','b':'readonly'", .claim_option = "a.b", NO_POLICY},

        /* A session policy grants nothing by itself. */
        {"a session policy", .session_policy = "{}"},
        {"only a session policy", "'groups':[]", .session_policy = "{}", NO_POLICY},

        /* The display name is escaped. */
        {"a name", "'preferred_username':'a b','email':'c@d'", .display_name = "oidc:ann/a%20b"},
        {"an address", "'sub':'a/b','email':'c@d'", .display_name = "oidc:a%2Fb/c@d"},
    };

    FOR_EACH (row, rows)
        run_exchange(row);

    /* If paths are allowed, the group "/p0" names the policy p0, but a nested path names none. */
    any_policy = (struct option_list)LIST("*", "/*");
    run_exchange(&(struct row){"paths", "'groups':['/p0','/a/p1','//p2','/*','/readwrite','p3']",
                               .allows_any_policy = true, .grants = "p0,p3"});

    /* An exchange is refused while policies may be missing. */
    load_policies(true, "policies may be missing");
    run_exchange(
        &(struct row){"incomplete", .result = EXCHANGE_NOT_READY, .cause = "may be missing"});

    /* An exchange waits for the sign-in secret, but not for ever. */
    load_policies(false, NULL);
    run_exchange(&(struct row){"no secret", .waits_ms = 10000, .result = EXCHANGE_NOT_READY,
                               .cause = "no sign-in secret"});
    run_exchange(&(struct row){"a late secret", .waits_ms = 2000, .gets_secret = true});
}
END_TEST

#define ROLE        "role/u8a_GOC7IT-gAyfL7cP0fr34_-0" /* These have the SHA-1 of the client ID. */
#define ROLE_OF_APP "arn:minio:iam:::role/fRBDRz1Vv6kOhTDTWAHU44G8afA"

START_TEST(who_gets_a_role)
{
    static const struct row rows[] = {
        {"the role", .role = "arn:minio:iam:::" ROLE, .grants = "readonly,p1"},
        {"with a region", .role = "arn:minio:iam:eu::" ROLE, .without = "'groups'", .grants = "p1"},
        {"no role", REFUSED(ROLE)},
        {"another client's role", .role = ROLE_OF_APP, REFUSED(ROLE)},
        {"a further audience", "'aud':['jobs','larder']", REFUSED(ROLE)},
        {"another audience", "'aud':'jobs'", .role = "arn:minio:iam:::" ROLE},
        {"another party", "'azp':'ci'", .role = "arn:minio:iam:::" ROLE},
        {"the console", .is_console = true, .grants = "readonly,p1"},
    };

    config.oidc.role_policies = (struct option_list)LIST("p1");
    FOR_EACH (row, rows)
        run_exchange(row);

    /* A role is refused if one of its policies is missing. */
    config.oidc.role_policies = (struct option_list)LIST("p1", "limits");
    run_exchange(
        &(struct row){"a missing policy", .is_console = true, REFUSED("'limits', which does not")});
}
END_TEST

START_TEST(each_issuer_has_its_own_keys_and_grants)
{
#define OF_CI(claims) "'iss':'https://ci'," claims, .signature = "ci"
    static const struct row rows[] = {
        {"the main issuer", .display_name = "oidc:ann"},
        {"the same subject", OF_CI("'aud':'builds'"), .grants = "p1",
         .display_name = "oidc@ci:ann"},
        {"the main issuer's subject", OF_CI("'aud':'builds','sub':'job'"), NO_POLICY},
        {"the main issuer's audience", OF_CI("'aud':'jobs'"), INVALID("('aud')")},
        {"the main issuer's key", "'iss':'https://ci','aud':'builds'", INVALID("no key")},
        {"the extra issuer's audience", "'aud':'builds'", INVALID("('aud')")},
        {"the extra issuer's key", .signature = "ci", INVALID("no key")},
        {"a second client", "'aud':'app'", .role = ROLE_OF_APP, .grants = "p2",
         .display_name = "oidc:ann"},
        {"without its role", "'aud':'app'", REFUSED(ROLE_OF_APP)},
        {"its role for the first client", .role = ROLE_OF_APP, INVALID("('aud')")},
        {"its role for another issuer", OF_CI("'aud':'app'"), .role = ROLE_OF_APP,
         INVALID("('iss')")},
        {"the console", OF_CI("'aud':'larder'"), .is_console = true, INVALID("('iss')")},
    };

    SCOPED_BUF why = BUF_INIT;
    teardown(); /* The issuer is created again below, with the new options. */
    config.oidc.extra_issuers =
        (struct option_list)LIST("https://ci audience=builds subject=ann=p1 ca=a",
                                 (ISSUER " client-id=app role-policies=p2 ca=a"));
    ck_assert(oidc_extra_parse(&config.oidc, &why));
    fake_master.issuer = issuer_new(&fake_worker);

    FOR_EACH (row, rows)
        run_exchange(row);
    ck_assert(web_session_grants_to_subject("p1") && web_session_grants_to_subject("p2"));
}
END_TEST

/* The master must not drop policies to make them fit, because one may have a Deny. */
START_TEST(the_limits_of_a_session)
{
    SCOPED_BUF names = BUF_INIT, claims = BUF_INIT, policy = BUF_INIT;
    for (int i = 0; i < 32; i++)
        buf_addf(&names, "%sp%d", i ? "," : "", i);

    /* A session may have 32 policies. The repeated p0 counts only once. */
    buf_addf(&claims, "'groups':'%s,p0'", names.data);
    run_exchange(
        &(struct row){"32 policies", claims.data, .allows_any_policy = true, .grants = names.data});
    buf_adds(&claims, ",'sub':'job'");
    run_exchange(&(struct row){"a 33rd from the subject", claims.data, .allows_any_policy = true,
                               NO_POLICY});
    replace(&claims, ",p0'", ",p32'");
    run_exchange(&(struct row){"33 policies", claims.data, .allows_any_policy = true,
                               .result = EXCHANGE_TOO_LARGE, .cause = "more than 32"});

    /* A subject may have 255 bytes, and a session policy 2048, but both together do not fit. */
    buf_clear(&claims);
    buf_addf(&claims, "'sub':'%255s'", "x");
    buf_addf(&policy, "%2048s", "{}");
    run_exchange(&(struct row){"the longest subject", .claims = claims.data});
    run_exchange(&(struct row){"the longest policy", .session_policy = policy.data});
    run_exchange(&(struct row){"both", claims.data, .session_policy = policy.data,
                               .result = EXCHANGE_TOO_LARGE, .cause = "too long"});
    replace(&claims, "x", "xx");
    run_exchange(&(struct row){"a longer subject", claims.data, INVALID("('sub')")});
}
END_TEST

START_TEST(who_signs_in_to_the_console)
{
    static const struct row rows[] = {
        {"a person", .display_name = "oidc:ann"},
        {"an admin", "'groups':['readonly','operators']", .grants = "(admin)", .tools = "readonly"},
        {"an admin without a policy", "'groups':'operators'", .grants = "(admin)", .tools = ""},
        {"a workload's party", "'azp':'ci'", INVALID("('azp')")},
        {"almost an admin", "'groups':['operators2','Operators'],'sub':'operators'", NO_POLICY},
        {"a forgery", .signature = "forged", INVALID("does not match")},
        {"no JSON Web Token", .header = "[]", INVALID("not a signed")},
        {"expired", "'exp':1000", .result = EXCHANGE_EXPIRED, .cause = "expired"},
        {"another nonce", "'nonce':'once more'", INVALID("its nonce")},
        {"no nonce", .without = "'nonce'", INVALID("its nonce")},
        {"a workload's audience", "'aud':'jobs'", INVALID("('aud')")},
        {"a list of one audience", .claims = "'aud':['larder']"},
        {"two audiences", "'aud':['larder','other']", INVALID("('azp')")},
        {"two audiences and the party", .claims = "'aud':['larder','other'],'azp':'larder'"},

        /* A claim that the token lacks comes from userinfo, which must be about the same
         * subject. */
        {"the claim from userinfo", "'groups':null",
         .userinfo = "'sub':'ann','groups':'writeonly','email':'a@b'", .grants = "writeonly",
         .display_name = "oidc:ann/a@b"},
        {"the token's claim comes first", .userinfo = "'sub':'ann','groups':'operators'"},
        {"userinfo of another person", .without = "'groups'",
         .userinfo = "'sub':'anna','groups':'readonly'", REFUSED("another subject")},
        {"userinfo of nobody", .without = "'groups'", .userinfo = "'groups':'readonly'",
         REFUSED("another subject")},
        {"no userinfo", "'sub':'job'", .without = "'groups'", NO_ISSUER("userinfo cannot be read")},

        /* The issuer may refuse the code. */
        {"a used code", .token_status = 400, REFUSED("HTTP 400")},
        {"a wrong client secret", .token_status = 401, REFUSED("Check --oidc-client-id")},
        {"a failing issuer", .token_status = 500, NO_ISSUER("HTTP 500")},
    };

    /* Nobody signs in before the issuer's configuration has been fetched. */
    run_exchange(
        &(struct row){"before the first fetch", .is_console = true, NO_ISSUER("is not known")});

    tick_after(0); /* The background job fetches it. */
    FOR_EACH (row, rows) {
        struct row sign_in = *row;
        sign_in.is_console = true;
        run_exchange(&sign_in);
    }

    /* Without --oidc-admin, the group "operators" makes nobody an admin. */
    config.oidc.admin = NULL;
    run_exchange(&(struct row){"userinfo without --oidc-admin", .without = "'groups'",
                               .is_console = true,
                               .userinfo = "'sub':'ann','groups':['operators','readonly']"});
}
END_TEST

START_TEST(how_the_client_authenticates)
{
#define FORM  "grant_type=authorization_code&code=c%26d&code_verifier=v&redirect_uri=uri"
#define BASIC "\nAuthorization: Basic bGFyZGVyOmElMjZi" /* larder:a%26b */
    static const struct {
        const char *name, *secret, *methods, *sent;
    } rows[] = {
        {"the default", "a&b\r\n", "", FORM BASIC},
        {"both methods", "a&b", "'client_secret_post','client_secret_basic'", FORM BASIC},
        {"only the form", "a&b", "'client_secret_post'",
         FORM "&client_id=larder&client_secret=a%26b\n"},
        {"a public client", NULL, "'none'", FORM "&client_id=larder\n"},
    };

    FOR_EACH (row, rows) {
        config.oidc.client_secret_file = row->secret ? file_with(row->secret) : NULL;
        remote.auth_methods = row->methods;
        tick_after(DAY_MS); /* The master fetches the issuer's methods again. */

        run_exchange(&(struct row){row->name, .is_console = true});
        assert_text(row->name, remote.redemption, row->sent);
    }
}
END_TEST

START_TEST(how_long_keys_are_cached)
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
        {{"down at the start", NO_ISSUER("HTTP 503")}, NULL, 0, 1},
        {{"up again", .signature = "first"}, "first", 5000, 1},
        {{"a new key, too soon", .signature = "next", INVALID("no key")}, "next", 4999, 0},
        {{"a new key", .signature = "next"}, "next", 1, 1},
        {{"the replaced key", .signature = "first", INVALID("no key")}, "next", 0, 0},
        {{"withdrawn, but cached", .signature = "next"}, "last", 5 * MINUTE_MS - 1000, 0},
        {{"withdrawn", .signature = "next", INVALID("no key")}, "last", 1000, 1},
        {{"an outage", .signature = "last"}, NULL, 5 * MINUTE_MS, 1},
        {{"the next attempt", .signature = "last"}, NULL, 5000, 1},
        {{"almost a day", .signature = "last"}, NULL, DAY_MS - 5 * MINUTE_MS - 5001, 1},
        {{"a day", .signature = "last", NO_ISSUER("HTTP 503")}, NULL, 1, 0},
        {{"the end of the outage", .signature = "last"}, "last", 5000, 1},
        {{"all keys withdrawn", .signature = "last", NO_ISSUER("no key")}, "", 5 * MINUTE_MS, 1},
    };

    FOR_EACH (row, steps) {
        remote.key = row->key;
        remote.is_down = !row->key;
        remote.fetches = 0;
        tick_after(row->after_ms);
        run_exchange(&row->exchange);
        ck_assert_msg(remote.fetches == row->fetches, "%s", row->exchange.name);
    }

    /* While the thread pool is full, tokens and codes are refused. */
    fake_pool.full = true;
    run_exchange(&(struct row){"a flood of tokens", NO_ISSUER("too many tokens")});
    run_exchange(
        &(struct row){"a flood of codes", .is_console = true, NO_ISSUER("too many sign-ins")});
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {which_tokens_are_valid,
                                  what_a_token_is_granted,
                                  who_gets_a_role,
                                  each_issuer_has_its_own_keys_and_grants,
                                  the_limits_of_a_session,
                                  who_signs_in_to_the_console,
                                  how_the_client_authenticates,
                                  how_long_keys_are_cached,
                                  NULL};
    Suite *suite = suite_create("exchange");
    tcase_add_checked_fixture(suite_case(suite, "exchange", tests), setup, teardown);
    return suite_run(suite);
}
