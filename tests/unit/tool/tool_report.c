/*
 * When a setting in the report of `larder server` counts as left over from a deleted line.
 *
 * The report lists the settings in force, and where each comes from. The disks or the store
 * remember some settings, so deleting a line from a file may leave its value in force. larder warns
 * of that. Each case has a setting's row in the previous report, and its row at this start.
 */
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/server/settings/report.h"

struct state {
    enum setting_origin origin;
    const char *value;
    const char *place; /* The FILE:LINE that gives the setting, or "command line". */
    const char *file;  /* The file that has the line, or had it before it was deleted. */
};

static const struct row {
    const char *name;
    struct state before, now;
    bool is_left_over;
} cases[] = {
    /* The line was deleted, but the disks or the store remember its value. */
    {.name = "the disks remember",
     .before = {.origin = FROM_FILE, .value = "a", .place = "/f:1", .file = "/f"},
     .now = {.origin = FROM_DISK, .value = "a"},
     .is_left_over = true},
    {.name = "the store remembers",
     .before = {.origin = FROM_FILE, .value = "a", .place = "/f:1", .file = "/f"},
     .now = {.origin = FROM_STORE, .value = "a"},
     .is_left_over = true},
    /* The warning outlasts further starts, until another machine changes the value. */
    {.name = "a further start",
     .before = {.origin = FROM_STORE, .value = "a", .file = "/f"},
     .now = {.origin = FROM_STORE, .value = "a"},
     .is_left_over = true},
    {.name = "another machine changes the value",
     .before = {.origin = FROM_STORE, .value = "a", .file = "/f"},
     .now = {.origin = FROM_STORE, .value = "b"},
     .is_left_over = false},
    /* The line has returned, or has moved to the command line. */
    {.name = "the line returns",
     .before = {.origin = FROM_DISK, .value = "a", .file = "/f"},
     .now = {.origin = FROM_FILE, .value = "a", .place = "/f:2", .file = "/f"},
     .is_left_over = false},
    {.name = "the line moves to the command line",
     .before = {.origin = FROM_FILE, .value = "a", .place = "/f:1", .file = "/f"},
     .now = {.origin = FROM_COMMAND_LINE, .value = "a", .place = "command line"},
     .is_left_over = false},
    /* The line stated the default, or the store overrode it. */
    {.name = "the line stated the default",
     .before = {.origin = FROM_FILE, .value = "a", .place = "/f:1", .file = "/f"},
     .now = {.origin = FROM_DEFAULT, .value = "a"},
     .is_left_over = false},
    {.name = "an overridden line is deleted",
     .before = {.origin = FROM_STORE, .value = "a", .place = "/f:1", .file = "/f"},
     .now = {.origin = FROM_STORE, .value = "a"},
     .is_left_over = false},
    {.name = "the store overrides the line",
     .before = {.origin = FROM_FILE, .value = "a", .place = "/f:1", .file = "/f"},
     .now = {.origin = FROM_STORE, .value = "b", .place = "/f:1", .file = "/f"},
     .is_left_over = false},
    /* There never was a line. */
    {.name = "an option is dropped",
     .before = {.origin = FROM_COMMAND_LINE, .value = "a", .place = "command line"},
     .now = {.origin = FROM_DISK, .value = "a"},
     .is_left_over = false},
    {.name = "only the store has the setting",
     .before = {.origin = FROM_STORE, .value = "a"},
     .now = {.origin = FROM_STORE, .value = "a"},
     .is_left_over = false},
};

static struct setting_row row_of(const struct state *state)
{
    return (struct setting_row){.name = "zone",
                                .value = state->value,
                                .standard = "",
                                .origin = state->origin,
                                .place = state->place ? state->place : "",
                                .file = state->file ? state->file : "",
                                .edit = "",
                                .obstacle = ""};
}

LOOP_TEST(only_the_value_of_a_deleted_line_is_left_over, ROW_COUNT(cases))
{
    const struct row *row = &cases[_i];

    /* The previous report is stored as JSON between the two starts. */
    const struct setting_row written = row_of(&row->before);
    SCOPED_BUF text = {};
    setting_row_write(&written, &text);
    SCOPED_JSON *stored = json_parse(buf_text(&text), text.len, NULL);
    const struct setting_row before = setting_row_read(stored);

    struct setting_row now = row_of(&row->now);
    setting_follow(&now, &before);

    ck_row(setting_is_left_over(&now) == row->is_left_over);
}

int main(void)
{
    return run_tests();
}
