/* Implements `larder config`, which shows the report of `larder server` (server/settings/report.h),
 * and `larder config unset`, which leaves the work to that server (server/settings/unset.h).
 * `larder config set` is a job (machine/config_set.h). */
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "tools/larder/commands/machine/config_set.h"
#include "tools/larder/commands/machine/job.h"
#include "tools/larder/commands/server.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/settings/report.h"
#include "tools/larder/server/settings/table.h"
#include "tools/larder/server/settings/unset.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/question.h"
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
    if (row->origin == FROM_STORE && *row->place)
        say("store, which overrides %s\n", row->place);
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
    SCOPED_BUF text = BUF_INIT;
    if (as_json) {
        json_add_value(&text, name ? find_row(report, name) : report->rows);
        say("%s\n", buf_text(&text));
    } else {
        say(ROW "ORIGIN\n", "SETTING", "VALUE");
        print_rows(report, name, false);
        print_rows(report, name, true);
    }

    bool ok = output_flush() && buf_ok(&text);
    settings_report_warn(report);
    warn_if_outdated(report);
    return ok ? EXIT_OK : EXIT_FAILED;
}

/* --- Unsetting --- */

/* Says what will change, and returns whether that needs no confirmation. */
static bool announce(const struct settings_report *report, const struct setting_row *row)
{
    const struct setting_spec *setting = settings_find(row->name);
    bool is_harmless = setting && setting->is_harmless;
    say("%s will change from %s to its default (%s).\n", row->name, row->value, row->standard);
    if (setting && setting->effect)
        say("%s\n", setting->effect);

    say("This machine's servers will restart.\n");

    if (settings_report_say_overridden(report))
        is_harmless = false;

    if (row->origin == FROM_STORE)
        say("If another machine is configured with this setting, its next start sets it again.\n");
    return is_harmless;
}

/* Returns whether the server could drop the setting now. If not, it prints the reason. */
static bool can_unset(const struct settings_report *report, const struct setting_row *row)
{
    if (!settings_report_is_running(report))
        output_error("cannot unset %s, because 'larder server' is not running on this disk. Start "
                     "it, and run the command again",
                     row->name);
    else if (*row->place)
        output_error("cannot unset %s, because the server was started with it (%s). Remove it "
                     "there, restart the server, and run the command again",
                     row->name, row->place);
    else if (*row->obstacle)
        output_error("cannot unset %s, because %s", row->name, row->obstacle);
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

static int unset(struct settings_report *report, const char *name,
                 const struct config_options *options)
{
    struct setting_row row = setting_row_read(find_row(report, name));

    if (is_pending(report, name) && !options->dry_run) {
        output_note("Waiting for the server, which has already been asked to drop the setting.");
        return await_server(report, name);
    }

    if (!can_unset(report, &row))
        return EXIT_FAILED;
    if (row.origin == FROM_DEFAULT) {
        say("%s already has its default: %s\n", name, row.value);
        return EXIT_OK;
    }

    bool is_harmless = announce(report, &row);
    if (!output_flush())
        return EXIT_FAILED;
    if (options->dry_run)
        return EXIT_OK;

    bool is_confirmed = is_harmless || options->yes;
    if (!is_confirmed && question_can_ask())
        is_confirmed = question_ask("Drop the setting?");
    if (!is_confirmed) {
        output_error("nothing was changed. To confirm the change, add --yes");
        return EXIT_FAILED;
    }

    /* The request to the server is a symbolic link whose target is the setting's name. */
    if (symlinkat(name, report->dir, UNSET_REQUEST) == 0)
        return await_server(report, name);
    output_error("cannot ask the server to drop %s: %s", name,
                 errno == EEXIST ? "it is still dropping another setting. Try again later"
                                 : strerror(errno));
    return EXIT_FAILED;
}

/* --- The command --- */

/*
 * Appends a directory of the store that `larder server` runs here. `store` is the value of --store,
 * or NULL. Prints an error and returns false if there is no such directory.
 */
static bool find_directory(const char *store, struct buf *dir)
{
    if (!store)
        store = getenv("LARDER_STORE");
    if (!store || !*store)
        local_config_discover();
    else if (!local_config_load_store(store))
        return false;

    if (local_config_disk())
        buf_adds(dir, local_config_disk());
    if (dir->len || running_store_find(dir))
        return true;

    output_error("found no store that 'larder server' has run on this machine. %s one of its "
                 "directories with --store DIR",
                 geteuid() ? "Run the command with sudo, or name" : "Name");
    return false;
}

static bool open_report(struct settings_report *report, const char *dir)
{
    int error = settings_report_open(report, dir);
    if (!error)
        settings_report_find_home(report);
    else if (error == ELOOP)
        output_error("cannot read %s/" REPORT_FILE ", because that path has a symbolic link that "
                     "another user could have made. Give the real directory with --store",
                     dir);
    else
        output_error("cannot read %s/" REPORT_FILE ": %s. %s", dir, strerror(error),
                     error == EACCES ? "Run the command with sudo"
                                     : "Start or restart 'larder server', which writes that file");
    return !error;
}

static int set(const struct config_options *options, char **words, size_t count)
{
    struct job_options job = {.dry_run = options->dry_run, .yes = options->yes};

    /* The job refuses a store in this variable that is not the service's. */
    if (options->store && setenv("LARDER_STORE", options->store, 1)) {
        output_error("out of memory");
        return EXIT_FAILED;
    }
    return config_set_run(&job, words, count);
}

static int run(const struct config_options *options, char **args, int count)
{
    SCOPED_BUF dir = BUF_INIT;
    bool unsets = count && strcmp(args[0], "unset") == 0;
    bool sets = count && strcmp(args[0], "set") == 0;
    if (sets && count > 1 && !options->json)
        return set(options, args + 1, (size_t)count - 1);

    bool is_misused = unsets ? count != 2 || options->json : sets || count > 1;
    if (is_misused) {
        output_error(
            "config: use 'larder config [--json] [NAME]', 'larder config set NAME VALUE' or "
            "'larder config unset NAME'");
        return EXIT_TROUBLE;
    }

    /* Accept the name in any case, with underscores, and with the prefix "no-". */
    char *name = count ? args[count - 1] : NULL;
    for (char *at = name; at && *at; at++)
        *at = (char)(*at == '_' ? '-' : tolower((unsigned char)*at));
    if (name && strncmp(name, "no-", strlen("no-")) == 0)
        name += strlen("no-");

    struct settings_report report = {.dir = -1};
    int result = EXIT_TROUBLE;
    if (!find_directory(options->store, &dir) || !open_report(&report, buf_text(&dir)))
        result = EXIT_FAILED;
    else if (name && !find_row(&report, name))
        output_error("there is no setting '%s'. 'larder config' lists them all",
                     options_redact(name));
    else if (name && unsets)
        result = unset(&report, name, options);
    else
        result = show(&report, name, options->json);
    settings_report_close(&report);

    if (result == EXIT_OK && !output_flush())
        return EXIT_FAILED;
    return result;
}

int config_run(int argc, char **argv)
{
    struct config_options o = {0};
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
        "It prints no secret.\n\n"
        "'set' writes one or more settings to /etc/larder/server.conf, restarts the service if it\n"
        "is running, and says whether other machines need them too. Run it as root. It asks if a\n"
        "change could do harm, and undoes a change with which the service cannot start. If it is\n"
        "interrupted, run it again. A VALUE replaces a whole list. A switch is 'on' or 'off'.\n\n"
        "A setting from a disk or the store is remembered, and applies even without its line.\n"
        "'unset' restores its default. It says what will change, asks if that could do harm, and\n"
        "restarts this machine's servers. See larder-server(8), 'Options that are remembered'.\n\n"
        "Exit status: 0 success, 1 failure or refusal, 2 usage error.\n\n"
        "Examples:\n"
        "  # Show all settings.\n"
        "  larder config\n"
        "  # Give the store a further name, and use that name in shared links.\n"
        "  larder config set name s3.example s3-url https://s3.example\n"
        "  # Stop trusting a proxy whose line you have deleted.\n"
        "  larder config unset trusted-proxy",
        options, sizeof options / sizeof options[0]};

    int rest = argc;
    enum options_result parsed = options_parse(&program, argc, argv, &rest);
    int result = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    if (parsed == OPTIONS_OK)
        result = run(&o, argv + rest, argc - rest);
    options_free(&program);
    return result;
}
