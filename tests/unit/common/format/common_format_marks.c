/* Tests the marks that keep earlier releases away, and the operations that need them. */
#include <string.h>

#include "common/format/entry.h"
#include "common/format/format_marks.h"
#include "common/format/index_keys.h"
#include "tests/unit/rows.h"

START_TEST(only_known_marks_in_their_order_are_read)
{
    static const struct {
        const char *name;
        unsigned marks;
        const char *rest;
    } rows[] = {{"", 0, ""},
                {" ", 0, " "},
                {" versions fragments", 3, ""},
                {" client-keys", 4, ""},
                {" versions fragments client-keys", 7, ""},
                {" fragments later", 2, " later"},
                {" client-keys versions", 4, " versions"}};

    FOR_EACH (row, rows) {
        char text[FORMAT_MARKS_TEXT];
        const char *at = row->name;
        ck_row(format_marks_read(&at, ' ') == row->marks && !strcmp(at, row->rest));
        ck_row(*at || !strcmp(format_marks_text(row->marks, ' ', text), row->name));
    }
}

START_TEST(only_a_label_marks_the_index)
{
    static const struct {
        const char *name, *key, *value;
        unsigned marks;
    } rows[] = {
        {"label", INDEX_META "/k", "I1 1 1 1 \nLarder-Encrypted: 1\n", FORMAT_CLIENT_KEYS},
        {"user's text", INDEX_META "/k", "I1 1 1 1 \nx-amz-meta-a: Larder-Encrypted: 1\n", 0},
        {"other entry", INDEX_ROSTER, "\nLarder-Encrypted: 1\n", 0},
        {"removal", INDEX_META "/k", NULL, 0}};

    FOR_EACH (row, rows) {
        const struct entry_op op = {row->key, strlen(row->key), row->value,
                                    row->value ? strlen(row->value) : 0};
        ck_row(entry_op_marks(&op) == row->marks);
    }
}

int main(void)
{
    Suite *suite = suite_create("format_marks");
    (void)suite_case(suite, "format_marks",
                     (const TTest *const[]){only_known_marks_in_their_order_are_read,
                                            only_a_label_marks_the_index, NULL});
    return suite_run(suite);
}
