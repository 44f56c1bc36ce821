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

TEST(only_known_marks_in_their_order_are_read)
{
    static const struct {
        const char *name, *text;
        unsigned marks;
        const char *unread;
    } rows[] = {
        {"nothing", "", .marks = 0, .unread = ""},
        {"only a separator", " ", .marks = 0, .unread = " "},
        {"the first two marks", " versions fragments", FORMAT_VERSIONS | FORMAT_FRAGMENTS,
         .unread = ""},
        {"the last mark", " store-key", FORMAT_STORE_KEY, .unread = ""},
        {"all marks", " versions fragments client-keys store-key", FORMAT_MARKS_ALL, .unread = ""},
        {"an unknown mark", " fragments later", FORMAT_FRAGMENTS, .unread = " later"},
        {"the wrong order", " client-keys versions", FORMAT_CLIENT_KEYS, .unread = " versions"},
    };

    FOR_EACH (row, rows) {
        const char *unread = row->text;
        unsigned marks = format_marks_read(&unread, ' ');

        ck_row(marks == row->marks);
        ck_row(strcmp(unread, row->unread) == 0);

        /* A text that was read completely is written in the same way. */
        char written[FORMAT_MARKS_TEXT];
        if (*unread == '\0')
            ck_row(strcmp(format_marks_text(marks, ' ', written), row->text) == 0);
    }
}

/* The label is the header Larder-Encrypted in an object's metadata. It says that the object is
 * encrypted. */
TEST(only_a_label_or_the_key_ring_marks_the_index)
{
    static const struct {
        const char *name, *key, *value;
        unsigned marks;
    } rows[] = {{"label", INDEX_META "/k", "I1 1 1 1 \nLarder-Encrypted: 1\n", FORMAT_CLIENT_KEYS},
                {"the store's key", INDEX_META "/k", "I1 1 1 1 \nLarder-Encrypted: 2 ID\n",
                 FORMAT_CLIENT_KEYS | FORMAT_STORE_KEY},
                {"the key ring", INDEX_BUCKET "admin", "{\"key-ring\":\"\"}", FORMAT_STORE_KEY},
                {"user's text", INDEX_META "/k", "I1 1 1 1 \nx-amz-meta-a: Larder-Encrypted: 1\n",
                 .marks = 0},
                {"other entry", INDEX_ROSTER, "\nLarder-Encrypted: 1\n", .marks = 0},
                {"removal", INDEX_META "/k", .value = NULL, .marks = 0}};

    FOR_EACH (row, rows) {
        const struct entry_op op = {.key = row->key,
                                    .key_len = strlen(row->key),
                                    .value = row->value,
                                    .value_len = row->value ? strlen(row->value) : 0};
        ck_row(entry_op_marks(&op) == row->marks);
    }
}

int main(void)
{
    return run_tests();
}
