/* Edits of server.conf keep its comments and its order, and mean to the parser what was intended.
 */
#include <stdlib.h>

#include "common/base/buf.h"
#include "common/base/options/options.h"
#include "tests/unit/suite.h"
#include "tools/larder/service/conf_edit.h"

/* conf_edit_set() replaces all lines of an option with one. conf_edit_put() does too, but also
 * accepts a list or an empty value, and replaces the bare lines NAME and no-NAME. */
START_TEST(an_edit_changes_only_its_lines)
{
    static const struct {
        void (*edit)(struct buf *text, const char *name, const char *value);
        const char *name, *value, *before, *after;
    } cases[] = {
        {conf_edit_add, "dir", "/b", "", "dir = /b\n"},
        {conf_edit_add, "dir", "/b", "# x\ndir=/a\n\nrelay", "# x\ndir=/a\ndir = /b\n\nrelay"},
        {conf_edit_add, "dir", "/b", "# dir = /c\r\nDIR = /a",
         "# dir = /c\r\nDIR = /a\r\ndir = /b\r\n"},
        {conf_edit_add, "dir", "/b #2", "relay", "relay\ndir = \"/b #2\"\n"},
        {conf_edit_remove, "dir", "/b", "dir = /a, /b ,/bb\nrelay\n", "dir = /a,/bb\nrelay\n"},
        {conf_edit_remove, "dir", "/b", "dir  =  /a\ndir = /b\n", "dir  =  /a\n"},
        {conf_edit_remove, "dir", "/b", "dir = \"/a#1,/b\" # x\n", "# x\ndir = \"/a#1\"\n"},
        {conf_edit_remove, "dir", "/b", "dir = '/a', '/b'\n", "dir = /a\n"},
        {conf_edit_remove, "dir", "/b", "access-log-dir = /b\n", "access-log-dir = /b\n"},
        {conf_edit_remove, "secret", NULL, "secret =\nsecret = /s # x\n", "# x\n"},
        {conf_edit_set, "listen", "::", "listen = a\nrelay\nListen=b\n#\n",
         "relay\nlisten = ::\n#\n"},
        {conf_edit_set, "listen", "::", "# listen = a\n", "# listen = a\nlisten = ::\n"},
        {conf_edit_put, "cors", "a,b", "cors = c\nrelay\nCORS=d,e\n#\n", "relay\ncors = a,b\n#\n"},
        {conf_edit_put, "relay", "on", "no-relay # a=b\n# relay\n", "# a=b\nrelay = on\n# relay\n"},
        {conf_edit_put, "relay", "off", "relay = yes\r\nrelay\r\ntls", "relay = off\r\ntls"},
        {conf_edit_put, "name", "", "name = a\n", "name = \n"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        SCOPED_BUF text = BUF_INIT;
        buf_adds(&text, cases[i].before);
        cases[i].edit(&text, cases[i].name, cases[i].value);
        ck_assert(buf_ok(&text));
        ck_assert_str_eq(buf_text(&text), cases[i].after);
    }
}
END_TEST

/* An edit refuses a value by marking the buffer as failed. */
START_TEST(a_value_cannot_add_items_or_lines)
{
    static const char *const values[] = {"",    "/a,/b", "/a\nallow-loss", "/a\r", "/a\"",
                                         "/a ", "'/a'"};
    for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
        SCOPED_BUF text = BUF_INIT;
        conf_edit_add(&text, "dir", values[i]);
        ck_assert_msg(!buf_ok(&text), "'%s' was accepted", values[i]);
    }
}
END_TEST

START_TEST(a_comment_comes_and_goes)
{
    SCOPED_BUF text = BUF_INIT;
    buf_adds(&text, "# disk10\n");
    ck_assert(!conf_edit_count_comments(&text, "disk1"));
    conf_edit_set_comment(&text, "disk1", true);
    conf_edit_set_comment(&text, "disk1", true);
    ck_assert_str_eq(buf_text(&text), "# disk10\n# disk1\n");
    ck_assert(conf_edit_count_comments(&text, "disk1"));
    conf_edit_set_comment(&text, "disk1", false);
    ck_assert_str_eq(buf_text(&text), "# disk10\n");

    /* A comment that ends with a space matches any text after it. */
    buf_adds(&text, "# remove a\r\n# remove b");
    ck_assert_uint_eq(conf_edit_count_comments(&text, "remove "), 2);
    conf_edit_set_comment(&text, "remove ", false);
    ck_assert_str_eq(buf_text(&text), "# disk10\n");
}
END_TEST

/* Each step adds or removes one path. `listed` has a bit for each path that the file should have,
 * and `found` has one for each path that the parser returns. */
START_TEST(the_parser_agrees_after_random_edits)
{
    static const char *const paths[] = {"/a", "/a b", "/a #b", "/it's", "/a=b"};
    enum { PATHS = sizeof paths / sizeof *paths, ALL = (1U << PATHS) - 1 };
    struct option_list dirs = {0};
    const struct option_spec spec = {
        .name = "dir", .kind = OPTION_LIST, .target = &dirs, .argument = "DIR"};
    const struct option_program program = {.name = "test", .options = &spec, .count = 1};
    for (unsigned round = 0, seed = 1; round < 50; round++) {
        SCOPED_BUF text = BUF_INIT;
        buf_adds(&text, "dir = \"/a,/a b, /a #b,/it's,/a=b\" # disks");
        for (unsigned step = 0, listed = ALL; step < 20; step++) {
            unsigned chosen = (unsigned)rand_r(&seed) % PATHS, found = 0;
            listed ^= 1U << chosen;
            (listed >> chosen & 1 ? conf_edit_add : conf_edit_remove)(&text, "dir", paths[chosen]);
            ck_assert(options_config(&program, buf_text(&text), text.len, "test"));
            for (size_t i = 0; i < dirs.count * PATHS; i++)
                found += (unsigned)!strcmp(dirs.items[i / PATHS], paths[i % PATHS]) << i % PATHS;
            ck_assert_uint_eq(found, listed);
            ck_assert_ptr_nonnull(strstr(buf_text(&text), "# disks"));
            options_free(&program);
        }
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {an_edit_changes_only_its_lines, a_value_cannot_add_items_or_lines,
                                  a_comment_comes_and_goes, the_parser_agrees_after_random_edits,
                                  NULL};
    Suite *suite = suite_create("conf_edit");
    (void)suite_case(suite, "conf_edit", tests);
    return suite_run(suite);
}
