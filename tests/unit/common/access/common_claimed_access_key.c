/*
 * The claimed access key is found in every kind of signature, and nothing else is taken for it.
 *
 * The claimed access key is the one that a request names, whether or not its signature is valid.
 * Logs conceal an unknown access key after four characters, because it may be a secret key.
 */
#include <string.h>

#include "common/access/claimed_access_key.h"
#include "common/http/http_head.h"
#include "tests/unit/suite.h"

START_TEST(claims_are_read_and_concealed)
{
    static const struct {
        const char *query, *header, *claimed, *concealed;
    } cases[] = {
        {"", "AWS4-HMAC-SHA256 Signature=ab, Credential=gallery/20300101/r", "gallery", "gall..."},
        {"", "aws4-hmac-sha256 Credential=ann,Signature=ab", "ann", "ann"},
        {"", "AWS  root:signature", "root", "root"},
        {"", "basic YTpzZWNyZXQ=", "a", "a"}, /* This is "a:secret" in base64. */
        {"", "Basic !", "", ""},
        {"", "Bearer token", "", ""},
        {"", "", "", ""},
        /* The query takes precedence over the Authorization header. */
        {"X-Amz-Credential=gallery%2F20300101", "AWS root:signature", "gallery", "gall..."},
        {"AWSAccessKeyId=a%0Ab%C3%A9", "", "a\nbé", "a?b?..."},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const struct http_head head = {.query = cases[i].query,
                                       .query_len = strlen(cases[i].query),
                                       .headers = {{"Authorization", cases[i].header}},
                                       .header_count = 1};
        char claimed[CLAIMED_ACCESS_KEY_SIZE];
        claimed_access_key_read(&head, claimed);
        ck_assert_str_eq(claimed, cases[i].claimed);
        claimed_access_key_conceal(claimed);
        ck_assert_str_eq(claimed, cases[i].concealed);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("common_claimed_access_key");
    suite_case(suite, "claim", (const TTest *const[]){claims_are_read_and_concealed, NULL});
    return suite_run(suite);
}
