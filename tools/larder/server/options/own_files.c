/* Collects the lines of --master-config and --volume-config that name a setting. */
#include "tools/larder/server/options/own_files.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "common/base/files/file_advice.h"
#include "common/base/options/options_trace.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/settings/check.h"
#include "tools/larder/server/settings/table.h"
#include "tools/larder/terminal/output.h"

enum { DERIVED = 5 }; /* The length of the longer row of `derived`. */

/* programs.c always sets these options, from the disks and the addresses. */
static const char *const derived[][DERIVED] = {
    [TO_MASTER] = {"db", "subvolumes", "port", "advertise"},
    [TO_VOLUMES] = {"dir", "base", "master", "weight", "port"}};

/* Checks the lines that the store would remember, and those for single sign-on. */
static bool check_master_lines(const struct buf *text, const char *path)
{
    struct settings_parser parser = {.program = {.name = "larder server"}};
    struct option_program *program = &parser.program;
    program->options = parser.specs;
    for (const struct setting_spec *row = settings_table(); row->name; row++) {
        bool is_shared = row->to == TO_MASTER && setting_belongs_to_store(row) && !row->preset;
        if (!is_shared && !setting_is_sso(row))
            continue;
        parser.specs[program->count] = setting_as_option(row, &parser.targets[program->count]);
        program->count++;
    }

    bool ok = options_config_subset(program, buf_text(text), text->len, path);
    options_free(program);
    return ok;
}

/* Collects the file's lines in `*lines`, and warns about those that set a derived option. A file
 * that cannot be read is skipped, because the server itself reports that. So is a pipe, which only
 * the server may read. */
static bool read_file(const char *path, enum recipient to, struct given **lines)
{
    SCOPED_BUF text = {};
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
    const struct option_trace trace = {.note = given_note, .arg = (void *)lines};
    (void)options_trace_subset(&program, buf_text(&text), text.len, path, &trace);

    for (size_t i = 0; i < DERIVED && derived[to][i]; i++)
        given_warn_ignored(
            given_find(*lines, derived[to][i]),
            "'larder server' derives this option from its disks and addresses. Remove the line");
    return true;
}

/* Refuses a --master-config that cannot be read, because its lines would count as deleted. */
static bool check_readable(const char *path)
{
    SCOPED_BUF text = {};
    if (given_file_version(path))
        return true;

    enum status st = durable_read(AT_FDCWD, path, &text);
    const char *why = "it is not a text file, or is too large";
    if (st && st != ST_CORRUPT)
        why = file_advice_unreadable(path, errno);
    output_file_error("--master-config: cannot read", path, why);
    return false;
}

bool own_files_read(struct machine *machine)
{
    const char *master_config = machine->options->master_config;
    struct stat info;
    bool exists = master_config && !stat(master_config, &info);
    bool is_device = exists && S_ISCHR(info.st_mode); /* For example, /dev/null. */
    machine->has_master_pipe = exists && S_ISFIFO(info.st_mode);

    bool needs_file = master_config && *master_config && !is_device && !machine->has_master_pipe;
    if (needs_file && !check_readable(master_config))
        return false;

    if (!read_file(master_config, TO_MASTER, &machine->master_lines) ||
        !check_values(machine->master_lines))
        return false;
    return read_file(machine->options->volume_config, TO_VOLUMES, &machine->volume_lines);
}
