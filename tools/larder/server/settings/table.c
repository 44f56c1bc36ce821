/* Lists the options of `larder server`, and parses them. test_config_command compares the rows for
 * the master and the volume servers with those programs' own. */
#include "tools/larder/server/settings/table.h"

#include <stdcountof.h>
#include <string.h>

#include "common/base/options/options_groups.h"
#include "common/base/options/options_trace.h"
#include "common/base/text.h"
#include "tools/larder/server/machine.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/terminal/output.h"

#define MEMBER(name)    .member = offsetof(struct server_options, name)
#define PATH(setting)   MEMBER(settings[setting]), .is_path = true
#define RANGE(from, to) .min = (from), .max = (to)
#define IN_FILES(text)  .help = "(default: " text ")", .standard = (text), .scope = SCOPE_FILES
/* Initializes a row's help text, which ends with the default, and also its member `standard`. */
#define HELP(text, value) text " (default: " value ")", .standard = (value)
/* A row for OIDC_OPTIONS, whose help is one or two initializers. It drops the target, because
 * settings_parse() looks that up. */
#define SSO_ROW(name, kind, target, argument, ...)                                                 \
    {name, kind, argument, __VA_ARGS__, .to = TO_MASTER, .rule = RULE_SSO}

enum {
    PORT_MAX = 65535,
    DAY_MS = 24 * 3600 * 1000,
    ERASURE_ABOVE_MIN = CODE_DATA_MAX * CODE_DATA_MAX
};

static const struct setting_spec rows[] = {
    {"dir", OPTION_LIST, "DIR",
     "directories to use in addition to the arguments; meant for the file of --config",
     MEMBER(dirs), .rule = RULE_DIRS},
    {"token", OPTION_TEXT, "FILE",
     "join the store that created this token file, and add the directories to it", MEMBER(token),
     .scope = SCOPE_ACTION},
    {"machines", OPTION_LIST, "HOST[:PORT],...",
     "all machines of the store, which then create or join it together; needs --secret",
     MEMBER(machines)},
    {"replace", OPTION_LIST, "DIR",
     "refill this empty directory in place of a lost disk, or rebuild the index if this directory "
     "has lost it",
     MEMBER(replace), .scope = SCOPE_ACTION},
    {"without", OPTION_LIST, "DIR", "start without this disk, which remains part of the store",
     MEMBER(without), .scope = SCOPE_ACTION},
    {"forget", OPTION_LIST, "DIR", "remove this disk from the store permanently", MEMBER(forget),
     .scope = SCOPE_ACTION},
    {"allow-loss", OPTION_FLAG, NULL,
     "go on even if objects are lost with a disk of --forget, or with a former cluster secret",
     MEMBER(allow_loss), .scope = SCOPE_ACTION},
    {"state-file", OPTION_TEXT, "FILE",
     HELP("record in FILE that a store exists, and create no new store while FILE exists", "none"),
     MEMBER(state_file)},
    {"replicas", OPTION_TEXT, "N|auto",
     HELP("replicas of each object", "auto, one per disk up to 3"), .letter = 'r', .to = TO_MASTER,
     .preset = "auto", .memory = BY_STORE, .reset = "auto",
     .effect = "The number of replicas will not fall. It rises with the disks, up to 3, and each "
               "further replica needs space.",
     .rule = RULE_REPLICAS},
    {"erasure", OPTION_TEXT, "K+M|off",
     HELP("store objects above 1MiB as K data and M parity fragments, such as 4+2; see "
          "larder-erasure(7)",
          "replicas only"),
     .to = TO_MASTER, .memory = BY_STORE, .reset = "off",
     .effect = "All coded objects will be converted to replicas, which may need much more space, "
               "and may survive fewer failures."},
    {"zone", OPTION_TEXT, "NAME",
     HELP("name for machines that can fail together, such as a rack", "the host name"),
     MEMBER(settings[SETTING_ZONE]), .to = TO_VOLUMES, .memory = BY_DISKS,
     .effect = "Several replicas of an object may then be put on machines that fail together."},
    {"failover", OPTION_SWITCH, NULL,
     HELP("run a master on every machine once there are three; --no-failover turns that off",
          "on for a new store"),
     MEMBER(failover), .memory = BY_STORE, .reset = "true",
     .effect = "With three or more machines, each will run a master and serve clients."},
    {"sole-master", OPTION_FLAG, NULL,
     "continue from this machine's index after the other machines are lost", MEMBER(sole_master),
     .scope = SCOPE_ACTION},
    {"listen", OPTION_TEXT, "ADDRESS",
     HELP("address to listen on; 0.0.0.0 means all",
          "127.0.0.1, or all if the machine joins others"),
     MEMBER(settings[SETTING_LISTEN]), .to = TO_BOTH, .memory = BY_DISKS, .links_machines = true},
    {"advertise", OPTION_TEXT, "HOST",
     HELP("name at which others reach this machine", "its IP address"),
     MEMBER(settings[SETTING_ADVERTISE]), .memory = BY_DISKS, .links_machines = true,
     .effect =
         "Clients will be redirected to the IP address, and the certificate may lose the name."},
    {"name", OPTION_LIST, "HOST",
     HELP("further host names at which clients reach the store, for the certificates and the "
          "console",
          "none"),
     MEMBER(names), .memory = BY_STORE, .reset = "",
     .effect = "The console will refuse these names, and new certificates will lack them."},
    {"trusted-proxy", OPTION_LIST, "ADDRESS[/BITS]",
     HELP("proxies whose X-Forwarded-For header names the client", "none"), .to = TO_MASTER,
     .memory = BY_CLUSTER,
     .effect = "The store will ignore X-Forwarded-For. Policies will see a proxy's address for all "
               "its clients, and may therefore allow or deny other requests."},
    {"port", OPTION_UNSIGNED, "PORT", HELP("port of the native API", "3000"), .letter = 'p',
     RANGE(1, PORT_MAX), MEMBER(port)},
    {"volume-port", OPTION_UNSIGNED, "PORT",
     HELP("port of the first disk; the others follow", "--port plus 1"), RANGE(1, PORT_MAX),
     MEMBER(volume_port), .rule = RULE_VOLUME_PORT},
    {"s3", OPTION_TEXT, "PORT|off", HELP("port of the S3 endpoint", "9000"), .to = TO_MASTER,
     .rule = RULE_S3_PORT},
    {"s3-url", OPTION_TEXT, "URL",
     HELP("public URL of the S3 endpoint, for shared links and new access keys",
          "this machine's address, with the port of --s3"),
     .variable = "MINIO_SERVER_URL", .to = TO_MASTER, .memory = BY_CLUSTER, .is_harmless = true,
     .effect = "New shared links will have the machine's own address."},
    {"console", OPTION_TEXT, "PORT|off", HELP("port of the console", "3080"), .to = TO_NONE},
    {"root-user", OPTION_TEXT, "NAME",
     HELP("create an administrator's access key with this name", "LARDER_ROOT_USER"),
     MEMBER(root_user), .rule = RULE_ROOT_NAME},
    {"root-password-file", OPTION_TEXT, "FILE",
     HELP("file with the secret key of --root-user", "the secret key in LARDER_ROOT_PASSWORD"),
     MEMBER(root_password_file), .rule = RULE_ROOT_SECRET},
    {"buckets", OPTION_LIST, "LIST",
     HELP("buckets to create if they are missing, separated by commas; NAME:download, NAME:upload "
          "or NAME:public opens a new bucket to everyone",
          "LARDER_BUCKETS"),
     .variable = "LARDER_BUCKETS", .preset = "none"},
    {"webhooks", OPTION_TEXT, "FILE",
     HELP("file with the targets for event notifications, one NAME URL [TOKEN] per line", "none"),
     MEMBER(webhooks), .to = TO_MASTER, .omitted = "", .rule = RULE_WEBHOOKS},
    {"all-users", OPTION_SWITCH, NULL,
     HELP("let every user of this machine use a store that has no access keys",
          "off in a new store"),
     MEMBER(all_users), .memory = BY_DISKS,
     .effect = "Unless the store has access keys, it will refuse the other users of this machine, "
               "and a proxy that runs as one of them.",
     .rule = RULE_ALL_USERS},
    {"credentials", OPTION_TEXT, "FILE",
     HELP("your own file of access keys and their permissions",
          "generated when the store first listens beyond loopback"),
     PATH(SETTING_CREDENTIALS), .to = TO_MASTER, .memory = BY_DISKS,
     .effect = "The store keeps its access keys and still requires them, but editing this file "
               "will no longer change or revoke any."},
    {"secret", OPTION_TEXT, "FILE",
     HELP("your own file with the cluster secret",
          "generated when the store first listens beyond loopback"),
     PATH(SETTING_SECRET), .to = TO_BOTH, .memory = BY_DISKS, .links_machines = true,
     .effect = "The cluster secret stays the same. The store will keep it in security/secret, and "
               "will no longer read this file."},
    {"secrets-dir", OPTION_TEXT, "DIR",
     HELP("keep this machine's secrets in this directory on the system disk; see larder-secrets(7)",
          "on the data disks, encrypted if the store began with a strong root password"),
     PATH(SETTING_SECRETS_DIR), .memory = BY_DISKS,
     .effect =
         "The secrets will move back to the data disks, so that any lost disk opens the store."},
    {"previous-secret", OPTION_TEXT, "FILE",
     "file with the former cluster secret, if the access keys are still encrypted with it",
     MEMBER(previous_secret), .scope = SCOPE_ACTION},
    OIDC_OPTIONS(SSO_ROW, HELP, no_target),
    {"minio-openid", OPTION_FLAG, NULL,
     HELP("let an older store follow MinIO's OpenID variables as a new store does; "
          "LARDER_MINIO_OPENID=on does the same",
          "on in a new store with those variables"),
     .variable = "LARDER_MINIO_OPENID", .rule = RULE_MINIO_OPENID},
    {"tls", OPTION_SWITCH, NULL,
     HELP("use TLS; --no-tls turns it off", "on once the store has listened beyond loopback"),
     MEMBER(tls), .memory = BY_DISKS, .links_machines = true,
     .effect = "The store will use TLS only if it listens beyond loopback or has a tls-cert. "
               "Clients may have to change between http:// and https://.",
     .rule = RULE_TLS},
    {"tls-cert", OPTION_TEXT, "FILE",
     HELP("your own TLS certificate", "one that the store's CA issues"), PATH(SETTING_TLS_CERT),
     .to = TO_BOTH, .memory = BY_DISKS, .links_machines = true,
     .effect = "tls-key and tls-ca are dropped too. Clients must then trust the store's own CA, in "
               "security/ca.pem."},
    {"tls-key", OPTION_TEXT, "FILE",
     HELP("TLS key for --tls-cert", "read from the certificate file"), PATH(SETTING_TLS_KEY),
     .to = TO_BOTH, .memory = BY_DISKS, .links_machines = true},
    {"tls-ca", OPTION_TEXT, "FILE",
     HELP("CA certificates to trust with --tls-cert", "the system's"), PATH(SETTING_TLS_CA),
     .to = TO_BOTH, .memory = BY_DISKS, .links_machines = true},
    {"encrypted-disks", OPTION_FLAG, NULL,
     "declare that you have encrypted this machine's disks; LARDER_ENCRYPTED_DISKS=on does the "
     "same",
     .variable = "LARDER_ENCRYPTED_DISKS", .to = TO_VOLUMES, .omitted = "false"},
    {"allow-unencrypted", OPTION_SWITCH, NULL,
     HELP("store uploads that ask for AES256 as plain text, instead of refusing them, if the store "
          "cannot encrypt them; LARDER_ALLOW_UNENCRYPTED=on does the same",
          "off"),
     .variable = "LARDER_ALLOW_UNENCRYPTED", .to = TO_MASTER, .memory = BY_CLUSTER,
     .effect = "Uploads that ask for AES256 will fail unless all disks are declared as encrypted."},
    {"client-keys", OPTION_SWITCH, NULL,
     HELP("let S3 clients encrypt objects with their own keys (SSE-C); LARDER_CLIENT_KEYS=on does "
          "the same. The store remembers this",
          "on in a new store"),
     .variable = "LARDER_CLIENT_KEYS", .to = TO_MASTER, .memory = BY_STORE, .reset = "true",
     .effect = "S3 clients can then store encrypted objects.", .rule = RULE_CLIENT_KEYS},
    {"wake-hours", OPTION_TEXT, "FROM-TO",
     HELP("let this machine's idle disks sleep, and wake them for the scrub and the audit only in "
          "these hours of local time, such as 2-6",
          "off"),
     .to = TO_BOTH, .omitted = ""},
    {"overwrite", OPTION_SWITCH, NULL,
     HELP("let a PUT replace an existing object; --no-overwrite forbids that", "on"),
     .to = TO_MASTER, .preset = "true", .memory = BY_CLUSTER,
     .effect = "A PUT can then replace an existing object."},
    {"relay", OPTION_SWITCH, NULL,
     HELP("send objects to clients, instead of redirecting them to the volume servers", "off"),
     .to = TO_MASTER, .memory = BY_CLUSTER,
     .effect = "Native clients must then be able to reach every volume server."},
    {"rebalance", OPTION_FLAG, NULL,
     HELP("move objects to new disks automatically; --no-rebalance turns that off", "on"),
     MEMBER(rebalance)},
    {"master-config", OPTION_TEXT, "FILE",
     "file with further options for larder-master, as 'name = value' lines", MEMBER(master_config)},
    {"volume-config", OPTION_TEXT, "FILE",
     "file with further options for each larder-volume, as 'name = value' lines",
     MEMBER(volume_config)},
    {"log-level", OPTION_CHOICE, "LEVEL",
     HELP("least severe messages to log: debug, info, warn or error", "warn"),
     .choices = "debug|info|warn|error", .to = TO_BOTH, .preset = "warn"},
    {"access-log", OPTION_CHOICE, "WHAT", HELP("requests to log: off, changes or all", "changes"),
     .choices = "off|changes|all", .to = TO_MASTER, .preset = "changes"},
    {"access-log-dir", OPTION_TEXT, "DIR", HELP("directory of the access log", "on the index disk"),
     .to = TO_MASTER, .rule = RULE_ACCESS_LOG_DIR},
    {"setup-only", OPTION_FLAG, NULL,
     "prepare the directories, and exit without starting the store", MEMBER(setup_only),
     .scope = SCOPE_ACTION},

    /* The parser needs these rows to come last. */
    {"abandon-after", OPTION_DURATION, IN_FILES("7d"), RANGE(1, UINT32_MAX), .to = TO_MASTER,
     .memory = BY_CLUSTER,
     .effect = "Multipart uploads that have been open for longer will be deleted."},
    {"access-log-size", OPTION_SIZE, IN_FILES("512MiB"), .to = TO_MASTER},
    {"alert", OPTION_TEXT, "URL", IN_FILES("none"), .memory = BY_STORE, .is_secret = true,
     .effect = "The store will no longer send a message when it has a problem."},
    {"audit-days", OPTION_UNSIGNED, "DAYS", IN_FILES("30"), RANGE(0, 3650), .to = TO_MASTER},
    {"cache", OPTION_SIZE, IN_FILES("128MiB"), .to = TO_MASTER},
    {"cors", OPTION_LIST, IN_FILES("none"), .variable = "MINIO_API_CORS_ALLOW_ORIGIN",
     .to = TO_MASTER, .memory = BY_CLUSTER, .is_harmless = true,
     .effect = "Web pages can then use only the buckets whose own CORS rules allow that."},
    {"down-after", OPTION_DURATION, IN_FILES("10m"), RANGE(1, UINT32_MAX), .to = TO_MASTER,
     .memory = BY_CLUSTER,
     .effect = "That changes how long objects stay under-replicated after a failure."},
    {"download-pause", OPTION_DURATION, IN_FILES("10m"), RANGE(1, DAY_MS), .to = TO_BOTH},
    {"erasure-above", OPTION_SIZE, IN_FILES("1MiB"), RANGE(ERASURE_ABOVE_MIN, INT64_MAX),
     .to = TO_MASTER},
    {"erasure-pause", OPTION_DURATION, IN_FILES("10s"), RANGE(0, DAY_MS), .to = TO_MASTER},
    {"fallback", OPTION_TEXT, IN_FILES("none"), .to = TO_MASTER},
    {"grace", OPTION_DURATION, IN_FILES("3s"), RANGE(0, DAY_MS), .to = TO_MASTER},
    {"heartbeat", OPTION_TEXT, "URL", IN_FILES("none"), .memory = BY_STORE, .is_secret = true,
     .effect = "The service that expects the heartbeat will report that the store is down."},
    {"lifecycle-day", OPTION_DURATION, IN_FILES("1d"), RANGE(1, DAY_MS), .to = TO_MASTER,
     .memory = BY_CLUSTER, .is_harmless = true, .effect = "Lifecycle rules will count real days."},
    {"log-retain", OPTION_SIZE, IN_FILES("256MiB"), .to = TO_MASTER},
    {"master-pool-threads", OPTION_UNSIGNED, IN_FILES("8"), RANGE(1, 1024), .to = TO_MASTER},
    {"master-reserve", OPTION_SIZE, IN_FILES("16MiB"), .to = TO_MASTER},
    {"max-connections", OPTION_UNSIGNED, IN_FILES("4096"), RANGE(1, 1000000), .to = TO_BOTH},
    {"max-value", OPTION_SIZE, IN_FILES("no limit"), .to = TO_MASTER, .memory = BY_CLUSTER,
     .neutral = "0", .effect = "Clients can then store objects of any size."},
    {"max-watchers", OPTION_UNSIGNED, IN_FILES("256"), RANGE(0, 100000), .to = TO_MASTER},
    {"md5sum", OPTION_FLAG, IN_FILES("on"), .to = TO_MASTER, .memory = BY_CLUSTER,
     .is_harmless = true, .effect = "The store will record the MD5 of each new object."},
    {"min-replicas", OPTION_UNSIGNED, IN_FILES("a majority"), RANGE(0, 16), .to = TO_MASTER,
     .memory = BY_CLUSTER, .neutral = "0",
     .effect = "A write may then succeed with fewer replicas than now, or need more."},
    {"orphan-after", OPTION_DURATION, IN_FILES("1h"), RANGE(1, UINT32_MAX), .to = TO_MASTER},
    {"pool-threads", OPTION_UNSIGNED, IN_FILES("32"), RANGE(1, 1024), .to = TO_VOLUMES},
    {"protect", OPTION_FLAG, IN_FILES("off"), .to = TO_MASTER, .memory = BY_CLUSTER,
     .effect = "A DELETE will then remove an object without an UNLINK before it."},
    {"repair-share", OPTION_UNSIGNED, "PERCENT", IN_FILES("20"), RANGE(1, 100), .to = TO_MASTER,
     .memory = BY_CLUSTER,
     .effect = "That changes how fast lost replicas are recreated in a busy store."},
    {"reserve", OPTION_SIZE, "SPACE", IN_FILES("5%, at most 1GiB"), .to = TO_VOLUMES},
    {"s3-domain", OPTION_TEXT, IN_FILES("none"), .variable = "MINIO_DOMAIN", .to = TO_MASTER,
     .memory = BY_CLUSTER, .effect = "S3 clients must then put the bucket into the path."},
    {"scrub-days", OPTION_UNSIGNED, "DAYS", IN_FILES("30"), RANGE(0, 3650), .to = TO_VOLUMES},
    {"session-ttl", OPTION_DURATION, IN_FILES("3s"), RANGE(2000, 600000), .to = TO_MASTER},
    {"stale-reads", OPTION_FLAG, IN_FILES("off"), .to = TO_MASTER},
    {"sync", OPTION_CHOICE, IN_FILES("full"), .choices = "full|none", .to = TO_BOTH},
    {"threads", OPTION_UNSIGNED, IN_FILES("one per core"), RANGE(1, 64), .to = TO_BOTH},
    {"upload-pause", OPTION_DURATION, IN_FILES("10m"), RANGE(1, DAY_MS), .to = TO_BOTH},
    {"voltimeout", OPTION_DURATION, IN_FILES("1s"), RANGE(1, 600000), .to = TO_MASTER},
    {"watch-log", OPTION_SIZE, IN_FILES("16MiB"), .to = TO_MASTER},
    {"webhook-backlog", OPTION_UNSIGNED, IN_FILES("1000000"), RANGE(1, 1000000000),
     .to = TO_MASTER},
    {"webhook-max-age", OPTION_DURATION, IN_FILES("7d"), RANGE(1000, UINT32_MAX), .to = TO_MASTER},
    /* max-value is not for the volume servers, which would refuse to repair larger objects. */
    {"volume-max-value", OPTION_SIZE, .help = "(default: no limit)", .standard = "no limit",
     .scope = SCOPE_OWN_FILE, .to = TO_VOLUMES},
    {.name = NULL},
};
static_assert(countof(rows) <= SETTING_SPECS_MAX, "the parser has too few rows");

const struct setting_spec *settings_table(void)
{
    return rows;
}

const struct setting_spec *settings_find(const char *name)
{
    for (const struct setting_spec *setting = settings_table(); setting->name; setting++)
        if (strcmp(setting->name, name) == 0)
            return setting;
    return NULL;
}

/* --- Questions about a row --- */

const char *setting_own_name(const struct setting_spec *setting)
{
    const char *prefix = setting->to == TO_MASTER ? "master-" : "volume-";
    const char *name = text_after_prefix(setting->name, prefix);
    return name ? name : setting->name;
}

bool setting_is_flag(const struct setting_spec *setting)
{
    return setting->kind == OPTION_FLAG || setting->kind == OPTION_SWITCH;
}

bool setting_is_sso(const struct setting_spec *setting)
{
    return setting->rule == RULE_SSO;
}

bool setting_belongs_to_store(const struct setting_spec *setting)
{
    return setting->memory == BY_STORE || setting->memory == BY_CLUSTER;
}

const char *setting_default(const struct setting_spec *setting)
{
    if (setting->standard)
        return setting->standard;
    return setting_is_flag(setting) ? "off" : "none";
}

const char *setting_in_words(const struct setting_spec *setting, const char *value)
{
    if (!setting_is_flag(setting) || !text_is_one_of("true|false", value))
        return value;
    return *value == 't' ? "on" : "off";
}

/* --- Parsing --- */

struct option_spec setting_as_option(const struct setting_spec *row, void *target)
{
    return (struct option_spec){row->name, row->letter,  row->kind,     target,   row->min,
                                row->max,  row->choices, row->argument, row->help};
}

static const struct option_group help_groups[] = {
    {"Options", "dir listen advertise port s3 console root-user root-password-file buckets "
                "replicas erasure token"},
    {"Disks", "replace without forget allow-loss rebalance wake-hours state-file"},
    {"Several machines", "machines zone failover sole-master"},
    {"Network and TLS", "all-users name s3-url volume-port trusted-proxy relay tls tls-"},
    {"Secrets and encryption", "credentials secret secrets-dir previous-secret encrypted-disks "
                               "allow-unencrypted client-keys"},
    {"Single sign-on", "oidc- minio-openid"},
    {"Logs and events", "log-level access-log access-log- webhooks"},
    {0},
};

/* Returns the harm that a line in a file would do at a later start, or NULL if it does none. */
static const char *find_later_harm(const char *name, const char *value)
{
    if (strcmp(name, "replace") == 0 && *value)
        return "take the mount point of an unmounted disk for a new disk";
    if (strcmp(name, "allow-loss") == 0 && strcmp(value, "true") == 0)
        return "give up a disk that has the last replicas of objects, or the key of encrypted "
               "objects";
    return NULL;
}

/*
 * Adds an option to the list of given options. It refuses a line that is meant for only one start.
 * It also refuses a URL in `fallback` that has a user or a query, because the master gets that
 * value as an argument, and any line for a setting that is a secret.
 */
static bool note_given(void *list, const struct option_spec *option, const char *value,
                       const char *file, unsigned line)
{
    const char *harm = file ? find_later_harm(option->name, value) : NULL;
    if (harm) {
        output_error("%s:%u: %s cannot be set in a configuration file, because a later start could "
                     "%s. Delete the line. Use 'larder disk', or give --%s on the command line, "
                     "once",
                     file, line, option->name, harm, option->name);
        return false;
    }

    const struct setting_spec *setting = settings_find(option->name);
    if (setting && setting->is_secret) {
        output_error(
            "%s:%u: %s cannot be set in a configuration file, because its URL is a secret. Delete "
            "the line, and run 'larder config set %s -' once the store is running",
            file, line, option->name, option->name);
        return false;
    }

    if (strcmp(option->name, "fallback") != 0 || !strpbrk(value, "@?"))
        return given_note(list, option, value, file, line);
    output_error("%s:%u: fallback: the URL may contain a secret, which all users would see in the "
                 "list of processes. Move the line to a file that 'master-config = FILE' names",
                 file, line);
    return false;
}

enum options_result settings_parse(struct settings_parser *parser, struct server_options *options,
                                   int argc, char **argv, int *rest)
{
    struct option_trace trace = {.note = note_given, .arg = (void *)&options->given};
    struct option_program *program = &parser->program;
    program->options = parser->specs;

    for (const struct setting_spec *row = settings_table(); row->name; row++) {
        if (row->scope == SCOPE_OWN_FILE)
            continue;

        void *target = &parser->targets[program->count];
        if (row->member)
            target = (char *)options + row->member;
        else if (setting_is_sso(row))
            target = sso_options_find(options->oidc, row->name).target;
        parser->specs[program->count++] = setting_as_option(row, target);
        trace.file_only += row->scope == SCOPE_FILES;
    }

    options_set_groups(help_groups);
    return options_trace_parse(program, argc, argv, rest, &trace);
}
