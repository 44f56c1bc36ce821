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

#define HEX_16       "0123456789abcdef"
#define HEX_31       HEX_16 "0123456789abcde"
#define HEX_32       HEX_16 HEX_16
#define BUF_OF(text) ((struct buf){.data = (char *)(text), .len = strlen(text)})

TEST(the_prefix_and_32_more_characters_ask_for_a_new_ca)
{
    static const struct {
        const char *name, *secret;
        enum ca_request request;
    } rows[] = {
        {"an ordinary secret", HEX_32 "\n", CA_KEPT},
        {"an empty file", "", CA_KEPT},
        {"the prefix in the middle", "x" NEW_CA_PREFIX HEX_32, CA_KEPT},
        {"the shortest request", NEW_CA_PREFIX HEX_32, CA_REPLACED},
        {"a byte order mark, white space and capitals",
         "\xef\xbb\xbf Larder-New-CA: " HEX_32 "\r\n", CA_REPLACED},
        {"only the prefix", NEW_CA_PREFIX "\n", CA_SECRET_TOO_SHORT},
        {"white space does not count", NEW_CA_PREFIX HEX_31 "\n", CA_SECRET_TOO_SHORT},
    };

    FOR_EACH (row, rows)
        ck_row(revocations_find_request(&BUF_OF(row->secret)) == row->request);
}

TEST(a_token_is_revoked_with_its_secret_or_its_ca)
{
    SCOPED_BUF old_ca = {};
    SCOPED_BUF new_ca = {};
    SCOPED_BUF no_ca = {};
    SCOPED_BUF tls_keys = {};
    ck_assert(certificates_create_ca(HEX_16, &old_ca, &tls_keys));
    ck_assert(certificates_create_ca(HEX_16, &new_ca, &tls_keys));

    const struct {
        const char *name, *secret;
        const struct buf *ca;
        bool is_revoked;
    } rows[] = {
        {"the current token", .secret = "new", .ca = &new_ca, .is_revoked = false},
        {"a current token without a CA", .secret = "new", .ca = &no_ca, .is_revoked = false},
        {"the former secret", .secret = "old", .ca = &no_ca, .is_revoked = true},
        {"the former secret, saved again", .secret = " old\r\n", .ca = &new_ca, .is_revoked = true},
        {"an even older secret with the former CA", .secret = "older", .ca = &old_ca,
         .is_revoked = true},
    };

    /* Each call revokes its second argument, unless that is the same as the third, which is the
     * current secret or CA. */
    struct revocations list = {};
    revocations_add(&list, &BUF_OF("old\n"), &BUF_OF("new"));
    revocations_add(&list, &BUF_OF("new\r\n"), &BUF_OF("new"));
    revocations_add_ca(&list, &old_ca, &new_ca);
    revocations_add_ca(&list, &new_ca, &new_ca);
    revocations_add_ca(&list, &no_ca, &new_ca);

    FOR_EACH (row, rows) {
        const struct token token = {.secret = BUF_OF(row->secret), .ca = *row->ca};
        ck_row(token_is_revoked(&token, &list) == row->is_revoked);
    }
}

/* Revokes the secret that consists of this number, by merging a list with only that secret. The
 * second merge must add nothing. */
static void revoke_by_merging_twice(struct revocations *list, int number)
{
    SCOPED_BUF secret = {};
    buf_addf(&secret, "%d", number);
    struct revocations other = {};
    revocations_add(&other, &secret, &BUF_OF("new"));

    revocations_merge(list, &other);
    revocations_merge(list, &other);
    ck_assert(revocations_have(list, &secret));
}

TEST(a_full_list_forgets_the_oldest_secret)
{
    struct revocations list = {};
    for (int number = 0; number < REVOCATIONS_MAX; number++) {
        revoke_by_merging_twice(&list, number);
        ck_assert(revocations_have(&list, &BUF_OF("0")));
    }

    revoke_by_merging_twice(&list, REVOCATIONS_MAX);

    ck_assert(!revocations_have(&list, &BUF_OF("0")));
    ck_assert(revocations_have(&list, &BUF_OF("1")));
}

/* b076fe048aa220c9 is the fingerprint of the secret "old". */
TEST(a_stored_list_must_consist_of_complete_fingerprints)
{
    static const struct {
        const char *name, *json;
        bool is_valid, revokes_old;
    } rows[] = {
        {"an earlier release", .json = "{}", .is_valid = true, .revokes_old = false},
        {"a known fingerprint", .json = "{\"revoked\":\"" HEX_16 "b076fe048aa220c9\"}",
         .is_valid = true, .revokes_old = true},
        {"a fingerprint across two", .json = "{\"revoked\":\"00000000b076fe048aa220c900000000\"}",
         .is_valid = true, .revokes_old = false},
        {"half a fingerprint", .json = "{\"revoked\":\"01234567\"}", .is_valid = false,
         .revokes_old = false},
        {"no hex digits", .json = "{\"revoked\":\"0123456789abcdeg\"}", .is_valid = false,
         .revokes_old = false},
    };

    FOR_EACH (row, rows) {
        struct revocations list = {};
        SCOPED_JSON *json = json_parse(row->json, strlen(row->json), NULL);
        ck_row(revocations_read(&list, json) == row->is_valid);
        if (row->is_valid)
            ck_row(revocations_have(&list, &BUF_OF("old")) == row->revokes_old);
    }
}

int main(void)
{
    return run_tests();
}
