/*
 * Implements `larder config set`. It writes lines of server.conf, and restarts the service. The
 * service's report (server/settings/report.h) then shows whether the lines are in force, which also
 * tells a repeated run whether it must still restart.
 */
#include "tools/larder/commands/machine/config_set.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "tools/larder/commands/machine/new_settings.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/options/shared_options.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/server/settings/report.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/question.h"

/* --- The report --- */

/* Opens the report of the service's last run. If there is none, the report has no rows. */
static void open_report(const struct job *job, struct settings_report *report)
{
    const char *dir = disk_survey_find_file(&job->survey, REPORT_FILE);
    *report = (struct settings_report){.dir = -1};
    if (dir && !settings_report_open(report, dir))
        settings_report_find_home(report);
}

static struct setting_row find_row(const struct settings_report *report,
                                   const struct new_setting *setting)
{
    return setting_row_read(json_find(report->rows, "name", setting->spec->name));
}

/* Returns whether the running service has read the present server.conf, and follows the lines. */
static bool is_in_force(const struct job *job, const struct settings_report *report)
{
    const struct new_settings *settings = job->options.details;
    uint64_t file_version = given_file_version(buf_text(&job->service.conf_path));
    if (!job->service.is_active || !buf_equal(&job->conf.text, &job->conf.saved))
        return false;

    for (size_t i = 0; i < settings->count; i++) {
        struct setting_row row = find_row(report, &settings->items[i]);
        if (row.origin != FROM_FILE || row.file_version != file_version)
            return false;
    }
    return true;
}

/* --- Checks --- */

static bool check_file(const struct new_setting *setting)
{
    const char *path = buf_text(&setting->value);
    if (!new_setting_names_file(setting) || access(path, R_OK) == 0)
        return true;

    output_error("the service cannot read %s: %s. Put the file there, or into /etc/larder, with "
                 "'install -g larder -m 640'",
                 path, strerror(errno));
    return false;
}

static bool check_for_store(const struct job *job, const struct new_setting *setting)
{
    const struct membership *members = job->survey.members;
    size_t disks = 0;
    for (size_t i = 0; i < members->volumes.count; i++)
        disks += !members->volumes.items[i].lost && !members->volumes.items[i].removed;

    unsigned replicas = new_setting_replicas(setting);
    if (setting_belongs_to_store(setting->spec) && role_of(members) == ROLE_VOLUMES)
        output_error("%s applies to the whole store, and this machine has no master. Run the "
                     "command on a machine that 'larder status' lists as a master",
                     setting->spec->name);
    else if (replicas > disks)
        output_error("keeping %u replicas requires %u disks, but the store has only %zu. Add a "
                     "disk first",
                     replicas, replicas, disks);
    else
        return true;
    return false;
}

/* Says what will change, and returns whether that needs no confirmation. */
static bool announce(const struct job *job, const struct settings_report *report)
{
    const struct new_settings *settings = job->options.details;
    bool is_harmless = true;

    for (size_t i = 0; i < settings->count; i++) {
        const struct new_setting *setting = &settings->items[i];
        const char *before = find_row(report, setting).value;
        const char *after = setting->value.len ? setting->value.data : "an empty value";
        if (*before)
            say("%s will change from %s to %s.\n", setting->spec->name, before, after);
        else
            say("%s will change to %s.\n", setting->spec->name, after);

        const char *risk = new_setting_risk(setting, job->survey.members->replicas,
                                            addresses_has_other_volumes(job->survey.members));
        if (risk)
            say("%s\n", risk);
        is_harmless &= !risk;
    }

    size_t overridden = settings_report_say_overridden(report);
    return is_harmless && !overridden;
}

static bool confirm(struct job *job)
{
    if (!job->options.yes && !job->options.dry_run)
        job->options.yes = question_can_ask() && question_ask("Continue?");
    if (job->options.yes || job->options.dry_run)
        return true;

    output_error("nothing was changed. To confirm the change, add --yes");
    return false;
}

static bool plan(struct job *job, const struct settings_report *report)
{
    const struct new_settings *settings = job->options.details;
    for (size_t i = 0; i < settings->count; i++)
        if (!check_for_store(job, &settings->items[i]))
            return false;
    if (!announce(job, report) && !confirm(job))
        return false;
    if (job->service.is_stopped)
        return true;

    if (!job_check_temporary(job) || !job_check_other_disks(job, false))
        return false;
    job_examine_others(job);
    return job_announce_restart(job);
}

/* --- The verdict --- */

/* Returns whether the store's roster has the value in this machine's row, if it keeps that. */
static bool is_in_roster(const struct roster *roster, const struct setting_spec *spec,
                         const struct setting_row *row)
{
    enum roster_option option = shared_options_find(spec->name);
    if (!roster || option == ROSTER_OPTIONS)
        return true;

    const char *value = roster->options[option];
    return strcmp(row->value, value && *value ? setting_in_words(spec, value) : row->standard) == 0;
}

static bool has_store_decided(const struct job *job)
{
    const struct new_settings *settings = job->options.details;
    struct settings_report report;
    open_report(job, &report);

    bool has_decided = settings_report_is_running(&report);
    for (size_t i = 0; i < settings->count && has_decided; i++) {
        struct setting_row row = find_row(&report, &settings->items[i]);
        has_decided = is_in_roster(job->store.roster, settings->items[i].spec, &row);
    }

    settings_report_close(&report);
    return has_decided;
}

static void say_other_machines(const struct setting_spec *spec)
{
    if (setting_belongs_to_store(spec))
        say("The other machines adopt it, and their masters restart in turn. If their server.conf\n"
            "has a line '%s' too, delete it, because their next start would apply it.\n",
            spec->name);
    else
        say("It applies only to this machine. Run the command on each machine that needs it.\n");
}

/* Prints each setting's value, and returns whether all lines are in force. */
static bool judge(const struct job *job)
{
    const struct new_settings *settings = job->options.details;
    struct settings_report report;
    bool ok = true;
    open_report(job, &report);

    for (size_t i = 0; i < settings->count; i++) {
        const struct setting_spec *spec = settings->items[i].spec;
        struct setting_row row = find_row(&report, &settings->items[i]);
        if (row.origin != FROM_FILE) {
            output_error("%s has the new line, but %s is still %s. 'larder config' and "
                         "'journalctl -u " SERVICE_UNIT "' show why",
                         buf_text(&job->service.conf_path), spec->name, row.value);
            ok = false;
            continue;
        }

        say("Done: %s is %s.\n", spec->name, row.value);
        if (strcmp(spec->name, "root-password-file") == 0)
            say("Record the root password outside this machine, in case its system disk fails.\n");
        if (addresses_has_other_volumes(job->survey.members))
            say_other_machines(spec);
    }

    settings_report_close(&report);
    return ok;
}

/* --- Failover, which gets no line, because every start would undo a later change --- */

static bool has_chosen_failover(const struct job *job)
{
    const struct new_settings *settings = job->options.details;
    const struct roster *roster = job->store.roster;
    if (!roster)
        return !job->survey.members->roster;
    if (new_setting_is_on(&settings->items[0]))
        return roster->failover == FAILOVER_ON;
    return roster->failover == FAILOVER_OFF && roster->mode == ROSTER_SINGLE;
}

/* Has `larder server --setup-only` record the choice, which the next start gives to the store. */
static bool record_failover(struct job *job, bool is_on)
{
    SCOPED_BUF banner = BUF_INIT;
    struct child setup = {0};
    if (!service_stop(&job->service))
        return false;

    service_begin_setup(&job->service, &setup);
    child_add(&setup, "%s", is_on ? "--failover" : "--no-failover");
    return service_run(&job->service, &setup, NULL, &banner);
}

static bool set_failover(struct job *job, const struct new_setting *setting)
{
    if (!job_require_store(job) || !job_check_temporary(job) || !job_check_other_disks(job, false))
        return false;

    struct settings_report report;
    open_report(job, &report);
    bool has_line = *find_row(&report, setting).place != 0;
    bool is_harmless = has_line || announce(job, &report);
    settings_report_close(&report);

    if (has_line) {
        output_error("%s has a line for failover, which every start applies. Delete it, restart "
                     "the service, and run the command again",
                     buf_text(&job->service.conf_path));
        return false;
    }
    if (!is_harmless && !confirm(job))
        return false;

    job_examine_others(job);
    if (!job_announce_restart(job))
        return false;
    if (job_end_if_dry_run(job))
        return true;

    bool is_on = new_setting_is_on(setting);
    if (!record_failover(job, is_on) || !service_start(&job->service))
        return false;
    if (!job_await_disks(job) ||
        !job_await(job, has_chosen_failover, "the store has the setting") ||
        !job_await_failover(job))
        return false;

    say("Done: failover is %s.\n", is_on ? "on" : "off");
    job_say_state(job);
    return true;
}

/* --- The job --- */

/* Only writes the lines. A start could create a store, or undo what the operator has stopped the
 * service for. `next` says what applies them. */
static bool save_only(struct job *job, const char *next)
{
    if (job_end_if_dry_run(job))
        return true;
    if (!job_save(job))
        return false;

    say("Saved in %s. The change applies when you run %s.\n", buf_text(&job->service.conf_path),
        next);
    return true;
}

/* The settings of the record that a start saves before it knows whether they work. */
struct remembered {
    char settings[SETTINGS][DISK_PATH_SIZE];
    bool tls;
};

/* Puts back the values that a failed start has replaced. Undoing the lines does not drop them, and
 * the service could not start with a remembered certificate that is unusable. */
static bool restore_record(struct job *job, const struct remembered *before)
{
    if (!job_reload(job) || !job_require_store(job))
        return false;

    const struct membership *members = job->survey.members;
    bool has_changed = members->tls != before->tls;
    for (size_t i = 0; i < SETTINGS; i++)
        has_changed |= strcmp(members->settings[i], before->settings[i]) != 0;
    if (!has_changed)
        return true;
    if (!service_stop(&job->service))
        return false;

    SCOPED_BUF banner = BUF_INIT;
    struct child setup = {0};
    service_begin_setup(&job->service, &setup);
    for (size_t i = 0; i < SETTINGS; i++)
        if (strcmp(members->settings[i], before->settings[i]) != 0)
            child_add(&setup, "--%s=%s", setting_names[i], before->settings[i]);
    if (members->tls != before->tls)
        child_add(&setup, "%s", before->tls ? "--tls" : "--no-tls");

    if (!service_run(&job->service, &setup, NULL, &banner) || !service_start(&job->service))
        return false;
    output_error("the service is running again, with this machine's former settings");
    return true;
}

static bool restart(struct job *job)
{
    const struct new_settings *settings = job->options.details;
    struct remembered before = {.tls = job->survey.members->tls};
    memcpy(before.settings, job->survey.members->settings, sizeof before.settings);
    bool had_lines = buf_equal(&job->conf.text, &job->conf.saved);
    if (job_restart_or_undo(job))
        return true;

    if (had_lines) {
        output_error("the change cannot be undone, because %s had it before this run. Set a value "
                     "that works with 'larder config set', and start the service",
                     buf_text(&job->service.conf_path));
        return false;
    }

    bool is_restored = restore_record(job, &before);
    for (size_t i = 0; i < settings->count; i++) {
        const struct setting_spec *spec = settings->items[i].spec;
        if (spec->memory == BY_STORE || (spec->memory == BY_DISKS && !is_restored))
            output_error("the new value of %s may be remembered. Check it with 'larder config %s'",
                         spec->name, spec->name);
    }
    return false;
}

static bool set_in_store(struct job *job)
{
    struct settings_report report;
    open_report(job, &report);
    bool needs_restart = !is_in_force(job, &report);
    bool may_continue = !needs_restart || plan(job, &report);
    settings_report_close(&report);

    if (!may_continue)
        return false;
    if (job->service.is_stopped)
        return save_only(job, "'systemctl start " SERVICE_UNIT "'");
    if (job_end_if_dry_run(job))
        return true;
    if (needs_restart && !restart(job))
        return false;

    if (!job_await_disks(job) || !job_await(job, has_store_decided, "the store has the setting") ||
        !job_await_failover(job))
        return false;
    return judge(job);
}

static bool set(struct job *job)
{
    const struct new_settings *settings = job->options.details;
    if (!service_lock(&job->service) || !server_conf_check(&job->service) || !job_reload(job))
        return false;
    if (settings->items[0].spec->rule == RULE_FAILOVER)
        return set_failover(job, &settings->items[0]);

    for (size_t i = 0; i < settings->count; i++) {
        const struct new_setting *setting = &settings->items[i];
        if (!check_file(setting))
            return false;
        conf_edit_put(&job->conf.text, setting->spec->name, buf_text(&setting->value));
    }

    if (!job->survey.members && access(SERVICE_STATE_FILE, F_OK))
        return save_only(job, "'larder init' or 'larder join'");
    if (!job_require_store(job))
        return false;
    return set_in_store(job);
}

int config_set_run(struct job_options *options, char **words, size_t count)
{
    struct new_settings settings = {0};
    options->details = &settings;

    int result = EXIT_TROUBLE;
    if (new_settings_parse(&settings, words, count) && new_settings_check(&settings))
        result = job_run(set, options, BY_HAND("restart 'larder server' with the option"), NULL, 0);

    new_settings_free(&settings);
    options->details = NULL;
    return result;
}
