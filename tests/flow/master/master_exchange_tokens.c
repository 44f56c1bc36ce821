/*
 * Which tokens of an issuer a workload can exchange for a session, and how long the issuer's keys
 * are cached.
 *
 * The issuer is an OpenID Connect provider. For each row, expect_exchange() builds a token, runs
 * one exchange, and checks the result. The default token is valid, and has the subject "ann" and
 * the group "readonly". A row expects a session, unless it has INVALID(), REFUSED() or NO_ISSUER()
 * with a part of the message. exchange_fixture.h has the master's options and the members of a row.
 */
#include "tests/flow/master/exchange_fixture.h"

TEST(a_token_needs_a_signature_from_a_key_of_the_issuer)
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

TEST(the_header_must_name_a_supported_algorithm_and_type)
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

TEST(the_issuer_must_match_exactly)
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

TEST(the_audience_or_the_authorized_party_must_be_configured)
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

TEST(the_subject_must_be_a_text_without_a_nul)
{
    static const struct row rows[] = {
        {.name = "no subject", .without = "'sub'", INVALID("('sub')")},
        {.name = "a number as the subject", .claims = "'sub':7", INVALID("('sub')")},
        {.name = "a NUL in the subject", .claims = "'sub':'job\\u0000x'", INVALID("not valid")},
    };

    FOR_EACH (row, rows)
        expect_exchange(row);
}

/* The time is 1000, and the issuer's clock may be five minutes ahead. */
TEST(a_token_is_valid_only_between_its_start_and_its_expiry)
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

TEST(an_exchange_waits_ten_seconds_for_the_sign_in_secret)
{
    load_policies(WITHOUT_SECRET, NULL);
    expect_exchange(&(struct row){.name = "no secret",
                                  .waits_ms = 10000,
                                  .result = EXCHANGE_NOT_READY,
                                  .cause = "no sign-in secret"});
}

TEST(a_waiting_exchange_succeeds_once_the_sign_in_secret_exists)
{
    load_policies(WITHOUT_SECRET, NULL);
    expect_exchange(&(struct row){.name = "a late secret", .waits_ms = 2000, .gets_secret = true});
}

#define ISSUER_IS_DOWN NULL

TEST(keys_are_cached_for_five_minutes_or_for_a_day_during_an_outage)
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

TEST(tokens_and_codes_are_refused_while_the_thread_pool_is_full)
{
    /* The issuer has withdrawn all keys, so a token needs the pool to fetch them again. */
    remote.key = "";
    tick_after(0); /* The background job fetches the issuer's configuration. */
    fake_pool.full = true;
    expect_exchange(&(struct row){.name = "a flood of tokens", NO_ISSUER("too many tokens")});
    expect_exchange(&(struct row){
        .name = "a flood of codes", .is_console = true, NO_ISSUER("too many sign-ins")});
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
