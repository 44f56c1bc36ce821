/*
 * A receipt is parsed as it was encoded, and a malformed one is refused.
 *
 * A follower can write an upload's body to the volumes itself, as a *deposit*. It then sends the
 * leader a *receipt* in place of the body, with the deposit's ID, length, checksum and locations.
 */
#include <stdio.h>
#include <stdlib.h>

#include "common/base/buf.h"
#include "master/s3/objects/receipt.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

static void fill_at_random(struct receipt *receipt, unsigned *seed)
{
    for (size_t i = 0; i < DEPOSIT_ID; i++)
        receipt->id[i] = "0123456789abcdef"[rand_r(seed) % 16];
    receipt->age_ms = (uint64_t)rand_r(seed);
    /* The shift gives lengths of every magnitude. */
    receipt->body.length = INT64_MAX >> (rand_r(seed) % 63);

    struct checksum sum = {};
    ck_assert_int_eq(checksum_begin(&sum, (unsigned)rand_r(seed) % CHECKSUM_ALGORITHMS), ST_OK);
    checksum_add(&sum, receipt->id, DEPOSIT_ID);
    ck_assert_int_eq(checksum_end(&sum, &receipt->checksum), ST_OK);
    checksum_free(&sum);

    /* Each location has a random printable character, which JSON may have to escape. */
    for (int i = rand_r(seed) % 8; i >= 0; i--) {
        char location[64];
        (void)snprintf(location, sizeof location, "[fd00::%d]:3001/a%cb/sv00", i,
                       '!' + rand_r(seed) % ('~' - '!' + 1));
        ck_assert_int_eq(record_add_file(&receipt->at, replica_at(location)), ST_OK);
    }
}

TEST(a_receipt_is_parsed_as_it_was_encoded)
{
    unsigned seed = 7;
    for (int round = 0; round < 1000; round++) {
        struct receipt sent = {};
        struct buf text = {};
        fill_at_random(&sent, &seed);
        receipt_encode(&text, &sent);

        struct receipt *parsed = receipt_parse(buf_text(&text));
        ck_assert_msg(parsed, "%s", buf_text(&text));
        ck_assert_str_eq(parsed->id, sent.id);
        ck_assert_uint_eq(parsed->age_ms, sent.age_ms);
        ck_assert_int_eq(parsed->body.length, sent.body.length);
        ck_assert_int_eq(parsed->checksum.algorithm, sent.checksum.algorithm);
        ck_assert_str_eq(parsed->checksum.base64, sent.checksum.base64);
        ck_assert_uint_eq(parsed->at.location_count, sent.at.location_count);
        for (size_t i = 0; i < sent.at.location_count; i++)
            ck_assert_str_eq(parsed->at.locations[i], sent.at.locations[i]);
        receipt_free(parsed);
        record_free(&sent.at);
        buf_free(&text);
    }
}

TEST(a_truncated_receipt_is_refused)
{
    unsigned seed = 7;
    for (int round = 0; round < 1000; round++) {
        struct receipt sent = {};
        fill_at_random(&sent, &seed);
        struct buf text = {};
        receipt_encode(&text, &sent);

        buf_truncate(&text, (size_t)rand_r(&seed) % text.len);
        ck_assert_ptr_null(receipt_parse(buf_text(&text)));

        record_free(&sent.at);
        buf_free(&text);
    }
}

#define ID "\"id\":\"0123456789abcdef0123456789abcdef\""

TEST(a_malformed_receipt_is_refused)
{
    static const struct {
        const char *name, *text;
    } rows[] = {
        {"not an object", "[]"},
        {"no length", "{" ID "}"},
        {"an empty body", "{" ID ",\"length\":0}"},
        {"a negative length", "{" ID ",\"length\":-1}"},
        {"no ID", "{\"length\":1}"},
        {"an ID of fewer than 32 digits", "{\"length\":1,\"id\":\"0123\"}"},
        {"an ID of 33 digits", "{\"length\":1,\"id\":\"0123456789abcdef0123456789abcdef0\"}"},
        {"a location that is no text", "{" ID ",\"length\":1,\"locations\":[1]}"},
        {"an algorithm without a checksum", "{" ID ",\"length\":1,\"algorithm\":\"CRC32\"}"},
        {"an unknown algorithm",
         "{" ID ",\"length\":1,\"algorithm\":\"CRC7\",\"checksum\":\"AAAAAA==\"}"},
    };

    FOR_EACH (row, rows)
        ck_row(receipt_parse(row->text) == NULL);
}

int main(void)
{
    return run_tests();
}
