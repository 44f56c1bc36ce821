/* The encryption and the JSON bodies of MinIO's admin API. */
#include <stdlib.h>

#include "common/access/accounts/account_text.h"
#include "common/format/mc_cipher.h"
#include "master/s3/mc_admin/mc_body.h"
#include "tests/unit/suite.h"

/* A message has a salt, a byte for the cipher suite and a nonce of 8 bytes. The text follows in
 * fragments of MC_FRAGMENT bytes, each with an authentication tag. */
enum { NONCE_AT = MC_SALT_SIZE + 1, HEADER = NONCE_AT + 8, TAG = 16 };

/* Returns a seeded random number below the limit. */
static size_t below(size_t limit)
{
    static unsigned seed = 1;
    return (size_t)rand_r(&seed) % limit;
}

START_TEST(only_an_intact_message_is_decrypted)
{
    for (unsigned round = 0; round < 300; round++) {
        const struct mc_key key = {.suite = round % MC_SUITES, .bytes = {(unsigned char)round}};
        struct buf text = BUF_INIT, message = BUF_INIT, out = BUF_INIT;

        /* The text's length is within a byte of 0, 1 or 2 fragments. */
        for (size_t len = below(3) * MC_FRAGMENT + below(3); text.len + 1 < len;)
            buf_addc(&text, (char)below(256));
        ck_assert(mc_encrypt(&key, &text, &message));
        ck_assert(mc_decrypt(&key, &message, &out) && buf_equal(&text, &out));

        /* A message is refused if it is cut off at the start of a fragment, or a few bytes
         * later. */
        struct buf part = message;
        for (size_t end = HEADER; end < message.len; end += MC_FRAGMENT + TAG) {
            part.len = end + below(2) * below(TAG);
            ck_assert(!mc_decrypt(&key, &part, &out));
        }

        /* It is also refused if a bit in the nonce or after it is flipped. */
        message.data[NONCE_AT + below(message.len - NONCE_AT)] ^= 1;
        ck_assert(!mc_decrypt(&key, &message, &out));
        buf_free(&text);
        buf_free(&message);
        buf_free(&out);
    }
}
END_TEST

/* The body creates a service account that has a policy, expires and is disabled. If a changed body
 * is accepted at all, it must still have all three restrictions. */
START_TEST(a_corrupt_body_never_loses_its_restrictions)
{
    for (unsigned round = 0; round < 5000; round++) {
        struct buf text = BUF_INIT, why = BUF_INIT;
        struct mc_body body = {0};
        buf_adds(&text, "{\"policy\":{\"Statement\":[{}]},\"expiration\":\"2030-01-01T00:00:00Z\","
                        "\"status\":\"off\",\"name\":null}");

        /* The first round parses the intact body, and the others change one byte. */
        if (round)
            text.data[below(text.len)] = (char)below(128);
        if (mc_body_parse(&body, MC_BODY_NEW_SERVICE, &text, &why)) {
            ck_assert(body.document.len && body.expires_ms && body.expires_ms != EXPIRES_NEVER);
            ck_assert_str_eq(body.status, STATUS_DISABLED);
        } else {
            ck_assert(round && why.len);
        }

        mc_body_free(&body);
        buf_free(&text);
        buf_free(&why);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mc admin");
    suite_case(suite, "bodies",
               (const TTest *const[]){only_an_intact_message_is_decrypted,
                                      a_corrupt_body_never_loses_its_restrictions, NULL});
    return suite_run(suite);
}
