/*
 * Seeded property tests of the attribute user.larder.info.
 *
 * This extended attribute holds a small object's MD5, size and creation time, and must fit into an
 * ext4 inode. Its text form is "MD5 SIZE CREATED". Its packed form is binary, and also holds an S3
 * checksum and the Content-Type. Both record whether the write had an epoch, which only a master of
 * larder sends.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/loop.h"
#include "tests/unit/suite.h"
#include "volume/objects/attribute_fields.h"

enum { ROUNDS = 2000, INODE_VALUE_MAX = 60 };

static void random_md5(unsigned *seed, char md5[MD5_HEX + 1])
{
    for (size_t i = 0; i < MD5_HEX; i++)
        md5[i] = "0123456789abcdef"[rand_r(seed) % 16];
    md5[MD5_HEX] = '\0';
}

/* Small and large numbers are equally likely. */
static uint64_t random_number(unsigned *seed)
{
    uint64_t number = 0;
    for (int i = 0; i < 4; i++)
        number = number << 16 | ((unsigned)rand_r(seed) & 0xffff);
    return number >> rand_r(seed) % 64;
}

static struct store_attributes parse(const char *text)
{
    char copy[COMPACT_ATTRIBUTE_SIZE];
    struct store_attributes attributes = {0};
    (void)snprintf(copy, sizeof copy, "%s", text);
    attribute_fields_parse(compact_attribute_split(copy), true, &attributes);
    return attributes;
}

START_TEST(test_written_attribute_fits_the_inode_and_is_read_back)
{
    unsigned seed = 1;
    for (unsigned round = 0; round < ROUNDS; round++) {
        char md5[MD5_HEX + 1], text[COMPACT_ATTRIBUTE_SIZE];
        random_md5(&seed, md5);
        /* The first rounds have the largest size that is allowed, and one byte more. */
        uint64_t size = round < 4 ? COMPACT_OBJECT_MAX + round / 2 : random_number(&seed);
        uint64_t before_ms = loop_wall_ms();
        bool has_epoch = round % 2;

        /* An attribute needs an MD5, and a size within the limit. */
        ck_assert(!compact_attribute_format(text, "", size, has_epoch));
        bool written = compact_attribute_format(text, md5, size, has_epoch);
        ck_assert(written == (size <= COMPACT_OBJECT_MAX));
        if (!written)
            continue;

        ck_assert_uint_le(strlen(text), INODE_VALUE_MAX);
        struct store_attributes got = parse(text);
        ck_assert_str_eq(got.md5, md5);
        ck_assert(!got.malformed && got.has_size && got.size == size && got.no_epoch != has_epoch);
        ck_assert(got.created >= before_ms && got.created <= loop_wall_ms());
    }
}
END_TEST

START_TEST(test_numbers_above_int64_are_rejected_and_more_fields_ignored)
{
    unsigned seed = 2;
    for (unsigned round = 0; round < ROUNDS; round++) {
        char md5[MD5_HEX + 1], text[COMPACT_ATTRIBUTE_SIZE];
        random_md5(&seed, md5);
        uint64_t size = random_number(&seed), created = random_number(&seed);
        (void)snprintf(text, sizeof text, "%s %" PRIu64 " %" PRIu64 "%s", md5, size, created,
                       round % 2 ? " 7 more" : "");

        struct store_attributes got = parse(text);
        ck_assert_msg(got.malformed == (size > INT64_MAX), "%s", text);
        ck_assert_msg(got.malformed || got.size == size, "%s", text);
        ck_assert_uint_eq(got.created, created > INT64_MAX ? 0 : created);
    }
}
END_TEST

/* A bad MD5 or size makes the attribute malformed. A bad creation time only becomes unknown. */
START_TEST(test_corrupt_and_truncated_attributes)
{
    static const char invalid[] = "gG-+.,/:@`\t\r\n\x10\x7f\x80\xff";
    unsigned seed = 3;
    for (unsigned round = 0; round < ROUNDS; round++) {
        char md5[MD5_HEX + 1], text[COMPACT_ATTRIBUTE_SIZE];
        random_md5(&seed, md5);
        ck_assert(compact_attribute_format(text, md5, random_number(&seed) % COMPACT_OBJECT_MAX,
                                           round % 2));

        size_t size_end = (size_t)(strrchr(text, ' ') - text);
        size_t at = (size_t)rand_r(&seed) % strlen(text);
        text[at] = invalid[(size_t)rand_r(&seed) % strlen(invalid)];
        struct store_attributes got = parse(text);
        ck_assert_msg(got.malformed == (at <= size_end), "%s", text);
        ck_assert_msg(got.malformed || !got.created, "%s", text);

        /* A truncated attribute is malformed unless its size has begun. */
        text[at] = '\0';
        ck_assert_msg(parse(text).malformed == (at <= MD5_HEX + 1), "%s", text);
    }
}
END_TEST

#define TEXT  "5d41402abc4b2a76b9719d911017c592 4096 1798421472307"
#define CRC32 "Larder-Checksum: CRC32 y/Q5Jg==\n"

/* These bytes are on disks, so they must never change. They are a zero, the algorithm (1 for
 * CRC32), the MD5 in 16 bytes, the size in 3, the creation time in 6, the checksum in 4, and the
 * Content-Type. Numbers are big-endian. */
START_TEST(test_layout_of_the_packed_form)
{
    static const char expected[] =
        "\0\1\x5d\x41\x40\x2a\xbc\x4b\x2a\x76\xb9\x71\x9d\x91\x10\x17\xc5"
        "\x92\0\x10\0\x01\xa2\xba\x45\xe4\x33\xcb\xf4\x39\x26text/css";
    char value[COMPACT_INODE_MAX];
    ck_assert_uint_eq(compact_attribute_pack(value, TEXT, "text/css", CRC32), sizeof expected - 1);
    ck_assert_mem_eq(value, expected, sizeof expected - 1);
}
END_TEST

START_TEST(test_every_checksum_is_packed_with_any_type_that_fits)
{
    static const struct {
        const char *headers;
        size_t type_max; /* What 27 fixed bytes and the checksum leave of the 60. */
    } cases[] = {{CRC32, 29},
                 {"Larder-Checksum: CRC32C AAAAAA==\n", 29},
                 {"Larder-Checksum: CRC64NVME rosUhgp5mIg=\n", 25},
                 {"Larder-Checksum: SHA1 qvTGHdzF6KLavt4PO0gs2a6pQ00=\n", 13},
                 {"Larder-Checksum: SHA256 LPJNul+wow4m6DsqxbninhsWHlwfp0JecwQzYpOLmCQ=\n", 1}};

    unsigned seed = 4;
    for (unsigned round = 0; round < ROUNDS; round++) {
        char md5[MD5_HEX + 1], text[COMPACT_ATTRIBUTE_SIZE], value[COMPACT_INODE_MAX],
            type[40] = "";
        struct compact_content got;
        size_t type_len = (size_t)rand_r(&seed) % sizeof type;
        memset(type, 't', type_len);
        random_md5(&seed, md5);
        ck_assert(compact_attribute_format(
            text, md5, random_number(&seed) % (COMPACT_OBJECT_MAX + 1), round % 2));

        size_t len = compact_attribute_pack(value, text, type, cases[round % 5].headers);
        ck_assert((len > 0) == (type_len <= cases[round % 5].type_max));
        if (!len)
            continue;

        /* The second byte numbers the algorithms in the order of `cases`. Its top bit is for the
         * epoch. */
        ck_assert(len <= INODE_VALUE_MAX && value[0] == '\0' && (value[1] & 127) == 1 + round % 5);
        compact_attribute_decode(&got, value, len);
        ck_assert(got.packed);
        ck_assert_str_eq(got.text, text);
        ck_assert_str_eq(got.type, type);
        ck_assert_str_eq(got.headers, cases[round % 5].headers);

        /* A truncated attribute is malformed, and yields no headers. */
        compact_attribute_decode(&got, value, 1 + (size_t)rand_r(&seed) % (len - type_len - 1));
        ck_assert(got.packed && parse(got.text).malformed && !got.headers[0]);
    }
}
END_TEST

/* The headers must be exactly one checksum of the complete object, in its canonical spelling. */
START_TEST(test_other_headers_and_large_numbers_are_not_packed)
{
    static const char *const headers[] = {"",
                                          "Expires: 0\n",
                                          (CRC32 "x-amz-meta-a: b\n"),
                                          ("x-amz-meta-a: b\n" CRC32),
                                          "Larder-Checksum: CRC32\n",
                                          "Larder-Checksum: CRC32 FULL_OBJECT\n",
                                          "Larder-Checksum: CRC32 y/Q5Jg==-1\n", /* of parts */
                                          "Larder-Checksum: CRC32 y/Q5Jh==\n",   /* stray bits */
                                          "Larder-Checksum: CRC32 y/Q5JgAA\n",   /* too long */
                                          "Larder-Checksum: CRC16 y/Q5Jg==\n"};

    char value[COMPACT_INODE_MAX];
    for (size_t i = 0; i < sizeof headers / sizeof *headers; i++)
        ck_assert_msg(!compact_attribute_pack(value, TEXT, "", headers[i]), "%s", headers[i]);

    /* This creation time needs more than 48 bits. */
    ck_assert(!compact_attribute_pack(value, MD5_OF_EMPTY " 0 281474976710656", "", CRC32));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {test_written_attribute_fits_the_inode_and_is_read_back,
                                  test_numbers_above_int64_are_rejected_and_more_fields_ignored,
                                  test_corrupt_and_truncated_attributes,
                                  test_layout_of_the_packed_form,
                                  test_every_checksum_is_packed_with_any_type_that_fits,
                                  test_other_headers_and_large_numbers_are_not_packed,
                                  NULL};
    Suite *suite = suite_create("attribute_fields");
    suite_case(suite, "compact", tests);
    return suite_run(suite);
}
