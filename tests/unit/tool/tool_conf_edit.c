/* Edits of server.conf keep its comments and its order, and mean to the parser what was intended.
 */
#include <stdlib.h>

#include "common/base/buf.h"
#include "common/base/options/options.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/service/unfinished.h"

/* conf_edit_set() replaces all lines of an option with one. conf_edit_put() does too, but also
 * accepts a list or an empty value, and replaces the bare lines NAME and no-NAME. */
TEST(an_edit_changes_only_its_lines)
{
    static const struct {
        const char *name;
        void (*edit)(struct conf_text *text, const char *name, const char *value);
        const char *option, *value;
        const char *before, *after; /* The text of the file. */
    } cases[] = {
        {.name = "add to an empty file",
         .edit = conf_edit_add,
         .option = "dir",
         .value = "/b",
         .before = "",
         .after = "dir = /b\n"},
        {.name = "add after the last line of the option",
         .edit = conf_edit_add,
         .option = "dir",
         .value = "/b",
         .before = "# x\ndir=/a\n\nrelay",
         .after = "# x\ndir=/a\ndir = /b\n\nrelay"},
        {.name = "add with CRLF line ends",
         .edit = conf_edit_add,
         .option = "dir",
         .value = "/b",
         .before = "# dir = /c\r\nDIR = /a",
         .after = "# dir = /c\r\nDIR = /a\r\ndir = /b\r\n"},
        {.name = "add a value that needs quotes",
         .edit = conf_edit_add,
         .option = "dir",
         .value = "/b #2",
         .before = "relay",
         .after = "relay\ndir = \"/b #2\"\n"},
        {.name = "remove from a list",
         .edit = conf_edit_remove,
         .option = "dir",
         .value = "/b",
         .before = "dir = /a, /b ,/bb\nrelay\n",
         .after = "dir = /a,/bb\nrelay\n"},
        {.name = "remove a line",
         .edit = conf_edit_remove,
         .option = "dir",
         .value = "/b",
         .before = "dir  =  /a\ndir = /b\n",
         .after = "dir  =  /a\n"},
        {.name = "remove from a quoted list",
         .edit = conf_edit_remove,
         .option = "dir",
         .value = "/b",
         .before = "dir = \"/a#1,/b\" # x\n",
         .after = "# x\ndir = \"/a#1\"\n"},
        {.name = "remove a quoted item",
         .edit = conf_edit_remove,
         .option = "dir",
         .value = "/b",
         .before = "dir = '/a', '/b'\n",
         .after = "dir = /a\n"},
        {.name = "remove ignores a longer name",
         .edit = conf_edit_remove,
         .option = "dir",
         .value = "/b",
         .before = "access-log-dir = /b\n",
         .after = "access-log-dir = /b\n"},
        {.name = "remove every value",
         .edit = conf_edit_remove,
         .option = "secret",
         .value = NULL,
         .before = "secret =\nsecret = /s # x\n",
         .after = "# x\n"},
        {.name = "set replaces all lines",
         .edit = conf_edit_set,
         .option = "listen",
         .value = "::",
         .before = "listen = a\nrelay\nListen=b\n#\n",
         .after = "relay\nlisten = ::\n#\n"},
        {.name = "set ignores a comment",
         .edit = conf_edit_set,
         .option = "listen",
         .value = "::",
         .before = "# listen = a\n",
         .after = "# listen = a\nlisten = ::\n"},
        {.name = "put a list",
         .edit = conf_edit_put,
         .option = "cors",
         .value = "a,b",
         .before = "cors = c\nrelay\nCORS=d,e\n#\n",
         .after = "relay\ncors = a,b\n#\n"},
        {.name = "put replaces no-NAME",
         .edit = conf_edit_put,
         .option = "relay",
         .value = "on",
         .before = "no-relay # a=b\n# relay\n",
         .after = "# a=b\nrelay = on\n# relay\n"},
        {.name = "put replaces a bare NAME",
         .edit = conf_edit_put,
         .option = "relay",
         .value = "off",
         .before = "relay = yes\r\nrelay\r\ntls",
         .after = "relay = off\r\ntls"},
        {.name = "put an empty value",
         .edit = conf_edit_put,
         .option = "name",
         .value = "",
         .before = "name = a\n",
         .after = "name = \n"},
    };

    FOR_EACH (row, cases) {
        struct conf_text text = {};
        buf_adds(&text.lines, row->before);

        row->edit(&text, row->option, row->value);

        ck_row(!text.is_invalid);
        ck_assert_str_eq(buf_text(&text.lines), row->after);
        buf_free(&text.lines);
    }
}

/* An edit refuses a value by marking the text as invalid. */
TEST(a_value_cannot_add_items_or_lines)
{
    static const char *const values[] = {"",    "/a,/b", "/a\nallow-loss", "/a\r", "/a\"",
                                         "/a ", "'/a'"};
    FOR_EACH (value, values) {
        struct conf_text text = {};
        conf_edit_add(&text, "dir", *value);
        ck_assert_msg(text.is_invalid, "'%s' was accepted", *value);
        buf_free(&text.lines);
    }
}

TEST(a_mark_is_added_once_and_removed_without_touching_a_longer_one)
{
    static const char *const paths[] = {"/disk1", "/a b", "/a #b", "/it's", "/a=b"};
    FOR_EACH (path, paths) {
        struct conf_text marks = {};
        unfinished_set(&marks, UNFINISHED_REPLACE, "/disk10", true);

        unfinished_set(&marks, UNFINISHED_REPLACE, *path, true);
        unfinished_set(&marks, UNFINISHED_REPLACE, *path, true);
        ck_assert_uint_eq(unfinished_count(&marks.lines, UNFINISHED_REPLACE, *path), 1);
        ck_assert_uint_eq(unfinished_count(&marks.lines, UNFINISHED_REPLACE, NULL), 2);
        ck_assert_uint_eq(unfinished_count(&marks.lines, UNFINISHED_REMOVE, *path), 0);

        unfinished_set(&marks, UNFINISHED_REPLACE, *path, false);
        ck_assert_str_eq(buf_text(&marks.lines), "replace = /disk10\n");

        unfinished_set(&marks, UNFINISHED_REPLACE, NULL, false);
        ck_assert_str_eq(buf_text(&marks.lines), "");
        buf_free(&marks.lines);
    }
}

TEST(the_marks_of_release_1_8_are_read)
{
    SCOPED_BUF marks = {};
    buf_adds(&marks, "replace = /a b\n"
                     "remove = /a\n"
                     "old-machine = 2001:db8::1\n"
                     "take-over = store2\n"
                     "secrets = 0123456789abcdef\n");

    ck_assert(unfinished_check(&marks, UNFINISHED_FILE));
    ck_assert_uint_eq(unfinished_count(&marks, UNFINISHED_REPLACE, "/a b"), 1);
    ck_assert_uint_eq(unfinished_count(&marks, UNFINISHED_REMOVE, "/a"), 1);
    ck_assert_uint_eq(unfinished_count(&marks, UNFINISHED_OLD_MACHINE, "2001:db8::1"), 1);
    ck_assert_uint_eq(unfinished_count(&marks, UNFINISHED_TAKE_OVER, "store2"), 1);
    ck_assert_uint_eq(unfinished_count(&marks, UNFINISHED_SECRETS, "0123456789abcdef"), 1);
}

TEST(the_comments_of_earlier_releases_become_marks)
{
    static const struct {
        const char *name, *comment, *mark;
    } cases[] = {
        {"disk replace", "Unfinished, so run it again: larder disk replace /a b",
         "replace = /a b\n"},
        {"disk remove", "Unfinished, so run it again: larder disk remove /a", "remove = /a\n"},
        {"join", "Unfinished: this machine replaces 2001:db8::1", "old-machine = 2001:db8::1\n"},
        {"take-over", "Unfinished: larder take-over needs the disks of store2",
         "take-over = store2\n"},
        {"secrets replace",
         "Unfinished, so run 'larder secrets replace' again. The secret's fingerprint is 0123abcd",
         "secrets = 0123abcd\n"},
    };
    FOR_EACH (row, cases) {
        SCOPED_BUF conf = {};
        struct conf_text marks = {};
        buf_addf(&conf, "# Unfinished business\r\n# %s\r\ndir = /a\r\n", row->comment);

        unfinished_read_comments(&marks, &conf);
        unfinished_remove_comments(&conf);

        ck_assert_str_eq(buf_text(&marks.lines), row->mark);
        ck_assert_str_eq(buf_text(&conf), "# Unfinished business\r\ndir = /a\r\n");
        buf_free(&marks.lines);
    }
}

static size_t count_occurrences(const struct option_list *list, const char *path)
{
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(list->items[i], path) == 0)
            count++;
    return count;
}

/* The file begins with all paths. Each step removes a random path, or adds it if it is absent. */
TEST(the_parser_agrees_after_random_edits)
{
    static const char *const paths[] = {"/a", "/a b", "/a #b", "/it's", "/a=b"};
    enum { PATHS = ROW_COUNT(paths) };
    struct option_list dirs = {};
    const struct option_spec spec = {
        .name = "dir", .kind = OPTION_LIST, .target = &dirs, .argument = "DIR"};
    const struct option_program program = {.name = "test", .options = &spec, .count = 1};
    unsigned seed = 1;

    for (unsigned round = 0; round < 50; round++) {
        struct conf_text text = {};
        buf_adds(&text.lines, "dir = \"/a,/a b, /a #b,/it's,/a=b\" # disks");
        bool is_removed[PATHS] = {false};

        for (unsigned step = 0; step < 20; step++) {
            unsigned chosen = (unsigned)rand_r(&seed) % PATHS;
            if (is_removed[chosen])
                conf_edit_add(&text, "dir", paths[chosen]);
            else
                conf_edit_remove(&text, "dir", paths[chosen]);
            is_removed[chosen] = !is_removed[chosen];

            /* The parser fills `dirs`. */
            ck_assert(options_config(&program, buf_text(&text.lines), text.lines.len, "test"));
            for (size_t i = 0; i < PATHS; i++)
                ck_assert_uint_eq(count_occurrences(&dirs, paths[i]), is_removed[i] ? 0 : 1);
            ck_assert_ptr_nonnull(strstr(buf_text(&text.lines), "# disks"));
            options_free(&program);
        }
        buf_free(&text.lines);
    }
}

int main(void)
{
    return run_tests();
}
