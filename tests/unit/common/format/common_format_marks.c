/*
 * Tests the marks that keep earlier releases away, and the operations that need them.
 *
 * An index gets a mark when it first holds something that earlier releases would misread. The names
 * of the marks follow its ID, which makes those releases refuse the index.
 */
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
        const char *rest; /* The end of the text in `name` that is not read. */
    } rows[] = {{"", 0, ""},
                {" ", 0, " "},
                {" versions fragments", FORMAT_VERSIONS | FORMAT_FRAGMENTS, ""},
                {" client-keys", FORMAT_CLIENT_KEYS, ""},
                {" versions fragments client-keys", FORMAT_MARKS_ALL, ""},
                {" fragments later", FORMAT_FRAGMENTS, " later"},
                {" client-keys versions", FORMAT_CLIENT_KEYS, " versions"}};

    FOR_EACH (row, rows) {
        char text[FORMAT_MARKS_TEXT];
        const char *at = row->name;
        ck_row(format_marks_read(&at, ' ') == row->marks && !strcmp(at, row->rest));
        ck_row(*at || !strcmp(format_marks_text(row->marks, ' ', text), row->name));
    }
}

/* The label is the header Larder-Encrypted in an object's metadata. It says that the object is
 * encrypted with a client's key. */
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
