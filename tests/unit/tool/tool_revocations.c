/*
 * Which cluster secrets ask for a new CA, and which secrets and tokens count as revoked.
 *
 * After a leak, an administrator sets a cluster secret that begins with NEW_CA_PREFIX. That
 * replaces the CA, and revokes the former secret and CA, so that join tokens with either are
 * refused. The list of revocations holds fingerprints of 16 hexadecimal digits.
 */
#include <string.h>

#include "common/base/json.h"
#include "tests/unit/rows.h"
#include "tools/larder/server/joining/token.h"
#include "tools/larder/server/security/certificates.h"

/* At least 32 characters must follow NEW_CA_PREFIX, and this is half of them. */
#define HALF       "0123456789abcdef"
#define TEXT(text) ((struct buf){.data = (char *)(text), .len = strlen(text)})

START_TEST(a_secret_asks_for_a_new_ca)
{
    static const struct {
        const char *name, *secret;
        enum ca_request request;
    } rows[] = {
        {"an ordinary secret", HALF HALF "\n", CA_KEPT},
        {"an empty file", "", CA_KEPT},
        {"the prefix in the middle", "x" NEW_CA_PREFIX HALF HALF, CA_KEPT},
        {"the shortest request", NEW_CA_PREFIX HALF HALF, CA_REPLACED},
        {"an editor's marks", "\xef\xbb\xbf Larder-New-CA: " HALF HALF "\r\n", CA_REPLACED},
        {"only the prefix", NEW_CA_PREFIX "\n", CA_SECRET_TOO_SHORT},
        {"white space does not count", NEW_CA_PREFIX HALF "0123456789abcde\n", CA_SECRET_TOO_SHORT},
    };

    FOR_EACH (row, rows)
        ck_row(revocations_find_request(&TEXT(row->secret)) == row->request);
}
END_TEST

START_TEST(a_token_is_revoked_with_its_secret_or_its_ca)
{
    SCOPED_BUF old_ca = BUF_INIT, new_ca = BUF_INIT, no_ca = BUF_INIT, keys = BUF_INIT;
    ck_assert(certificates_create_ca(HALF, &old_ca, &keys) &&
              certificates_create_ca(HALF, &new_ca, &keys));

    const struct {
        const char *name, *secret;
        const struct buf *ca;
        bool is_revoked;
    } rows[] = {
        {"the current token", "new", &new_ca, false},
        {"a current token without a CA", "new", &no_ca, false},
        {"the former secret", "old", &no_ca, true},
        {"the former secret, saved again", " old\r\n", &new_ca, true},
        {"an even older secret with the former CA", "older", &old_ca, true},
    };

    /* The current secret and the current CA are never added to the list. */
    struct revocations list = {0};
    revocations_add(&list, &TEXT("old\n"), &TEXT("new"));
    revocations_add(&list, &TEXT("new\r\n"), &TEXT("new"));
    revocations_add_ca(&list, &old_ca, &new_ca);
    revocations_add_ca(&list, &new_ca, &new_ca);
    revocations_add_ca(&list, &no_ca, &new_ca);

    FOR_EACH (row, rows) {
        const struct token token = {.secret = TEXT(row->secret), .ca = *row->ca};
        ck_row(token_is_revoked(&token, &list) == row->is_revoked);
    }
}
END_TEST

START_TEST(a_full_list_forgets_the_oldest)
{
    struct revocations list = {0};

    /* A repeated merge adds nothing, so only the last secret displaces the first. */
    for (int i = 0; i <= REVOCATIONS_MAX; i++) {
        struct revocations other = {0};
        SCOPED_BUF secret = BUF_INIT;
        buf_addf(&secret, "%d", i);
        revocations_add(&other, &secret, &TEXT("new"));
        revocations_merge(&list, &other);
        revocations_merge(&list, &other);
        ck_assert(revocations_have(&list, &secret));
        ck_assert(revocations_have(&list, &TEXT("0")) == (i < REVOCATIONS_MAX));
    }

    ck_assert(revocations_have(&list, &TEXT("1")));
}
END_TEST

/* b076fe048aa220c9 is the fingerprint of the secret "old". */
START_TEST(the_stored_list_is_checked)
{
    static const struct {
        const char *name, *json;
        bool is_valid, has_old;
    } rows[] = {
        {"an earlier release", "{}", true, false},
        {"a known fingerprint", "{\"revoked\":\"" HALF "b076fe048aa220c9\"}", true, true},
        {"a fingerprint across two", "{\"revoked\":\"00000000b076fe048aa220c900000000\"}", true,
         false},
        {"half a fingerprint", "{\"revoked\":\"01234567\"}", false, false},
        {"no hex digits", "{\"revoked\":\"0123456789abcdeg\"}", false, false},
    };

    FOR_EACH (row, rows) {
        struct revocations list = {0};
        SCOPED_JSON *json = json_parse(row->json, strlen(row->json), NULL);
        ck_row(revocations_read(&list, json) == row->is_valid);
        ck_row(!row->is_valid || revocations_have(&list, &TEXT("old")) == row->has_old);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_secret_asks_for_a_new_ca,
                                  a_token_is_revoked_with_its_secret_or_its_ca,
                                  a_full_list_forgets_the_oldest, the_stored_list_is_checked, NULL};
    Suite *suite = suite_create("revocations");
    suite_case(suite, "revocations", tests);
    return suite_run(suite);
}
