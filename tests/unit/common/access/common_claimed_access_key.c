/*
 * The claimed access key is found in every kind of signature, and nothing else is taken for it.
 *
 * The claimed access key is the one that a request names, whether or not its signature is valid.
 * Logs conceal an unknown access key after four characters, because it may be a secret key.
 */
#include <string.h>

#include "common/access/claimed_access_key.h"
#include "common/http/http_head.h"
#include "tests/unit/rows.h"

TEST(the_claimed_access_key_is_read_and_concealed)
{
    static const struct {
        const char *name, *query, *authorization, *claimed, *concealed;
    } rows[] = {
        {"signature version 4", .query = "",
         .authorization = "AWS4-HMAC-SHA256 Signature=ab, Credential=gallery/20300101/r",
         .claimed = "gallery", .concealed = "gall..."},
        {"lower case, and no scope", .query = "",
         .authorization = "aws4-hmac-sha256 Credential=ann,Signature=ab", .claimed = "ann",
         .concealed = "ann"},
        {"signature version 2", .query = "", .authorization = "AWS  root:signature",
         .claimed = "root", .concealed = "root"},
        {"Basic with a:secret in base64", .query = "",
         .authorization = "basic YTpzZWNyZXQ=", .claimed = "a", .concealed = "a"},
        {"invalid base64", .query = "", .authorization = "Basic !", .claimed = "", .concealed = ""},
        {"a bearer token", .query = "", .authorization = "Bearer token", .claimed = "",
         .concealed = ""},
        {"an empty header", .query = "", .authorization = "", .claimed = "", .concealed = ""},
        {"the query takes precedence", .query = "X-Amz-Credential=gallery%2F20300101",
         .authorization = "AWS root:signature", .claimed = "gallery", .concealed = "gall..."},
        {"unprintable characters", .query = "AWSAccessKeyId=a%0Ab%C3%A9", .authorization = "",
         .claimed = "a\nbé", .concealed = "a?b?..."},
    };

    FOR_EACH (row, rows) {
        const struct http_head head = {.query = row->query,
                                       .query_len = strlen(row->query),
                                       .headers = {{"Authorization", row->authorization}},
                                       .header_count = 1};

        char access_key[CLAIMED_ACCESS_KEY_SIZE];
        claimed_access_key_read(&head, access_key);
        ck_row(strcmp(access_key, row->claimed) == 0);

        claimed_access_key_conceal(access_key);
        ck_row(strcmp(access_key, row->concealed) == 0);
    }
}

int main(void)
{
    return run_tests();
}
