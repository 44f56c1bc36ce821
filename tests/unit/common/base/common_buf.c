/* Tests the growing byte buffer: it keeps what is added in order. */
#include "common/base/buf.h"

#include <stdlib.h>
#include <string.h>

#include "tests/unit/suite.h"

TEST(empty_buffer_is_an_empty_text)
{
    struct buf b = {};
    ck_assert_str_eq(buf_text(&b), "");
    ck_assert_uint_eq(b.len, 0);
    buf_free(&b);
    buf_free(&b); /* Freeing it twice is harmless. */
}

TEST(additions_follow_each_other)
{
    struct buf b = {};
    buf_adds(&b, "one");
    buf_addc(&b, ' ');
    buf_add(&b, "two!!", 3);
    buf_addf(&b, " %d%s", 3, "!");
    ck_assert_str_eq(buf_text(&b), "one two 3!");
    ck_assert_uint_eq(b.len, strlen("one two 3!"));
    buf_free(&b);
}

TEST(any_byte_is_kept_and_a_nul_follows)
{
    struct buf b = {};
    for (int i = 0; i < 256; i++)
        buf_addc(&b, (char)i);
    ck_assert_uint_eq(b.len, 256);
    for (int i = 0; i < 256; i++)
        ck_assert_int_eq((unsigned char)b.data[i], i);
    ck_assert_int_eq(b.data[256], 0);
    buf_free(&b);
}

TEST(grows_to_megabytes)
{
    struct buf b = {};
    for (int i = 0; i < 300000; i++)
        buf_addf(&b, "%07d,", i);
    ck_assert_uint_eq(b.len, (size_t)8 * 300000);
    ck_assert_int_eq(memcmp(b.data + (size_t)8 * 299999, "0299999,", 9), 0);
    buf_free(&b);
}

TEST(one_long_format_fits)
{
    char *text = malloc(100001);
    ck_assert_ptr_nonnull(text);
    memset(text, 'x', 100000);
    text[100000] = 0;
    struct buf b = {};
    buf_addf(&b, "<%s>", text);
    ck_assert_uint_eq(b.len, 100002);
    ck_assert_int_eq(b.data[0], '<');
    ck_assert_int_eq(b.data[100001], '>');
    buf_free(&b);
    free(text);
}

TEST(truncate_shortens_only)
{
    struct buf b = {};
    buf_truncate(&b, 0); /* This buffer has no memory yet. */
    buf_adds(&b, "abcdef");
    buf_truncate(&b, 10);
    ck_assert_str_eq(buf_text(&b), "abcdef");
    buf_truncate(&b, 2);
    ck_assert_str_eq(buf_text(&b), "ab");
    buf_adds(&b, "X");
    ck_assert_str_eq(buf_text(&b), "abX");
    buf_free(&b);
}

TEST(clear_keeps_the_memory)
{
    struct buf b = {};
    buf_adds(&b, "something");
    size_t cap = b.cap;
    buf_clear(&b);
    ck_assert_uint_eq(b.len, 0);
    ck_assert_str_eq(buf_text(&b), "");
    ck_assert_uint_eq(b.cap, cap);
    buf_free(&b);
}

int main(void)
{
    return run_tests();
}
