/*
 * Implements `larder config set`. A setting of the store goes to the supervisor (config_store.h).
 * For a setting of the machine, the command writes a line of server.conf, and restarts the service.
 * The service's report (server/settings/report.h) then shows whether the lines are in force, which
 * also tells a repeated run whether it must still restart.
 */
#include "tools/larder/commands/machine/config_set.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/base/options/options_trace.h"
#include "common/base/text.h"
#include "common/format/erasure/code_option.h"
#include "tools/larder/commands/machine/config_alerts.h"
#include "tools/larder/commands/machine/config_checks.h"
#include "tools/larder/commands/machine/config_store.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

/* --- The report --- */

void config_set_open_report(const struct job *job, struct settings_report *report)
{
    const char *dir = disk_survey_find_file(&job->survey, REPORT_FILE);
    *report = (struct settings_report){.dir = -1};
    if (dir && !settings_report_open(report, dir))
        settings_report_find_home(report);
}

/* Returns whether the setting becomes a line. Until the store has run, all but secrets do. */
static bool needs_line(const struct settings_report *report, const struct new_setting *setting)
{
    if (setting->spec->is_secret)
        return false;
    return !report->rows || !setting_belongs_to_store(setting->spec);
}

/* Returns whether the running service has read the present server.conf, and follows the lines. */
static bool is_in_force(const struct job *job, const struct settings_report *report)
{
    const struct new_settings *settings = job->options.details;
    uint64_t file_version = given_file_version(buf_text(&job->service.conf_path));
    if (!job->service.is_active || !buf_equal(&job->conf.text.lines, &job->conf.saved))
        return false;

    for (size_t i = 0; i < settings->count; i++) {
        struct setting_row row = settings_report_row(report, settings->items[i].spec->name);
        if (needs_line(report, &settings->items[i]) &&
            (row.origin != FROM_FILE || row.file_version != file_version))
            return false;
    }
    return true;
}

/* --- The plan --- */

/* Says so if the setting is an erasure code that needs more disks than the store has. That is
 * allowed, because the disks may be added later. */
static void warn_about_disks(const struct settings_report *report,
                             const struct new_setting *setting)
{
    struct code code;
    if (strcmp(setting->spec->name, "erasure") != 0 ||
        code_option_parse(buf_text(&setting->normal), &code))
        return;

    unsigned needed = code.data + code.parity,
             disks = (unsigned)json_unsigned(report->json, "disks");
    if (disks && needed > disks)
        say("That code needs %u disks, but the store has only %u. It converts nothing until you "
            "add more.\n",
            needed, disks);
}

/* Returns whether `shown`, which is the report's value of a setting of the store, is the new one.
 */
static bool has_value_already(const struct new_setting *setting, const char *shown)
{
    const struct setting_spec *spec = setting->spec;
    const char *value = buf_text(&setting->normal);
    bool is_default = spec->reset && strcmp(value, spec->reset) == 0;
    if (is_default && strcmp(shown, setting_default(spec)) == 0)
        return true;
    return *shown && strcmp(shown, setting_in_words(spec, value)) == 0;
}

/* Says what will change, and returns whether that needs no confirmation. */
static bool announce(const struct settings_report *report, const struct new_settings *settings,
                     unsigned replicas, bool has_other_machines)
{
    bool is_harmless = true, has_shared_change = false;
    for (size_t i = 0; i < settings->count; i++) {
        const struct new_setting *setting = &settings->items[i];
        if (setting->spec->is_secret) {
            say("%s will change to the new URL.\n", setting->spec->name);
            continue;
        }

        const char *before = settings_report_row(report, setting->spec->name).value;
        const char *after = setting->value.len ? setting->value.data : "an empty value";
        bool is_shared = setting_belongs_to_store(setting->spec);
        if (is_shared && setting->normal.len)
            after = setting_in_words(setting->spec, setting->normal.data);
        if (is_shared && has_value_already(setting, before)) {
            say("%s is already %s.\n", setting->spec->name, after);
            continue;
        }

        has_shared_change |= is_shared;
        if (*before)
            say("%s will change from %s to %s.\n", setting->spec->name, before, after);
        else
            say("%s will change to %s.\n", setting->spec->name, after);

        const char *risk = new_setting_risk(setting, replicas, has_other_machines);
        if (risk)
            say("%s\n", risk);
        is_harmless &= !risk;
        warn_about_disks(report, setting);
    }

    if (has_shared_change)
        say("The store's masters will restart in turn.\n");
    return is_harmless;
}

static bool prepare_restart(struct job *job)
{
    if (!job_check_temporary(job) || !job_check_other_disks(job, false))
        return false;
    job_examine_others(job);
    return job_announce_restart(job);
}

static bool plan(struct job *job, const struct settings_report *report, bool needs_restart)
{
    const struct new_settings *settings = job->options.details;
    const struct membership *members = job->survey.members;
    if (!needs_restart && !new_settings_count_for_store(settings))
        return true;
    if (report->rows && !config_store_check(report, settings))
        return false;

    if (!announce(report, settings, members->replicas, addresses_has_other_volumes(members))) {
        if (!job_confirm(job))
            return false;
        job->options.yes = true; /* The restart needs no second question. */
    }
    return !needs_restart || job->service.is_stopped || prepare_restart(job);
}

/* --- The verdict --- */

/* Prints the value of each setting that has a line, and returns whether all lines are in force. */
static bool judge(const struct job *job, const struct settings_report *report)
{
    const struct new_settings *settings = job->options.details;
    bool ok = true;
    for (size_t i = 0; i < settings->count; i++) {
        const struct setting_spec *spec = settings->items[i].spec;
        struct setting_row row = settings_report_row(report, spec->name);
        if (!needs_line(report, &settings->items[i]))
            continue;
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
            say("It applies only to this machine. Run the command on each machine that needs "
                "it.\n");
    }
    return ok;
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
    bool tls, is_private;
};

/* Puts back the values that a failed start has replaced. Undoing the lines does not drop them, and
 * the service could not start with a remembered certificate that is unusable. */
static bool restore_record(struct job *job, const struct remembered *before)
{
    if (!job_reload(job) || !job_require_store(job))
        return false;

    const struct membership *members = job->survey.members;
    bool has_changed = members->tls != before->tls || members->is_private != before->is_private;
    for (size_t i = 0; i < SETTINGS; i++)
        has_changed |= strcmp(members->settings[i], before->settings[i]) != 0;
    if (!has_changed)
        return true;
    if (!service_stop(&job->service))
        return false;

    SCOPED_BUF banner = {};
    struct child setup = {};
    service_begin_setup(&job->service, &setup);
    for (size_t i = 0; i < SETTINGS; i++)
        if (strcmp(members->settings[i], before->settings[i]) != 0)
            child_add(&setup, "--%s=%s", setting_names[i], before->settings[i]);
    if (members->tls != before->tls)
        child_add(&setup, "%s", before->tls ? "--tls" : "--no-tls");
    if (members->is_private != before->is_private)
        child_add(&setup, "%s", before->is_private ? "--no-all-users" : "--all-users");

    if (!service_run(&job->service, &setup, NULL, &banner) || !service_start(&job->service))
        return false;
    output_error("the service is running again, with this machine's former settings");
    return true;
}

static bool restart(struct job *job)
{
    const struct new_settings *settings = job->options.details;
    struct remembered before = {.tls = job->survey.members->tls,
                                .is_private = job->survey.members->is_private};
    memcpy(before.settings, job->survey.members->settings, sizeof before.settings);
    bool had_lines = buf_equal(&job->conf.text.lines, &job->conf.saved);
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
        if (spec->memory == BY_DISKS && !is_restored)
            output_error("the new value of %s may be remembered. Check it with 'larder config %s'",
                         spec->name, spec->name);
    }
    return false;
}

static bool lacks_store(const struct job *job)
{
    return !job->survey.members && access(SERVICE_STATE_FILE, F_OK);
}

static bool set_in_store(struct job *job, struct settings_report *report)
{
    const struct new_settings *settings = job->options.details;
    bool needs_restart = !is_in_force(job, report);
    if (!plan(job, report, needs_restart))
        return false;
    if (job_end_if_dry_run(job))
        return true;
    if (!config_alerts_test(settings))
        return false;

    if (job->service.is_stopped) {
        if (!save_only(job, "'systemctl start " SERVICE_UNIT "'"))
            return false;
        return !report->rows || config_store_change(report, settings);
    }

    if (needs_restart && !restart(job))
        return false;
    if (!job_await_disks(job) || !job_await_failover(job))
        return false;

    settings_report_close(report);
    config_set_open_report(job, report);
    if (!judge(job, report))
        return false;
    return config_store_change(report, settings);
}

static void put_lines(struct job *job, const struct settings_report *report)
{
    const struct new_settings *settings = job->options.details;
    for (size_t i = 0; i < settings->count; i++) {
        const struct new_setting *setting = &settings->items[i];
        if (needs_line(report, setting))
            conf_edit_put(&job->conf.text, setting->spec->name, buf_text(&setting->value));
    }
}

static bool set(struct job *job)
{
    if (!service_lock(&job->service) || !server_conf_check(&job->service) || !job_reload(job))
        return false;

    struct settings_report report;
    config_set_open_report(job, &report);
    put_lines(job, &report);
    bool ok = config_checks_pass(job, &report);
    if (ok && lacks_store(job))
        ok = save_only(job, "'larder init' or 'larder join'");
    else if (ok)
        ok = job_require_store(job) && set_in_store(job, &report);

    settings_report_close(&report);
    return ok;
}

/* --- Settings of the store alone, which need no service --- */

/* Returns a job that has only its options, which is all that a question needs. */
static const struct job *as_job(const struct job_options *options)
{
    static struct job job;
    job.options = *options;
    return &job;
}

bool config_set_confirm(const struct job_options *options)
{
    return output_flush() && job_confirm(as_job(options));
}

static bool set_by_request(const struct job_options *options, struct settings_report *report,
                           const struct new_settings *settings)
{
    if (!config_store_check(report, settings))
        return false;

    bool is_harmless = announce(report, settings, settings_report_replicas(report), false);
    if (!is_harmless && !config_set_confirm(options))
        return false;
    if (job_end_if_dry_run(as_job(options)))
        return true;
    if (!output_flush() || !config_alerts_test(settings))
        return false;
    return config_store_change(report, settings);
}

int config_set_run(struct job_options *options, struct settings_report *report,
                   const struct new_settings *settings)
{
    bool are_for_store = new_settings_count_for_store(settings) == settings->count;
    if (report && are_for_store)
        return set_by_request(options, report, settings) ? EXIT_OK : EXIT_FAILED;

    const char *by_hand =
        are_for_store
            ? BY_HAND("give a directory with --store DIR, and start the store if it is stopped")
            : BY_HAND("restart 'larder server' with the option. If 'larder "
                      "server --help' lacks it, write it into the file of --config");
    options->details = settings;
    return job_run(set, options, by_hand, NULL, 0);
}

/* --- Deleting a line --- */

static void remove_lines(struct conf_text *text, const char *name)
{
    conf_edit_put(text, name, "x"); /* This also replaces the lines "NAME" and "no-NAME". */
    conf_edit_remove(text, name, NULL);
}

bool config_set_has_line(const struct setting_spec *spec, struct buf *path)
{
    SCOPED_BUF bytes = {}, text = {};
    local_config_find_dir(path);
    if (!path->len)
        return false;

    buf_adds(path, "/server.conf");
    if (durable_read(AT_FDCWD, buf_text(path), &bytes) ||
        !text_decode(&text, buf_text(&bytes), bytes.len))
        return false;

    struct given *lines = NULL;
    const struct option_spec option = {spec->name, .kind = spec->kind};
    const struct option_program program = {.name = "larder", .options = &option, .count = 1};
    const struct option_trace trace = {.note = given_note, .arg = (void *)&lines};
    (void)options_trace_subset(&program, buf_text(&text), text.len, buf_text(path), &trace);

    bool has_line = lines != NULL;
    given_free(lines);
    return has_line;
}

static bool delete_line(struct job *job)
{
    const struct setting_spec *spec = job->options.details;
    if (!service_lock(&job->service) || !job_reload(job))
        return false;

    /* The service cannot start with the rest of a certificate or of a root access key. */
    remove_lines(&job->conf.text, spec->name);
    if (strcmp(spec->name, "tls-cert") == 0) {
        remove_lines(&job->conf.text, "tls-key");
        remove_lines(&job->conf.text, "tls-ca");
    }
    if (text_is_one_of("root-user|root-password-file", spec->name)) {
        remove_lines(&job->conf.text, "root-user");
        remove_lines(&job->conf.text, "root-password-file");
    }

    if (lacks_store(job))
        return save_only(job, "'larder init' or 'larder join'");
    if (job->service.is_stopped)
        return save_only(job, "'systemctl start " SERVICE_UNIT "'");
    if (!server_conf_check(&job->service) || !job_require_store(job) || !prepare_restart(job))
        return false;
    if (job_end_if_dry_run(job))
        return true;

    if (!job_restart_or_undo(job))
        return false;
    return job_await_disks(job) && job_await_failover(job);
}

int config_set_delete_line(struct job_options *options, const struct setting_spec *spec)
{
    options->details = spec;
    return job_run(delete_line, options,
                   BY_HAND("remove the option, restart 'larder server', and run the command again"),
                   NULL, 0);
}
