/* Collects the lines of --master-config and --volume-config that name a setting. */
#include "tools/larder/server/options/own_files.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/options/options_trace.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/settings/table.h"

enum { DERIVED = 5 }; /* The length of the longer row of `derived`. */

/* programs.c always sets these options, from the disks and the addresses. */
static const char *const derived[][DERIVED] = {
    [TO_MASTER] = {"db", "subvolumes", "port", "advertise"},
    [TO_VOLUMES] = {"dir", "base", "master", "weight", "port"}};

/* Checks the lines that the store would remember, and those for single sign-on. */
static bool check_master_lines(const struct buf *text, const char *path)
{
    struct option_spec specs[SETTING_SPECS_MAX];
    struct option_program program = {.name = "larder server", .options = specs};
    enum option_switch flag = OPTION_UNSET;
    char *value = NULL;
    for (const struct setting_spec *row = settings_table(); row->name; row++) {
        bool is_shared = row->to == TO_MASTER && setting_belongs_to_store(row) && !row->preset;
        if (!is_shared && !setting_is_sso(row))
            continue;
        specs[program.count++] =
            setting_is_flag(row)
                ? (struct option_spec){row->name, .kind = OPTION_SWITCH, .target = &flag}
                : (struct option_spec){row->name, .kind = OPTION_TEXT, .target = (void *)&value};
    }

    bool ok = options_config_subset(&program, buf_text(text), text->len, path);
    free(value);
    return ok;
}

static bool note_line(void *lines, const struct option_spec *option, const char *value,
                      const char *file, unsigned line)
{
    return given_add((struct given **)lines, option, value, file, line);
}

/* Collects the file's lines in `*lines`, and warns about those that set a derived option. A file
 * that cannot be read is skipped, because the server itself reports that. So is a pipe, which only
 * the server may read. */
static bool read_file(const char *path, enum recipient to, struct given **lines)
{
    SCOPED_BUF text = BUF_INIT;
    if (!path || !given_file_version(path) || durable_read(AT_FDCWD, path, &text))
        return true;
    if (to == TO_MASTER && !check_master_lines(&text, path))
        return false;

    struct option_spec specs[SETTING_SPECS_MAX + DERIVED];
    struct option_program program = {.name = "larder server", .options = specs};
    for (const struct setting_spec *row = settings_table(); row->name; row++)
        if (row->to & to)
            specs[program.count++] = (struct option_spec){setting_own_name(row), .kind = row->kind};
    for (size_t i = 0; i < DERIVED && derived[to][i]; i++)
        specs[program.count++] = (struct option_spec){derived[to][i], .kind = OPTION_TEXT};
    const struct option_trace trace = {.note = note_line, .arg = (void *)lines};
    (void)!options_trace_subset(&program, buf_text(&text), text.len, path, &trace);

    for (size_t i = 0; i < DERIVED && derived[to][i]; i++)
        given_warn_ignored(
            given_find(*lines, derived[to][i]),
            "'larder server' derives this option from its disks and addresses. Remove the line");
    return true;
}

bool own_files_read(struct machine *machine)
{
    const char *master_config = machine->options->master_config;
    struct stat info;
    machine->has_master_pipe =
        master_config && !stat(master_config, &info) && S_ISFIFO(info.st_mode);

    if (!read_file(master_config, TO_MASTER, &machine->master_lines))
        return false;
    return read_file(machine->options->volume_config, TO_VOLUMES, &machine->volume_lines);
}
