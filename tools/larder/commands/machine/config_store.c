/* Sends a request for settings of the store, and judges the result by the supervisor's report. */
#include "tools/larder/commands/machine/config_store.h"

#include <errno.h>
#include <string.h>

#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "tools/larder/server/job_request.h"
#include "tools/larder/server/settings/check.h"
#include "tools/larder/server/settings/edit_rule.h"
#include "tools/larder/server/settings/request.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

enum { POLL_MS = 100, QUIET_MS = 10 * 1000, WAIT_MS = 3 * 60 * 1000 };

/* --- Checks --- */

/* Returns the value that a setting will have, which is "" for a default. */
static const char *future_value(const struct settings_report *report,
                                const struct new_settings *settings, const char *name)
{
    const struct new_setting *setting = new_settings_find(settings, name);
    return setting ? buf_text(&setting->normal) : settings_report_row(report, name).value;
}

static bool check_replicas(const struct settings_report *report,
                           const struct new_settings *settings)
{
    const struct new_setting *setting = new_settings_find(settings, "replicas");
    unsigned replicas = setting ? new_setting_replicas(setting) : 0;
    uint64_t disks = json_unsigned(report->json, "disks");
    if (disks && replicas > disks) {
        output_error("keeping %u replicas requires %u disks, but the store has only %u. Add a "
                     "disk first",
                     replicas, replicas, (unsigned)disks);
        return false;
    }

    if (!setting && !new_settings_find(settings, "min-replicas"))
        return true;
    if (!replicas) /* An automatic number does not fall. */
        replicas = settings_report_replicas(report);
    return check_minimum(future_value(report, settings, "min-replicas"), replicas);
}

bool config_store_check(const struct settings_report *report, const struct new_settings *settings)
{
    for (size_t i = 0; i < settings->count; i++) {
        const struct setting_spec *spec = settings->items[i].spec;
        const char *obstacle = settings_report_find_obstacle(report, spec->name);
        if (setting_belongs_to_store(spec) && *obstacle) {
            output_error("cannot change %s, because %s", spec->name, obstacle);
            return false;
        }
    }
    return check_replicas(report, settings);
}

/* --- The request --- */

static void add_edit(const char *name, const char *value, uint64_t time_ms, struct buf *out)
{
    json_open_object(out, name);
    json_put_text(out, "value", value);
    json_put_uint(out, "time_ms", time_ms);
    json_close_object(out);
}

/* Formats a request. It keeps the other settings of `waiting`, which may be NULL. */
static void format_request(const struct settings_report *report,
                           const struct new_settings *settings, const struct json *waiting,
                           struct buf *out)
{
    json_begin(out);
    for (size_t i = 0; i < SHARED_SETTINGS; i++) {
        const char *name = roster_option_names[i];
        const struct new_setting *setting = new_settings_find(settings, name);
        const struct json *earlier = json_member(waiting, name);
        uint64_t earlier_ms = json_unsigned(earlier, "time_ms");
        uint64_t seen_ms = json_unsigned(json_member(report->json, "edited_ms"), name);

        if (setting)
            add_edit(name, setting->is_unset ? NULL : buf_text(&setting->normal),
                     edit_rule_date(loop_wall_ms(), seen_ms > earlier_ms ? seen_ms : earlier_ms),
                     out);
        else if (earlier)
            add_edit(name, json_text(json_member(earlier, "value")), earlier_ms, out);
    }
    json_close_object(out);
}

/* Returns 0 or an errno. A supervisor that is running may be reading an earlier request, so that is
 * replaced only while the supervisor is stopped. */
static int create_request(const struct settings_report *report, const struct new_settings *settings)
{
    bool is_running = settings_report_is_running(report);
    SCOPED_JSON *waiting = is_running ? NULL : request_read(report->dir);
    SCOPED_BUF text = {};
    format_request(report, settings, waiting, &text);
    return job_request_write_file(report->dir, REQUEST_FILE, &text, !is_running);
}

bool config_store_request(const struct settings_report *report, const struct new_settings *settings)
{
    int error = create_request(report, settings);
    for (uint64_t until_ms = loop_now_ms() + WAIT_MS;
         error == EEXIST && loop_now_ms() < until_ms;) {
        interrupt_sleep(POLL_MS);
        error = create_request(report, settings);
    }

    if (error == EEXIST)
        output_error("nothing was changed, because 'larder server' has not accepted an earlier "
                     "change yet. Its log has the reason");
    else if (error == EACCES)
        output_error("cannot give the change to 'larder server': %s. Run the command %s",
                     strerror(error), local_config_advise_user());
    else if (error)
        output_error("cannot give the change to 'larder server': %s", strerror(error));
    return !error;
}

/* --- The result --- */

static bool await_supervisor(struct settings_report *report)
{
    bool has_said = false;
    for (uint64_t began_ms = loop_now_ms(); request_exists(report->dir);) {
        uint64_t waited_ms = loop_now_ms() - began_ms;
        if (waited_ms >= QUIET_MS && !has_said) {
            has_said = true;
            output_note(
                "Waiting for the store, which must accept writes. With failover, that needs a "
                "majority of its machines; see 'larder status'. The change stays queued if you "
                "interrupt this command.");
        }

        if (waited_ms >= WAIT_MS) {
            output_error("the change is not complete yet. The server will complete it once the "
                         "store accepts writes, and every machine has restarted its master; see "
                         "'larder status', and the machines' logs");
            return false;
        }
        interrupt_sleep(POLL_MS);
    }

    int error = settings_report_reload(report);
    if (error)
        output_error("the server has not reported the new settings: %s. Its log has the reason",
                     strerror(error));
    return !error;
}

static bool has_value(const struct settings_report *report, const struct setting_row *row,
                      const struct new_setting *setting)
{
    const char *value = buf_text(&setting->normal);
    if (setting->spec->is_secret && *value)
        value = SETTING_HIDDEN;
    if (setting->spec->rule != RULE_REPLICAS)
        return strcmp(row->value,
                      *value ? setting_in_words(setting->spec, value) : row->standard) == 0;

    bool is_automatic = strstr(row->value, "(auto)") != NULL;
    return new_setting_replicas(setting) == (is_automatic ? 0 : settings_report_replicas(report));
}

static bool judge(const struct settings_report *report, const struct new_setting *setting)
{
    struct setting_row row = settings_report_row(report, setting->spec->name);
    if (!has_value(report, &row, setting)) {
        output_error("%s is %s instead. 'larder config %s' shows where that comes from", row.name,
                     row.value, row.name);
        return false;
    }

    bool is_hidden = setting->spec->is_secret && !setting->is_unset;
    say("Done: %s is %s.\n", row.name, is_hidden ? "set" : row.value);
    if (setting->spec->rule == RULE_REPLICAS)
        say("Existing objects follow in the background. To wait for that, run 'larder repair "
            "--wait'.\n");
    if (row.origin == FROM_STORE && *row.place)
        say("This machine's own value (%s) no longer applies, so you can remove it.\n", row.place);
    return true;
}

bool config_store_change(struct settings_report *report, const struct new_settings *settings)
{
    if (!new_settings_count_for_store(settings))
        return true;
    if (!config_store_request(report, settings))
        return false;
    if (!settings_report_is_running(report)) {
        say("Saved. The store gets the change when 'larder server' starts on this machine.\n");
        return true;
    }
    if (!await_supervisor(report))
        return false;

    bool ok = true;
    for (size_t i = 0; i < settings->count; i++)
        if (setting_belongs_to_store(settings->items[i].spec))
            ok &= judge(report, &settings->items[i]);
    return ok;
}
