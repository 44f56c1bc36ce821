/* The writers for JSON and for URLs place their own separators, and keep users' text as text. */
#include <math.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/format/network/url.h"
#include "tests/unit/suite.h"

static void assert_text_and_free(struct buf *out, const char *text)
{
    ck_assert_str_eq(buf_text(out), text);
    buf_free(out);
}

TEST(commas_separate_members_and_elements)
{
    struct buf out = {};
    json_begin(&out);
    json_open_array(&out, "none");
    json_close_array(&out);
    json_open_array(&out, "some");
    json_put_uint(&out, NULL, UINT64_MAX);
    json_put_int(&out, NULL, INT64_MIN);
    json_open_object(&out, NULL);
    json_close_object(&out);
    json_put_text(&out, NULL, NULL);
    json_close_array(&out);
    json_put_bool(&out, "yes", true);
    json_put_decimal(&out, "half", 0.5, 2);
    json_put_decimal(&out, "endless", INFINITY, 2);
    json_close_object(&out);

    assert_text_and_free(
        &out, "{\"none\":[],\"some\":[18446744073709551615,-9223372036854775808,{},null],"
              "\"yes\":true,\"half\":0.50,\"endless\":null}");
}

TEST(text_cannot_pass_for_structure)
{
    struct buf out = {};
    json_begin(&out);
    json_put_text(&out, "a\"", "{");
    json_put_bytes(&out, "b", "[\n", 2);
    json_put_raw(&out, "c", "[]");
    json_close_object(&out);
    assert_text_and_free(&out, "{\"a\\\"\":\"{\",\"b\":\"[\\u000a\",\"c\":[]}");
}

TEST(a_comma_goes_before_a_line_break)
{
    struct buf out = {};
    for (int document = 0; document < 2; document++) {
        json_begin(&out);
        json_break(&out);
        json_put_int(&out, "a", 1);
        json_break(&out);
        json_put_int(&out, "b", -1);
        json_close_object(&out);
        json_break(&out);
    }
    assert_text_and_free(&out, "{\n\"a\":1,\n\"b\":-1}\n{\n\"a\":1,\n\"b\":-1}\n");
}

TEST(parameters_are_separated_and_encoded)
{
    struct buf url = {};
    url_begin(&url, "host:1", "/admin/keys");
    url_put_text(&url, "start", "/a b&c=d?+");
    url_put_flag(&url, "local");
    url_put_uint(&url, "limit", 7);
    url_put_bytes(&url, "end", "\0", 1);
    assert_text_and_free(
        &url, "http://host:1/admin/keys?start=/a%20b%26c%3Dd%3F%2B&local&limit=7&end=%00");
}

int main(void)
{
    return run_tests();
}
