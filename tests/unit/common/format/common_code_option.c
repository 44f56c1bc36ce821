/* The value of --erasure, as people type it. */
#include <stdlib.h>
#include <string.h>

#include "common/format/erasure/code_option.h"
#include "tests/unit/suite.h"

START_TEST(spaces_and_letter_case_do_not_matter)
{
    static const char *const cases[][2] = {{"4+2", "4+2"},
                                           {" 8 + 4\t", "8+4"},
                                           {"2\xc2\xa0+1", "2+1"},
                                           {"off", "off"},
                                           {" OFF ", "off"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct code code = {3, 3};
        char text[CODE_TEXT];
        ck_assert_ptr_null(code_option_parse(cases[i][0], &code));
        ck_assert_str_eq(code_text(code, text), cases[i][1]);
    }
}
END_TEST

START_TEST(a_refusal_names_its_cause)
{
    static const char *const cases[][2] = {
        {"", "'+'"},        {"4", "'+'"},      {"4:2", "'+'"},        {"4+2+1", "'+'"},
        {"offline", "'+'"}, {"EC:2", "MinIO"}, {"1+1", "2 to 8"},     {"260+2", "2 to 8"},
        {"4+5", "1 to 4"},  {"4+0", "1 to 4"}, {"2+3", "more parity"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct code code;
        const char *why = code_option_parse(cases[i][0], &code);
        ck_assert_msg(why && strstr(why, cases[i][1]), "'%s'", cases[i][0]);
    }
}
END_TEST

START_TEST(without_spaces_it_agrees_with_the_stored_format)
{
    static const char alphabet[] = "1234589+++:-";
    unsigned seed = 1, accepted = 0;

    for (int round = 0; round < 10000; round++) {
        char text[6] = "";
        size_t len = (size_t)rand_r(&seed) % sizeof text;
        for (size_t i = 0; i < len; i++)
            text[i] = alphabet[(size_t)rand_r(&seed) % strlen(alphabet)];

        struct code typed, stored;
        bool valid = code_parse(text, len, &stored);
        ck_assert_msg(valid == !code_option_parse(text, &typed) &&
                          (!valid || code_equal(typed, stored)),
                      "'%s'", text);
        accepted += valid;
    }

    ck_assert_uint_gt(accepted, 0);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {spaces_and_letter_case_do_not_matter, a_refusal_names_its_cause,
                                  without_spaces_it_agrees_with_the_stored_format, NULL};
    Suite *suite = suite_create("common_code_option");
    (void)suite_case(suite, "code_option", tests);
    return suite_run(suite);
}
