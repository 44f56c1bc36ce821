/*
 * Which policies and which display name a session gets from the groups, the subject or the role of
 * a token.
 *
 * The issuer is an OpenID Connect provider. For each row, expect_exchange() builds a token, runs
 * one exchange, and checks the result. The default token is valid, and has the subject "ann" and
 * the group "readonly". A row expects a session, unless it has INVALID(), REFUSED() or NO_ISSUER()
 * with a part of the message. exchange_fixture.h has the master's options and the members of a row.
 */
#include "tests/flow/master/exchange_fixture.h"

TEST(a_group_grants_the_listed_policy_of_the_same_name)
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

TEST(a_claim_may_name_any_policy_if_that_is_allowed_but_is_never_a_pattern)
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

TEST(a_subject_that_matches_exactly_has_policies_of_its_own)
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

TEST(the_name_of_the_claim_may_be_a_path)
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

TEST(a_session_policy_alone_grants_nothing)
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

TEST(the_display_name_is_escaped)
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

TEST(a_group_with_a_path_names_a_policy_only_at_the_top_level)
{
    /* If paths are allowed, the group "/p0" names the policy p0, but a nested path names none. */
    any_policy = (struct option_list)LIST("*", "/*");
    expect_exchange(
        &(struct row){.name = "paths",
                      .claims = "'groups':['/p0','/a/p1','//p2','/*','/readwrite','p3']",
                      .allows_any_policy = true,
                      .grants = "p0,p3"});
}

TEST(an_exchange_is_refused_while_policies_may_be_missing)
{
    load_policies(WITH_SECRET, "policies may be missing");
    expect_exchange(&(struct row){
        .name = "incomplete", .result = EXCHANGE_NOT_READY, .cause = "may be missing"});
}

/* The name of a role has the SHA-1 of a client ID, which is "larder" or "app" here. */
#define ROLE        "role/u8a_GOC7IT-gAyfL7cP0fr34_-0"
#define ROLE_OF_APP "arn:minio:iam:::role/fRBDRz1Vv6kOhTDTWAHU44G8afA"

/* The role grants p1. REFUSED(ROLE) means that the message names the role which the client needs.
 */
TEST(only_the_client_of_a_role_gets_its_policies)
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

TEST(a_role_is_refused_if_one_of_its_policies_is_missing)
{
    tick_after(0); /* The background job fetches the issuer's configuration. */
    config.oidc.role_policies = (struct option_list)LIST("p1", "limits");
    expect_exchange(&(struct row){
        .name = "a missing policy", .is_console = true, REFUSED("'limits', which does not")});
}

TEST(each_issuer_has_its_own_keys_and_grants)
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

    SCOPED_BUF why = {};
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

/* The master must not drop policies to make them fit, because one may have a Deny. */
TEST(a_session_has_at_most_32_policies)
{
    SCOPED_BUF names = {};
    SCOPED_BUF claims = {};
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

TEST(the_subject_and_the_session_policy_must_fit_into_a_session)
{
    /* A subject may have 255 bytes, and a session policy 2048, but both together do not fit. */
    SCOPED_BUF claims = {};
    SCOPED_BUF policy = {};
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

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
