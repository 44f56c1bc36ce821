/* Works out the lines of an earlier release's last start, mainly from its report (report.h). */
#include "tools/larder/server/settings/earlier_lines.h"

#include <string.h>

#include "tools/larder/server/disks/state_file.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/settings/in_force.h"
#include "tools/larder/server/settings/report.h"
#include "tools/larder/server/settings/table.h"

/* Returns the line that a row of the report shows, or NULL. The report lacks a value that the store
 * has overridden, so this start's `line` then counts as unchanged. */
static const char *read_line(const struct machine *machine, const struct setting_spec *setting,
                             const struct setting_row *row, const char *line)
{
    if (row->origin == FROM_STORE)
        return *row->place || given_find(machine->variables, setting->name) ? line : NULL;
    if (!*row->place)
        return NULL;

    if (setting_is_flag(setting))
        return strcmp(row->value, "on") == 0 ? "true" : "false";
    if (strstr(row->value, "(auto)"))
        return "auto";
    bool was_empty = line && !*line && strcmp(row->value, row->standard) == 0;
    return was_empty ? "" : row->value;
}

/* Returns whether the store has never had a second master. It then took a BY_CLUSTER setting from
 * each start's line, so the roster's value is that line, unless the system disk has been lost. */
static bool followed_its_lines(const struct machine *machine)
{
    return !machine->members->roster->remembers_options && !state_file_is_lost(machine);
}

static bool is_new_in_1_8(enum roster_option option)
{
    return option == SHARED_ALLOW_UNENCRYPTED || option == SHARED_ALERT ||
           option == SHARED_HEARTBEAT;
}

void earlier_lines_recall(struct machine *machine, const char *const lines[SHARED_SETTINGS])
{
    struct membership *members = machine->members;
    bool is_sole = role_of(members) == ROLE_SOLE;
    SCOPED_BUF text = {};
    in_force_read_last(machine, &text);
    SCOPED_JSON *report = json_parse_names(buf_text(&text), text.len, NULL);

    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++) {
        const struct setting_spec *setting = settings_find(roster_option_names[i]);
        const struct json *json = json_find(json_member(report, "settings"), "name", setting->name);
        struct setting_row row = setting_row_read(json);
        struct own_setting *own = &members->shared[i];
        if (i == SHARED_ERASURE) /* The record has always had this line. */
            continue;
        if (is_new_in_1_8(i)) /* Its line cannot have applied before. */
            continue;

        /* Without a report, a sole master applies its lines, and any other only records them. */
        const char *last_line = is_sole ? NULL : lines[i];
        if (is_sole && !members->roster)
            last_line = lines[i];
        else if (is_sole && setting->memory == BY_CLUSTER && followed_its_lines(machine))
            last_line = members->roster->options[i];
        else if (json && lines[i]) /* Otherwise that release would have kept the value. */
            last_line = read_line(machine, setting, &row, lines[i]);

        /* Without a roster, the lines were the only place of the values. */
        own_setting_set_line(own, last_line);
        if (is_sole && !members->roster && lines[i])
            own_setting_edit(own, EDIT_LINE, 0, lines[i]);
    }
}
