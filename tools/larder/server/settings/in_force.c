/* Builds the report from the options that were given, the record and the roster. */
#include "tools/larder/server/settings/in_force.h"

#include <string.h>
#include <unistd.h>

#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/network/own_address.h"
#include "tools/larder/server/options/encrypted_disks.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/options/shared_options.h"
#include "tools/larder/server/settings/report.h"
#include "tools/larder/server/settings/unset.h"
#include "tools/larder/terminal/output.h"

#define HIDDEN "(hidden)"
/* These options are not settings, so the report has them only if they were given. */
#define ACTIONS "token|replace|without|forget|allow-loss|sole-master|setup-only|previous-secret"

/* What the running machine shows about a setting. Members that stay zero add nothing. */
struct fact {
    const char *value;
    enum setting_origin keeper; /* FROM_DISK or FROM_STORE if the value is remembered there. */
    bool overrides;             /* The store's value differs from the one that was given. */
    const char *variable;       /* The variable that applies unless the option was given. */
    struct buf text;            /* Holds a value that had to be formatted. */
};

/* --- Facts --- */

static void find_shared(const struct machine *machine, enum roster_option option, struct fact *fact)
{
    const char *value = shared_options_value(machine, option), *given = machine->given[option];
    if (role_of(machine->members) == ROLE_VOLUMES && machine->members->roster)
        value = machine->members->roster->options[option];
    if (option == SHARED_NAME)
        given = machine->options->name;
    if (option == SHARED_ERASURE && given)
        given = machine->members->given_erasure;
    fact->value = value ? value : "";
    fact->overrides = given && strcmp(given, fact->value) != 0;
    if (*fact->value && (option != SHARED_ERASURE || strcmp(fact->value, "off") != 0))
        fact->keeper = FROM_STORE;
    if (option == SHARED_CLIENT_KEYS) {
        bool is_on = variables_switch(value) == OPTION_ON;
        fact->value = is_on ? "on" : "off";
        fact->keeper = is_on ? FROM_DEFAULT : FROM_STORE;
        if (machine->options->variables[LARDER_CLIENT_KEYS])
            fact->variable = variable_names[LARDER_CLIENT_KEYS];
    }
    if (given && option == SHARED_CORS)
        fact->variable = variable_names[MINIO_API_CORS_ALLOW_ORIGIN];
    if (given && (option == SHARED_S3_DOMAIN || option == SHARED_S3_URL))
        fact->variable = variable_names[option == SHARED_S3_URL ? MINIO_SERVER_URL : MINIO_DOMAIN];
}

static void find_recorded(const struct machine *machine, enum setting setting, struct fact *fact)
{
    const struct membership *members = machine->members;
    const struct security_paths *paths = &machine->paths;
    const char *stored = members->settings[setting];
    char host_name[NETWORK_HOST_SIZE];
    network_host_name(host_name);
    const char *const values[SETTINGS] = {[SETTING_LISTEN] = machine->listen,
                                          [SETTING_ADVERTISE] = members->host,
                                          [SETTING_ZONE] = *stored ? stored : host_name,
                                          [SETTING_CREDENTIALS] = paths->credentials,
                                          [SETTING_SECRET] = paths->secret,
                                          [SETTING_SECRETS_DIR] =
                                              *stored ? stored : "on the data disks",
                                          [SETTING_TLS_CERT] = paths->cert,
                                          [SETTING_TLS_KEY] = paths->key,
                                          [SETTING_TLS_CA] = paths->ca};
    bool applies = setting == SETTING_ADVERTISE ? own_address_is_given(machine) : *stored != 0;
    if (setting == SETTING_LISTEN)
        applies = machine->is_exposed && !(members->joined && address_is_wildcard(stored));
    buf_adds(&fact->text, *values[setting] ? values[setting] : "none");
    fact->keeper = applies ? FROM_DISK : FROM_DEFAULT;
}

/* Handles the remembered settings that have members of their own in the record. */
static void find_choice(const struct machine *machine, const char *name, struct fact *fact)
{
    const struct server_options *options = machine->options;
    const struct membership *members = machine->members;
    if (strcmp(name, "replicas") == 0) {
        buf_addf(&fact->text, "%u%s", members->replicas, members->fixed_replicas ? "" : " (auto)");
        fact->keeper = members->fixed_replicas ? FROM_STORE : FROM_DEFAULT;
        fact->overrides = options->replicas != (members->fixed_replicas ? members->replicas : 0);
    } else if (strcmp(name, "failover") == 0) {
        bool is_published = members->roster && members->new_failover == FAILOVER_UNSET;
        bool is_on =
            (is_published ? members->roster->failover : members->new_failover) == FAILOVER_ON;
        fact->value = is_on ? "on" : "off";
        fact->keeper = is_on ? FROM_DEFAULT : FROM_STORE;
        fact->overrides = is_on != (options->failover == OPTION_ON);
    } else if (strcmp(name, "tls") == 0) {
        bool is_implied = machine->is_exposed || members->settings[SETTING_TLS_CERT][0];
        fact->value = members->tls ? "on" : "off";
        fact->keeper =
            members->tls_declined || members->tls != is_implied ? FROM_DISK : FROM_DEFAULT;
    }
}

/* The name of the root access key is hidden, because it often equals the secret key. */
static void find_variable(const struct machine *machine, const char *name, struct fact *fact)
{
    const struct server_options *options = machine->options;
    const struct root_key *key = &machine->root_key;
    if (strcmp(name, "root-user") == 0) {
        fact->value = key->name ? HIDDEN : "none";
        fact->variable = key->name ? key->origin : NULL;
    } else if (strcmp(name, "root-password-file") == 0 && !options->root_password_file) {
        fact->value = key->name ? HIDDEN : "none";
        fact->variable = key->name ? key->secret_origin : NULL;
    } else if (strcmp(name, "buckets") == 0 && !options->buckets) {
        const char *list = options->variables[LARDER_BUCKETS];
        fact->value = list ? list : "none";
        fact->variable = list ? variable_names[LARDER_BUCKETS] : NULL;
    } else if (strcmp(name, "encrypted-disks") == 0 && options->variables[LARDER_ENCRYPTED_DISKS]) {
        fact->value = encrypted_disks_are_declared(machine) ? "on" : "off";
        fact->variable = variable_names[LARDER_ENCRYPTED_DISKS];
    } else if (strcmp(name, "webhooks") == 0 && machine->webhooks[0]) {
        fact->value = machine->webhooks;
        fact->variable = "MINIO_NOTIFY_WEBHOOK_*";
    }
}

static void find_openid_variable(const struct machine *machine, const char *name, struct fact *fact)
{
    struct sso_options sso = machine->sso;
    const struct option_spec specs[] = {OIDC_OPTION_SPECS(sso.oidc)};
    if (!sso.oidc.issuer || sso.overriding)
        return;
    for (size_t i = 0; i < sizeof specs / sizeof *specs; i++) {
        if (strcmp(specs[i].name, name) != 0)
            continue;
        sso_options_format(&specs[i], &fact->text);
        if (specs[i].target == (void *)&sso.oidc.client_secret_file && sso.client_secret)
            buf_adds(&fact->text, HIDDEN);
        fact->variable = fact->text.len ? MINIO_OPENID "*" : NULL;
    }
}

static void find_fact(const struct machine *machine, const char *name, struct fact *fact)
{
    if (shared_options_find(name) != ROSTER_OPTIONS)
        find_shared(machine, shared_options_find(name), fact);
    for (enum setting setting = 0; setting < SETTINGS; setting++)
        if (strcmp(name, setting_names[setting]) == 0)
            find_recorded(machine, setting, fact);
    find_choice(machine, name, fact);
    find_variable(machine, name, fact);
    find_openid_variable(machine, name, fact);
    if (strcmp(name, "volume-port") == 0)
        buf_add_number(&fact->text, machine->options->volume_port);
    for (size_t i = 0; strcmp(name, "dir") == 0 && i < machine->members->disk_count; i++)
        buf_addf(&fact->text, "%s%s", i ? "," : "", machine->members->disks[i].path);
    if (fact->text.len)
        fact->value = buf_text(&fact->text);
}

/* --- Rows --- */

static bool is_flag(const struct option_spec *option)
{
    return option->kind == OPTION_FLAG || option->kind == OPTION_SWITCH;
}

static const char *describe_default(const struct option_spec *option, struct buf *text)
{
    static const char mark[] = "(default: ";
    const char *at = strstr(option->help, mark);
    if (!at)
        return is_flag(option) ? "off" : "none";
    buf_add(text, at + strlen(mark), strcspn(at + strlen(mark), ")"));
    return buf_text(text);
}

/* The password and the query of a URL are left out. */
static const char *describe_value(const struct option_spec *option, const char *value,
                                  struct buf *text)
{
    if (is_flag(option) && text_is_one_of("true|false", value))
        return *value == 't' ? "on" : "off";
    if (!text_is_one_of("fallback|s3-url|oidc-issuer", option->name))
        return value;
    value = options_redact(value);
    buf_addf(text, "%.*s%s", (int)strcspn(value, "?"), value, strchr(value, '?') ? "?***" : "");
    return buf_text(text);
}

static const struct given *find_given(const struct machine *machine, const char *name)
{
    static const struct given arguments;
    const struct given *given = given_find(machine->options->given, name);
    if (given)
        return given;
    if (machine->options->peers.count && text_is_one_of("listen|advertise", name))
        return given_find(machine->options->given, "machines");
    return strcmp(name, "dir") == 0 ? &arguments : given_find(machine->part_lines, name);
}

static void warn_at_start(const struct setting_row *row, const struct setting_row *before)
{
    setting_warn(row);
    if (strcmp(row->name, "root-user") == 0 && before->origin == FROM_FILE && !*row->place)
        output_error("warning: 'root-user' is no longer set by %s, but that does not revoke its "
                     "access key. To revoke it, run 'larder key remove NAME'",
                     before->file);
}

static void add_row(const struct machine *machine, const struct option_spec *option,
                    const struct json *earlier, struct buf *out)
{
    SCOPED_BUF standard = BUF_INIT, shown = BUF_INIT, place = BUF_INIT;
    const struct given *given = find_given(machine, option->name);
    struct setting_row row = {.name = option->name, .place = "", .file = "", .obstacle = ""};
    struct fact fact = {.value = given ? buf_text(&given->value) : ""};
    find_fact(machine, row.name, &fact);
    row.standard = describe_default(option, &standard);
    row.value = *fact.value ? describe_value(option, fact.value, &shown) : row.standard;
    if (given && given->file.len) {
        buf_addf(&place, "%s:%s", buf_text(&given->file), buf_text(&given->lines));
        row.origin = FROM_FILE;
        row.place = buf_text(&place);
        row.file = buf_text(&given->file);
        row.stamp = given->stamp;
    } else if (given || fact.variable) {
        row.origin = given ? FROM_COMMAND_LINE : FROM_VARIABLE;
        row.place = given ? setting_origin_name(FROM_COMMAND_LINE) : fact.variable;
    } else if (fact.keeper != FROM_DEFAULT && strcmp(row.value, row.standard) != 0) {
        row.origin = fact.keeper;
        row.obstacle = unset_find_obstacle(machine, row.name);
    }
    if (*row.place && fact.overrides)
        row.origin = FROM_STORE;
    struct setting_row before = setting_row_read(json_find(earlier, "name", row.name));
    setting_follow(&row, &before);
    if (!machine->report.len)
        warn_at_start(&row, &before);
    setting_row_write(&row, out);
    out->failed |= !buf_ok(&standard) || !buf_ok(&shown) || !buf_ok(&place) || !buf_ok(&fact.text);
    buf_free(&fact.text);
}

static bool has_option(const struct option_program *program, const char *name)
{
    for (size_t i = 0; i < program->count; i++)
        if (strcmp(program->options[i].name, name) == 0)
            return true;
    return false;
}

static void format(const struct machine *machine, const struct buf *previous, struct buf *out)
{
    const struct option_program *program = machine->options->program;
    SCOPED_JSON *parsed = json_parse_names(buf_text(previous), previous->len, NULL);
    json_begin(out);
    json_put_text(out, "home", directories_home(machine)->path);
    json_open_array(out, "settings");
    for (size_t i = 0; i < program->count; i++) {
        const struct option_spec *option = &program->options[i];
        if (!text_is_one_of(ACTIONS, option->name) || find_given(machine, option->name))
            add_row(machine, option, json_member(parsed, "settings"), out);
    }
    for (const struct given *line = machine->part_lines; line; line = line->next)
        if (!has_option(program, buf_text(&line->name)))
            add_row(machine, &(struct option_spec){buf_text(&line->name), .help = ""}, NULL, out);
    json_close_array(out);
    json_close_object(out);
}

/* A setting can change only together with the record. A report that cannot be replaced is deleted,
 * so that no command shows outdated settings. */
void in_force_report(struct machine *machine)
{
    const struct membership *members = machine->members;
    const struct disk *home = directories_home(machine),
                      *end = members->disks + members->disk_count;
    SCOPED_BUF stored = BUF_INIT;
    struct buf text = BUF_INIT;
    if (machine->report.len && machine->reported_revision == members->revision)
        return;
    machine->reported_revision = members->revision;
    bool has_previous = machine->report.len || files_read(home, REPORT_FILE, &stored);
    for (const struct disk *disk = members->disks; disk < end && !has_previous; disk++)
        has_previous = directories_uses(disk) && files_read(disk, REPORT_FILE, &stored);
    format(machine, machine->report.len ? &machine->report : &stored, &text);
    bool has_changed = !buf_equal(&text, &machine->report);
    for (const struct disk *disk = members->disks; disk < end && has_changed; disk++)
        if (directories_uses(disk) && !files_write(disk, REPORT_FILE, &text, FILE_PRIVATE))
            (void)unlinkat(disk->fd, REPORT_FILE, 0);
    settings_report_mark_running(home->fd);
    buf_free(&machine->report);
    machine->report = text;
}
