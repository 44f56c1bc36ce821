/*
 * Upload forms: the parser for their bodies, and the conditions of their policies.
 *
 * The boundary of every form is "B-B". read_form() feeds a body to the parser `step` bytes at a
 * time, and consumes the file `bite` bytes at a time.
 */
#include <stdlib.h>
#include <string.h>

#include "common/access/post_policy.h"
#include "common/base/text.h"
#include "tests/unit/common/http/multipart_reader.h"
#include "tests/unit/rows.h"

#define PART "--B-B\r\nContent-Disposition: form-data; "

/* Makes content from pieces that resemble the boundary, but never has the boundary itself. */
static void make_random_content(struct buf *content, unsigned *seed)
{
    static const char *const pieces[] = {"\r", "\n", "\r\n", "-", "\r\n--B-", "\r\n--", "B", "x"};
    for (int left = rand_r(seed) % 20; left > 0; left--)
        buf_adds(content, pieces[rand_r(seed) % ROW_COUNT(pieces)]);
    if (strstr(buf_text(content), "\r\n--B-B"))
        buf_clear(content);
}

TEST(a_random_form_arrives_unchanged_unless_it_is_truncated)
{
    unsigned seed = 1;
    for (int round = 0; round < 5000; round++) {
        /* The field "Key" and the file have the same content. Every second form has a preamble. */
        SCOPED_BUF content = {};
        make_random_content(&content, &seed);
        SCOPED_BUF body = {};
        if (round % 2 == 1)
            buf_adds(&body, "preamble\r\n");
        buf_addf(&body, PART "name=Key\r\n\r\n%s\r\n", buf_text(&content));
        buf_addf(&body, PART "name=file\r\n\r\n%s\r\n", buf_text(&content));
        buf_adds(&body, "--B-B--");

        /* The content arrives unchanged, however the body is cut into pieces. */
        size_t step = 1 + (size_t)rand_r(&seed) % 30;
        size_t bite = 1 + (size_t)rand_r(&seed) % 9;
        struct multipart form;
        SCOPED_BUF file = {};
        ck_assert_int_eq(read_form(&form, body.data, body.len, step, bite, &file), MULTIPART_OK);
        ck_assert_str_eq(buf_text(&file), buf_text(&content));
        ck_assert_str_eq(multipart_field(&form.fields, "key"), buf_text(&content));
        multipart_free(&form);

        /* A truncated body is never accepted. */
        size_t cut = (size_t)rand_r(&seed) % body.len;
        ck_assert_int_ne(read_form(&form, body.data, cut, step, bite, &file), MULTIPART_OK);
        multipart_free(&form);
    }
}

TEST(file_names_are_decoded_and_lose_their_path)
{
    enum { ALL_AT_ONCE = 999 };
    static const struct {
        const char *parameters, *filename;
    } rows[] = {
        {"filename=a.txt", "a.txt"},
        {"filename=\"a; name=b\"", "a; name=b"},
        {"FILENAME=\"a\\\"b\"", "a\"b"},
        {"filename=\"../../a\"", "a"},
        {"filename=x; filename*=utf-8''%C3%A9", "\xc3\xa9"},
        {"filename=x; filename*=utf-8''%00", "x"}, /* A name with a NUL is ignored. */
        {"other=x", ""},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF body = {};
        buf_addf(&body, PART "%s; name=\"file\"\r\n\r\n\r\n--B-B--\r\n", row->parameters);

        struct multipart form;
        SCOPED_BUF file = {};
        enum multipart_result result =
            read_form(&form, body.data, body.len, ALL_AT_ONCE, ALL_AT_ONCE, &file);

        ck_assert_int_eq(result, MULTIPART_OK);
        ck_assert_str_eq(buf_text(&form.filename), row->filename);
        multipart_free(&form);
    }
}

static const char *random_value(unsigned *seed)
{
    static const char *const values[] = {"", "a", "ab", "A", "a,]", "$"};
    return values[rand_r(seed) % ROW_COUNT(values)];
}

/* Appends a condition on the field "key" to a policy, and returns whether `key` satisfies it. */
static bool add_random_condition(struct buf *policy, const char *key, unsigned *seed)
{
    const char *operand = random_value(seed);
    if (rand_r(seed) % 2) {
        buf_addf(policy, "[\"eq\", \"$KEY\", \"%s\"],", operand);
        return strcmp(key, operand) == 0;
    }
    buf_addf(policy, "[\"starts-with\", \"$KEY\", \"%s\"],", operand);
    return strncmp(key, operand, strlen(operand)) == 0;
}

TEST(random_policies_allow_only_what_they_say)
{
    const uint64_t now_ms = 0; /* No policy has expired. */
    unsigned seed = 1;
    for (unsigned max_size = 0; max_size < 2000; max_size++) {
        const char *key = random_value(&seed);
        SCOPED_BUF fields = {};
        buf_addf(&fields, "key%c%s%c", '\0', key, '\0');

        SCOPED_BUF policy = {};
        buf_adds(&policy, "{\"expiration\": \"2030-01-01T00:00:00Z\", \"conditions\": [");
        int conditions = rand_r(&seed) % 3;
        bool allowed = conditions > 0; /* A field without a condition is denied. */
        for (int i = 0; i < conditions; i++) {
            bool satisfied = add_random_condition(&policy, key, &seed);
            if (!satisfied)
                allowed = false;
        }
        buf_addf(&policy, "[\"content-length-range\", 0, %u]]}", max_size);
        SCOPED_BUF encoded = {};
        base64_add(&encoded, policy.data, policy.len);

        struct post_verdict verdict;
        enum status st = post_policy_check(encoded.data, &fields, now_ms, &verdict);

        ck_assert_int_eq(st, allowed ? ST_OK : ST_DENIED);
        ck_assert_uint_eq(verdict.max_size, max_size);
    }
}

int main(void)
{
    return run_tests();
}
