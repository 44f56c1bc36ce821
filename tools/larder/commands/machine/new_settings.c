/* Parses and judges the arguments of `larder config set`; see new_settings.h. */
#include "tools/larder/commands/machine/new_settings.h"

#include <ctype.h>
#include <errno.h>
#include <stdcountof.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/options/options_trace.h"
#include "common/base/quantity.h"
#include "common/base/text.h"
#include "tools/larder/commands/server.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/settings/check.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/terminal/output.h"

/* --- Rules --- */

struct remark {
    const char *names, *text;
};

/* The settings that need more than a line and a restart, with what to do instead. */
static const struct remark other_jobs[] = {
    {"dir|replace|forget|without|allow-loss",
     "Use 'larder init' for a new store, and afterwards 'larder disk add', 'replace' or 'remove'"},
    {"machines|token", "Add a machine with 'larder join', and remove it with 'larder retire'"},
    {"secret|previous-secret", "Use 'larder secrets replace', or see larder-secrets(7)"},
    {"sole-master", "Use 'larder take-over'"},
    {"state-file", "The service sets it itself"},
};

static const struct remark risks[] = {
    {"erasure|erasure-above",
     "The store will convert existing objects. That changes how much space they need, and which "
     "failures they survive."},
    {"min-replicas|sync", "That decides which failures can lose a write that was acknowledged."},
    {"lifecycle-day", "If a day becomes shorter, lifecycle rules delete objects earlier."},
    {"abandon-after", "Multipart uploads that have been open for longer will be deleted."},
    {"secrets-dir",
     "The secrets will move. Unless they are on the data disks, you need the root password or a "
     "backup if the system disk fails, so record that password elsewhere; see larder-secrets(7)."},
    {"credentials",
     "The store will remove the access keys that it has from its former file, unless "
     "the new file has them too."},
    {"root-user", "The former root access key will be removed, if it has another name."},
    {"tls|listen", "That decides who can reach the store, and clients may have to change between "
                   "http:// and https://."},
};

static const char *find_remark(const struct remark *remarks, size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++)
        if (text_is_one_of(remarks[i].names, name))
            return remarks[i].text;
    return NULL;
}

const char *new_setting_other_job(const struct setting_spec *spec)
{
    if (spec->scope == SCOPE_OWN_FILE)
        return "Write it into the file that 'volume-config' names, without the prefix";

    const char *job = find_remark(other_jobs, countof(other_jobs), spec->name);
    if (!job && spec->scope == SCOPE_ACTION)
        return "It is meant for a single start of 'larder server'";
    return job;
}

static bool has_placeholder(const struct setting_spec *spec, const char *placeholders)
{
    return text_is_one_of(placeholders, spec->argument);
}

bool new_setting_names_file(const struct new_setting *setting)
{
    return setting->value.len && has_placeholder(setting->spec, "FILE");
}

bool new_setting_is_on(const struct new_setting *setting)
{
    return text_is_one_of("true|yes|on|1", buf_text(&setting->value));
}

unsigned new_setting_replicas(const struct new_setting *setting)
{
    uint64_t number;
    if (setting->spec->rule != RULE_REPLICAS || !decimal_parse(buf_text(&setting->value), &number))
        return 0;
    return (unsigned)number;
}

const char *new_setting_risk(const struct new_setting *setting, unsigned replicas,
                             bool has_other_machines)
{
    const struct setting_spec *spec = setting->spec;
    unsigned wanted = new_setting_replicas(setting);
    if (wanted && wanted < replicas)
        return "The store will delete replicas of every object, and will survive fewer failures.";

    if (strcmp(spec->name, "failover") == 0 && !new_setting_is_on(setting))
        return "Only one machine will serve clients, and the store will stop if that machine "
               "fails.";

    bool links_machines = spec->links_machines || text_is_one_of("port|volume-port", spec->name);
    if (links_machines && has_other_machines)
        return "The other machines depend on this setting, and may no longer reach this machine.";
    return find_remark(risks, countof(risks), spec->name);
}

/* --- Parsing --- */

/* Finds a setting that the command can change. Its name may have capitals and underscores. */
static const struct setting_spec *find_spec(const char *typed, size_t len)
{
    SCOPED_BUF name = {};
    for (size_t i = 0; i < len; i++)
        buf_addc(&name, (char)(typed[i] == '_' ? '-' : tolower((unsigned char)typed[i])));
    const char *text = name.len ? text_trim(name.data) : "";

    const struct setting_spec *spec = settings_find(text);
    const char *other_job = spec ? new_setting_other_job(spec) : NULL;
    if (!spec)
        output_error("there is no setting '%s'. 'larder config' lists them all. Separate the items "
                     "of a list with commas, and restore a default with 'larder config unset NAME'",
                     options_redact(text));
    else if (other_job)
        output_error("'larder config set' does not change %s. %s", spec->name, other_job);
    return other_job ? NULL : spec;
}

static bool add_setting(struct new_settings *settings, const struct setting_spec *spec,
                        const char *value)
{
    char path[DISK_PATH_SIZE];
    for (size_t i = 0; i < settings->count; i++)
        if (settings->items[i].spec == spec) {
            output_error("%s is given twice. Separate the items of a list with commas", spec->name);
            return false;
        }

    if (*value && has_placeholder(spec, "FILE|DIR")) {
        if (!files_absolute(value, false, path))
            return false;
        value = path;
    }
    if (!conf_edit_can_put(value)) {
        output_error("the value of %s must be one line, without quotation marks or surrounding "
                     "spaces",
                     spec->name);
        return false;
    }

    struct new_setting *setting = &settings->items[settings->count++];
    setting->spec = spec;
    buf_adds(&setting->value, value);
    return true;
}

bool new_settings_parse(struct new_settings *settings, char *const *words, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const char *equals = strchr(words[i], '=');
        const struct setting_spec *spec = find_spec(words[i], strcspn(words[i], "="));
        if (!spec)
            return false;

        if (!equals && i + 1 < count && strcmp(words[i + 1], "=") == 0)
            i++;
        if (!equals && ++i == count) {
            output_error("the value is missing. Write 'larder config set %s %s'", spec->name,
                         setting_is_flag(spec) ? "on" : "VALUE");
            return false;
        }

        const char *value = equals ? equals + 1 + strspn(equals + 1, " ") : words[i];
        if (!add_setting(settings, spec, value))
            return false;
    }
    return true;
}

void new_settings_add_default(struct new_settings *settings, const struct setting_spec *spec)
{
    struct new_setting *setting = &settings->items[settings->count++];
    *setting = (struct new_setting){.spec = spec, .is_unset = true};
    buf_adds(&setting->normal, spec->reset ? spec->reset : "");
}

const struct new_setting *new_settings_find(const struct new_settings *settings, const char *name)
{
    for (size_t i = 0; i < settings->count; i++)
        if (strcmp(settings->items[i].spec->name, name) == 0)
            return &settings->items[i];
    return NULL;
}

size_t new_settings_count_for_store(const struct new_settings *settings)
{
    size_t count = 0;
    for (size_t i = 0; i < settings->count; i++)
        count += setting_belongs_to_store(settings->items[i].spec);
    return count;
}

void new_settings_free(struct new_settings *settings)
{
    for (size_t i = 0; i < settings->count; i++) {
        buf_free(&settings->items[i].value);
        buf_free(&settings->items[i].normal);
    }
    settings->count = 0;
}

/* --- Checking the values --- */

/* Refuses a number such as that of "abandon-after 7", which would mean seconds instead of days. */
static bool check_unit(const struct new_setting *setting)
{
    const struct setting_spec *spec = setting->spec;
    const char *value = buf_text(&setting->value);
    bool is_quantity = spec->kind == OPTION_DURATION || spec->kind == OPTION_SIZE;
    if (!is_quantity || !spec->standard || !quantity_lacks_unit(value, spec->standard))
        return true;

    output_error("%s was not changed, because '%s' has no unit. Add one, as in the default %.*s",
                 spec->name, value, (int)strcspn(spec->standard, ","), spec->standard);
    return false;
}

/* Spells the value as `larder server` spells a line. */
static bool note_normal(void *arg, const struct option_spec *option, const char *value,
                        const char *file, unsigned line)
{
    struct new_setting *setting = arg;
    struct given *given = NULL;
    char text[CODE_TEXT];
    const char *code = strcmp(option->name, "erasure") == 0 ? check_spell_code(value, text) : NULL;

    given_add(&given, option, code ? code : value, file, line);
    buf_assign(&setting->normal, &given->value);
    given_free(given);
    return true;
}

/* Checks the value's type and range. An error names the setting, and not a line of a file. */
static bool check_type(struct new_setting *setting)
{
    const struct setting_spec *spec = setting->spec;
    struct settings_parser parser = {.program = {.name = "larder", .count = 1}};
    parser.program.options = parser.specs;
    parser.specs[0] = setting_as_option(spec, parser.targets);

    SCOPED_BUF option = {};
    char program[] = "larder";
    int rest;
    struct option_trace trace = {.note = note_normal, .arg = setting};
    buf_addf(&option, "--%s=%s", spec->name, buf_text(&setting->value));
    bool ok = options_trace_parse(&parser.program, 2, (char *[]){program, option.data, NULL}, &rest,
                                  &trace) == OPTIONS_OK;

    options_free(&parser.program);
    return ok;
}

/* Has `larder server` parse the lines from a file in memory, for its further rules. */
static bool check_lines(const struct buf *lines)
{
    SCOPED_BUF path = {};
    int fd = memfd_create("larder", MFD_CLOEXEC);
    bool ok = fd >= 0 && !durable_write_all(fd, buf_text(lines), lines->len);
    if (!ok)
        output_error("cannot check the settings: %s", strerror(errno));

    buf_addf(&path, "/proc/self/fd/%d", fd);
    if (ok)
        ok = server_check_config(buf_text(&path));
    if (fd >= 0)
        (void)close(fd);
    return ok;
}

bool new_settings_check(struct new_settings *settings)
{
    for (size_t i = 0; i < settings->count; i++) {
        struct new_setting *setting = &settings->items[i];
        if (setting->spec->is_secret) /* See config_alerts.h. */
            continue;
        if (!check_unit(setting) || !check_type(setting))
            return false;
    }

    /* add_setting() has checked that a line can hold each value. */
    struct conf_text text = {};
    for (size_t i = 0; i < settings->count; i++) {
        const struct new_setting *setting = &settings->items[i];
        if (!setting->spec->is_secret)
            conf_edit_put(&text, setting->spec->name, buf_text(&setting->value));
    }

    bool ok = check_lines(&text.lines);
    buf_free(&text.lines);
    return ok;
}
