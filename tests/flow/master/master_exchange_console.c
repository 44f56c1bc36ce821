/*
 * How the web console redeems an authorization code of the issuer for a session.
 *
 * The issuer is an OpenID Connect provider. For each row, expect_exchange() builds a token, runs
 * one exchange, and checks the result. The default token is valid, and has the subject "ann" and
 * the group "readonly". A row expects a session, unless it has INVALID(), REFUSED() or NO_ISSUER()
 * with a part of the message. exchange_fixture.h has the master's options and the members of a row.
 */
#include "tests/flow/master/exchange_fixture.h"

TEST(nobody_signs_in_before_the_configuration_of_the_issuer_is_fetched)
{
    expect_exchange(&(struct row){
        .name = "before the first fetch", .is_console = true, NO_ISSUER("is not known")});

    tick_after(0); /* The background job fetches it. */
    expect_exchange(&(struct row){.name = "after the first fetch", .is_console = true});
}

/* Lets the background job fetch the issuer's configuration, and then redeems a code. */
static void sign_in_to_the_console(struct row row)
{
    tick_after(0);
    row.is_console = true;
    expect_exchange(&row);
}

/* The members of the group "operators" are admins. */
TEST(the_console_accepts_only_a_valid_token_for_its_own_client_and_nonce)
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

TEST(a_missing_claim_comes_from_userinfo_about_the_same_subject)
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

TEST(a_sign_in_fails_if_the_issuer_refuses_the_code)
{
    static const struct row rows[] = {
        {.name = "a used code", .token_status = 400, REFUSED("HTTP 400")},
        {.name = "a wrong client secret", .token_status = 401, REFUSED("Check --oidc-client-id")},
        {.name = "a failing issuer", .token_status = 500, NO_ISSUER("HTTP 500")},
    };

    FOR_EACH (row, rows)
        sign_in_to_the_console(*row);
}

TEST(nobody_is_an_admin_without_the_option_oidc_admin)
{
    tick_after(0); /* The background job fetches the issuer's configuration. */
    config.oidc.admin = NULL;
    expect_exchange(&(struct row){.name = "userinfo without --oidc-admin",
                                  .without = "'groups'",
                                  .is_console = true,
                                  .userinfo = "'sub':'ann','groups':['operators','readonly']"});
}

TEST(the_client_authenticates_with_a_method_that_the_issuer_supports)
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

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
