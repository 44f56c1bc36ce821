/* Edits of server.conf keep its comments and its order, and mean to the parser what was intended.
 */
#include <stdlib.h>

#include "common/base/buf.h"
#include "common/base/options/options.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/service/conf_edit.h"

/* conf_edit_set() replaces all lines of an option with one. conf_edit_put() does too, but also
 * accepts a list or an empty value, and replaces the bare lines NAME and no-NAME. */
START_TEST(an_edit_changes_only_its_lines)
{
    static const struct {
        const char *name;
        void (*edit)(struct buf *text, const char *name, const char *value);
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
        SCOPED_BUF text = BUF_INIT;
        buf_adds(&text, row->before);

        row->edit(&text, row->option, row->value);

        ck_row(buf_ok(&text));
        ck_assert_str_eq(buf_text(&text), row->after);
    }
}
END_TEST

/* An edit refuses a value by marking the buffer as failed. */
START_TEST(a_value_cannot_add_items_or_lines)
{
    static const char *const values[] = {"",    "/a,/b", "/a\nallow-loss", "/a\r", "/a\"",
                                         "/a ", "'/a'"};
    FOR_EACH (value, values) {
        SCOPED_BUF text = BUF_INIT;
        conf_edit_add(&text, "dir", *value);
        ck_assert_msg(!buf_ok(&text), "'%s' was accepted", *value);
    }
}
END_TEST

static void add_comment(struct buf *text, const char *comment)
{
    conf_edit_set_comment(text, comment, true);
}

static void remove_comment(struct buf *text, const char *comment)
{
    conf_edit_set_comment(text, comment, false);
}

START_TEST(a_comment_is_added_once_and_removed_without_touching_a_longer_one)
{
    SCOPED_BUF text = BUF_INIT;
    buf_adds(&text, "# disk10\n");
    ck_assert_uint_eq(conf_edit_count_comments(&text, "disk1"), 0);

    add_comment(&text, "disk1");
    add_comment(&text, "disk1");
    ck_assert_str_eq(buf_text(&text), "# disk10\n# disk1\n");
    ck_assert_uint_eq(conf_edit_count_comments(&text, "disk1"), 1);

    remove_comment(&text, "disk1");
    ck_assert_str_eq(buf_text(&text), "# disk10\n");
}
END_TEST

START_TEST(a_comment_that_ends_with_a_space_matches_any_text_after_it)
{
    SCOPED_BUF text = BUF_INIT;
    buf_adds(&text, "# disk10\n# remove a\r\n# remove b");
    ck_assert_uint_eq(conf_edit_count_comments(&text, "remove "), 2);

    remove_comment(&text, "remove ");

    ck_assert_str_eq(buf_text(&text), "# disk10\n");
}
END_TEST

static size_t count_occurrences(const struct option_list *list, const char *path)
{
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(list->items[i], path) == 0)
            count++;
    return count;
}

/* The file begins with all paths. Each step removes a random path, or adds it if it is absent. */
START_TEST(the_parser_agrees_after_random_edits)
{
    static const char *const paths[] = {"/a", "/a b", "/a #b", "/it's", "/a=b"};
    enum { PATHS = ROW_COUNT(paths) };
    struct option_list dirs = {0};
    const struct option_spec spec = {
        .name = "dir", .kind = OPTION_LIST, .target = &dirs, .argument = "DIR"};
    const struct option_program program = {.name = "test", .options = &spec, .count = 1};
    unsigned seed = 1;

    for (unsigned round = 0; round < 50; round++) {
        SCOPED_BUF text = BUF_INIT;
        buf_adds(&text, "dir = \"/a,/a b, /a #b,/it's,/a=b\" # disks");
        bool is_removed[PATHS] = {false};

        for (unsigned step = 0; step < 20; step++) {
            unsigned chosen = (unsigned)rand_r(&seed) % PATHS;
            if (is_removed[chosen])
                conf_edit_add(&text, "dir", paths[chosen]);
            else
                conf_edit_remove(&text, "dir", paths[chosen]);
            is_removed[chosen] = !is_removed[chosen];

            /* The parser fills `dirs`. */
            ck_assert(options_config(&program, buf_text(&text), text.len, "test"));
            for (size_t i = 0; i < PATHS; i++)
                ck_assert_uint_eq(count_occurrences(&dirs, paths[i]), is_removed[i] ? 0 : 1);
            ck_assert_ptr_nonnull(strstr(buf_text(&text), "# disks"));
            options_free(&program);
        }
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {an_edit_changes_only_its_lines,
                                  a_value_cannot_add_items_or_lines,
                                  a_comment_is_added_once_and_removed_without_touching_a_longer_one,
                                  a_comment_that_ends_with_a_space_matches_any_text_after_it,
                                  the_parser_agrees_after_random_edits,
                                  NULL};
    Suite *suite = suite_create("tool_conf_edit");
    (void)suite_case(suite, "conf_edit", tests);
    return suite_run(suite);
}
