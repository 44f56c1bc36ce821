/* The value of --erasure, as people type it. */
#include <stdlib.h>
#include <string.h>

#include "common/format/erasure/code_option.h"
#include "tests/unit/rows.h"

TEST(spaces_and_letter_case_do_not_matter)
{
    static const struct {
        const char *typed, *expected;
    } rows[] = {
        {"4+2", "4+2"},         {" 8 + 4\t", "8+4"},
        {"2\xc2\xa0+1", "2+1"}, /* This has a no-break space. */
        {"off", "off"},         {" OFF ", "off"},
    };
    FOR_EACH (row, rows) {
        struct code code = {.data = 3, .parity = 3}; /* Even "off" must overwrite this. */
        ck_assert_ptr_null(code_option_parse(row->typed, &code));

        char text[CODE_TEXT];
        ck_assert_str_eq(code_text(code, text), row->expected);
    }
}

TEST(a_refusal_names_its_cause)
{
    static const struct {
        const char *typed, *cause;
    } rows[] = {{"", "'+'"},        {"4", "'+'"},      {"4:2", "'+'"},        {"4+2+1", "'+'"},
                {"offline", "'+'"}, {"EC:2", "MinIO"}, {"1+1", "2 to 8"},     {"260+2", "2 to 8"},
                {"4+5", "1 to 4"},  {"4+0", "1 to 4"}, {"2+3", "more parity"}};
    FOR_EACH (row, rows) {
        struct code code;
        const char *why = code_option_parse(row->typed, &code);
        ck_assert_msg(why && strstr(why, row->cause), "'%s'", row->typed);
    }
}

TEST(without_spaces_it_agrees_with_the_stored_format)
{
    static const char alphabet[] = "1234589+++:-";
    unsigned seed = 1, accepted = 0;

    for (int round = 0; round < 10000; round++) {
        char text[6] = "";
        size_t len = (size_t)rand_r(&seed) % sizeof text;
        for (size_t i = 0; i < len; i++)
            text[i] = alphabet[(size_t)rand_r(&seed) % strlen(alphabet)];

        struct code stored;
        bool is_valid_when_stored = code_parse(text, len, &stored);
        struct code typed;
        bool is_valid_when_typed = code_option_parse(text, &typed) == NULL;

        ck_assert_msg(is_valid_when_typed == is_valid_when_stored, "'%s'", text);
        if (is_valid_when_typed) {
            ck_assert_msg(code_equal(typed, stored), "'%s'", text);
            accepted++;
        }
    }

    ck_assert_uint_gt(accepted, 0);
}

int main(void)
{
    return run_tests();
}
