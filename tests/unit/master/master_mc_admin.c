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
static size_t random_below(size_t limit)
{
    static unsigned seed = 1;
    return (size_t)rand_r(&seed) % limit;
}

enum { ROUNDS = 300 };

/* A random text whose length is within a byte of 0, 1 or 2 fragments, and its encrypted form. */
struct sample {
    struct mc_key key;
    struct buf text;
    struct buf message;
};

/* Each round has another key, and the rounds use the cipher suites in turn. */
static struct sample encrypt_random_text(unsigned round)
{
    struct sample sample = {.key = {.suite = round % MC_SUITES, .bytes = {(unsigned char)round}},
                            .text = {},
                            .message = {}};
    long fragments = (long)random_below(3);
    long deviation = (long)random_below(3) - 1;
    for (long i = 0; i < fragments * MC_FRAGMENT + deviation; i++)
        buf_addc(&sample.text, (char)random_below(256));
    ck_assert(mc_encrypt(&sample.key, &sample.text, &sample.message));
    return sample;
}

static void free_sample(struct sample *sample)
{
    buf_free(&sample->text);
    buf_free(&sample->message);
}

TEST(an_intact_message_is_decrypted)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct sample sample = encrypt_random_text(round);
        SCOPED_BUF decrypted = {};

        ck_assert(mc_decrypt(&sample.key, &sample.message, &decrypted));

        ck_assert(buf_equal(&sample.text, &decrypted));
        free_sample(&sample);
    }
}

TEST(a_message_that_is_cut_off_near_the_start_of_a_fragment_is_refused)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct sample sample = encrypt_random_text(round);
        SCOPED_BUF decrypted = {};

        for (size_t start = HEADER; start < sample.message.len; start += MC_FRAGMENT + TAG) {
            struct buf truncated = sample.message;
            truncated.len = start;
            ck_assert(!mc_decrypt(&sample.key, &truncated, &decrypted));
            truncated.len = start + random_below(TAG);
            ck_assert(!mc_decrypt(&sample.key, &truncated, &decrypted));
        }
        free_sample(&sample);
    }
}

TEST(a_message_with_a_flipped_bit_in_or_after_the_nonce_is_refused)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct sample sample = encrypt_random_text(round);
        size_t position = NONCE_AT + random_below(sample.message.len - NONCE_AT);
        sample.message.data[position] ^= 1;

        SCOPED_BUF decrypted = {};
        ck_assert(!mc_decrypt(&sample.key, &sample.message, &decrypted));
        free_sample(&sample);
    }
}

/* The body creates a service account that has a policy, expires and is disabled. If a changed body
 * is accepted at all, it must still have all three restrictions. */
TEST(a_corrupt_body_never_loses_its_restrictions)
{
    for (unsigned round = 0; round < 5000; round++) {
        struct buf text = {}, why = {};
        struct mc_body body = {};
        buf_adds(&text, "{\"policy\":{\"Statement\":[{}]},\"expiration\":\"2030-01-01T00:00:00Z\","
                        "\"status\":\"off\",\"name\":null}");

        /* The first round parses the intact body, and the others change one byte. */
        if (round > 0)
            text.data[random_below(text.len)] = (char)random_below(128);
        if (mc_body_parse(&body, MC_BODY_NEW_SERVICE, &text, &why)) {
            ck_assert_uint_gt(body.document.len, 0);
            ck_assert(body.expires_ms != 0);
            ck_assert(body.expires_ms != EXPIRES_NEVER);
            ck_assert_str_eq(body.status, STATUS_DISABLED);
        } else {
            ck_assert_msg(round > 0, "the intact body was refused");
            ck_assert_uint_gt(why.len, 0);
        }

        mc_body_free(&body);
        buf_free(&text);
        buf_free(&why);
    }
}

int main(void)
{
    return run_tests();
}
