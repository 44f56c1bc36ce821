/* Combines the sources of a setting, in the four steps that value.h lists. */
#include "tools/larder/server/settings/value.h"

#include <string.h>

#include "common/base/text.h"
#include "common/format/network/address.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/network/own_address.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/server/settings/shared.h"

/* A call of setting_resolve(), and its result so far. */
struct query {
    const struct machine *machine;
    const struct setting_spec *setting;
    struct buf *scratch;
    struct setting_value value;
};

static struct setting_value from_line(const struct given *line)
{
    return (struct setting_value){.text = buf_text(&line->value),
                                  .origin = line->file.len ? FROM_FILE : FROM_COMMAND_LINE,
                                  .line = line};
}

static struct setting_value from_variable(const char *variable, const char *text)
{
    return (struct setting_value){.text = text, .origin = FROM_VARIABLE, .variable = variable};
}

static void ignore(struct setting_value *value, const struct given *line, const char *why)
{
    value->ignored = line;
    value->why_ignored = why;
}

/* --- 1. The choice --- */

/* Returns the setting's line in the own file of `to`, or NULL. TO_BOTH has no own file. */
static const struct given *find_own_line(const struct machine *machine,
                                         const struct setting_spec *setting, enum recipient to)
{
    if (to != TO_MASTER && to != TO_VOLUMES)
        return NULL;
    return given_find(to == TO_MASTER ? machine->master_lines : machine->volume_lines,
                      setting_own_name(setting));
}

static struct setting_value choose(const struct machine *machine,
                                   const struct setting_spec *setting)
{
    const struct given *given = given_find(machine->options->given, setting->name);
    if (given)
        return from_line(given);

    /*
     * A line in the master's own file is the choice only for a setting that the store shares, and
     * that has no preset to override it. Any own line hides the variable.
     */
    const struct given *own_line = find_own_line(machine, setting, setting->to);
    if (own_line && setting_belongs_to_store(setting) && !setting->preset)
        return from_line(own_line);

    const struct given *variable = given_find(machine->variables, setting->name);
    if (variable && !own_line)
        return from_variable(setting->variable, buf_text(&variable->value));

    return (struct setting_value){.text = NULL};
}

const char *setting_choice(const struct machine *machine, const char *name)
{
    return choose(machine, settings_find(name)).text;
}

/* --- 2. What is remembered --- */

const char *setting_shared_value(const struct machine *machine, enum roster_option option)
{
    return shared_decide(machine->members, option).latest.value;
}

static bool is_default(const struct setting_spec *setting, const char *text)
{
    return !*text || (setting->reset && strcmp(text, setting->reset) == 0) ||
           strcmp(setting_in_words(setting, text), setting_default(setting)) == 0;
}

static void set_number(struct query *query, unsigned number)
{
    buf_add_number(query->scratch, number);
    query->value.text = buf_text(query->scratch);
}

/* Returns whether the value in force is `text`, which is a line or the word for the default. */
static bool has_value(const struct query *query, const char *stored, const char *text)
{
    const struct membership *members = query->machine->members;
    uint64_t number;
    if (query->setting->rule != RULE_REPLICAS)
        return text ? strcmp(text, stored) == 0 : is_default(query->setting, stored);
    if (decimal_parse(text, &number))
        return members->fixed_replicas && number == members->replicas;
    return !members->fixed_replicas;
}

/* Replaces the choice with the store's value. The origin becomes the store if that value differs
 * from the choice, or from the default if there is no choice, or if a command has repeated it. */
static void recall_shared(struct query *query, enum roster_option option)
{
    const struct membership *members = query->machine->members;
    struct setting_value *value = &query->value;
    struct edit edit = shared_decide(members, option).latest;
    const char *stored = edit.value ? edit.value : "";
    if (option == SHARED_FAILOVER && !edit.value)
        stored = edit.value = "false";

    /* The record has the code in its usual spelling. */
    const char *line = value->text;
    if (line && option == SHARED_ERASURE)
        line = members->shared[option].line;
    bool follows_line = line && has_value(query, stored, line);
    value->is_overridden = line && !follows_line;
    if (line ? !follows_line || edit.kind == EDIT_COMMAND : !has_value(query, stored, NULL))
        value->origin = FROM_STORE;
    value->text = edit.value;
    if (option != SHARED_MIN_REPLICAS)
        return;

    /* Edits on two machines may conflict, and the master would then refuse to start. */
    uint64_t minimum;
    if (query->machine->lowered_minimum) {
        set_number(query, query->machine->lowered_minimum);
        value->origin = FROM_DISK; /* The roster never gets this value. */
    } else if (decimal_parse(stored, &minimum) && minimum > members->replicas) {
        set_number(query, members->replicas);
    }
}

/* Replaces the choice with the value in the membership record, as the start has completed it. */
static void recall_recorded(struct query *query, enum setting setting)
{
    const struct machine *machine = query->machine;
    const struct membership *members = machine->members;
    const char *stored = members->settings[setting];
    struct setting_value *value = &query->value;

    /* --machines names this machine's addresses. */
    bool is_address = setting == SETTING_LISTEN || setting == SETTING_ADVERTISE;
    if (is_address && !value->line && machine->options->peers.count)
        *value = from_line(given_find(machine->options->given, "machines"));

    /*
     * Without an option or a line, the value comes from the disks if the remembered value is in
     * force. Listening on all addresses does not count on a machine that has joined, where it is
     * the default.
     */
    bool applies = setting == SETTING_ADVERTISE ? own_address_is_given(machine) : *stored != 0;
    if (setting == SETTING_LISTEN)
        applies = machine->is_exposed && !(members->joined && address_is_wildcard(stored));
    if (applies && !value->line)
        value->origin = FROM_DISK;

    /* The start has completed these settings, for example with the files that it generates. */
    const char *const completed[SETTINGS] = {[SETTING_LISTEN] = machine->listen,
                                             [SETTING_ADVERTISE] = members->host,
                                             [SETTING_ZONE] = *stored ? stored : machine->host_name,
                                             [SETTING_CREDENTIALS] = machine->paths.credentials,
                                             [SETTING_SECRET] = machine->paths.secret,
                                             [SETTING_TLS_CERT] = machine->paths.cert,
                                             [SETTING_TLS_KEY] = machine->paths.key,
                                             [SETTING_TLS_CA] = machine->paths.ca};
    value->text = completed[setting] ? completed[setting] : stored;
    value->is_omitted = !*value->text;
    if (value->is_omitted && completed[setting])
        value->text = "none";
}

static void recall(struct query *query)
{
    enum roster_option option = shared_find(query->setting->name);
    if (option != SHARED_SETTINGS)
        recall_shared(query, option);
    for (enum setting setting = 0; setting < SETTINGS; setting++)
        if (strcmp(setting_names[setting], query->setting->name) == 0)
            recall_recorded(query, setting);
}

/* --- 3. The settings with a rule of their own --- */

static void resolve_dir(struct query *query)
{
    static const struct given arguments;
    const struct membership *members = query->machine->members;

    /* Directories that are arguments have no entry, so an empty one stands for the command line. */
    if (!query->value.line)
        query->value = from_line(&arguments);

    for (size_t i = 0; i < members->disk_count; i++)
        buf_addf(query->scratch, "%s%s", i ? "," : "", members->disks[i].path);
    query->value.text = buf_text(query->scratch);
}

static void resolve_volume_port(struct query *query)
{
    set_number(query, query->machine->options->volume_port);
}

static void resolve_s3(struct query *query)
{
    unsigned port = query->machine->options->s3_port;
    if (port)
        set_number(query, port);
    query->value.is_omitted = !port;
}

/* The name of the root access key is hidden too, because it often equals the secret key. */
static void resolve_root_key(struct query *query)
{
    const struct root_key *key = &query->machine->root_key;
    bool is_name = query->setting->rule == RULE_ROOT_NAME;
    if (!query->value.line && key->name)
        query->value = from_variable(is_name ? key->origin : key->secret_origin, SETTING_HIDDEN);
    else if (is_name || !query->value.line)
        query->value.text = key->name ? SETTING_HIDDEN : "none";
}

static void resolve_webhooks(struct query *query)
{
    const struct machine *machine = query->machine;
    if (machine->options->minio_webhooks.len)
        query->value = from_variable("MINIO_NOTIFY_WEBHOOK_*", machine->webhooks);
    else if (machine->webhooks[0])
        query->value.text = machine->webhooks;
}

/* sso_options_choose() has merged the options with MinIO's variables. */
static void resolve_sso(struct query *query)
{
    struct setting_value *value = &query->value;
    const struct given *given = value->line;
    sso_options_format(query->machine, query->setting->name, query->scratch);

    if (query->scratch->len) {
        if (!given)
            *value = from_variable(MINIO_OPENID "*", NULL);
        value->text = buf_text(query->scratch);
    } else if (given && !query->machine->sso.has_options) {
        value->is_omitted = true;
        if (given->value.len) {
            *value = (struct setting_value){};
            ignore(value, given, "single sign-on is off. To turn it on, set oidc-issuer");
        }
    }
}

/* Any one source turns this on, and none turns it off. */
static void resolve_minio_openid(struct query *query)
{
    const struct given *variable = given_find(query->machine->variables, query->setting->name);
    const struct given *given = query->value.line;
    if (given && strcmp(query->value.text, "true") == 0)
        return;

    if (variable && strcmp(buf_text(&variable->value), "true") == 0) {
        query->value = from_variable(query->setting->variable, "true");
        ignore(&query->value, given, "LARDER_MINIO_OPENID is on. Remove one of the two");
    } else if (query->machine->members->minio_openid_full) {
        query->value = (struct setting_value){.text = "true"};
        ignore(&query->value, given,
               "the store was created to follow MinIO's variables. To turn single sign-on off, "
               "give oidc-issuer an empty value");
    } else {
        query->value.text = "false";
    }
}

static void resolve_tls(struct query *query)
{
    const struct membership *members = query->machine->members;
    bool is_implied = query->machine->is_exposed || members->settings[SETTING_TLS_CERT][0];

    /* The origin is the disks if the record has TLS otherwise than the other settings imply. */
    if (!query->value.line && (members->tls_declined || members->tls != is_implied))
        query->value.origin = FROM_DISK;
    query->value.text = members->tls ? "true" : "false";
}

static void resolve_all_users(struct query *query)
{
    const struct machine *machine = query->machine;
    struct setting_value *value = &query->value;
    const struct given *given = value->line;
    if (security_refuses_strangers(machine)) {
        value->text = "false";
        return;
    }

    bool is_declined = machine->options->all_users == OPTION_OFF;
    if (is_declined || !given)
        *value = (struct setting_value){};
    value->text = "true";

    if (is_declined && machine->members->secured)
        ignore(value, given,
               "the store has access keys, which decide who may use it. Remove the setting");
    else if (is_declined)
        ignore(value, given,
               "the kernel does not tell which user has opened a connection. Create an access key "
               "instead");
    else if (!given && !machine->members->secured)
        value->origin = FROM_DISK;
}

/* A store from before release 1.5.0 has no value, and the master's own default is off. */
static void resolve_client_keys(struct query *query)
{
    if (query->value.text)
        return;
    query->value.text = "false";
    query->value.origin = FROM_STORE;
    query->value.is_omitted = true;
}

static void resolve_access_log_dir(struct query *query)
{
    if (query->value.text && *query->value.text)
        return;
    buf_addf(query->scratch, "%s/access-log", directories_home(query->machine)->path);
    query->value.text = buf_text(query->scratch);
}

static void apply_own_rule(struct query *query)
{
    switch (query->setting->rule) {
    case RULE_NONE:
        break;
    case RULE_ACCESS_LOG_DIR:
        resolve_access_log_dir(query);
        break;
    case RULE_ALL_USERS:
        resolve_all_users(query);
        break;
    case RULE_CLIENT_KEYS:
        resolve_client_keys(query);
        break;
    case RULE_DIRS:
        resolve_dir(query);
        break;
    case RULE_MINIO_OPENID:
        resolve_minio_openid(query);
        break;
    case RULE_REPLICAS:
        set_number(query, query->machine->members->replicas);
        break;
    case RULE_ROOT_NAME:
    case RULE_ROOT_SECRET:
        resolve_root_key(query);
        break;
    case RULE_S3_PORT:
        resolve_s3(query);
        break;
    case RULE_SSO:
        resolve_sso(query);
        break;
    case RULE_TLS:
        resolve_tls(query);
        break;
    case RULE_VOLUME_PORT:
        resolve_volume_port(query);
        break;
    case RULE_WEBHOOKS:
        resolve_webhooks(query);
        break;
    }
}

/* --- 4. The recipient's own file --- */

static const char *spell_default(const struct setting_spec *setting)
{
    if (setting->neutral)
        return setting->neutral;
    if (setting->rule == RULE_CLIENT_KEYS)
        return "false";
    return setting->kind == OPTION_TEXT || setting->kind == OPTION_LIST ? "" : setting->standard;
}

/*
 * Decides between the value so far and a line in the recipient's own file. An argument overrides
 * that line, so the line applies only if the recipient gets no argument.
 */
static void weigh_own_line(struct query *query, const struct given *own_line)
{
    struct setting_value *value = &query->value;
    const struct given *given = value->line;
    bool differs = !value->text || strcmp(value->text, buf_text(&own_line->value)) != 0;
    if (value->text && !value->is_omitted) {
        if (differs && given != own_line)
            ignore(
                value, own_line,
                given
                    ? "the command line or the file of --config overrides it. Remove one of the two"
                    : "'larder server' sets this option itself. Move the line to the file of "
                      "--config");
        return;
    }

    /* The store has overridden the line with the default, which the master must then be told. */
    if (setting_belongs_to_store(query->setting)) {
        value->argument = spell_default(query->setting);
        return;
    }

    *value = from_line(own_line);
    value->is_omitted = value->is_own_line = true;
    if (differs && query->setting->omitted)
        ignore(value, given,
               "a line in --master-config or --volume-config turns it on. Remove one of the two");
}

/* --- All steps --- */

struct setting_value setting_resolve(const struct machine *machine,
                                     const struct setting_spec *setting, enum recipient to,
                                     struct buf *scratch)
{
    struct query query = {machine, setting, scratch, choose(machine, setting)};
    struct setting_value *value = &query.value;
    if (setting->memory)
        recall(&query);

    apply_own_rule(&query);
    if (!value->text)
        value->text = setting->preset;
    if (value->text && setting->omitted && strcmp(value->text, setting->omitted) == 0)
        value->is_omitted = true;

    const struct given *own_line = find_own_line(machine, setting, to);
    if (own_line)
        weigh_own_line(&query, own_line);
    if (value->text && !value->is_omitted)
        value->argument = value->text;
    return *value;
}

bool setting_is_on(const struct machine *machine, const char *name)
{
    SCOPED_BUF scratch = {};
    const struct setting_spec *setting = settings_find(name);
    const char *text = setting_resolve(machine, setting, setting->to, &scratch).text;
    return text && strcmp(text, "true") == 0;
}
