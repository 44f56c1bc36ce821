/*
 * Implements `larder key`, which adds, changes, lists and removes the accounts in a master's
 * credentials file. It contacts no server, because the master notices the change automatically.
 */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/access/credentials.h"
#include "common/access/credentials_edit.h"
#include "common/base/durable.h"
#include "common/base/json_writer.h"
#include "common/base/options.h"
#include "tools/larder/files/edited_file.h"
#include "tools/larder/terminal/account_options.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

#define REGION "us-east-1"

/* The parts of an account's line. */
struct account_text {
    struct buf secret;
    unsigned permissions;
    struct buf prefixes; /* Each prefix is percent-encoded and preceded by a space. */
    struct buf comment;
};

/* What a credentials file contains. */
struct survey {
    const char *name; /* The account to look for, or NULL. */
    unsigned line;    /* The number of that account's line, or 0 if it has none. */
    struct account_text account;
    size_t accounts, admins;
    size_t name_width;
};

struct key_command {
    char *file, *store, *import_secret;
    struct option_list permissions, prefixes, buckets;
    bool update, rotate, force, json;

    const char *path, *name;
    struct account_text wanted; /* The parts that the options give. The others are empty. */
    struct edited_file edited;
    struct survey before, after;
    size_t listed;
    struct buf why;
};

static const char *default_file;

void key_set_default_file(const char *path)
{
    default_file = path;
}

static void account_text_free(struct account_text *account)
{
    buf_free(&account->secret);
    buf_free(&account->prefixes);
    buf_free(&account->comment);
}

static bool is_anonymous(const char *name)
{
    return strcasecmp(name, ANONYMOUS) == 0;
}

/* --- Reading and writing the file. On failure, these functions append a message to key->why. ---
 */

static void survey_account(void *arg, const struct account_line *line)
{
    struct survey *survey = arg;
    const struct account *account = line->account;
    const char *name = account_name(account);
    survey->accounts++;
    survey->admins += account_may(account, RIGHT_ADMIN, "/", 1);
    if (strlen(name) > survey->name_width)
        survey->name_width = strlen(name);
    if (!survey->name || strcmp(name, survey->name) != 0)
        return;
    survey->line = line->number;
    survey->account.permissions = account_permissions(account);
    buf_adds(&survey->account.secret, account_secret(account));
    credentials_add_prefixes(&survey->account.prefixes, account);
    buf_adds(&survey->account.comment, line->comment);
}

static bool out_of_memory(struct key_command *key)
{
    buf_adds(&key->why, "out of memory");
    return false;
}

static bool survey_content(struct key_command *key, const struct buf *content,
                           struct survey *survey)
{
    const struct account_text *account = &survey->account;
    survey->name = key->name;
    if (credentials_scan_eager(content, key->path, survey_account, survey, &key->why))
        return false;
    return (buf_ok(&account->secret) && buf_ok(&account->prefixes) && buf_ok(&account->comment)) ||
           out_of_memory(key);
}

/* Reads the file, and locks it if the command names an account to change. */
static bool load(struct key_command *key, bool must_exist)
{
    if (!edited_file_open(&key->edited, key->path, key->name != NULL, &key->why))
        return false;
    if (key->edited.exists || !must_exist)
        return survey_content(key, &key->edited.content, &key->before);
    buf_addf(&key->why, "%s does not exist; 'larder key add NAME' creates it", key->path);
    return false;
}

static bool require_account(struct key_command *key)
{
    if (!key->before.line)
        buf_addf(&key->why, "%s has no account '%s'; see 'larder key list'", key->path, key->name);
    return key->before.line != 0;
}

/* Checks what the file would contain after the change. */
static bool is_acceptable(struct key_command *key, bool removing)
{
    const struct survey *before = &key->before, *after = &key->after;
    if (!after->line != removing || after->accounts + removing != before->accounts + !before->line)
        buf_addf(&key->why, "%s mixes different line endings or encodings; correct it in an editor",
                 key->path);
    else if (!after->accounts)
        buf_addf(&key->why,
                 "'%s' is the last account, and a master does not accept a file without accounts. "
                 "Add another one first, or replace its secret key with 'larder key add %s "
                 "--rotate'",
                 key->name, key->name);
    else if (before->admins && !after->admins && !key->force)
        buf_addf(&key->why,
                 "'%s' is the last account that can administer the store. Add another one first "
                 "with 'larder key add NAME --permissions admin', or use --force",
                 key->name);
    else
        return true;
    return false;
}

/* Makes `line` the account's line, or removes the account if `line` is NULL. */
static bool save(struct key_command *key, const char *line)
{
    struct buf content = BUF_INIT;
    bool ok = (credentials_edit_line(&content, &key->edited.content, key->before.line, line) ||
               out_of_memory(key)) &&
              survey_content(key, &content, &key->after) && is_acceptable(key, !line) &&
              edited_file_replace(&key->edited, &content, &key->why);
    buf_free(&content);
    return ok;
}

/* --- Output --- */

/* Appends a JSON array of the words in `text`, which are separated by commas or spaces. */
static void add_json_words(struct buf *out, const char *name, const char *text)
{
    json_open_array(out, name);
    for (text += strspn(text, ", "); *text;) {
        size_t len = strcspn(text, ", ");
        json_put_bytes(out, NULL, text, len);
        text += len + strspn(text + len, ", ");
    }
    json_close_array(out);
}

/* Appends the last members of an account's JSON object, and closes it. */
static void add_json_access(struct buf *out, const char *permissions, const char *prefixes)
{
    add_json_words(out, "permissions", permissions);
    add_json_words(out, "prefixes", prefixes);
    json_close_object(out);
}

static const char *shown_prefixes(const struct buf *prefixes)
{
    return prefixes->len ? prefixes->data + 1 : "(all keys)";
}

/* --- larder key list --- */

static void list_account(void *arg, const struct account_line *line)
{
    struct key_command *key = arg;
    struct buf permissions = BUF_INIT, prefixes = BUF_INIT, json = BUF_INIT;
    const char *name = account_name(line->account);
    credentials_add_permissions(&permissions, account_permissions(line->account));
    credentials_add_prefixes(&prefixes, line->account);
    if (key->json) {
        if (key->listed++)
            buf_addc(&json, ','); /* The earlier accounts have been printed already. */
        json_begin(&json);
        json_put_text(&json, "access_key", name);
        add_json_access(&json, buf_text(&permissions), buf_text(&prefixes));
        say("%s", buf_text(&json));
    } else {
        say("%-*s  %-14s  %s\n", (int)key->before.name_width, name, buf_text(&permissions),
            shown_prefixes(&prefixes));
    }
    if (!buf_ok(&permissions) || !buf_ok(&prefixes) || !buf_ok(&json))
        (void)out_of_memory(key);
    buf_free(&permissions);
    buf_free(&prefixes);
    buf_free(&json);
}

static bool list_accounts(struct key_command *key)
{
    static const char heading[] = "ACCESS KEY";
    key->before.name_width = strlen(heading);
    if (!load(key, true))
        return false;
    if (key->json)
        say("[");
    else
        say("%-*s  %-14s  PREFIXES\n", (int)key->before.name_width, heading, "PERMISSIONS");
    if (credentials_scan_eager(&key->edited.content, key->path, list_account, key, &key->why))
        return false;
    if (key->json)
        say("]\n");
    return !key->why.len;
}

/* --- larder key remove --- */

static bool remove_account(struct key_command *key)
{
    if (!load(key, true) || !require_account(key) || !save(key, NULL))
        return false;
    say("Removed '%s' from %s.\n", key->name, key->path);
    return true;
}

/* --- larder key add --- */

/* Prints the saved account. `secret` is NULL unless this command has generated the secret key. */
static bool print_account(struct key_command *key, const char *secret)
{
    const struct account_text *account = &key->after.account;
    struct buf permissions = BUF_INIT, out = BUF_INIT;
    credentials_add_permissions(&permissions, account->permissions);
    if (key->json) {
        json_begin(&out);
        json_put_text(&out, "access_key", key->name);
        if (secret)
            json_put_text(&out, "secret_key", secret);
        json_put_text(&out, "region", REGION);
        add_json_access(&out, buf_text(&permissions), buf_text(&account->prefixes));
        json_break(&out);
    } else {
        buf_addf(&out, "%s '%s' %s %s.\n  Permissions:  %s\n  Prefixes:     %s\n",
                 key->before.line ? "Changed" : "Added", key->name, key->before.line ? "in" : "to",
                 key->path, buf_text(&permissions), shown_prefixes(&account->prefixes));
    }
    if (secret && !key->json)
        buf_addf(&out,
                 "  Access key:   %s\n  Secret key:   %s\n  Region:       " REGION "\n"
                 "  S3 endpoint:  %s\n"
                 "Save the secret key now, because larder does not show it again.\n",
                 key->name, secret, local_config_s3() ? local_config_s3() : "the master's S3 port");
    say("%s", buf_text(&out));
    bool ok = (buf_ok(&permissions) && buf_ok(&out)) || out_of_memory(key);
    buf_free(&permissions);
    buf_free(&out);
    return ok;
}

/* Points out the consequences that the user may not expect. */
static void print_notes(const struct key_command *key)
{
    if (!key->edited.exists)
        output_note("This is a new credentials file. A store that uses it is no longer open: every "
                    "client needs an access key, on loopback too. 'larder server' uses its file "
                    "automatically; larder-master needs --credentials FILE and a restart.");
    if (!key->before.accounts && !key->after.admins)
        output_note("No account can administer the store yet. Add one with 'larder key add admin "
                    "--permissions admin'.");
    if (key->buckets.count && !key->json)
        output_note("This command creates no bucket. Create one in the console, or with an S3 "
                    "client ('aws s3 mb s3://BUCKET'). An access key with the write permission may "
                    "create its own buckets.");
    const char *prefixes = buf_text(&key->wanted.prefixes);
    for (const char *at = prefixes; *at; at++)
        if (*at != '/' && (at[1] == ' ' || !at[1])) {
            output_note("A prefix that does not end in '/' also covers longer names: /logs covers "
                        "/logs-old/.");
            break;
        }
}

static bool check_is_new(struct key_command *key)
{
    if (key->before.line)
        buf_addf(&key->why,
                 "%s already has the account '%s' for %s. To change it, use --update and give all "
                 "the prefixes that it should have%s",
                 key->path, key->name, shown_prefixes(&key->before.account.prefixes),
                 is_anonymous(key->name) ? "" : "; for a new secret key, use --rotate");
    return !key->before.line;
}

/* Appends the account's new line. The parts that the options do not give are taken from the old
 * line, or get their defaults. */
static void compose_line(const struct key_command *key, const char *generated, struct buf *line)
{
    const struct account_text *wanted = &key->wanted, *old = &key->before.account;
    bool anonymous = is_anonymous(key->name);
    const char *secret = buf_text(wanted->secret.len ? &wanted->secret : &old->secret);
    unsigned permissions = wanted->permissions ? wanted->permissions : old->permissions;
    if (!permissions)
        permissions = anonymous ? RIGHT_DOWNLOAD : RIGHT_READ | RIGHT_WRITE;
    buf_addf(line, "%s %s ", key->name, anonymous ? "-" : generated ? generated : secret);
    credentials_add_permissions(line, permissions);
    buf_adds(line, buf_text(wanted->prefixes.len ? &wanted->prefixes : &old->prefixes));
    if (old->comment.len)
        buf_addf(line, " %s", buf_text(&old->comment));
}

static bool add_account(struct key_command *key)
{
    bool changes = key->update || key->rotate;
    if (!load(key, changes) || !(changes ? require_account(key) : check_is_new(key)))
        return false;
    char random[IDENTITY_SIZE + 1];
    bool generates = (key->rotate || !changes) && !key->import_secret && !is_anonymous(key->name);
    if (generates && durable_new_identity(random)) {
        buf_adds(&key->why, "cannot generate a secret key: the kernel provides no random bytes");
        return false;
    }
    const char *generated = generates ? random : NULL;
    struct buf line = BUF_INIT;
    compose_line(key, generated, &line);
    bool ok = (buf_ok(&line) || out_of_memory(key)) && save(key, buf_text(&line));
    buf_free(&line);
    if (!ok)
        return false;
    if (print_account(key, generated) && output_flush()) {
        print_notes(key);
        return true;
    }
    buf_clear(&key->why);
    buf_addf(&key->why, "the account '%s' was saved, but could not be printed%s", key->name,
             generates ? "; use --rotate to get another secret key" : "");
    return false;
}

/* --- The command line. On failure, these functions print an error. --- */

static bool refuse(const char *why)
{
    output_error("key: %s; see 'larder key --help'", why);
    return false;
}

/* An empty value, such as an unset shell variable, must not give access to all keys. */
static bool has_empty_option(const struct option_program *program)
{
    for (size_t i = 0; i < program->count; i++) {
        const struct option_spec *option = &program->options[i];
        if (!options_was_set(program, option->name))
            continue;
        if ((option->kind == OPTION_LIST && !((struct option_list *)option->target)->count) ||
            (option->kind == OPTION_TEXT &&
             (!*(char **)option->target || !**(char **)option->target))) {
            output_error("key: --%s is empty; give it a value, or leave it out", option->name);
            return true;
        }
    }
    return false;
}

static bool parse_add_options(struct key_command *key)
{
    struct account_text *wanted = &key->wanted;
    bool changes = key->update || key->rotate;
    if ((!changes && !account_options_name(key->name)) ||
        !account_options_permissions(&key->permissions, &wanted->permissions) ||
        !account_options_prefixes(&key->buckets, true, &wanted->prefixes) ||
        !account_options_prefixes(&key->prefixes, false, &wanted->prefixes))
        return false;
    if (is_anonymous(key->name) && (key->rotate || key->import_secret))
        return refuse("the account 'anonymous' has no secret key");
    if (is_anonymous(key->name) && !changes && !wanted->prefixes.len)
        return refuse("name what becomes public with --bucket or --prefix ('--prefix /' for the "
                      "whole store)");
    if (key->update && !key->rotate && !key->import_secret && !wanted->permissions &&
        !wanted->prefixes.len)
        return refuse("--update needs --permissions, --bucket, --prefix or --import-secret");
    if (key->import_secret && !account_options_secret(key->import_secret, &wanted->secret))
        return false;
    return (buf_ok(&wanted->secret) && buf_ok(&wanted->prefixes)) || refuse("out of memory");
}

typedef bool key_action(struct key_command *key);

static bool check_options(struct key_command *key, key_action *action)
{
    if (action == add_account)
        return parse_add_options(key);
    if (key->permissions.count || key->prefixes.count || key->buckets.count || key->update ||
        key->rotate || key->import_secret)
        return refuse("the options that describe an account apply only to 'add'");
    if (action == remove_account ? key->json : key->force)
        return refuse("'remove' has no --json, and 'list' has no --force");
    return true;
}

static bool find_file(struct key_command *key)
{
    key->path = key->file ? key->file : default_file;
    if (key->path && key->store)
        return refuse("--store and --file both select a credentials file; use only one");
    if (key->path)
        return *key->path || refuse("--credentials is empty");
    const char *store = key->store ? key->store : getenv("LARDER_STORE");
    if (!store || !*store)
        local_config_discover();
    else if (!local_config_load_store(store))
        return false;
    /* A user who has named another master does not expect the local store to change. */
    const char *master = key->store ? NULL : getenv("LARDER_MASTER");
    const char *local = local_config_master();
    if (master && *master && local && strcmp(master, local) != 0)
        return refuse("this command edits a local file, but --master or LARDER_MASTER may name "
                      "another store. Name the file with --file FILE, or use --store DIR");
    key->path = local_config_accounts();
    if (key->path)
        return true;
    if (local_config_has_joined())
        return refuse("this machine has joined a store, whose access keys are managed on its first "
                      "machine. Run the command there");
    return refuse("no credentials file is configured on this machine. On the master's machine, "
                  "name it with --file FILE, or use --store DIR for a store of 'larder server'");
}

static int run(struct key_command *key, char *const *args, int count)
{
    const char *word = count ? args[0] : "";
    key_action *action = strcmp(word, "add") == 0      ? add_account
                         : strcmp(word, "list") == 0   ? list_accounts
                         : strcmp(word, "remove") == 0 ? remove_account
                                                       : NULL;
    int expected = action == list_accounts ? 1 : 2;
    if (!action) {
        (void)refuse("the first argument must be add, list or remove");
        return EXIT_TROUBLE;
    }
    if (!arguments_check_count("larder key", count, expected, expected))
        return EXIT_TROUBLE;
    if (count == 2)
        key->name = is_anonymous(args[1]) ? ANONYMOUS : args[1];
    if (!find_file(key) || !check_options(key, action))
        return EXIT_TROUBLE;
    bool ok = action(key);
    edited_file_close(&key->edited);
    if (!ok)
        output_error("key: %s", buf_text(&key->why));
    return ok && output_flush() ? EXIT_OK : EXIT_FAILED;
}

int key_run(int argc, char **argv)
{
    struct key_command key = {0};
    const struct option_spec options[] = {
        {"file", 0, OPTION_TEXT, &key.file, 0, 0, NULL, "FILE",
         "the master's credentials file (default: the local store's)"},
        {"credentials", 0, OPTION_TEXT, &key.file, 0, 0, NULL, "FILE", "the same as --file"},
        {"store", 0, OPTION_TEXT, &key.store, 0, 0, NULL, "DIR",
         "use the credentials file of this 'larder server' store"},
        {"permissions", 0, OPTION_LIST, &key.permissions, 0, 0, NULL, "LIST",
         "download, read, write or admin (default: read,write)"},
        {"bucket", 0, OPTION_LIST, &key.buckets, 0, 0, NULL, "LIST",
         "limit the account to these buckets"},
        {"prefix", 0, OPTION_LIST, &key.prefixes, 0, 0, NULL, "LIST",
         "limit it to these prefixes, such as s3://photos/2024/"},
        {"import-secret", 0, OPTION_TEXT, &key.import_secret, 0, 0, NULL, "FILE",
         "read an existing secret key from FILE (-: standard input)"},
        {"update", 0, OPTION_FLAG, &key.update, 0, 0, NULL, NULL,
         "change an existing account; what is not given stays"},
        {"rotate", 0, OPTION_FLAG, &key.rotate, 0, 0, NULL, NULL,
         "give an existing account a new secret key"},
        {"force", 0, OPTION_FLAG, &key.force, 0, 0, NULL, NULL,
         "allow removing or restricting the last admin account"},
        {"json", 0, OPTION_FLAG, &key.json, 0, 0, NULL, NULL, "print JSON (add and list)"},
    };
    const struct option_program program = {
        "larder key",
        "add NAME [OPTION]...\n   or: larder key list [--json]\n   or: larder key remove NAME",
        "Edits the accounts in the master's credentials file; run it on the master's machine.\n"
        "'add' creates the access key NAME and prints its secret key once. A running master\n"
        "applies a change within a few seconds. To let anyone download from a bucket, run\n"
        "'larder key add anonymous --bucket BUCKET'.\n"
        "Exit status: 0 success, 1 failure, 2 usage error.",
        options, sizeof options / sizeof options[0]};
    int rest = 0;
    enum options_result parsed = options_parse(&program, argc, argv, &rest);
    int result = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    if (parsed == OPTIONS_OK && !has_empty_option(&program))
        result = run(&key, argv + rest, argc - rest);
    options_free(&program);
    account_text_free(&key.wanted);
    account_text_free(&key.before.account);
    account_text_free(&key.after.account);
    buf_free(&key.why);
    return result;
}
