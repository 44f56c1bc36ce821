/* Tests the headers that are stored with an object: their lines, their size limit, and reading them
 * back. */
#include "common/format/objects/stored_headers.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/hashes/md5.h"
#include "common/format/objects/meta.h"
#include "tests/unit/suite.h"

START_TEST(added_lines_are_read_back)
{
    struct buf lines = BUF_INIT;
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
END_TEST

START_TEST(the_limit_is_for_all_lines)
{
    struct buf lines = BUF_INIT;
    char value[STORED_HTTP_MAX];
    memset(value, 'x', sizeof value);
    value[STORED_HTTP_MAX - strlen("Expires: \n")] = 0;
    ck_assert_int_eq(stored_headers_add(&lines, "Expires", value), ST_OK);
    ck_assert_uint_eq(lines.len, STORED_HTTP_MAX);
    ck_assert_int_eq(stored_headers_add(&lines, "Expires", "0"), ST_METADATA_TOO_LARGE);
    ck_assert_uint_eq(lines.len, STORED_HTTP_MAX);
    buf_free(&lines);
}
END_TEST

START_TEST(only_known_headers_are_stored_up_to_the_line_limit)
{
    struct buf lines = BUF_INIT;

    /* A header that larder does not store is ignored. User metadata is kept even if it is empty. */
    ck_assert_int_eq(stored_headers_add(&lines, "Cookie", "a"), ST_OK);
    ck_assert_int_eq(stored_headers_add(&lines, "X-Amz-Meta-A", ""), ST_OK);
    ck_assert_str_eq(buf_text(&lines), "x-amz-meta-a: \n");

    /* The number of lines is limited. */
    for (unsigned i = 1; i < STORED_LINES_MAX; i++)
        ck_assert_int_eq(stored_headers_add(&lines, "x-amz-meta-b", "c"), ST_OK);
    ck_assert_int_eq(stored_headers_add(&lines, "x-amz-meta-b", "c"), ST_METADATA_TOO_LARGE);
    buf_free(&lines);
}
END_TEST

START_TEST(metadata_applies_to_only_one_version)
{
    unsigned seed = 14;
    for (unsigned i = 0; i < 1000; i++) {
        struct buf text = BUF_INIT;
        uint64_t generation = (uint64_t)rand_r(&seed) >> i % 32;
        const char *md5 = i % 2 ? MD5_OF_EMPTY : "";
        struct meta read, meta = {(uint64_t)rand_r(&seed) << i % 32, (uint64_t)rand_r(&seed),
                                  i % 3 ? "Expires: 0\n" : ""};

        meta_encode(&text, &meta, generation, md5);
        ck_assert(meta_decode(&read, text.data, generation, md5));
        ck_assert(read.stored_size == meta.stored_size && read.time_ms == meta.time_ms);
        ck_assert_str_eq(read.headers, meta.headers);

        /* Metadata does not apply to another generation or another MD5. */
        ck_assert(!meta_decode(&read, text.data, generation + 1, md5));
        ck_assert(!meta_decode(&read, text.data, generation, i % 2 ? "" : MD5_OF_EMPTY));

        /* A truncated first line is refused. */
        buf_truncate(&text, (size_t)rand_r(&seed) % (text.len - strlen(meta.headers)));
        ck_assert(!meta_decode(&read, text.data, generation, md5));
        buf_free(&text);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {added_lines_are_read_back, the_limit_is_for_all_lines,
                                  only_known_headers_are_stored_up_to_the_line_limit,
                                  metadata_applies_to_only_one_version, NULL};
    Suite *suite = suite_create("kept_fields");
    suite_case(suite, "kept_fields", tests);
    return suite_run(suite);
}
