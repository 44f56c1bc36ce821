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
#include "tests/unit/rows.h"
#include "volume/objects/attribute_fields.h"

enum { ROUNDS = 2000, INODE_VALUE_MAX = 60 };
enum { WITHOUT_EPOCH = false, WITH_EPOCH = true };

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

/* Parses the text form. */
static struct store_attributes parse(const char *text)
{
    char copy[COMPACT_ATTRIBUTE_SIZE];
    struct store_attributes attributes = {};
    (void)snprintf(copy, sizeof copy, "%s", text);
    attribute_fields_parse(compact_attribute_split(copy), /* compact */ true, &attributes);
    return attributes;
}

static void expect_round_trip(const char *md5, uint64_t size, bool has_epoch)
{
    char text[COMPACT_ATTRIBUTE_SIZE];
    uint64_t before_ms = loop_wall_ms();
    ck_assert(compact_attribute_format(text, md5, size, has_epoch));
    ck_assert_uint_le(strlen(text), INODE_VALUE_MAX);

    struct store_attributes got = parse(text);
    ck_assert(!got.malformed);
    ck_assert_str_eq(got.md5, md5);
    ck_assert(got.has_size);
    ck_assert_uint_eq(got.size, size);
    ck_assert_int_eq(got.no_epoch, !has_epoch);
    ck_assert_uint_ge(got.created, before_ms);
    ck_assert_uint_le(got.created, loop_wall_ms());
}

/* An attribute needs an MD5, and a size within the limit. */
static void check_size(const char *md5, uint64_t size, bool has_epoch)
{
    char text[COMPACT_ATTRIBUTE_SIZE];
    ck_assert(!compact_attribute_format(text, /* md5 */ "", size, has_epoch));
    if (size <= COMPACT_OBJECT_MAX)
        expect_round_trip(md5, size, has_epoch);
    else
        ck_assert(!compact_attribute_format(text, md5, size, has_epoch));
}

TEST(an_attribute_within_the_size_limit_fits_the_inode_and_is_read_back)
{
    unsigned seed = 1;
    char md5[MD5_HEX + 1];
    random_md5(&seed, md5);
    check_size(md5, COMPACT_OBJECT_MAX, WITHOUT_EPOCH);
    check_size(md5, COMPACT_OBJECT_MAX, WITH_EPOCH);
    check_size(md5, COMPACT_OBJECT_MAX + 1, WITHOUT_EPOCH);
    check_size(md5, COMPACT_OBJECT_MAX + 1, WITH_EPOCH);

    for (unsigned round = 0; round < ROUNDS; round++) {
        random_md5(&seed, md5);
        uint64_t size = random_number(&seed);
        check_size(md5, size, WITHOUT_EPOCH);
        check_size(md5, size, WITH_EPOCH);
    }
}

/* A size above INT64_MAX makes the attribute malformed. Such a creation time only becomes unknown.
 */
static void check_numbers(const char *md5, uint64_t size, uint64_t created, const char *more_fields)
{
    char text[COMPACT_ATTRIBUTE_SIZE];
    (void)snprintf(text, sizeof text, "%s %" PRIu64 " %" PRIu64 "%s", md5, size, created,
                   more_fields);

    struct store_attributes got = parse(text);

    ck_assert_msg(got.malformed == (size > INT64_MAX), "%s", text);
    if (!got.malformed)
        ck_assert_uint_eq(got.size, size);
    ck_assert_uint_eq(got.created, created > INT64_MAX ? 0 : created);
}

TEST(numbers_above_int64_are_rejected_and_more_fields_are_ignored)
{
    unsigned seed = 2;
    for (unsigned round = 0; round < ROUNDS; round++) {
        char md5[MD5_HEX + 1];
        random_md5(&seed, md5);
        uint64_t size = random_number(&seed);
        uint64_t created = random_number(&seed);

        check_numbers(md5, size, created, "");
        check_numbers(md5, size, created, " 7 more");
    }
}

/* Writes a valid text form, with a random MD5 and size, and with or without an epoch. */
static void random_text(unsigned *seed, char text[COMPACT_ATTRIBUTE_SIZE])
{
    char md5[MD5_HEX + 1];
    random_md5(seed, md5);
    uint64_t size = random_number(seed) % (COMPACT_OBJECT_MAX + 1);
    bool has_epoch = rand_r(seed) % 2;
    ck_assert(compact_attribute_format(text, md5, size, has_epoch));
}

/* A bad MD5 or size makes the attribute malformed. A bad creation time only becomes unknown. */
TEST(an_invalid_character_is_never_accepted)
{
    static const char invalid[] = "gG-+.,/:@`\t\r\n\x10\x7f\x80\xff";
    unsigned seed = 3;
    for (unsigned round = 0; round < ROUNDS; round++) {
        char text[COMPACT_ATTRIBUTE_SIZE];
        random_text(&seed, text);
        size_t size_end = (size_t)(strrchr(text, ' ') - text);
        size_t offset = (size_t)rand_r(&seed) % strlen(text);
        text[offset] = invalid[(size_t)rand_r(&seed) % strlen(invalid)];

        struct store_attributes got = parse(text);

        ck_assert_msg(got.malformed == (offset <= size_end), "%s", text);
        if (!got.malformed)
            ck_assert_msg(got.created == 0, "%s", text);
    }
}

TEST(a_truncated_text_is_malformed_unless_its_size_has_begun)
{
    enum { SIZE_OFFSET = MD5_HEX + 1 };
    unsigned seed = 3;
    for (unsigned round = 0; round < ROUNDS; round++) {
        char text[COMPACT_ATTRIBUTE_SIZE];
        random_text(&seed, text);
        size_t len = (size_t)rand_r(&seed) % strlen(text);
        text[len] = '\0';

        struct store_attributes got = parse(text);

        ck_assert_msg(got.malformed == (len <= SIZE_OFFSET), "%s", text);
    }
}

#define TEXT  "5d41402abc4b2a76b9719d911017c592 4096 1798421472307"
#define CRC32 "Larder-Checksum: CRC32 y/Q5Jg==\n"

/* These bytes are on disks, so they must never change. They are a zero, the algorithm (1 for
 * CRC32), the MD5 in 16 bytes, the size in 3, the creation time in 6, the checksum in 4, and the
 * Content-Type. Numbers are big-endian. */
TEST(the_layout_of_the_packed_form_is_fixed)
{
    static const char expected[] =
        "\0\1\x5d\x41\x40\x2a\xbc\x4b\x2a\x76\xb9\x71\x9d\x91\x10\x17\xc5"
        "\x92\0\x10\0\x01\xa2\xba\x45\xe4\x33\xcb\xf4\x39\x26text/css";
    char value[COMPACT_INODE_MAX];
    ck_assert_uint_eq(compact_attribute_pack(value, TEXT, "text/css", CRC32), sizeof expected - 1);
    ck_assert_mem_eq(value, expected, sizeof expected - 1);
}

static const struct algorithm {
    const char *header;
    int number;      /* Its number in the packed form. */
    size_t type_max; /* What 27 fixed bytes and the checksum leave of the 60. */
} algorithms[] = {
    {.header = CRC32, .number = 1, .type_max = 29},
    {.header = "Larder-Checksum: CRC32C AAAAAA==\n", .number = 2, .type_max = 29},
    {.header = "Larder-Checksum: CRC64NVME rosUhgp5mIg=\n", .number = 3, .type_max = 25},
    {.header = "Larder-Checksum: SHA1 qvTGHdzF6KLavt4PO0gs2a6pQ00=\n", .number = 4, .type_max = 13},
    {.header = "Larder-Checksum: SHA256 LPJNul+wow4m6DsqxbninhsWHlwfp0JecwQzYpOLmCQ=\n",
     .number = 5,
     .type_max = 1},
};

LOOP_TEST(every_checksum_is_packed_with_any_type_that_fits, ROW_COUNT(algorithms))
{
    enum { ALGORITHM_BITS = 127 }; /* The top bit of the second byte is for the epoch. */
    const struct algorithm *algorithm = &algorithms[_i];
    unsigned seed = 4;
    for (unsigned round = 0; round < ROUNDS; round++) {
        char type[40] = "";
        size_t type_len = (size_t)rand_r(&seed) % sizeof type;
        memset(type, 't', type_len);
        char text[COMPACT_ATTRIBUTE_SIZE];
        random_text(&seed, text);

        char value[COMPACT_INODE_MAX];
        size_t len = compact_attribute_pack(value, text, type, algorithm->header);
        if (type_len > algorithm->type_max) {
            ck_assert_uint_eq(len, 0);
            continue;
        }
        ck_assert_uint_gt(len, 0);
        ck_assert_uint_le(len, INODE_VALUE_MAX);
        ck_assert_int_eq(value[0], 0);
        ck_assert_int_eq(value[1] & ALGORITHM_BITS, algorithm->number);

        /* Decoding gives everything back. */
        struct compact_content got;
        compact_attribute_decode(&got, value, len);
        ck_assert(got.packed);
        ck_assert_str_eq(got.text, text);
        ck_assert_str_eq(got.type, type);
        ck_assert_str_eq(got.headers, algorithm->header);

        /* An attribute that is cut off within the part before the type is malformed, and yields no
         * headers. */
        size_t type_offset = len - type_len;
        size_t truncated_len = 1 + (size_t)rand_r(&seed) % (type_offset - 1);
        compact_attribute_decode(&got, value, truncated_len);
        ck_assert(got.packed);
        ck_assert(parse(got.text).malformed);
        ck_assert_str_eq(got.headers, "");
    }
}

/* The headers must be exactly one checksum of the complete object, in its canonical spelling. */
TEST(other_headers_are_not_packed)
{
    static const struct {
        const char *name, *headers;
    } rows[] = {
        {"no headers", ""},
        {"only another header", "Expires: 0\n"},
        {"a header after the checksum", CRC32 "x-amz-meta-a: b\n"},
        {"a header before the checksum", "x-amz-meta-a: b\n" CRC32},
        {"no value", "Larder-Checksum: CRC32\n"},
        {"a type instead of a value", "Larder-Checksum: CRC32 FULL_OBJECT\n"},
        {"a checksum of parts", "Larder-Checksum: CRC32 y/Q5Jg==-1\n"},
        {"stray bits in the base64", "Larder-Checksum: CRC32 y/Q5Jh==\n"},
        {"a value that is too long", "Larder-Checksum: CRC32 y/Q5JgAA\n"},
        {"an unknown algorithm", "Larder-Checksum: CRC16 y/Q5Jg==\n"},
    };

    FOR_EACH (row, rows) {
        char value[COMPACT_INODE_MAX];
        ck_row(compact_attribute_pack(value, TEXT, /* type */ "", row->headers) == 0);
    }
}

TEST(a_creation_time_above_48_bits_is_not_packed)
{
    const char *text = MD5_OF_EMPTY " 0 281474976710656"; /* The time is 2^48. */
    char value[COMPACT_INODE_MAX];

    ck_assert_uint_eq(compact_attribute_pack(value, text, /* type */ "", CRC32), 0);
}

int main(void)
{
    return run_tests();
}
