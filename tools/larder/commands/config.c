/* Implements `larder config`, which shows the report of `larder server` (server/settings/report.h),
 * and `larder config unset`, which leaves most of the work to that server (server/settings/unset.h
 * and request.h). For `larder config set`, see machine/config_set.h. */
#include <ctype.h>
#include <errno.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "tools/larder/commands/machine/config_alerts.h"
#include "tools/larder/commands/machine/config_set.h"
#include "tools/larder/commands/machine/config_store.h"
#include "tools/larder/commands/server.h"
#include "tools/larder/server/job_request.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/settings/report.h"
#include "tools/larder/server/settings/request.h"
#include "tools/larder/server/settings/table.h"
#include "tools/larder/server/settings/unset.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/running_store.h"

#define ROW "%-24s %-26s  "

enum { POLL_MS = 100, UNSET_MS = 3 * 60 * 1000 };

struct config_options {
    char *store;
    bool json, yes, dry_run;
};

static struct json *find_row(const struct settings_report *report, const char *name)
{
    return json_find(report->rows, "name", name);
}

/* --- Showing --- */

static void print_row(const struct setting_row *row)
{
    say(ROW, row->name, row->value);
    if (row->origin == FROM_STORE)
        say("store%s%s%s%s\n", *row->edit ? ", from " : "", row->edit,
            *row->place ? ", which overrides " : "", row->place);
    else if (row->origin == FROM_VARIABLE)
        say("variable %s\n", row->place);
    else
        say("%s\n", *row->place ? row->place : setting_origin_name(row->origin));
}

/*
 * Prints the settings that have their default if `defaults` is set, and otherwise the rest. Unless
 * `name` is NULL, it prints only that setting.
 */
static void print_rows(const struct settings_report *report, const char *name, bool defaults)
{
    for (size_t i = 0; i < json_count(report->rows); i++) {
        struct setting_row row = setting_row_read(json_item(report->rows, i));
        if ((row.origin == FROM_DEFAULT) == defaults && (!name || strcmp(name, row.name) == 0))
            print_row(&row);
    }
}

/* Returns whether the setting's value is this file. The value may be relative to the server's
 * directory, so only the base names are compared. */
static bool names_file(const struct settings_report *report, const char *setting, const char *file)
{
    return strcmp(basename(setting_row_read(find_row(report, setting)).value), basename(file)) == 0;
}

/* Returns whether the server could start with this file, and prints any mistake in its lines. The
 * files of the master and the volume server need only be readable, because only those programs can
 * check their lines. */
static bool is_usable(const struct settings_report *report, const char *file)
{
    return given_file_version(file) &&
           (names_file(report, "master-config", file) ||
            names_file(report, "volume-config", file) || server_check_config(file));
}

/* Warns if the server is not running, or if a configuration file has changed since its start. */
static void warn_if_outdated(const struct settings_report *report)
{
    if (!settings_report_is_running(report)) {
        output_error("warning: 'larder server' is not running on this disk, or is still starting. "
                     "These are the settings of its last run");
        return;
    }

    /* Compare each file's version, which changes with its settings, to the version in the
     * report. */
    const char *changed = "";
    for (size_t i = 0; i < json_count(report->rows); i++) {
        struct setting_row row = setting_row_read(json_item(report->rows, i));
        if (!row.file_version || strcmp(row.file, changed) == 0 ||
            row.file_version == given_file_version(row.file))
            continue;

        changed = row.file;
        if (!is_usable(report, changed)) {
            output_error(
                "warning: %s %s. Correct that before you restart the server, or it will not start",
                changed, given_file_version(changed) ? "has the mistake above" : "cannot be read");
            return;
        }
    }

    if (*changed)
        output_error("warning: %s has changed since the start. Restart the server to apply it",
                     changed);
}

static int show(const struct settings_report *report, const char *name, bool as_json)
{
    SCOPED_BUF text = {};
    if (as_json) {
        json_add_value(&text, name ? find_row(report, name) : report->rows);
        say("%s\n", buf_text(&text));
    } else {
        say(ROW "ORIGIN\n", "SETTING", "VALUE");
        print_rows(report, name, false);
        print_rows(report, name, true);
    }

    bool ok = output_flush();
    settings_report_warn(report);
    request_warn(report->dir);
    warn_if_outdated(report);
    return ok ? EXIT_OK : EXIT_FAILED;
}

/* --- Unsetting --- */

/* Says what will change, and asks if that could do harm. */
static bool confirm_default(const struct setting_spec *spec, const struct setting_row *row,
                            const struct job_options *job)
{
    say("%s will change from %s to its default (%s).\n", row->name, row->value, row->standard);
    if (spec->effect)
        say("%s\n", spec->effect);
    if (!setting_belongs_to_store(spec))
        say("This machine's servers will restart.\n");
    else if (!spec->is_secret)
        say("The store's masters will restart in turn.\n");
    return spec->is_harmless ? output_flush() : config_set_confirm(job);
}

/* Returns whether the server could drop the setting now. If not, it prints the reason. */
static bool can_unset(const struct settings_report *report, const struct setting_row *row)
{
    const char *obstacle = settings_report_find_obstacle(report, row->name);
    if (!settings_report_is_running(report))
        output_error("cannot unset %s, because 'larder server' is not running on this disk. Start "
                     "it, and run the command again",
                     row->name);
    else if (*row->place)
        output_error("cannot unset %s, because the server was started with it (%s). Remove it "
                     "there, restart the server, and run the command again",
                     row->name, row->place);
    else if (*obstacle)
        output_error("cannot unset %s, because %s", row->name, obstacle);
    else
        return true;
    return false;
}

/* Returns whether the server has yet to carry out a request to drop this setting. */
static bool is_pending(const struct settings_report *report, const char *name)
{
    char pending[SETTING_NAME_SIZE];
    return unset_read_request(report->dir, pending) && strcmp(pending, name) == 0;
}

/*
 * Waits until the server has handled the request, prints the setting's new value, and returns the
 * exit status.
 */
static int await_server(struct settings_report *report, const char *name)
{
    for (uint64_t until_ms = loop_now_ms() + UNSET_MS; is_pending(report, name);) {
        if (loop_now_ms() >= until_ms) {
            output_error("%s has not been dropped yet. The server will drop it once it is running "
                         "and the store accepts writes; see its log, and 'larder status'",
                         name);
            return EXIT_FAILED;
        }
        interrupt_sleep(POLL_MS);
    }

    int error = settings_report_reload(report);
    struct setting_row row = setting_row_read(find_row(report, name));
    if (error || (row.origin != FROM_DEFAULT && row.origin != FROM_VARIABLE)) {
        output_error("the server has not %s %s. Its log has the reason",
                     error ? "reported the new value of" : "dropped", name);
        return EXIT_FAILED;
    }

    say("Done. The setting is now:\n");
    print_row(&row);
    return EXIT_OK;
}

static bool unset_for_store(struct settings_report *report, const struct setting_spec *spec,
                            const struct job_options *job)
{
    struct setting_row row = settings_report_row(report, spec->name);
    if (row.origin == FROM_DEFAULT && !request_exists(report->dir)) {
        say("%s already has its default: %s\n", spec->name, row.value);
        return true;
    }

    struct new_settings settings = {};
    new_settings_add_default(&settings, spec);
    bool ok = config_store_check(report, &settings) && confirm_default(spec, &row, job);
    if (ok && !job->dry_run)
        ok = config_store_change(report, &settings);
    new_settings_free(&settings);
    return ok;
}

/* The request to the server is a file with the setting's name in it. */
static int drop_from_disks(struct settings_report *report, const char *name)
{
    SCOPED_BUF text = {};
    buf_adds(&text, name);
    int error = job_request_write_file(report->dir, UNSET_REQUEST, &text, false);
    if (!error)
        return await_server(report, name);

    output_error("cannot ask the server to drop %s: %s", name,
                 error == EEXIST ? "it is still dropping another setting. Try again later"
                                 : strerror(error));
    return EXIT_FAILED;
}

/* Deletes the setting's line from the service's server.conf, and then what the disks remember. */
static int unset_line(struct settings_report *report, const struct setting_spec *spec,
                      struct job_options *job)
{
    struct setting_row row = settings_report_row(report, spec->name);
    if (*row.obstacle) {
        output_error("cannot unset %s, because %s", spec->name, row.obstacle);
        return EXIT_FAILED;
    }
    if (!confirm_default(spec, &row, job))
        return EXIT_FAILED;

    job->yes = true;
    int result = config_set_delete_line(job, spec);
    if (result != EXIT_OK || job->dry_run)
        return result;
    if (!settings_report_is_running(report) && spec->memory != BY_DISKS)
        return EXIT_OK;

    (void)settings_report_reload(report);
    row = settings_report_row(report, spec->name);
    if (spec->memory != BY_DISKS || row.origin == FROM_DEFAULT)
        return await_server(report, spec->name);
    return can_unset(report, &row) ? drop_from_disks(report, spec->name) : EXIT_FAILED;
}

/* Returns whether the command can delete a line of the setting, because the service's server.conf
 * has one. A store that the user has named must have been started with that file. */
static bool has_line(const struct settings_report *report, const struct setting_spec *spec,
                     bool is_named)
{
    SCOPED_BUF path = {};
    if (new_setting_other_job(spec) || !config_set_has_line(spec, &path))
        return false;
    if (!report->rows)
        return !is_named;
    return json_find(report->rows, "file", buf_text(&path)) && !setting_belongs_to_store(spec);
}

static int unset(struct settings_report *report, const char *name, struct job_options *job)
{
    const struct setting_spec *spec = settings_find(name);
    struct setting_row row = settings_report_row(report, name);
    if (spec && setting_belongs_to_store(spec))
        return unset_for_store(report, spec, job) ? EXIT_OK : EXIT_FAILED;

    if (is_pending(report, name) && !job->dry_run) {
        output_note("Waiting for the server, which has already been asked to drop the setting.");
        return await_server(report, name);
    }

    if (!can_unset(report, &row))
        return EXIT_FAILED;
    if (!spec || row.origin == FROM_DEFAULT) {
        say("%s already has its default: %s\n", name, row.value);
        return EXIT_OK;
    }

    if (!confirm_default(spec, &row, job))
        return EXIT_FAILED;
    return job->dry_run ? EXIT_OK : drop_from_disks(report, name);
}

/* --- The command --- */

/* Appends a directory of the store that `larder server` runs here, if there is one. `store` is the
 * directory that the user has named, or NULL. Prints an error and returns false if that is wrong.
 */
static bool find_directory(const char *store, struct buf *dir)
{
    if (!store)
        local_config_discover();
    else if (!local_config_load_store(store))
        return false;

    if (local_config_disk())
        buf_adds(dir, local_config_disk());
    if (!dir->len && !running_store_find(dir))
        buf_clear(dir);
    return true;
}

static void explain_missing_report(const char *dir, int error)
{
    if (!*dir)
        output_error("found no store that 'larder server' has run on this machine. %s one of its "
                     "directories with --store DIR",
                     geteuid() ? "Run the command with sudo, or name" : "Name");
    else if (error == ELOOP)
        output_error("cannot read %s/" REPORT_FILE ", because that path has a symbolic link that "
                     "another user could have made. Give the real directory with --store",
                     dir);
    else if (error == EACCES)
        output_error("cannot read %s/" REPORT_FILE ": %s. Run the command %s", dir, strerror(error),
                     local_config_advise_user());
    else
        output_error("cannot read %s/" REPORT_FILE ": %s. Start or restart 'larder server', which "
                     "writes that file",
                     dir, strerror(error));
}

/* Carries out the command for the store in `dir`, which is "" if there is none. `settings` are
 * those of `set`. Otherwise they are empty, and `name` may name a setting. */
static int dispatch(const struct config_options *options, const char *dir,
                    struct new_settings *settings, const char *name, bool unsets)
{
    struct job_options job = {.dry_run = options->dry_run, .yes = options->yes};
    struct settings_report report = {.dir = -1};
    int error = *dir ? settings_report_open(&report, dir) : ENOENT;
    if (!error)
        settings_report_find_home(&report);

    /* The service's server.conf can be changed before its store has run. */
    const struct setting_spec *spec = unsets ? settings_find(name) : NULL;
    bool deletes_line = spec && has_line(&report, spec, getenv("LARDER_STORE") != NULL);
    int result = EXIT_FAILED;
    if (settings->count && error != EACCES && error != ELOOP) {
        if (config_alerts_encrypt(settings, error ? "" : dir))
            result = config_set_run(&job, error ? NULL : &report, settings);
    } else if (deletes_line) {
        result = error ? config_set_delete_line(&job, spec) : unset_line(&report, spec, &job);
    } else if (error) {
        explain_missing_report(dir, error);
    } else if (name && !find_row(&report, name)) {
        output_error("there is no setting '%s'. 'larder config' lists them all",
                     options_redact(name));
        result = EXIT_TROUBLE;
    } else {
        result = unsets ? unset(&report, name, &job) : show(&report, name, options->json);
    }

    settings_report_close(&report);
    return result == EXIT_OK && !output_flush() ? EXIT_FAILED : result;
}

/* Accepts the name in any case, with underscores, and with the prefix "no-". */
static const char *normalize_name(char *name)
{
    for (char *at = name; *at; at++)
        *at = (char)(*at == '_' ? '-' : tolower((unsigned char)*at));
    return strncmp(name, "no-", strlen("no-")) == 0 ? name + strlen("no-") : name;
}

static int run(const struct config_options *options, char **args, int count)
{
    bool unsets = count && strcmp(args[0], "unset") == 0;
    bool sets = count && strcmp(args[0], "set") == 0;
    bool is_complete = sets ? count > 1 : unsets ? count == 2 : count <= 1;
    if (!is_complete || ((sets || unsets) && options->json)) {
        output_error(
            "config: use 'larder config [--json] [NAME]', 'larder config set NAME VALUE' or "
            "'larder config unset NAME'");
        return EXIT_TROUBLE;
    }

    /* A job refuses a store in this variable that is not the service's. */
    if (options->store && setenv("LARDER_STORE", options->store, 1))
        out_of_memory();
    const char *store = getenv("LARDER_STORE");
    if (store && !*store) {
        (void)unsetenv("LARDER_STORE");
        store = NULL;
    }

    struct new_settings settings = {};
    SCOPED_BUF dir = {};
    const char *name = count && !sets ? normalize_name(args[count - 1]) : NULL;
    int result = EXIT_FAILED;
    if (sets && !(new_settings_parse(&settings, args + 1, (size_t)count - 1) &&
                  new_settings_check(&settings) && config_alerts_read(&settings)))
        result = EXIT_TROUBLE;
    else if (find_directory(store, &dir))
        result = dispatch(options, buf_text(&dir), &settings, name, unsets);

    new_settings_free(&settings);
    return result;
}

int config_run(int argc, char **argv)
{
    struct config_options o = {};
    const struct option_spec options[] = {
        {"store", 0, OPTION_TEXT, &o.store, 0, 0, NULL, "DIR",
         "use the store that 'larder server' runs on DIR (default: LARDER_STORE, otherwise the "
         "store that is configured in /etc/larder)"},
        {"json", 'j', OPTION_FLAG, &o.json, 0, 0, NULL, NULL, "print the settings as JSON"},
        {"dry-run", 'n', OPTION_FLAG, &o.dry_run, 0, 0, NULL, NULL,
         "with set or unset, only say what would change"},
        {"yes", 'y', OPTION_FLAG, &o.yes, 0, 0, NULL, NULL,
         "with set or unset, do not ask for confirmation"},
    };

    const struct option_program program = {
        "larder config", "[OPTION]... [NAME | set NAME VALUE... | unset NAME]",
        "Shows the settings with which 'larder server' runs on this machine, and the origin of\n"
        "each: a file and line, the command line, a variable, a disk, the store, or the default.\n"
        "For the store, it says on which machine and when the value was set. It prints no "
        "secret.\n\n"
        "'set' changes one or more settings, and 'unset' restores a default. Both refuse a wrong\n"
        "value first, and ask if a change could do harm. A VALUE replaces a whole list. A switch "
        "is\n"
        "'on' or 'off'. If a command is interrupted, run it again.\n\n"
        "A setting of the store, such as 'replicas' or 'cors', changes on all machines, and only\n"
        "their masters restart. That works in a container too. For any other setting, run the\n"
        "command as root. It edits /etc/larder/server.conf, restarts the service if it is "
        "running,\n"
        "and undoes a change with which that cannot start. See larder-server(8), 'Settings'.\n\n"
        "The store sends a message about each problem to the URL in 'alert', and fetches the\n"
        "URL in 'heartbeat' every minute while all is well. 'set' tests such a URL first, and\n"
        "reads up to four, one per line, from standard input if VALUE is '-'. See\n"
        "larder-metrics(7), 'Get alerts'.\n\n"
        "Exit status: 0 success, 1 failure or refusal, 2 usage error.\n\n"
        "Examples:\n"
        "  # Show all settings.\n"
        "  larder config\n"
        "  # Give the store a further name, and use that name in shared links.\n"
        "  larder config set name s3.example s3-url https://s3.example\n"
        "  # Stop trusting any proxy.\n"
        "  larder config unset trusted-proxy",
        options, countof(options)};

    int rest = argc;
    enum options_result parsed = options_parse(&program, argc, argv, &rest);
    int result = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    if (parsed == OPTIONS_OK)
        result = run(&o, argv + rest, argc - rest);
    options_free(&program);
    return result;
}
