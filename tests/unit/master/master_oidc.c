/* Tests the parsers for single sign-on with valid inputs, and with seeded changes to them. */
#include "tests/fuzz/oidc_checks.h"
#include "tests/fuzz/web_session_checks.h"
#include "tests/unit/suite.h"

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

/* Checks a valid input, and then copies of it in which a few bytes are replaced or removed. */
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

START_TEST(changed_tokens)
{
    SCOPED_BUF token = BUF_INIT;
    add_part(&token, HEADER, strlen(HEADER));
    add_part(&token, CLAIMS(VALID_TIMES), strlen(CLAIMS(VALID_TIMES)));
    buf_adds(&token, signed_token.signature);
    vary(check_token, token.data, ROUNDS);
    vary(check_token_parts, HEADER CLAIMS(VALID_TIMES), ROUNDS);
}
END_TEST

/* NOW_MS is at the second 1700000100. */
START_TEST(the_limits_of_the_times)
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

START_TEST(changed_key_sets)
{
    vary(check_key_set, KEY_SET, ROUNDS / 4);
}
END_TEST

START_TEST(changed_discovery_documents)
{
    vary(check_discovery,
         "{\"issuer\":\"" ISSUER "\",\"jwks_uri\":\"https://a/keys\","
         "\"authorization_endpoint\":\"https://a/b?c\",\"token_endpoint\":\"https://a:1/token\","
         "\"userinfo_endpoint\":\"https://a/me\",\"scopes_supported\":[\"realm.roles\"]}",
         ROUNDS);
}
END_TEST

START_TEST(changed_subjects)
{
    vary(check_subject, "cn%3Dann%2Cou%3Dstaff=readonly\ncn=ann,ou=staff", ROUNDS);
    vary(check_subject, "system:serviceaccount:a:b=readonly\nsystem:serviceaccount:a:b", ROUNDS);
}
END_TEST

START_TEST(changed_session_tokens)
{
    vary(check_web_session, "2 1700003600 s3 job%2F1 ann readonly,readwrite larder\n{}", ROUNDS);
    vary(check_web_session, "2 1700003600 admin ann   larder\n", ROUNDS);
}
END_TEST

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

int main(void)
{
    const TTest *const tests[] = {changed_tokens,
                                  the_limits_of_the_times,
                                  changed_key_sets,
                                  changed_discovery_documents,
                                  changed_subjects,
                                  changed_session_tokens,
                                  every_identity_can_be_described,
                                  NULL};
    Suite *suite = suite_create("oidc");
    suite_case(suite, "oidc", tests);
    return suite_run(suite);
}
