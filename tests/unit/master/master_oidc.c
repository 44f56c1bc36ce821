/*
 * Tests the parsers for single sign-on with valid inputs, and with seeded changes to them.
 *
 * The check_*() functions are shared with the fuzzers. Each parses its input, and aborts if the
 * result breaks a rule of safety, for example if an expired token is accepted. All but
 * check_description() return whether the input was accepted. The tables write JSON with single
 * quotes. A row's `cause` is a part of the expected error message, or NULL if the row is accepted.
 */
#include "tests/fuzz/oidc_checks.h"
#include "tests/fuzz/web_session_checks.h"
#include "tests/unit/common/access/token_fixture.h"

enum { ROUNDS = 2000 };

#define HEADER "{\"alg\":\"ES256\",\"typ\":\"JWT\",\"kid\":\"1\"}\n"
#define CLAIMS(times)                                                                              \
    "{\"sub\":\"ann\",\"aud\":\"larder\",\"azp\":\"larder\",\"nonce\":\"n\"," times "}"
#define VALID_TIMES "\"iat\":1700000000,\"nbf\":1700000000,\"exp\":1700003600"

static unsigned seed = 1;

static size_t below(size_t limit)
{
    return (size_t)rand_r(&seed) % limit;
}

/* Checks a valid input, and then copies of it in which a few bytes are replaced or removed. Some
 * copies must be refused and some accepted, so that both paths are checked. */
static void vary(bool (*check_input)(const char *text), const char *valid, unsigned rounds)
{
    static const char bytes[] = "\"\\{}[]:,.=%/@#-_ \n019eEA\xff";
    unsigned refused = 0;
    ck_assert(check_input(valid));
    for (unsigned round = 0; round < rounds; round++) {
        char *text = strdup(valid);
        for (size_t changes = 1 + below(3); changes--;) {
            char *at = text + below(strlen(text));
            if (below(4))
                *at = bytes[below(sizeof bytes - 1)];
            else
                memmove(at, at + 1, strlen(at));
        }
        refused += !check_input(text);
        free(text);
    }
    ck_assert_uint_gt(refused, 0);
    ck_assert_uint_lt(refused, rounds);
}

/* The first vary() changes the encoded token, and the second changes its JSON before it is
 * encoded. */
START_TEST(changed_tokens_are_parsed_safely)
{
    SCOPED_BUF token = BUF_INIT;
    add_part(&token, HEADER, strlen(HEADER));
    add_part(&token, CLAIMS(VALID_TIMES), strlen(CLAIMS(VALID_TIMES)));
    buf_adds(&token, signed_token.signature);
    vary(check_token, token.data, ROUNDS);
    vary(check_token_parts, HEADER CLAIMS(VALID_TIMES), ROUNDS);
}
END_TEST

/* The clock is at the second 1700000100. "exp" must be later than that, and "iat" and "nbf" may be
 * up to 300 seconds ahead. */
START_TEST(a_token_is_valid_only_between_its_times)
{
    ck_assert(check_token_parts(HEADER CLAIMS("\"iat\":1,\"exp\":1700000101")));
    ck_assert(!check_token_parts(HEADER CLAIMS("\"iat\":1,\"exp\":1700000100")));
    ck_assert(
        check_token_parts(HEADER CLAIMS("\"iat\":1700000400,\"nbf\":1700000400,\"exp\":1e300")));
    ck_assert(!check_token_parts(HEADER CLAIMS("\"iat\":1700000401,\"exp\":1e300")));
    ck_assert(!check_token_parts(HEADER CLAIMS("\"iat\":1,\"nbf\":1700000401,\"exp\":1e300")));
    ck_assert(!check_token_parts(HEADER CLAIMS("\"iat\":1,\"exp\":-1")));
    ck_assert(!check_token_parts(HEADER CLAIMS("\"iat\":1,\"exp\":1,\"exp\":1e300")));
}
END_TEST

START_TEST(changed_key_sets_are_parsed_safely)
{
    vary(check_key_set, KEY_SET, ROUNDS / 4);
}
END_TEST

START_TEST(changed_discovery_documents_are_parsed_safely)
{
    vary(check_discovery,
         "{\"issuer\":\"" ISSUER "\",\"jwks_uri\":\"https://a/keys\","
         "\"authorization_endpoint\":\"https://a/b?c\",\"token_endpoint\":\"https://a:1/token\","
         "\"userinfo_endpoint\":\"https://a/me\",\"scopes_supported\":[\"realm.roles\"]}",
         ROUNDS);
}
END_TEST

/* The first line is an item of --oidc-subject, as SUBJECT=POLICY, and the second is a subject. */
START_TEST(changed_subjects_are_matched_safely)
{
    vary(check_subject, "cn%3Dann%2Cou%3Dstaff=readonly\ncn=ann,ou=staff", ROUNDS);
    vary(check_subject, "system:serviceaccount:a:b=readonly\nsystem:serviceaccount:a:b", ROUNDS);
}
END_TEST

/* After two numbers, a session's first line has its kind, subject, name, policies and audience. */
START_TEST(changed_session_tokens_are_parsed_safely)
{
    vary(check_web_session, "2 1700003600 s3 job%2F1 ann readonly,readwrite larder\n{}", ROUNDS);
    vary(check_web_session, "2 1700003600 admin ann   larder\n", ROUNDS);
}
END_TEST

/* No byte in a subject can add a word to such a line, and so change its kind or its policies. */
START_TEST(every_identity_can_be_described)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        char subject[OIDC_SUBJECT_MAX + 1] = {0};
        for (size_t len = 1 + below(OIDC_SUBJECT_MAX); len--;)
            subject[len] = (char)(1 + below(255));
        check_description(subject);
    }
}
END_TEST

/* In base64, "e30" is {}, "W10" is [], "ew" is {, and "e314" is {}x. */
START_TEST(malformed_tokens_are_refused)
{
    static const struct {
        const char *name, *text;
    } rows[] = {
        {"nothing", ""},
        {"opaque", "opaque"},
        {"empty parts", ".."},
        {"two parts", "e30.e30"},
        {"five parts", "e30.e30.a.b.c"},
        {"a scheme", "Bearer e30.e30.a"},
        {"a space", "e30.e30. a"},
        {"a padded header", "e30=.e30.a"},
        {"padded claims", "e30.e30=.a"},
        {"a list as the header", "W10.e30.a"},
        {"a list as the claims", "e30.W10.a"},
        {"unfinished claims", "e30.ew.a"},
        {"text after the claims", "e30.e314.a"},
    };

    FOR_EACH (row, rows) {
        struct token token = {0};
        SCOPED_BUF why = BUF_INIT;
        ck_assert(!token_parse(&token, row->text, &why));
        assert_cause(row->name, why.data, "not a signed JSON Web Token");
        token_free(&token);
    }
}
END_TEST

/* KEY_SET has the one P-256 key that made `signed_token`. Each row replaces `from` with `to` in
 * that set, and gives the token the ID `key_id`. */
START_TEST(which_keys_verify_a_token)
{
#define USE   "\"use\":\"sig\""
#define WRONG "{'kty':'EC','crv':'P-256'},"
    static const struct {
        const char *name, *from, *to, *key_id;
        enum jws_result result;
    } rows[] = {
        {"the same ID", USE, "'kid':'1'", "1", JWS_VALID},
        {"another ID", USE, "'kid':'2'", "1", JWS_NO_KEY},
        {"a token without an ID", USE, "'kid':'1'", NULL, JWS_VALID},
        {"a key without an ID", USE, USE, "1", JWS_VALID},
        {"a key for encryption", USE, "'use':'enc'", NULL, JWS_NO_KEY},
        {"the same algorithm", USE, "'alg':'ES256'", NULL, JWS_VALID},
        {"another algorithm", USE, "'alg':'ES384'", NULL, JWS_NO_KEY},
        {"a key that may verify", USE, "'key_ops':['sign','verify']", NULL, JWS_VALID},
        {"a key that may not", USE, "'key_ops':['encrypt']", NULL, JWS_NO_KEY},
        {"another curve", "P-256", "P-384", NULL, JWS_NO_KEY},
        {"a symmetric key", "EC", "oct", NULL, JWS_NO_KEY},
        /* "TCY4" begins the key's x coordinate. */
        {"another key", "TCY4", "TCY5", NULL, JWS_INVALID},
        /* Only the first four suitable keys are tried. */
        {"the fourth key", "[", "['text',{}," WRONG WRONG WRONG, NULL, JWS_VALID},
        {"the fifth key", "[", "[" WRONG WRONG WRONG WRONG, NULL, JWS_INVALID},
    };

    ck_assert(check_key_set(KEY_SET));
    FOR_EACH (row, rows) {
        SCOPED_BUF text = BUF_INIT;
        buf_adds(&text, KEY_SET);
        replace(&text, row->from, row->to);
        SCOPED_JSON *keys = json_of(text.data);
        struct jws jws = signed_token;
        jws.key_id = row->key_id;
        ck_assert_msg(jws_verify(&jws, keys) == row->result, "%s", row->name);
    }

    /* An RSA key needs 2,048 bits, and each base64 digit has six. */
    for (int digits = 341; digits <= 342; digits++) {
        SCOPED_BUF text = BUF_INIT;
        buf_addf(&text, "{'keys':[{},{'kty':'RSA','n':'%0*d'}]}", digits, 0);
        SCOPED_JSON *keys = json_of(text.data);
        ck_assert(jws_has_usable_key(keys) == (digits * 6 >= 2048));
    }
}
END_TEST

START_TEST(which_discovery_documents_are_accepted)
{
    static const struct {
        const char *name, *issuer, *members;
        bool is_accepted;
    } rows[] = {
        {"a final slash", ISSUER "/", "'jwks_uri':'https://a'", true},
        {"a longer issuer", ISSUER ".org", "'jwks_uri':'https://a'", false},
        {"a shorter issuer", "https://issuer", "'jwks_uri':'https://a'", false},
        {"no keys", ISSUER, "'jwks_uri':''", false},
        {"keys without TLS", ISSUER, "'jwks_uri':'http://keys'", false},
        {"a user name", ISSUER, "'jwks_uri':'https://a@b'", false},
        {"no host", ISSUER, "'jwks_uri':'https:///a'", false},
        {"tokens without TLS", ISSUER, "'jwks_uri':'https://a','token_endpoint':'http://ab'",
         false},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF quoted = BUF_INIT, text = BUF_INIT;
        buf_addf(&quoted, "{'issuer':'%s',%s}", row->issuer, row->members);
        add_json(&text, quoted.data);
        ck_assert_msg(check_discovery(text.data) == row->is_accepted, "%s", row->name);
    }
}
END_TEST

START_TEST(which_options_are_accepted)
{
    const struct {
        const char *name, *issuer, *admin, *cause;
        struct option_list policies, subjects;
        bool has_no_audience;
    } rows[] = {
        {"the document's URL", " HTTPS://issuer.example" OIDC_DISCOVERY, .policies = LIST("*")},
        {"only a subject", .subjects = LIST("cn%3Dann=a")},
        {"no TLS", "http://issuer.example", .cause = "--oidc-insecure-http"},
        {"a query", ISSUER "?a", .cause = "not an https"},
        {"no grant", .cause = "nobody could sign in"},
        {"no audience", .has_no_audience = true, .cause = "--oidc-audience"},
        {"an admin without a client", .admin = "operators", .cause = "need --oidc-client-id"},
        {"a pattern of policies", .policies = LIST("a", "photo-*"), .cause = "works only alone"},
        {"a pattern of subjects", .subjects = LIST("a=a", "repo:*=a"), .cause = "SUBJECT=POLICY"},
        {"an unescaped subject", .subjects = LIST("OU=x=a"), .cause = "SUBJECT=POLICY"},
        {"an empty subject", .subjects = LIST("=a"), .cause = "SUBJECT=POLICY"},
        {"a policy with a space", .subjects = LIST("a=b c"), .cause = "'b c' cannot be a policy"},
        {"an empty policy", .subjects = LIST("a="), .cause = "SUBJECT=POLICY"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF why = BUF_INIT;
        struct oidc_options options = {.issuer = strdup(or_else(row->issuer, ISSUER)),
                                       .admin = strdup(or_else(row->admin, " ")),
                                       .audiences = {oidc.audiences.items, !row->has_no_audience},
                                       .policies = row->policies,
                                       .subjects = row->subjects};

        ck_assert_msg(oidc_options_check(&options, &why) == !row->cause, "%s", row->name);
        assert_cause(row->name, why.data, row->cause);
        ck_assert(row->cause || !strcmp(options.issuer, ISSUER));

        free(options.issuer);
        free(options.admin);
    }
}
END_TEST

START_TEST(which_extra_issuers_are_accepted)
{
#define CI    "https://ci.example "
#define GRANT "audience=a subject=s=p"
    static const struct {
        const char *name, *items, *cause;
    } rows[] = {
        {"one", CI GRANT, NULL},
        {"quotes, tabs and capitals", CI "\t Audience=a  subject=\"a b=p\"", NULL},
        {"lines add up", CI "audience=a,https://ci.example/ subject=s=p", NULL},
        {"another client does not", CI "audience=a," CI "client-id=c subject=s=p", "Add subject="},
        {"a list of audiences", CI GRANT " audience=b,c", "A comma starts"},
        {"no audience", CI "subject=s=p", "Add audience="},
        {"an empty audience", CI GRANT " audience=", "is not one of"},
        {"a claim", CI GRANT " policies=*", "is not one of"},
        {"an admin", CI GRANT " admin=a", "is not one of"},
        {"a pattern", CI "audience=a subject=repo:*=p", "must be exact"},
        {"an open quote", CI GRANT " ca=\"a", "not closed"},
        {"a role without a client", CI "audience=a role-policies=p", "needs client-id"},
        {"HTTP", "http://ci " GRANT, "plain HTTP"},
        {"HTTP with its word", "http://ci insecure-http " GRANT, NULL},
        {"a value for that word", "http://ci insecure-http=false " GRANT, "is not one of"},
        {"nine",
         "https://a,https://b,https://c,https://d,https://e,https://f,https://g,https://h,https://"
         "i",
         "at most 8"},
    };

    FOR_EACH (row, rows) {
        struct oidc_options options = oidc;
        SCOPED_BUF why = BUF_INIT;
        ck_assert(options_list_add(&options.extra_issuers, row->items));
        ck_assert_msg(oidc_extra_parse(&options, &why) == !row->cause, "%s", row->name);
        assert_cause(row->name, why.data, row->cause);
        oidc_extra_free(&options);
        options_list_clear(&options.extra_issuers);
    }

    vary(check_extra_issuers, CI GRANT ",http://id/r client-id=\"c\" role-policies=p insecure-http",
         ROUNDS);
}
END_TEST

/* Without --oidc-insecure-http, a URL may use plain HTTP only if both it and the issuer are plain
 * HTTP on loopback. */
START_TEST(when_plain_http_is_allowed)
{
    static const struct {
        char *issuer, *url;
        bool is_allowed;
    } rows[] = {
        {"http://localhost:1/r", "http://127.0.0.2/keys", true},
        {"http://[::1]:1", "HTTP://[::1]:1/keys?a", true},
        {"http://localhost", "https://id/keys", true},
        {"http://localhost", "http://id/keys", false},
        {"http://localhost", "http://localhost.example/keys", false},
        {"http://localhost", "http://127.0.0.1.example/keys", false},
        {"https://localhost", "http://localhost/keys", false},
        {"http://id", "http://localhost/keys", false},
    };

    FOR_EACH (row, rows) {
        struct oidc_options options = {.issuer = row->issuer};
        ck_assert_msg(oidc_options_allow_url(&options, row->url) == row->is_allowed, "%s",
                      row->url);
        options.insecure_http = true;
        ck_assert(oidc_options_allow_url(&options, row->url));
    }
}
END_TEST

/* With `other_address`, a token's "iss" may have another scheme and host than the announced issuer,
 * if both have the same path, and that is not empty. Without the option, no row matches. */
START_TEST(which_other_addresses_name_the_issuer)
{
    static const struct {
        const char *announced, *iss;
        bool is_same;
    } rows[] = {
        {"http://id:1/realms/a", "https://localhost/realms/a", true},
        {"http://id:1/realms/a", "http://id:1/realms/b", false},
        {"http://id:1/realms/a", "http://id:1/x/realms/a", false},
        {"http://id:1/realms/a", "/realms/a", false},
        {"https://id", "https://other", false},
        {"https://id/", "https://other/", false},
    };

    FOR_EACH (row, rows) {
        ck_assert(!oidc_options_name_issuer(&oidc, row->announced, row->iss));
        ck_assert_msg(oidc_options_name_issuer(&(struct oidc_options){.other_address = true},
                                               row->announced, row->iss) == row->is_same,
                      "%s", row->iss);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {changed_tokens_are_parsed_safely,
                                  a_token_is_valid_only_between_its_times,
                                  changed_key_sets_are_parsed_safely,
                                  changed_discovery_documents_are_parsed_safely,
                                  changed_subjects_are_matched_safely,
                                  changed_session_tokens_are_parsed_safely,
                                  every_identity_can_be_described,
                                  malformed_tokens_are_refused,
                                  which_keys_verify_a_token,
                                  which_discovery_documents_are_accepted,
                                  which_options_are_accepted,
                                  which_extra_issuers_are_accepted,
                                  when_plain_http_is_allowed,
                                  which_other_addresses_name_the_issuer,
                                  NULL};
    Suite *suite = suite_create("oidc");
    suite_case(suite, "oidc", tests);
    return suite_run(suite);
}
