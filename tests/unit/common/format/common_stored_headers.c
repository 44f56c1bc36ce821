/*
 * Tests the headers that are stored with an object, and the metadata entry that contains them.
 *
 * The entry names the generation, which is the number of the object's version, and the MD5.
 */
#include "common/format/objects/stored_headers.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/hashes/md5.h"
#include "common/format/objects/meta.h"
#include "tests/unit/rows.h"

TEST(added_lines_are_read_back_in_order_without_the_empty_headers)
{
    struct buf lines = {};
    const char *name, *value;

    /* A missing or empty header adds no line. */
    ck_assert_int_eq(stored_headers_add(&lines, "Cache-Control", "no-store"), ST_OK);
    ck_assert_int_eq(stored_headers_add(&lines, "Content-Language", NULL), ST_OK);
    ck_assert_int_eq(stored_headers_add(&lines, "Content-Encoding", ""), ST_OK);
    ck_assert_int_eq(stored_headers_add(&lines, "Expires", "0"), ST_OK);
    ck_assert_str_eq(buf_text(&lines), "Cache-Control: no-store\nExpires: 0\n");

    char *at = lines.data;
    ck_assert(stored_headers_next(&at, &name, &value));
    ck_assert_str_eq(value, "no-store");
    ck_assert(stored_headers_next(&at, &name, &value));
    ck_assert_str_eq(name, "Expires");
    ck_assert(!stored_headers_next(&at, &name, &value));
    buf_free(&lines);
}

TEST(the_size_limit_applies_to_all_lines_together)
{
    struct buf lines = {};
    char value[STORED_HTTP_MAX];
    memset(value, 'x', sizeof value);
    value[STORED_HTTP_MAX - strlen("Expires: \n")] = '\0';

    /* One line fills the limit exactly. */
    ck_assert_int_eq(stored_headers_add(&lines, "Expires", value), ST_OK);
    ck_assert_uint_eq(lines.len, STORED_HTTP_MAX);

    ck_assert_int_eq(stored_headers_add(&lines, "Expires", "0"), ST_METADATA_TOO_LARGE);
    ck_assert_uint_eq(lines.len, STORED_HTTP_MAX);
    buf_free(&lines);
}

TEST(an_unknown_header_is_ignored_but_empty_user_metadata_is_stored)
{
    SCOPED_BUF lines = {};

    ck_assert_int_eq(stored_headers_add(&lines, "Cookie", "a"), ST_OK);
    ck_assert_int_eq(stored_headers_add(&lines, "X-Amz-Meta-A", ""), ST_OK);

    ck_assert_str_eq(buf_text(&lines), "x-amz-meta-a: \n");
}

TEST(the_number_of_lines_is_limited)
{
    SCOPED_BUF lines = {};
    ck_assert_int_eq(stored_headers_add(&lines, "X-Amz-Meta-A", ""), ST_OK);
    for (unsigned count = 1; count < STORED_LINES_MAX; count++)
        ck_assert_int_eq(stored_headers_add(&lines, "x-amz-meta-b", "c"), ST_OK);

    ck_assert_int_eq(stored_headers_add(&lines, "x-amz-meta-b", "c"), ST_METADATA_TOO_LARGE);
}

/* Checks metadata with these headers and random numbers, whose magnitudes depend on `shift`. */
static void check_metadata(const char *headers, const char *md5, const char *other_md5,
                           unsigned shift)
{
    static unsigned seed = 14;
    uint64_t generation = (uint64_t)rand_r(&seed) >> shift;
    struct meta meta = {.headers = headers};
    meta.stored_size = (uint64_t)rand_r(&seed) << shift;
    meta.time_ms = (uint64_t)rand_r(&seed);

    SCOPED_BUF text = {};
    meta_encode(&text, &meta, generation, md5);

    struct meta decoded;
    ck_assert(meta_decode(&decoded, text.data, generation, md5));
    ck_assert_uint_eq(decoded.stored_size, meta.stored_size);
    ck_assert_uint_eq(decoded.time_ms, meta.time_ms);
    ck_assert_str_eq(decoded.headers, headers);

    /* Metadata does not apply to another generation or another MD5. */
    ck_assert(!meta_decode(&decoded, text.data, generation + 1, md5));
    ck_assert(!meta_decode(&decoded, text.data, generation, other_md5));

    /* A truncated first line is refused. */
    size_t first_line_len = text.len - strlen(headers);
    buf_truncate(&text, (size_t)rand_r(&seed) % first_line_len);
    ck_assert(!meta_decode(&decoded, text.data, generation, md5));
}

TEST(metadata_applies_to_only_one_version)
{
    static const char *const header_sets[] = {"", "Expires: 0\n"};
    const char *unknown_md5 = "";

    for (unsigned round = 0; round < 250; round++) {
        unsigned shift = round % 32;
        FOR_EACH (headers, header_sets) {
            check_metadata(*headers, MD5_OF_EMPTY, unknown_md5, shift);
            check_metadata(*headers, unknown_md5, MD5_OF_EMPTY, shift);
        }
    }
}

int main(void)
{
    return run_tests();
}
