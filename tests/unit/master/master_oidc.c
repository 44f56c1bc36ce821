/*
 * Tests the parsers for single sign-on with valid inputs, and with seeded changes to them.
 *
 * The check_*() functions are shared with the fuzzers. Each parses its input, and aborts if the
 * result breaks a rule of safety, for example if an expired token is accepted. All but
 * check_description() return whether the input was accepted. The tables write JSON with single
 * quotes. A row's `cause` is a part of the expected error message, or NULL if the row is accepted.
 *
 * oidc_checks.h provides `oidc`, which holds valid options for the issuer ISSUER.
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

static size_t random_below(size_t limit)
{
    return (size_t)rand_r(&seed) % limit;
}

/* Checks a valid input, and then copies of it in which a few bytes are replaced or removed. Some
 * copies must be refused and some accepted, so that both paths are checked. */
static void check_with_random_changes(bool (*check_input)(const char *text), const char *valid,
                                      unsigned rounds)
{
    static const char bytes[] = "\"\\{}[]:,.=%/@#-_ \n019eEA\xff";
    unsigned refused = 0;
    ck_assert(check_input(valid));
    for (unsigned round = 0; round < rounds; round++) {
        char *text = strdup(valid);
        for (size_t changes = 1 + random_below(3); changes > 0; changes--) {
            char *at = text + random_below(strlen(text));
            bool replaces = random_below(4) != 0;
            if (replaces)
                *at = bytes[random_below(sizeof bytes - 1)];
            else
                memmove(at, at + 1, strlen(at));
        }
        if (!check_input(text))
            refused++;
        free(text);
    }
    ck_assert_uint_gt(refused, 0);
    ck_assert_uint_lt(refused, rounds);
}

TEST(tokens_that_are_changed_after_encoding_are_parsed_safely)
{
    SCOPED_BUF token = {};
    add_part(&token, HEADER, strlen(HEADER));
    add_part(&token, CLAIMS(VALID_TIMES), strlen(CLAIMS(VALID_TIMES)));
    buf_adds(&token, signed_token.signature);
    check_with_random_changes(check_token, token.data, ROUNDS);
}

TEST(tokens_that_are_changed_before_encoding_are_parsed_safely)
{
    check_with_random_changes(check_token_parts, HEADER CLAIMS(VALID_TIMES), ROUNDS);
}

/* The clock is at the second 1700000100. "exp" must be later than that, and "iat" and "nbf" may be
 * up to 300 seconds ahead. */
TEST(a_token_is_valid_only_between_its_times)
{
    static const struct {
        const char *name, *token;
        bool is_valid;
    } rows[] = {
        {"it expires in a second", HEADER CLAIMS("\"iat\":1,\"exp\":1700000101"), .is_valid = true},
        {"it expires now", HEADER CLAIMS("\"iat\":1,\"exp\":1700000100"), .is_valid = false},
        {"it begins 300 seconds ahead",
         HEADER CLAIMS("\"iat\":1700000400,\"nbf\":1700000400,\"exp\":1e300"), .is_valid = true},
        {"it was issued 301 seconds ahead", HEADER CLAIMS("\"iat\":1700000401,\"exp\":1e300"),
         .is_valid = false},
        {"it is not valid before 301 seconds ahead",
         HEADER CLAIMS("\"iat\":1,\"nbf\":1700000401,\"exp\":1e300"), .is_valid = false},
        {"a negative expiry", HEADER CLAIMS("\"iat\":1,\"exp\":-1"), .is_valid = false},
        {"two expiries", HEADER CLAIMS("\"iat\":1,\"exp\":1,\"exp\":1e300"), .is_valid = false},
    };

    FOR_EACH (row, rows)
        ck_row(check_token_parts(row->token) == row->is_valid);
}

TEST(changed_key_sets_are_parsed_safely)
{
    check_with_random_changes(check_key_set, KEY_SET, ROUNDS / 4);
}

TEST(changed_discovery_documents_are_parsed_safely)
{
    check_with_random_changes(
        check_discovery,
        "{\"issuer\":\"" ISSUER "\",\"jwks_uri\":\"https://a/keys\","
        "\"authorization_endpoint\":\"https://a/b?c\",\"token_endpoint\":\"https://a:1/token\","
        "\"userinfo_endpoint\":\"https://a/me\",\"scopes_supported\":[\"realm.roles\"]}",
        ROUNDS);
}

/* The first line is an item of --oidc-subject, as SUBJECT=POLICY, and the second is a subject. */
TEST(changed_subjects_are_matched_safely)
{
    check_with_random_changes(check_subject, "cn%3Dann%2Cou%3Dstaff=readonly\ncn=ann,ou=staff",
                              ROUNDS);
    check_with_random_changes(
        check_subject, "system:serviceaccount:a:b=readonly\nsystem:serviceaccount:a:b", ROUNDS);
}

/* After two numbers, a session's first line has its kind, subject, name, policies and audience. */
TEST(changed_session_tokens_are_parsed_safely)
{
    check_with_random_changes(check_web_session,
                              "2 1700003600 s3 job%2F1 ann readonly,readwrite larder\n{}", ROUNDS);
    check_with_random_changes(check_web_session, "2 1700003600 admin ann   larder\n", ROUNDS);
}

/* An extra word in a session's first line could change its kind or its policies. */
TEST(no_subject_can_change_the_other_words_of_a_session)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        char subject[OIDC_SUBJECT_MAX + 1] = {};
        size_t len = 1 + random_below(OIDC_SUBJECT_MAX);
        for (size_t i = len; i > 0; i--)
            subject[i - 1] = (char)(1 + random_below(255));

        check_description(subject);
    }
}

/* In base64, "e30" is {}, "W10" is [], "ew" is {, and "e314" is {}x. */
TEST(malformed_tokens_are_refused)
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
        struct token token = {};
        SCOPED_BUF why = {};
        ck_assert(!token_parse(&token, row->text, &why));
        assert_cause(row->name, why.data, "not a signed JSON Web Token");
        token_free(&token);
    }
}

/* KEY_SET has the one P-256 key that made `signed_token`. Each row replaces `from` with `to` in
 * that set, and gives the token the ID `key_id`. */
TEST(only_a_suitable_key_verifies_a_token)
{
#define USE       "\"use\":\"sig\""
#define OTHER_KEY "{'kty':'EC','crv':'P-256'},"
    static const struct {
        const char *name, *from, *to, *key_id;
        enum jws_result result;
    } rows[] = {
        {.name = "the same ID", .from = USE, .to = "'kid':'1'", .key_id = "1", .result = JWS_VALID},
        {.name = "another ID", .from = USE, .to = "'kid':'2'", .key_id = "1", .result = JWS_NO_KEY},
        {.name = "a token without an ID", .from = USE, .to = "'kid':'1'", .result = JWS_VALID},
        {.name = "a key without an ID", .from = USE, .to = USE, .key_id = "1", .result = JWS_VALID},
        {.name = "a key for encryption", .from = USE, .to = "'use':'enc'", .result = JWS_NO_KEY},
        {.name = "the same algorithm", .from = USE, .to = "'alg':'ES256'", .result = JWS_VALID},
        {.name = "another algorithm", .from = USE, .to = "'alg':'ES384'", .result = JWS_NO_KEY},
        {.name = "a key that may verify",
         .from = USE,
         .to = "'key_ops':['sign','verify']",
         .result = JWS_VALID},
        {.name = "a key that may not verify",
         .from = USE,
         .to = "'key_ops':['encrypt']",
         .result = JWS_NO_KEY},
        {.name = "another curve", .from = "P-256", .to = "P-384", .result = JWS_NO_KEY},
        {.name = "a symmetric key", .from = "EC", .to = "oct", .result = JWS_NO_KEY},
        /* "TCY4" begins the key's x coordinate. */
        {.name = "another key", .from = "TCY4", .to = "TCY5", .result = JWS_INVALID},
        /* Only the first four suitable keys are tried. */
        {.name = "the fourth key",
         .from = "[",
         .to = "['text',{}," OTHER_KEY OTHER_KEY OTHER_KEY,
         .result = JWS_VALID},
        {.name = "the fifth key",
         .from = "[",
         .to = "[" OTHER_KEY OTHER_KEY OTHER_KEY OTHER_KEY,
         .result = JWS_INVALID},
    };

    ck_assert(check_key_set(KEY_SET));
    FOR_EACH (row, rows) {
        SCOPED_BUF text = {};
        buf_adds(&text, KEY_SET);
        replace(&text, row->from, row->to);
        SCOPED_JSON *keys = json_of(text.data);
        struct jws jws = signed_token;
        jws.key_id = row->key_id;
        ck_assert_msg(jws_verify(&jws, keys) == row->result, "%s", row->name);
    }
}

static bool rsa_key_is_usable(int base64_digits)
{
    SCOPED_BUF text = {};
    buf_addf(&text, "{'keys':[{},{'kty':'RSA','n':'%0*d'}]}", base64_digits, 0);
    SCOPED_JSON *keys = json_of(text.data);
    return jws_has_usable_key(keys);
}

/* Each base64 digit has six bits. */
TEST(an_rsa_key_needs_2048_bits)
{
    ck_assert(!rsa_key_is_usable(341)); /* 2,046 bits */
    ck_assert(rsa_key_is_usable(342));  /* 2,052 bits */
}

TEST(a_discovery_document_needs_the_same_issuer_and_secure_urls)
{
    static const struct {
        const char *name, *issuer, *members;
        bool is_accepted;
    } rows[] = {
        {"a final slash", ISSUER "/", "'jwks_uri':'https://a'", .is_accepted = true},
        {"a longer issuer", ISSUER ".org", "'jwks_uri':'https://a'", .is_accepted = false},
        {"a shorter issuer", "https://issuer", "'jwks_uri':'https://a'", .is_accepted = false},
        {"no keys", ISSUER, "'jwks_uri':''", .is_accepted = false},
        {"keys without TLS", ISSUER, "'jwks_uri':'http://keys'", .is_accepted = false},
        {"a user name", ISSUER, "'jwks_uri':'https://a@b'", .is_accepted = false},
        {"no host", ISSUER, "'jwks_uri':'https:///a'", .is_accepted = false},
        {"tokens without TLS", ISSUER, "'jwks_uri':'https://a','token_endpoint':'http://ab'",
         .is_accepted = false},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF quoted = {}, text = {};
        buf_addf(&quoted, "{'issuer':'%s',%s}", row->issuer, row->members);
        add_json(&text, quoted.data);
        ck_assert_msg(check_discovery(text.data) == row->is_accepted, "%s", row->name);
    }
}

TEST(invalid_options_are_refused_with_their_cause)
{
    const struct {
        const char *name, *issuer, *admin, *cause;
        struct option_list policies, subjects;
        bool has_no_audience;
    } rows[] = {
        {"the document's URL", .issuer = " HTTPS://issuer.example" OIDC_DISCOVERY,
         .policies = LIST("*")},
        {"only a subject", .subjects = LIST("cn%3Dann=a")},
        {"no TLS", .issuer = "http://issuer.example", .cause = "--oidc-insecure-http"},
        {"a query", .issuer = ISSUER "?a", .cause = "not an https"},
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
        SCOPED_BUF why = {};
        struct oidc_options options = {
            .issuer = strdup(or_else(row->issuer, ISSUER)),
            .admin = strdup(or_else(row->admin, " ")),
            .audiences = {.items = oidc.audiences.items, .count = row->has_no_audience ? 0 : 1},
            .policies = row->policies,
            .subjects = row->subjects};

        bool is_accepted = oidc_options_check(&options, &why);

        ck_row(is_accepted == (row->cause == NULL));
        assert_cause(row->name, why.data, row->cause);
        /* The check normalizes the issuer's URL. */
        if (is_accepted)
            ck_assert_str_eq(options.issuer, ISSUER);

        free(options.issuer);
        free(options.admin);
    }
}

/* An extra issuer is a URL, followed by its settings. A comma separates two such items. */
#define CI_ISSUER      "https://ci.example "
#define VALID_SETTINGS "audience=a subject=s=p"

TEST(invalid_extra_issuers_are_refused_with_their_cause)
{
    static const struct {
        const char *name, *items, *cause;
    } rows[] = {
        {"one issuer", CI_ISSUER VALID_SETTINGS, NULL},
        {"quotes, tabs and capitals", CI_ISSUER "\t Audience=a  subject=\"a b=p\"", NULL},
        {"two items for one issuer add up", CI_ISSUER "audience=a,https://ci.example/ subject=s=p",
         NULL},
        {"items with different clients do not add up",
         CI_ISSUER "audience=a," CI_ISSUER "client-id=c subject=s=p", "Add subject="},
        {"a list of audiences", CI_ISSUER VALID_SETTINGS " audience=b,c", "A comma starts"},
        {"no audience", CI_ISSUER "subject=s=p", "Add audience="},
        {"an empty audience", CI_ISSUER VALID_SETTINGS " audience=", "is not one of"},
        {"a claim", CI_ISSUER VALID_SETTINGS " policies=*", "is not one of"},
        {"an admin", CI_ISSUER VALID_SETTINGS " admin=a", "is not one of"},
        {"a pattern", CI_ISSUER "audience=a subject=repo:*=p", "must be exact"},
        {"an open quote", CI_ISSUER VALID_SETTINGS " ca=\"a", "not closed"},
        {"a role without a client", CI_ISSUER "audience=a role-policies=p", "needs client-id"},
        {"HTTP", "http://ci " VALID_SETTINGS, "plain HTTP"},
        {"HTTP with insecure-http", "http://ci insecure-http " VALID_SETTINGS, NULL},
        {"a value for insecure-http", "http://ci insecure-http=false " VALID_SETTINGS,
         "is not one of"},
        {"nine issuers",
         "https://a,https://b,https://c,https://d,https://e,https://f,https://g,https://h,https://"
         "i",
         "at most 8"},
    };

    FOR_EACH (row, rows) {
        struct oidc_options options = oidc;
        SCOPED_BUF why = {};
        options_list_add(&options.extra_issuers, row->items);

        bool is_accepted = oidc_extra_parse(&options, &why);

        ck_row(is_accepted == (row->cause == NULL));
        assert_cause(row->name, why.data, row->cause);
        oidc_extra_free(&options);
        options_list_clear(&options.extra_issuers);
    }
}

TEST(changed_extra_issuers_are_parsed_safely)
{
    check_with_random_changes(check_extra_issuers,
                              CI_ISSUER VALID_SETTINGS
                              ",http://id/r client-id=\"c\" role-policies=p insecure-http",
                              ROUNDS);
}

/* Without --oidc-insecure-http, a URL may use plain HTTP only if both it and the issuer are plain
 * HTTP on loopback. */
TEST(plain_http_needs_loopback_or_an_option)
{
    static const struct {
        char *issuer, *url;
        bool is_allowed;
    } rows[] = {
        {.issuer = "http://localhost:1/r", .url = "http://127.0.0.2/keys", .is_allowed = true},
        {.issuer = "http://[::1]:1", .url = "HTTP://[::1]:1/keys?a", .is_allowed = true},
        {.issuer = "http://localhost", .url = "https://id/keys", .is_allowed = true},
        {.issuer = "http://localhost", .url = "http://id/keys", .is_allowed = false},
        {.issuer = "http://localhost", .url = "http://localhost.example/keys", .is_allowed = false},
        {.issuer = "http://localhost", .url = "http://127.0.0.1.example/keys", .is_allowed = false},
        {.issuer = "https://localhost", .url = "http://localhost/keys", .is_allowed = false},
        {.issuer = "http://id", .url = "http://localhost/keys", .is_allowed = false},
    };

    FOR_EACH (row, rows) {
        struct oidc_options options = {.issuer = row->issuer};
        ck_assert_msg(oidc_options_allow_url(&options, row->url) == row->is_allowed, "%s",
                      row->url);
        options.insecure_http = true;
        ck_assert(oidc_options_allow_url(&options, row->url));
    }
}

/* With `other_address`, a token's "iss" may have another scheme and host than the announced issuer,
 * if both have the same path, and that is not empty. Without the option, no row matches. */
TEST(another_address_names_the_issuer_only_if_its_path_is_the_same)
{
    static const struct {
        const char *announced, *iss;
        bool is_same;
    } rows[] = {
        {.announced = "http://id:1/realms/a", .iss = "https://localhost/realms/a", .is_same = true},
        {.announced = "http://id:1/realms/a", .iss = "http://id:1/realms/b", .is_same = false},
        {.announced = "http://id:1/realms/a", .iss = "http://id:1/x/realms/a", .is_same = false},
        {.announced = "http://id:1/realms/a", .iss = "/realms/a", .is_same = false},
        {.announced = "https://id", .iss = "https://other", .is_same = false},
        {.announced = "https://id/", .iss = "https://other/", .is_same = false},
    };

    FOR_EACH (row, rows) {
        ck_assert(!oidc_options_name_issuer(&oidc, row->announced, row->iss));

        const struct oidc_options options = {.other_address = true};
        bool is_same = oidc_options_name_issuer(&options, row->announced, row->iss);
        ck_assert_msg(is_same == row->is_same, "%s", row->iss);
    }
}

int main(void)
{
    return run_tests();
}
