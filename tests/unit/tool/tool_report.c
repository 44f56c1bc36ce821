/*
 * When a setting in the report of `larder server` counts as left over from a deleted line.
 *
 * The report lists the settings in force, and where each comes from. The disks or the store
 * remember some settings, so deleting a line from a file may leave its value in force. larder warns
 * of that. Each case has a setting's row in the previous report, and its row at this start.
 */
#include "tests/unit/suite.h"
#include "tools/larder/server/settings/report.h"

struct state {
    enum setting_origin origin;
    const char *value;
    const char *place; /* The FILE:LINE that gives the setting, or "command line". */
    const char *file;  /* The file that has the line, or had it before it was deleted. */
};

static const struct {
    struct state before, now;
    bool is_left_over;
} cases[] = {
    /* The line was deleted, but the disks or the store remember its value. */
    {{FROM_FILE, "a", "/f:1", "/f"}, {FROM_DISK, "a", "", ""}, true},
    {{FROM_FILE, "a", "/f:1", "/f"}, {FROM_STORE, "a", "", ""}, true},
    /* The warning outlasts further starts, until another machine changes the value. */
    {{FROM_STORE, "a", "", "/f"}, {FROM_STORE, "a", "", ""}, true},
    {{FROM_STORE, "a", "", "/f"}, {FROM_STORE, "b", "", ""}, false},
    /* The line has returned, or has moved to the command line. */
    {{FROM_DISK, "a", "", "/f"}, {FROM_FILE, "a", "/f:2", "/f"}, false},
    {{FROM_FILE, "a", "/f:1", "/f"}, {FROM_COMMAND_LINE, "a", "command line", ""}, false},
    /* The line stated the default, or the store overrode it. */
    {{FROM_FILE, "a", "/f:1", "/f"}, {FROM_DEFAULT, "a", "", ""}, false},
    {{FROM_STORE, "a", "/f:1", "/f"}, {FROM_STORE, "a", "", ""}, false},
    {{FROM_FILE, "a", "/f:1", "/f"}, {FROM_STORE, "b", "/f:1", "/f"}, false},
    /* There never was a line. */
    {{FROM_COMMAND_LINE, "a", "command line", ""}, {FROM_DISK, "a", "", ""}, false},
    {{FROM_STORE, "a", "", ""}, {FROM_STORE, "a", "", ""}, false},
};

static struct setting_row row_of(const struct state *state)
{
    return (struct setting_row){"zone",       state->value, "", state->origin,
                                state->place, state->file,  0,  ""};
}

START_TEST(only_the_value_of_a_deleted_line_is_left_over)
{
    SCOPED_BUF text = BUF_INIT;
    struct setting_row before = row_of(&cases[_i].before), now = row_of(&cases[_i].now);
    setting_row_write(&before, &text);
    SCOPED_JSON *stored = json_parse(buf_text(&text), text.len, NULL);
    before = setting_row_read(stored);
    setting_follow(&now, &before);
    ck_assert_int_eq(setting_is_left_over(&now), cases[_i].is_left_over);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tool_report");
    TCase *tcase = suite_case(suite, "report", (const TTest *const[]){NULL});
    tcase_add_loop_test(tcase, only_the_value_of_a_deleted_line_is_left_over, 0,
                        sizeof cases / sizeof *cases);
    return suite_run(suite);
}
