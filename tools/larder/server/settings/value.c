/* Combines the sources of a setting, in the four steps that value.h lists. */
#include "tools/larder/server/settings/value.h"

#include <string.h>

#include "common/format/network/address.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/network/own_address.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/options/shared_options.h"

#define HIDDEN "(hidden)"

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

    return (struct setting_value){.text = machine->dropped == setting ? setting->reset : NULL};
}

const char *setting_choice(const struct machine *machine, const char *name)
{
    return choose(machine, settings_find(name)).text;
}

/* --- 2. What is remembered --- */

const char *setting_shared_value(const struct machine *machine, enum roster_option option)
{
    const struct membership *members = machine->members;
    const struct roster *roster = members->roster;
    const struct setting_spec *setting = settings_find(roster_option_names[option]);
    const char *shared = roster ? roster->options[option] : NULL;
    if (option == SHARED_ERASURE)
        return members->erasure[0] ? members->erasure : NULL;
    if (option == SHARED_NAME)
        return members->has_new_name ? members->new_name : shared;

    /* A choice applies until the roster has received it. */
    const char *choice = choose(machine, setting).text;
    if (machine->has_new_options && (choice || machine->dropped == setting))
        return choice;
    if (option == SHARED_CLIENT_KEYS && !shared)
        return members->client_keys ? "true" : choice;

    /* While the store has had only one master, leaving out a BY_CLUSTER option resets it. */
    if (!roster)
        return choice;
    bool has_had_one_master = role_of(members) == ROLE_SOLE && !roster->remembers_options;
    return setting->memory == BY_CLUSTER && has_had_one_master ? choice : shared;
}

static bool is_default(const struct setting_spec *setting, const char *text)
{
    return !*text || (setting->reset && strcmp(text, setting->reset) == 0) ||
           strcmp(setting_in_words(setting, text), setting_default(setting)) == 0;
}

/* Replaces the choice with the store's value, which may be NULL. The origin becomes the store only
 * if that value differs from the choice, or from the default if there is no choice. */
static void follow_store(struct query *query, const char *stored)
{
    struct setting_value *value = &query->value;
    const char *text = stored ? stored : "";
    bool is_given = value->origin != FROM_DEFAULT;
    if (is_given ? strcmp(value->text, text) != 0 : !is_default(query->setting, text))
        value->origin = FROM_STORE;
    value->text = stored;
}

static void recall_shared(struct query *query, enum roster_option option)
{
    const struct membership *members = query->machine->members;
    if (option == SHARED_ERASURE) /* The record has the choice in its usual spelling. */
        query->value.text = members->given_erasure;

    /* A machine without a master cannot put its choice into force. */
    if (members->roster && role_of(members) == ROLE_VOLUMES)
        follow_store(query, members->roster->options[option]);
    else
        follow_store(query, setting_shared_value(query->machine, option));

    /* The roster never gets this value, so the store's own returns afterwards. */
    if (option == SHARED_MIN_REPLICAS && query->machine->lowered_minimum) {
        buf_add_number(query->scratch, query->machine->lowered_minimum);
        query->value.text = buf_text(query->scratch);
        query->value.origin = FROM_DISK;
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
    enum roster_option option = shared_options_find(query->setting->name);
    if (option != ROSTER_OPTIONS)
        recall_shared(query, option);
    for (enum setting setting = 0; setting < SETTINGS; setting++)
        if (strcmp(setting_names[setting], query->setting->name) == 0)
            recall_recorded(query, setting);
}

/* --- 3. The settings with a rule of their own --- */

static void set_number(struct query *query, unsigned number)
{
    buf_add_number(query->scratch, number);
    query->value.text = buf_text(query->scratch);
}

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

static void resolve_replicas(struct query *query)
{
    const struct membership *members = query->machine->members;

    /* As in the options, 0 stands for "auto". The origin is the store if the two differ. */
    unsigned fixed = members->fixed_replicas ? members->replicas : 0;
    if (fixed != query->machine->options->replicas)
        query->value.origin = FROM_STORE;
    set_number(query, members->replicas);
}

static void resolve_failover(struct query *query)
{
    const struct membership *members = query->machine->members;
    bool is_published = members->roster && members->new_failover == FAILOVER_UNSET;
    enum roster_failover failover =
        is_published ? members->roster->failover : members->new_failover;
    follow_store(query, failover == FAILOVER_ON ? "true" : "false");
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
        query->value = from_variable(is_name ? key->origin : key->secret_origin, HIDDEN);
    else if (is_name || !query->value.line)
        query->value.text = key->name ? HIDDEN : "none";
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
            *value = (struct setting_value){0};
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
    case RULE_CLIENT_KEYS:
        resolve_client_keys(query);
        break;
    case RULE_DIRS:
        resolve_dir(query);
        break;
    case RULE_FAILOVER:
        resolve_failover(query);
        break;
    case RULE_MINIO_OPENID:
        resolve_minio_openid(query);
        break;
    case RULE_REPLICAS:
        resolve_replicas(query);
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

    /* Without a master, this machine's file does not change what the store's masters have. */
    if (setting_belongs_to_store(query->setting) &&
        role_of(query->machine->members) == ROLE_VOLUMES)
        return;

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
    return *value;
}

bool setting_is_on(const struct machine *machine, const char *name)
{
    SCOPED_BUF scratch = BUF_INIT;
    const struct setting_spec *setting = settings_find(name);
    const char *text = setting_resolve(machine, setting, setting->to, &scratch).text;
    return text && strcmp(text, "true") == 0;
}
