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
#include "tests/unit/suite.h"

#define PART "--B-B\r\nContent-Disposition: form-data; "

/* The content consists of pieces that resemble the boundary, but never has the boundary itself. */
START_TEST(random_files_arrive_unchanged)
{
    static const char *const pieces[] = {"\r", "\n", "\r\n", "-", "\r\n--B-", "\r\n--", "B", "x"};
    unsigned seed = 1;
    for (int round = 0; round < 5000; round++) {
        struct buf sent = BUF_INIT, body = BUF_INIT, file = BUF_INIT;
        struct multipart form;
        for (int n = rand_r(&seed) % 20; n; n--)
            buf_adds(&sent, pieces[rand_r(&seed) % 8]);
        if (strstr(buf_text(&sent), "\r\n--B-B"))
            buf_clear(&sent);
        buf_addf(&body, "%s" PART "name=Key\r\n\r\n%s\r\n" PART "name=file\r\n\r\n%s\r\n--B-B--",
                 round % 2 ? "preamble\r\n" : "", buf_text(&sent), buf_text(&sent));

        /* The content arrives unchanged, however the body is cut into pieces. */
        size_t step = 1 + (size_t)rand_r(&seed) % 30, bite = 1 + (size_t)rand_r(&seed) % 9;
        ck_assert_int_eq(read_form(&form, body.data, body.len, step, bite, &file), MULTIPART_OK);
        ck_assert_str_eq(buf_text(&file), buf_text(&sent));
        ck_assert_str_eq(multipart_field(&form.fields, "key"), buf_text(&sent));
        multipart_free(&form);

        /* A truncated body is never accepted. */
        size_t cut = (size_t)rand_r(&seed) % body.len;
        ck_assert_int_ne(read_form(&form, body.data, cut, step, bite, &file), MULTIPART_OK);
        multipart_free(&form);

        buf_free(&sent);
        buf_free(&body);
        buf_free(&file);
    }
}
END_TEST

START_TEST(file_names_are_decoded_and_lose_their_path)
{
    static const char *const cases[][2] = {{"filename=a.txt", "a.txt"},
                                           {"filename=\"a; name=b\"", "a; name=b"},
                                           {"FILENAME=\"a\\\"b\"", "a\"b"},
                                           {"filename=\"../../a\"", "a"},
                                           {"filename=x; filename*=utf-8''%C3%A9", "\xc3\xa9"},
                                           {"filename=x; filename*=utf-8''%00", "x"},
                                           {"other=x", ""}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf body = BUF_INIT, file = BUF_INIT;
        struct multipart form;
        buf_addf(&body, PART "%s; name=\"file\"\r\n\r\n\r\n--B-B--\r\n", cases[i][0]);
        ck_assert_int_eq(read_form(&form, body.data, body.len, 999, 999, &file), MULTIPART_OK);
        ck_assert_str_eq(buf_text(&form.filename), cases[i][1]);
        multipart_free(&form);
        buf_free(&body);
        buf_free(&file);
    }
}
END_TEST

START_TEST(random_policies_allow_only_what_they_say)
{
    static const char *const values[] = {"", "a", "ab", "A", "a,]", "$"};
    unsigned seed = 1;
    for (int round = 0; round < 2000; round++) {
        struct buf text = BUF_INIT, policy = BUF_INIT, fields = BUF_INIT;
        struct post_verdict verdict;
        const char *value = values[rand_r(&seed) % 6];
        int count = rand_r(&seed) % 3;
        bool allowed = count > 0; /* A field without a condition is denied. */
        buf_addf(&fields, "key%c%s%c", 0, value, 0);

        buf_adds(&text, "{\"expiration\": \"2030-01-01T00:00:00Z\", \"conditions\": [");
        for (; count; count--) {
            const char *expected = values[rand_r(&seed) % 6];
            bool exact = rand_r(&seed) % 2;
            buf_addf(&text, "[\"%s\", \"$KEY\", \"%s\"],", exact ? "eq" : "starts-with", expected);
            /* An exact comparison includes the final NUL. */
            allowed = allowed && !strncmp(value, expected, strlen(expected) + exact);
        }
        buf_addf(&text, "[\"content-length-range\", 0, %d]]}", round);
        base64_add(&policy, text.data, text.len);

        ck_assert_int_eq(post_policy_check(policy.data, &fields, 0, &verdict),
                         allowed ? ST_OK : ST_DENIED);
        ck_assert_uint_eq(verdict.max_size, (uint64_t)round);

        buf_free(&text);
        buf_free(&policy);
        buf_free(&fields);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("forms");
    suite_case(suite, "forms",
               (const TTest *const[]){random_files_arrive_unchanged,
                                      file_names_are_decoded_and_lose_their_path,
                                      random_policies_allow_only_what_they_say, NULL});
    return suite_run(suite);
}
