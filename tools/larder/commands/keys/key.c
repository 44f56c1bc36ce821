/*
 * Implements the command line of `larder key`, which adds, changes, lists and removes accounts.
 * key_command.h defines the terms, and key_store.h says where the accounts are.
 */
#include <stdcountof.h>
#include <string.h>
#include <strings.h>

#include "common/access/accounts/credentials.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "tools/larder/api/account_options.h"
#include "tools/larder/api/client.h"
#include "tools/larder/commands/keys/key_add.h"
#include "tools/larder/commands/keys/key_export.h"
#include "tools/larder/commands/keys/key_file.h"
#include "tools/larder/commands/keys/key_list.h"
#include "tools/larder/commands/keys/key_policy.h"
#include "tools/larder/commands/keys/key_root.h"
#include "tools/larder/commands/keys/key_rotation.h"
#include "tools/larder/commands/keys/key_show.h"
#include "tools/larder/commands/keys/key_store.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

static const char *default_file;

void key_set_default_file(const char *path)
{
    default_file = path;
}

/* --- The verbs --- */

static bool rotate_all(struct key_command *key)
{
    key_store_exchange_mirror(key);
    bool ok =
        key_rotation_run(key->client, key->keys_file, key->json, key_list_print, key, &key->why);
    if (!ok)
        return false;

    key_store_exchange_file(key);
    return key_root_await_copy(key);
}

static bool export_accounts(struct key_command *key)
{
    key_store_exchange_mirror(key);
    return key_export_run(key->client, key->keys_file, &key->why);
}

static bool import_accounts(struct key_command *key)
{
    key_store_exchange_mirror(key);
    bool ok = key_import_run(key->client, key->keys_file, key->force, &key->why);
    key_store_exchange_file(key); /* An incomplete import has added entries too. */
    return ok;
}

static bool show_account(struct key_command *key)
{
    key_store_exchange_mirror(key);
    return key_show_run(key->client, key->name, key->json, &key->why);
}

static bool remove_account(struct key_command *key)
{
    /* key_store_change() switches to the file if the store is unavailable. */
    bool ok = false;
    if (key->client)
        ok = key_store_change(key, ACCOUNT_REMOVE);
    if (!key->client)
        ok = key_file_remove(key);
    if (!ok || !key_store_check_is_everywhere(key))
        return false;

    say("Removed '%s' from %s.\n", key->name, key_command_place(key));
    return true;
}

static bool discard_accounts(struct key_command *key)
{
    const struct buf nothing = {};
    struct accounts_call call = {.query = "discard", .body = &nothing};
    SCOPED_JSON *json = accounts_call(key->client, &call, &key->why);
    if (json)
        say("Discarded the stored access keys. Those in credentials files remain.\n");
    return json != NULL;
}

static bool end_sessions(struct key_command *key)
{
    bool ok = accounts_end_sessions(key->client, &key->why);
    if (ok)
        say("Ended all sessions of single sign-on.\n");
    return ok;
}

static bool manage_policies(struct key_command *key)
{
    return key_policy_run(key->client, key->policy_args, key->meaning, key->json, &key->why);
}

static bool manage_groups(struct key_command *key)
{
    key_store_exchange_mirror(key);
    bool ok = key_group_run(key->client, &key->group, &key->why);
    if (ok)
        key_store_exchange_file(key);
    return ok;
}

/* --- The command line. On failure, these functions print an error. --- */

/* Prints an error and returns true if an option has an empty value. Such a value may come from an
 * unset shell variable, and must not give access to all keys. */
static bool has_empty_option(const struct option_program *program)
{
    for (size_t i = 0; i < program->count; i++) {
        const struct option_spec *option = &program->options[i];
        if (!options_was_set(program, option->name))
            continue;

        bool is_empty_list =
            option->kind == OPTION_LIST && !((struct option_list *)option->target)->count;
        bool is_empty_text = option->kind == OPTION_TEXT &&
                             (!*(char **)option->target || !**(char **)option->target);
        if (is_empty_list || is_empty_text) {
            output_error("key: --%s is empty; give it a value, or leave it out", option->name);
            return true;
        }
    }
    return false;
}

static bool refuse_value(const struct key_command *key)
{
    output_error("key: %s", buf_text(&key->why));
    return false;
}

static bool has_detail_options(const struct key_command *key)
{
    return key->policies.count || key->groups.count || key->parent || key->status;
}

/*
 * Checks the options for an account's details (--policy, --group, --parent and --status), and
 * stores them in key->wanted.
 */
static bool parse_detail_options(struct key_command *key)
{
    bool has_permissions = key->permissions.count || key->buckets.count || key->prefixes.count;
    if (has_permissions + !!key->policies.count + !!key->parent > 1)
        return key_command_refuse(
            "an access key has either --policy, or --parent, or --permissions with "
            "--bucket and --prefix");
    if (key->status && strcmp(key->status, STATUS_ENABLED) != 0 &&
        strcmp(key->status, STATUS_DISABLED) != 0)
        return key_command_refuse("--status must be 'enabled' or 'disabled'");

    account_text_set(&key->wanted, DETAIL_PARENT, key->parent);
    account_text_set(&key->wanted, DETAIL_STATUS, key->status);

    /* A new member of groups gets no permissions of its own, unless the options give it some. */
    if (key->groups.count && !key->update && !key->rotate && !has_permissions && !key->parent)
        account_text_set(&key->wanted, DETAIL_POLICIES, "");

    if (!account_options_policies(&key->policies, &key->wanted, &key->why) ||
        !account_options_groups(&key->groups, &key->wanted, &key->why))
        return refuse_value(key);
    return true;
}

static bool parse_add_options(struct key_command *key)
{
    struct account_text *wanted = &key->wanted;
    struct buf *why = &key->why;
    bool changes = key->update || key->rotate;

    const char *bad_name = changes ? NULL : account_text_check_name(key->name);
    if (bad_name) {
        buf_adds(why, bad_name);
        return refuse_value(key);
    }

    if (!account_options_permissions(&key->permissions, &wanted->permissions, why) ||
        !account_options_prefixes(&key->buckets, true, &wanted->prefixes, why) ||
        !account_options_prefixes(&key->prefixes, false, &wanted->prefixes, why))
        return refuse_value(key);
    if (!key->force && !key_add_check_prefixes(key))
        return false;
    if (key->expires &&
        !account_options_expiry("--expires", key->expires, &wanted->expires_ms, why))
        return refuse_value(key);

    if (key->is_anonymous && key->expires)
        return key_command_refuse("the access key 'anonymous' cannot expire");
    if (key->is_anonymous && (key->rotate || key->import_secret))
        return key_command_refuse("the access key 'anonymous' has no secret key");
    if (key->is_anonymous && !changes && !wanted->prefixes.len &&
        wanted->permissions != RIGHT_METRICS)
        return key_command_refuse(
            "name what becomes public with --bucket or --prefix ('--prefix /' for the "
            "whole store)");

    bool names_change = key->rotate || key->import_secret || wanted->permissions ||
                        wanted->prefixes.len || key->expires || has_detail_options(key);
    if (key->update && !names_change)
        return key_command_refuse(
            "--update needs --permissions, --bucket, --prefix, --policy, --status, "
            "--group, --expires or --import-secret");

    if (key->import_secret && !account_options_secret(key->import_secret, &wanted->secret, why))
        return refuse_value(key);
    return true;
}

static bool parse_group_options(struct key_command *key)
{
    if (key->permissions.count || key->prefixes.count || key->buckets.count || key->groups.count ||
        key->parent || key->rotate || key->import_secret || key->expires)
        return key_command_refuse("a group has only members, --policy and --status");
    if (!parse_detail_options(key))
        return false;

    const char *fault = key_group_check(&key->group);
    if (fault)
        return key_command_refuse(fault);
    return true;
}

typedef bool key_action(struct key_command *key);

static bool check_options(struct key_command *key, key_action *action)
{
    if (key->meaning && action != manage_policies)
        return key_command_refuse("--meaning applies only to 'policy set'");
    if (action == key_add_run)
        return parse_detail_options(key) && parse_add_options(key);
    if (action == manage_groups)
        return parse_group_options(key);

    if (key->permissions.count || key->prefixes.count || key->buckets.count || key->update ||
        key->rotate || key->import_secret || key->expires || has_detail_options(key))
        return key_command_refuse("the options that describe an access key apply only to 'add'");

    if (action == manage_policies && key->force)
        return key_command_refuse("'policy' has no --force");
    if (action == show_account && (key->force || !*key->name))
        return key_command_refuse("'show' needs the name of an access key, and has no --force");
    if (action == rotate_all && key->force)
        return key_command_refuse("'rotate-all' has no --force");
    if (action == export_accounts && (key->force || key->json))
        return key_command_refuse("'export' has no --force and no --json");
    if (action == import_accounts && key->json)
        return key_command_refuse("'import' has no --json");
    if (action == end_sessions && (key->force || key->json))
        return key_command_refuse("'end-sessions' has no --force and no --json");
    if (action == discard_accounts && (!key->force || key->json))
        return key_command_refuse(
            "'discard' loses the stored access keys for good, so it needs --force; it "
            "has no --json");
    if ((action == remove_account && key->json) || (action == key_list_run && key->force))
        return key_command_refuse("'remove' has no --json, and 'list' has no --force");
    return true;
}

/* --- Running a verb. These functions return an exit status. --- */

static int usage(const char *why)
{
    (void)key_command_refuse(why);
    return EXIT_TROUBLE;
}

static int refuse_verb(const char *word)
{
    static const char *const synonyms[][2] = {{"create|new", "add NAME"},
                                              {"ls", "list"},
                                              {"info|stat", "show NAME"},
                                              {"rm|delete", "remove NAME"}};
    SCOPED_BUF hint = {};
    for (size_t i = 0; i < countof(synonyms); i++)
        if (text_is_one_of(synonyms[i][0], word))
            buf_addf(&hint, ". Did you mean 'larder key %s'?", synonyms[i][1]);

    output_error(
        "key: the first argument must be add, list, show, remove, policy, group, rotate-all, "
        "export, import, end-sessions or discard; see 'larder key --help'%s",
        buf_text(&hint));
    return EXIT_TROUBLE;
}

/* Returns the function that carries out the verb, or NULL if there is no such verb. */
static key_action *find_action(const char *verb)
{
    static const struct {
        const char *verb;
        key_action *action;
    } actions[] = {
        {"add", key_add_run},           {"list", key_list_run},      {"remove", remove_account},
        {"discard", discard_accounts},  {"policy", manage_policies}, {"group", manage_groups},
        {"end-sessions", end_sessions}, {"rotate-all", rotate_all},  {"export", export_accounts},
        {"import", import_accounts},    {"show", show_account},
    };

    for (size_t i = 0; i < countof(actions); i++)
        if (strcmp(verb, actions[i].verb) == 0)
            return actions[i].action;
    return NULL;
}

static int run(struct key_command *key, char *const *args, int count)
{
    key->verb = count ? args[0] : "";
    key_action *action = find_action(key->verb);
    if (!action)
        return refuse_verb(key->verb);

    bool takes_file =
        action == rotate_all || action == export_accounts || action == import_accounts;
    bool takes_name = action == key_add_run || action == remove_account || action == show_account;
    int expected = takes_name || takes_file ? 2 : 1;
    if (action == key_add_run && count == 3) {
        output_error(
            "key: there are too many arguments; see 'larder key --help'. To choose the secret key, "
            "write it to a file and run 'larder key add NAME --import-secret FILE'");
        return EXIT_TROUBLE;
    }

    if (action == manage_policies) {
        key->policy_args = args + 1;
        const char *fault = key_policy_check(key->policy_args, count - 1, key->meaning, key->json);
        if (fault)
            return usage(fault);
    } else if (action == manage_groups) {
        key->group = (struct key_group){args + 1,    count - 1,  &key->wanted,
                                        key->update, key->force, key->json};
    } else if (!arguments_check_count("larder key", count, expected, expected)) {
        return EXIT_TROUBLE;
    } else if (takes_file) {
        key->keys_file = args[1];
    } else if (count == 2) {
        key->is_anonymous = strcasecmp(args[1], ANONYMOUS) == 0;
        key->name = key->is_anonymous ? ANONYMOUS : args[1];
    }

    if (!check_options(key, action))
        return EXIT_TROUBLE;

    bool needs_store = action == discard_accounts || action == manage_policies ||
                       action == manage_groups || action == end_sessions ||
                       action == show_account || takes_file;
    if (key_store_choose(key, needs_store) != EXIT_OK)
        return EXIT_TROUBLE;

    bool ok = action(key);
    edited_file_close(&key->edited);
    if (!ok)
        output_error("key: %s", buf_text(&key->why));
    return ok && output_flush() ? EXIT_OK : EXIT_FAILED;
}

int key_run(int argc, char **argv)
{
    struct key_command key = {.default_file = default_file, .edited.dir_fd = -1};
    const struct option_spec options[] = {
        {"file", 0, OPTION_TEXT, &key.file, 0, 0, NULL, "FILE",
         "edit this credentials file instead of the store"},
        {"credentials", 0, OPTION_TEXT, &key.file, 0, 0, NULL, "FILE", "the same as --file"},
        {"store", 0, OPTION_TEXT, &key.store, 0, 0, NULL, "DIR",
         "use the store that 'larder server' runs on DIR (default: LARDER_STORE, otherwise the "
         "store on this machine)"},
        {"master", 'm', OPTION_TEXT, &key.master, 0, 0, NULL, "URL",
         "use the store of this master (default: LARDER_MASTER)"},
        {"tls-ca", 0, OPTION_TEXT, &key.ca, 0, 0, NULL, "FILE",
         "CA certificates to trust for HTTPS (default: LARDER_TLS_CA, otherwise the system's)"},
        {"secret", 0, OPTION_TEXT, &key.secret, 0, 0, NULL, "FILE",
         "sign requests with the cluster secret in FILE (default: LARDER_SECRET_FILE, otherwise "
         "that of the store on this machine)"},
        {"permissions", 0, OPTION_LIST, &key.permissions, 0, 0, NULL, "LIST",
         "download, read, write, admin, keys, metrics or ciphertext (default: read,write)"},
        {"bucket", 0, OPTION_LIST, &key.buckets, 0, 0, NULL, "LIST",
         "limit the access key to these buckets (default: all buckets)"},
        {"prefix", 0, OPTION_LIST, &key.prefixes, 0, 0, NULL, "LIST",
         "limit it to these prefixes, such as s3://photos/2024/"},
        {"policy", 0, OPTION_LIST, &key.policies, 0, 0, NULL, "LIST",
         "replace its policies or permissions with these named policies, or with 'none'"},
        {"group", 0, OPTION_LIST, &key.groups, 0, 0, NULL, "LIST",
         "replace its groups with these, or with 'none'"},
        {"parent", 0, OPTION_TEXT, &key.parent, 0, 0, NULL, "NAME",
         "make it a service account of the access key NAME"},
        {"status", 0, OPTION_TEXT, &key.status, 0, 0, NULL, "WORD",
         "'enabled' or 'disabled' (default: enabled)"},
        {"expires", 0, OPTION_TEXT, &key.expires, 0, 0, NULL, "WHEN",
         "a date (2030-01-31) or a time in UTC, a duration (90d) or 'never' (default: never)"},
        {"import-secret", 0, OPTION_TEXT, &key.import_secret, 0, 0, NULL, "FILE",
         "read an existing secret key from FILE, or from standard input for '-' (default: generate "
         "one)"},
        {"meaning", 0, OPTION_TEXT, &key.meaning, 0, 0, NULL, "WORD",
         "for 'policy set': read the policy as 'aws' or as 'minio' does (default: as before, or "
         "aws)"},
        {"update", 0, OPTION_FLAG, &key.update, 0, 0, NULL, NULL,
         "change an existing access key; what is not given stays"},
        {"rotate", 0, OPTION_FLAG, &key.rotate, 0, 0, NULL, NULL,
         "give an existing access key a new secret key"},
        {"force", 0, OPTION_FLAG, &key.force, 0, 0, NULL, NULL,
         "allow a change that may grant more than it seems to, or that removes or restricts the "
         "last access key with admin or keys; import despite missing bucket policies or tags, or a "
         "removed policy or group"},
        {"json", 0, OPTION_FLAG, &key.json, 0, 0, NULL, NULL,
         "print JSON (add, list, show and rotate-all)"},
    };

    const struct option_program program = {
        "larder key",
        "add NAME [OPTION]...\n   or: larder key list [--json]\n   or: larder key remove NAME\n"
        "   or: larder key show NAME [--json]\n"
        "   or: larder key policy set NAME FILE | show NAME | list | remove NAME\n"
        "   or: larder key group add NAME [USER]... [--policy LIST] [--status WORD]\n"
        "   or: larder key group remove NAME [USER]... | show NAME | list\n"
        "   or: larder key rotate-all FILE [--json]\n"
        "   or: larder key export FILE\n   or: larder key import FILE [--force]\n"
        "   or: larder key end-sessions\n   or: larder key discard --force",
        "Manages the store's access keys. 'add' creates the access key NAME and prints its secret\n"
        "key once. To let anyone download from a bucket, run 'larder bucket NAME --public on'.\n"
        "'show' says whether an access key works, and what it can do in each bucket.\n"
        "'discard' gives up stored access keys that can no longer be read.\n"
        "'group add' creates or changes a group, whose members get its policies. 'group remove'\n"
        "takes the USERs out of the group, or removes an empty group if you name no USER.\n"
        "'end-sessions' signs out everyone who has used single sign-on, and needs only admin.\n"
        "'rotate-all' gives all access keys new secret keys, saves them in FILE, and ends all\n"
        "sessions. If it is interrupted, run it again; it keeps an earlier FILE as FILE.old-N.\n"
        "'export' saves the access keys, groups and policies in a new FILE, or in a pipe if FILE\n"
        "is '-'. It needs the cluster secret.\n"
        "'import' adds those that the store lacks, once its buckets have their policies. You need\n"
        "neither if 'larder offsite status' says that the offsite copy has the access keys.\n"
        "Away from the store's machines, give --master, and set LARDER_ACCESS_KEY and\n"
        "LARDER_SECRET_KEY to an access key with the keys permission.\n"
        "For permissions, policies, limits and the credentials file, see larder-security(7).\n"
        "Exit status: 0 success, 1 failure, 2 usage error.\n"
        "\n"
        "Examples:\n"
        "  # Create an access key that can read and write one bucket.\n"
        "  larder key add gallery --bucket docs\n"
        "  # See what it can do.\n"
        "  larder key show gallery\n"
        "  # Create a read-only access key that expires in 90 days.\n"
        "  larder key add auditor --permissions read --expires 90d",
        options, countof(options)};

    int rest = 0;
    enum options_result parsed = options_parse(&program, argc, argv, &rest);
    int result = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    if (parsed == OPTIONS_OK && !has_empty_option(&program))
        result = run(&key, argv + rest, argc - rest);

    options_free(&program);
    client_free(key.client);
    account_text_free(&key.wanted);
    account_text_free(&key.before.account);
    account_text_free(&key.after.account);
    credentials_free(key.linked);
    preview_free(&key.preview);
    buf_free(&key.warning);
    buf_free(&key.found_store);
    buf_free(&key.why);
    return result;
}
