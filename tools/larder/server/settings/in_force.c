/* Describes the value of each setting (value.h) for people, and writes the report to the disks.
 * `machine->report` is empty until the first report of a start, which also prints the warnings. */
#include "tools/larder/server/settings/in_force.h"

#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "common/base/version.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/settings/report.h"
#include "tools/larder/server/settings/shared.h"
#include "tools/larder/server/settings/unset.h"
#include "tools/larder/server/settings/value.h"
#include "tools/larder/terminal/output.h"

/* Returns the value as people should see it, which may point into `text`. The password and the
 * query of a URL are left out. */
static const char *describe_value(const struct machine *machine, const struct setting_spec *setting,
                                  const char *value, struct buf *text)
{
    if (setting->is_secret)
        return SETTING_HIDDEN;

    if (text_is_one_of("fallback|s3-url|oidc-issuer", setting->name)) {
        value = options_redact(value);
        buf_addf(text, "%.*s%s", (int)strcspn(value, "?"), value, strchr(value, '?') ? "?***" : "");
    } else if (strcmp(setting->name, "replicas") == 0 && !machine->members->fixed_replicas) {
        buf_addf(text, "%s (auto)", value);
    } else {
        return setting_in_words(setting, value);
    }
    return buf_text(text);
}

/* Sets the members of `row` that say where the setting was given. They may point into `text`. */
static void describe_place(const struct setting_value *value, struct setting_row *row,
                           struct buf *text)
{
    const struct given *line = value->line;
    if (line && line->file.len) {
        buf_addf(text, "%s:%s", buf_text(&line->file), buf_text(&line->lines));
        row->place = buf_text(text);
        row->file = buf_text(&line->file);
        row->file_version = line->file_version;
    } else if (line) {
        row->place = setting_origin_name(FROM_COMMAND_LINE);
    } else if (value->variable) {
        row->place = value->variable;
    }
}

/* Describes the latest edit of a setting of the store, if that is known, and returns its kind. */
static enum edit_kind describe_edit(const struct membership *members, const char *name,
                                    struct buf *text)
{
    static const char *const words[] = {[EDIT_LINE] = "the configuration",
                                        [EDIT_DELETION] = "a deleted line",
                                        [EDIT_COMMAND] = "'larder config'"};
    enum roster_option option = shared_find(name);
    if (option == SHARED_SETTINGS)
        return EDIT_NONE;

    struct edit_verdict verdict = shared_decide(members, option);
    time_t seconds = (time_t)(verdict.latest.time_ms / 1000);
    char date[32];
    struct tm parts;
    if (seconds && gmtime_r(&seconds, &parts) && strftime(date, sizeof date, "%F %T", &parts))
        buf_addf(text, "%s on %s at %s UTC", words[verdict.latest.kind],
                 verdict.is_own ? members->host : members->roster->edits[option].host, date);
    return verdict.latest.kind;
}

static void warn_at_start(const struct setting_row *row, const struct setting_row *before)
{
    setting_warn(row);
    if (strcmp(row->name, "root-user") == 0 && before->origin == FROM_FILE && !*row->place)
        output_error("warning: 'root-user' is no longer set by %s, but that does not revoke its "
                     "access key. To revoke it, run 'larder key remove NAME'",
                     before->file);
}

/* Adds the row `name`. `earlier` has the rows of the previous report. */
static void add_row(const struct machine *machine, const struct setting_spec *setting,
                    const char *name, const struct setting_value *value, const struct json *earlier,
                    struct buf *out)
{
    SCOPED_BUF shown = {}, place = {}, edit = {};
    struct setting_row row = {
        .name = name, .origin = value->origin, .place = "", .file = "", .obstacle = ""};
    row.value = row.standard = setting_default(setting);
    if (value->text && *value->text)
        row.value = describe_value(machine, setting, value->text, &shown);
    if (value->origin != FROM_STORE || value->is_overridden)
        describe_place(value, &row, &place);
    enum edit_kind kind = describe_edit(machine->members, name, &edit);
    row.edit = buf_text(&edit);
    if (setting_belongs_to_store(setting) || (setting->memory && row.origin != FROM_DEFAULT))
        row.obstacle = unset_find_obstacle(machine, setting);

    struct setting_row before = setting_row_read(json_find(earlier, "name", name));
    if (kind != EDIT_COMMAND)
        setting_follow(&row, &before);
    if (!machine->report.len)
        warn_at_start(&row, &before);

    setting_row_write(&row, out);
}

/* Adds the row for the recipient `to`. If a setting has both recipients, one of them gets a row,
 * such as master-threads, only for a line in its own file. */
static void add_setting(const struct machine *machine, const struct setting_spec *setting,
                        enum recipient to, const struct json *earlier, struct buf *out)
{
    SCOPED_BUF scratch = {}, name = {};
    struct setting_value value = setting_resolve(machine, setting, to, &scratch);
    if (!machine->report.len)
        given_warn_ignored(value.ignored, value.why_ignored);

    bool is_shown =
        value.line || (setting->scope != SCOPE_ACTION && setting->scope != SCOPE_OWN_FILE);
    if (to != setting->to) {
        is_shown = value.is_own_line;
        buf_adds(&name, to == TO_MASTER ? "master-" : "volume-");
    }
    buf_adds(&name, setting->name);
    if (is_shown)
        add_row(machine, setting, buf_text(&name), &value, earlier, out);
}

static void format(const struct machine *machine, const struct buf *previous, struct buf *out)
{
    SCOPED_JSON *parsed = json_parse_names(buf_text(previous), previous->len, NULL);
    const struct json *earlier = json_member(parsed, "settings");
    const struct member_volumes *volumes = &machine->members->volumes;
    json_begin(out);
    json_put_text(out, "release", LARDER_VERSION);
    json_put_text(out, "home", directories_home(machine)->path);

    size_t disks = 0;
    for (size_t i = 0; i < volumes->count; i++)
        disks += !volumes->items[i].lost && !volumes->items[i].removed;
    json_put_uint(out, "disks", disks);

    json_open_object(out, "edited_ms");
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++)
        json_put_uint(out, roster_option_names[i],
                      shared_decide(machine->members, i).latest.time_ms);
    json_close_object(out);

    json_open_array(out, "settings");
    for (const struct setting_spec *setting = settings_table(); setting->name; setting++) {
        add_setting(machine, setting, setting->to, earlier, out);
        if (setting->to == TO_BOTH) {
            add_setting(machine, setting, TO_MASTER, earlier, out);
            add_setting(machine, setting, TO_VOLUMES, earlier, out);
        }
    }
    json_close_array(out);
    json_close_object(out);
}

void in_force_read_last(const struct machine *machine, struct buf *text)
{
    const struct membership *members = machine->members;
    const struct disk *home = directories_home(machine);
    bool is_found = home && files_read(home, REPORT_FILE, text);
    for (size_t i = 0; i < members->disk_count && !is_found; i++)
        is_found = directories_uses(&members->disks[i]) &&
                   files_read(&members->disks[i], REPORT_FILE, text);
}

/* The report is built again only if the record's revision has changed, because a setting can change
 * only together with the record. A report that cannot be replaced is deleted, so that no command
 * shows outdated settings. */
void in_force_report(struct machine *machine)
{
    const struct membership *members = machine->members;
    const struct disk *home = directories_home(machine),
                      *end = members->disks + members->disk_count;
    SCOPED_BUF stored = {};
    struct buf text = {};
    if (machine->report.len && machine->reported_revision == members->revision)
        return;
    machine->reported_revision = members->revision;

    /* The previous report is in memory or, after a start, on one of the disks. */
    if (!machine->report.len)
        in_force_read_last(machine, &stored);

    format(machine, machine->report.len ? &machine->report : &stored, &text);
    bool has_changed = !buf_equal(&text, &machine->report);
    for (const struct disk *disk = members->disks; disk < end && has_changed; disk++)
        if (directories_uses(disk) && !files_write(disk, REPORT_FILE, &text, FILE_PRIVATE))
            (void)unlinkat(disk->fd, REPORT_FILE, 0);

    settings_report_mark_running(home->fd);
    buf_free(&machine->report);
    machine->report = text;
}
