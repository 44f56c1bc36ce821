/*
 * Implements `larder key`, which adds, changes, lists and removes accounts. It sends the change to
 * a master, which stores it, or it edits a credentials file.
 *
 * The local store of `larder server` gets both: the request while it can store the change, and
 * otherwise an edit of its file, which it stores later. If the store has other machines, such an
 * edit revokes nothing there, so the command then fails.
 *
 * An *account* is an access key with its permissions. A *mirror* is the credentials file that
 * `larder server` keeps equal to the stored accounts (common/access/account_merge.h).
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "common/access/account_links.h"
#include "common/access/account_marks.h"
#include "common/access/account_request.h"
#include "common/access/account_slips.h"
#include "common/access/account_stamp.h"
#include "common/access/credentials.h"
#include "common/access/credentials_edit.h"
#include "common/access/secret.h"
#include "common/base/file_advice.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "common/base/options.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/protocol/account_report.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/account_options.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/client.h"
#include "tools/larder/commands/key_export.h"
#include "tools/larder/commands/key_group.h"
#include "tools/larder/commands/key_policy.h"
#include "tools/larder/commands/key_rotation.h"
#include "tools/larder/commands/key_show.h"
#include "tools/larder/files/edited_file.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/security/mirror.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"
#include "tools/larder/terminal/running_store.h"

#define REGION "us-east-1"

/* What a credentials file contains. */
struct survey {
    const char *name;            /* The account to look for, or NULL. */
    unsigned line;               /* The number of that account's line, or 0 if it has none. */
    struct account_text account; /* The parts of that line. */
    size_t accounts, admins;     /* The number of all accounts, and of those with admin. */
    unsigned child_line;         /* The line of one of that account's service accounts, or 0. */
    size_t name_width;           /* The length of the longest name. */
    bool any_expires; /* An account expires or is disabled, so a list needs that column. */
};

struct key_command {
    char *file, *store, *master, *ca, *secret, *import_secret, *expires, *parent, *status, *meaning;
    struct option_list permissions, prefixes, buckets, policies, groups;
    bool update, rotate, force, json;

    const char *verb;
    struct key_group group;
    const struct json *stored_groups; /* This is set only while the access keys are listed. */
    struct credentials *linked;       /* The listed access keys; see accounts_link(). */
    char *const *policy_args;         /* The words after "policy". */
    const char *keys_file;            /* The FILE of "rotate-all", "export" or "import". */
    const char *name;                 /* The access key to add, change or remove, or NULL. */
    const char *path;                 /* The credentials file, or NULL if there is none. */
    const char *used_store;           /* The directory in --store or LARDER_STORE, if it is used. */
    struct buf found_store;           /* The directory of the running store, if none was named. */
    struct client *client;            /* NULL if the command works on the file. */
    bool is_local;                    /* connect_to() was given the store on this machine. */
    bool is_partial;                  /* The file stands in for a store that has other machines. */
    struct account_text wanted;       /* The parts that the options give. The others are empty. */
    struct edited_file edited;
    struct survey before, after; /* The accounts before and after the change. */
    struct preview preview;      /* What a change of the store has gained. */
    struct buf warning;          /* A warning about the saved access key. */
    size_t listed;               /* The number of accounts printed as JSON so far. */
    struct buf why;              /* The reason for a failure. */
};

static const char *default_file;

void key_set_default_file(const char *path)
{
    default_file = path;
}

/* Names what the command works on, for messages. */
static const char *place(const struct key_command *key)
{
    return key->client ? "the store" : key->path;
}

static bool is_anonymous(const char *name)
{
    return strcasecmp(name, ANONYMOUS) == 0;
}

/* --- Reading and writing the file. On failure, these functions append to key->why. --- */

/* Adds one line of the file to the survey. The lines of policies and groups do not count. */
static void survey_account(void *arg, const struct account_line *line)
{
    struct survey *survey = arg;
    const struct account *account = line->account;
    const char *name = account_name(account);
    if (policy_entry_name(name))
        return;

    const char *parent = account_detail(account, DETAIL_PARENT);
    if (parent && survey->name && strcmp(parent, survey->name) == 0)
        survey->child_line = line->number;

    survey->accounts++;
    survey->any_expires |= account_expires_ms(account) || account_is_disabled(account);
    survey->admins += account_may(account, RIGHT_ADMIN, "/", 1);
    if (strlen(name) > survey->name_width)
        survey->name_width = strlen(name);

    if (!survey->name || strcmp(name, survey->name) != 0)
        return;
    survey->line = line->number;
    account_text_read(&survey->account, line);
}

static bool out_of_memory(struct key_command *key)
{
    buf_adds(&key->why, "out of memory");
    return false;
}

static bool survey_content(struct key_command *key, const struct buf *content,
                           struct survey *survey)
{
    survey->name = key->name;
    if (credentials_scan_eager(content, place(key), survey_account, survey, &key->why))
        return false;
    if (!account_text_ok(&survey->account))
        return out_of_memory(key);
    return true;
}

/* Reads the file, and locks it if the command names an account to change. */
static bool load(struct key_command *key, bool must_exist)
{
    if (!edited_file_open(&key->edited, key->path, key->name != NULL, &key->why))
        return false;
    if (key->edited.exists || !must_exist)
        return survey_content(key, &key->edited.content, &key->before);
    buf_addf(&key->why, "%s does not exist; 'larder key add NAME' creates it",
             file_advice_secret_name(key->path));
    return false;
}

static bool require_account(struct key_command *key)
{
    if (!key->before.line)
        buf_addf(&key->why, "%s has no access key '%s'; see 'larder key list'", key->path,
                 key->name);
    return key->before.line != 0;
}

/* Checks what the file would contain after the change, by comparing the two surveys. */
static bool is_acceptable(struct key_command *key, bool removing)
{
    const struct survey *before = &key->before, *after = &key->after;

    /* The edit must have added, replaced or removed the account's line, and no other line. */
    bool has_wrong_lines =
        !after->line != removing || after->accounts + removing != before->accounts + !before->line;

    if (has_wrong_lines)
        buf_addf(&key->why, "%s mixes different line endings or encodings; correct it in an editor",
                 key->path);
    else if (after->child_line && (removing || !before->line))
        buf_addf(&key->why,
                 "line %u of %s is a service account of '%s', which must not pass to a new access "
                 "key of that name; remove the service account first",
                 before->child_line, key->path, key->name);
    else if (!after->accounts)
        buf_addf(&key->why,
                 "'%s' is the last access key, and a master does not accept a file without access "
                 "keys. Add another one first, or replace its secret key with 'larder key add %s "
                 "--rotate'",
                 key->name, key->name);
    else if (before->admins && !after->admins && !key->force)
        buf_addf(&key->why,
                 "'%s' is the last access key that can administer the store. Add another one first "
                 "with 'larder key add NAME --permissions keys', or use --force",
                 key->name);
    else
        return true;
    return false;
}

/* Checks that the account's secret key can be revoked. The store can keep a root password revoked
 * only if it has received that password. */
static bool can_revoke(struct key_command *key)
{
    const struct account_text *account = &key->before.account;
    if (!account_marks_resemble_root(buf_text(&account->comment)))
        return true;

    struct account_stamp stamp = {0};
    SCOPED_BUF line = BUF_INIT;
    account_text_compose(&line, key->name, account, account);
    bool is_stored = account_stamp_parse(&stamp, buf_text(&key->edited.content)) &&
                     account_stamp_has(&stamp, buf_text(&line), ACCOUNT_SECRET);

    if (!is_stored)
        buf_adds(
            &key->why,
            "the store has not received this root access key yet, so its next start would undo the "
            "change. Start the store first, or change the password where 'larder server' gets it: "
            "in --root-password-file, LARDER_ROOT_PASSWORD or MINIO_ROOT_PASSWORD");

    account_stamp_free(&stamp);
    return is_stored;
}

/* Makes `line` the account's line, or removes the account if `line` is NULL. */
static bool save(struct key_command *key, const char *line)
{
    if ((!line || key->wanted.secret.len) && !can_revoke(key))
        return false;

    SCOPED_BUF content = BUF_INIT;
    if (!credentials_edit_line(&content, &key->edited.content, key->before.line, line))
        return out_of_memory(key);
    if (!survey_content(key, &content, &key->after) || !is_acceptable(key, !line))
        return false;

    return edited_file_replace(&key->edited, &content, &key->why);
}

/* --- The store. On failure, these functions append a message to key->why. --- */

/* Returns whether the path is that of a mirror, and not of the operator's own file. */
static bool is_mirror(const char *path)
{
    size_t len = strlen(path), suffix = strlen("/" MIRROR_NAME);
    return len >= suffix && strcmp(path + len - suffix, "/" MIRROR_NAME) == 0;
}

/* Returns true unless the local record of `larder server` shows that this is the only machine. */
static bool has_other_machines(void)
{
    char self[IDENTITY_SIZE + 1];
    const char *why;
    SCOPED_BUF path = BUF_INIT, text = BUF_INIT;
    buf_addf(&path, "%s/" RECORD_FILE, local_config_disk());
    struct membership *members = NULL;
    if (durable_read(AT_FDCWD, buf_text(&path), &text) == ST_OK)
        members = membership_parse(buf_text(&text), text.len, self, &why);

    bool has_others = !members || (members->roster ? members->roster->count > 1 : members->joined);
    membership_free(members);
    return has_others;
}

/* Returns false if the change has not reached the whole store. */
static bool check_is_everywhere(struct key_command *key)
{
    if (key->client || !key->is_partial)
        return true;
    buf_addf(&key->why,
             "the store cannot be changed from here at present, so other machines still accept "
             "'%s' as it was. Only %s has the change, which the store receives once this machine "
             "can write to it. Repeat the command on a machine that can, or confirm the change "
             "later with 'larder key list'",
             key->name, key->path);
    return false;
}

/* Makes the rest of the command work on the credentials file instead of the store. */
static void turn_to_file(struct key_command *key)
{
    client_free(key->client);
    key->client = NULL;
    buf_clear(&key->why);

    if (key->name && is_mirror(key->path))
        output_note("The store cannot be changed at present, so this command edits the credentials "
                    "file. Other machines get the change once the store accepts writes.");
    if (!key->name && key->is_partial)
        output_note("The store's access keys cannot be read at present, so this list shows only "
                    "this machine's credentials file.");
}

/* Returns the response, or NULL. If key->client is then NULL, the file is to be used instead. */
static struct json *call_store(struct key_command *key, struct accounts_call call)
{
    call.retries = !key->path;
    struct json *json = accounts_call(key->client, &call, &key->why);
    if (call.was_unavailable && key->path)
        turn_to_file(key);
    return json;
}

static bool post(void *client, const char *path, const char *body, struct buf *response)
{
    size_t len;
    if (client_post(client, path, body) || client_status(client) != 200)
        return false;

    buf_adds(response, client_body(client, &len));
    return true;
}

/* Synchronizes the credentials file with the store. `larder server` would do this within a second
 * or two, but the user may have edited the file just before this command, and may read it just
 * after. Only a file with a stamp is surely a mirror. */
static void exchange_file(const struct key_command *key)
{
    struct mirror mirror = {.path = key->path, .post = post, .arg = key->client};
    if (key->path && secret_is_set() && mirror_read(&mirror)) {
        mirror.source = is_mirror(key->path) ? SOURCE_MIRROR : SOURCE_IMPORT;
        if (mirror.source == SOURCE_IMPORT || account_stamp_revision(buf_text(&mirror.content)))
            (void)!mirror_exchange(&mirror);
    }
    mirror_free(&mirror);
}

/* Warns if the operator's own credentials file has a line for this access key. That file is never
 * written, so it may keep a secret key that has been revoked. */
static void warn_of_own_line(const struct key_command *key)
{
    struct mirror own = {.path = key->path};
    struct account_table table = {0};
    bool has_own_file = key->path && !is_mirror(key->path);
    if (has_own_file && mirror_read(&own) &&
        !account_merge(&table, &own.content, SOURCE_SEPARATE, &own.why) &&
        account_table_line(&table, key->name))
        output_note("Your own credentials file still has the old line of this access key. Delete "
                    "or change it too, because that file applies while the stored access keys "
                    "cannot be read.");
    account_table_free(&table);
    mirror_free(&own);
}

/* Returns false if an update only replaces the secret key, or only disables the access key. */
static bool may_gain(const struct key_command *key)
{
    if (key->status && strcmp(key->status, STATUS_ENABLED) == 0)
        return true;
    return key->wanted.permissions || key->wanted.prefixes.len || key->policies.count ||
           key->groups.count || key->expires;
}

/*
 * Sends the change to the store. If the store is unavailable and there is a file, it calls
 * turn_to_file() and returns false, and the caller then edits the file.
 */
static bool change_store(struct key_command *key, enum account_action action)
{
    const struct account_change change = {.action = action,
                                          .name = key->name,
                                          .wanted = &key->wanted,
                                          .generated =
                                              key->wanted.secret.len && !key->import_secret,
                                          .force = key->force};
    struct accounts_call call = {.retries = !key->path, .warning = &key->warning};
    if (action == ACCOUNT_UPDATE && may_gain(key))
        call.preview = &key->preview;

    bool ok = accounts_apply(key->client, &change, &call, &key->after.account, &key->why);
    if (call.was_unavailable && key->path)
        turn_to_file(key);

    if (ok) {
        exchange_file(key);
        warn_of_own_line(key);
    }
    return ok;
}

/* Makes the store's accounts the content of key->edited, with a dummy for each secret key, so that
 * they can be listed like a file. `json` is NULL if the request has failed. */
static bool load_list(struct key_command *key, const struct json *json)
{
    struct buf *lines = &key->edited.content;
    accounts_add_lines(lines, json);
    if (!buf_ok(lines)) {
        buf_adds(&key->why, "the master's list of access keys is invalid");
        return false;
    }
    if (!json)
        return false;
    return survey_content(key, lines, &key->before);
}

/* --- Output --- */

static const char *shown_prefixes(const struct account_text *account)
{
    if (account->permissions == RIGHT_POLICY)
        return "(what its policies or its parent allow)";

    /* A pipe gets the word "keys", which scripts may match. People take it for access keys. */
    bool on_terminal = isatty(STDOUT_FILENO);
    if (account->permissions == RIGHT_METRICS)
        return on_terminal ? "(no objects)" : "(no keys)";
    if (!account->prefixes.len)
        return on_terminal ? "(all objects)" : "(all keys)";
    return account->prefixes.data + 1;
}

/* Returns what the account has access to: its prefixes, or its policies, which go into `text`. */
static const char *shown_scope(const struct account_text *account, struct buf *text)
{
    if (account->permissions != RIGHT_POLICY)
        return shown_prefixes(account);
    buf_addc(text, '(');
    accounts_describe_policies(text, account);
    buf_addc(text, ')');
    return buf_text(text);
}

/* --- larder key list --- */

static void list_row(const struct key_command *key, const char *name, const char *permissions,
                     const char *expires, const char *prefixes)
{
    say("%-*s  %-14s  ", (int)key->before.name_width, name, permissions);
    if (key->before.any_expires)
        say("%-20s  ", expires);
    say("%s\n", prefixes);
}

static void mark_disabled_groups(const struct key_command *key, const char *groups, struct buf *out)
{
    char entry[GROUP_ENTRY_SIZE];
    while (groups_next(&groups, entry)) {
        const char *name = entry + strlen(GROUP_ENTRY);
        const struct json *group = json_find(key->stored_groups, "group", name);
        if (json_has_text(json_member(group, "status"), STATUS_DISABLED))
            buf_addf(out, " (the group '%s' is disabled)", name);
    }
}

static void list_account(void *arg, const struct account_line *line)
{
    struct key_command *key = arg;
    SCOPED_ACCOUNT_TEXT account = {0};
    SCOPED_BUF out = BUF_INIT, scope = BUF_INIT;
    char time[ISO_TIME_TEXT];
    const char *name = account_name(line->account);

    if (line->is_mistyped)
        output_error("warning: %s, line %u: '%s' " MISTYPED_MARK, place(key), line->number, name);
    if (line->is_misleading)
        output_error("warning: %s, line %u: '%s' " MISLEADING_LINE, place(key), line->number, name);
    if (policy_entry_name(name))
        return;

    account_text_read(&account, line);
    if (key->json) {
        if (key->listed++)
            buf_addc(&out, ','); /* The earlier accounts have been printed already. */
        json_begin(&out);
        json_put_text(&out, "access_key", name);
        account_text_add_json(&out, &account);

        accounts_inherit(&account, name, key->linked);
        if (account.expires_ms != account_expires_ms(line->account))
            json_put_text(&out, "parent_expires", account_text_time(account.expires_ms, time));
        json_close_object(&out);
        say("%s", buf_text(&out));
    } else {
        credentials_add_permissions(&out, account.permissions);
        accounts_inherit(&account, name, key->linked);

        /* An account that never expires has the time 0. */
        const char *expires = account_text_time(account.expires_ms, time);
        if (account.expires_ms <= loop_wall_ms())
            expires = account.expires_ms ? "expired" : "never";
        if (account.details[DETAIL_STATUS])
            expires = STATUS_DISABLED;

        SCOPED_BUF marked = BUF_INIT;
        buf_adds(&marked, shown_scope(&account, &scope));
        mark_disabled_groups(key, account.details[DETAIL_GROUPS], &marked);
        out.failed |= !buf_ok(&marked);
        list_row(key, name, buf_text(&out), expires, buf_text(&marked));
    }

    if (!account_text_ok(&account) || !buf_ok(&out))
        (void)out_of_memory(key);
}

static bool print_accounts(struct key_command *key)
{
    static const char heading[] = "ACCESS KEY";
    if (key->before.name_width < strlen(heading))
        key->before.name_width = strlen(heading);

    credentials_free(key->linked);
    key->linked = accounts_link(&key->edited.content);
    if (!key->linked)
        return out_of_memory(key);

    if (key->json)
        say("[");
    else
        list_row(key, heading, "PERMISSIONS", "EXPIRES", "PREFIXES");
    if (credentials_scan_eager(&key->edited.content, place(key), list_account, key, &key->why))
        return false;
    if (key->json)
        say("]");
    return !key->why.len;
}

static bool list_accounts(struct key_command *key)
{
    SCOPED_JSON *list = NULL;
    if (key->client)
        list = call_store(key, (struct accounts_call){0});

    /* The request may have switched the command to the file. */
    key->stored_groups = json_member(list, "groups");
    bool ok = key->client ? load_list(key, list) : load(key, true);
    if (ok)
        ok = print_accounts(key);
    key->stored_groups = NULL;

    if (ok && key->json)
        say("\n");
    return ok;
}

/* --- larder key rotate-all --- */

static bool print_list(void *key, const struct json *list)
{
    if (!load_list(key, list))
        return false;
    return print_accounts(key);
}

/*
 * Synchronizes the mirror with the store, if the store is the one on this machine. It also sets
 * key->path, so that exchange_file() can do the same after the change.
 */
static void exchange_local_mirror(struct key_command *key)
{
    if (key->is_local && local_config_accounts() && is_mirror(local_config_accounts()))
        key->path = local_config_accounts();
    exchange_file(key);
}

static bool rotate_all(struct key_command *key)
{
    exchange_local_mirror(key);
    bool ok = key_rotation_run(key->client, key->keys_file, key->json, print_list, key, &key->why);
    if (ok)
        exchange_file(key);
    return ok;
}

/* --- larder key export and import --- */

static bool export_accounts(struct key_command *key)
{
    exchange_local_mirror(key);
    return key_export_run(key->client, key->keys_file, &key->why);
}

static bool import_accounts(struct key_command *key)
{
    exchange_local_mirror(key);
    bool ok = key_import_run(key->client, key->keys_file, key->force, &key->why);
    exchange_file(key); /* An incomplete import has added entries too. */
    return ok;
}

/* --- larder key show --- */

static bool show_account(struct key_command *key)
{
    exchange_local_mirror(key);
    return key_show_run(key->client, key->name, key->json, &key->why);
}

/* --- larder key remove --- */

static bool remove_from_file(struct key_command *key)
{
    if (!load(key, true) || !require_account(key))
        return false;
    return save(key, NULL);
}

static bool remove_account(struct key_command *key)
{
    /* change_store() switches to the file if the store is unavailable. */
    bool ok = false;
    if (key->client)
        ok = change_store(key, ACCOUNT_REMOVE);
    if (!key->client)
        ok = remove_from_file(key);
    if (!ok || !check_is_everywhere(key))
        return false;

    say("Removed '%s' from %s.\n", key->name, place(key));
    return true;
}

/* --- larder key discard --- */

static bool discard_accounts(struct key_command *key)
{
    const struct buf nothing = BUF_INIT;
    struct accounts_call call = {.query = "discard", .body = &nothing};
    SCOPED_JSON *json = accounts_call(key->client, &call, &key->why);
    if (json)
        say("Discarded the stored access keys. Those in credentials files remain.\n");
    return json != NULL;
}

/* --- larder key end-sessions --- */

static bool end_sessions(struct key_command *key)
{
    bool ok = accounts_end_sessions(key->client, &key->why);
    if (ok)
        say("Ended all sessions of single sign-on.\n");
    return ok;
}

/* --- larder key policy --- */

static bool manage_policies(struct key_command *key)
{
    return key_policy_run(key->client, key->policy_args, key->meaning, key->json, &key->why);
}

/* --- larder key group --- */

static bool manage_groups(struct key_command *key)
{
    exchange_local_mirror(key);
    bool ok = key_group_run(key->client, &key->group, &key->why);
    if (ok)
        exchange_file(key);
    return ok;
}

/* --- larder key add --- */

/* Finds the S3 endpoint. The configuration of a local store is preferred, because it needs no
 * request. */
static void find_endpoint(const struct key_command *key, char endpoint[ADDRESS_URL_SIZE])
{
    const char *url = local_config_s3();
    SCOPED_JSON *json = NULL;
    if (!url && key->client)
        json = client_get_json(key->client, ROUTE_ACCOUNT, NULL);

    struct account_report account;
    (void)!account_report_read(&account, json); /* Only the list of prefixes needs memory. */
    url = url ? url : account.s3;
    (void)snprintf(endpoint, ADDRESS_URL_SIZE, "%s", *url ? url : "the master's S3 port");
    wire_memory_free(&account.memory);
}

/* Prints the saved account. `secret` is NULL unless this command has generated the secret key. */
static bool print_account(struct key_command *key, const char *secret, const char *endpoint)
{
    const struct account_text *account = &key->after.account;
    SCOPED_BUF permissions = BUF_INIT, out = BUF_INIT, scope = BUF_INIT;
    char time[ISO_TIME_TEXT];
    bool changes = key->update || key->rotate;
    credentials_add_permissions(&permissions, account->permissions);

    if (key->json) {
        json_begin(&out);
        json_put_text(&out, "access_key", key->name);
        if (secret)
            json_put_text(&out, "secret_key", secret);
        json_put_text(&out, "region", REGION);
        account_text_add_json(&out, account);
        json_close_object(&out);
        json_break(&out);
    } else {
        buf_addf(&out, "%s '%s' %s %s.\n  Permissions:  %s\n  Prefixes:     %s\n",
                 changes ? "Changed" : "Added", key->name, changes ? "in" : "to", place(key),
                 buf_text(&permissions), shown_scope(account, &scope));
        if (account->details[DETAIL_STATUS])
            buf_adds(&out, "  Status:       " STATUS_DISABLED "\n");
        if (account->expires_ms)
            buf_addf(&out, "  Expires:      %s\n", account_text_time(account->expires_ms, time));
    }

    if (secret && !key->json)
        buf_addf(&out,
                 "  Access key:   %s\n  Secret key:   %s\n  Region:       " REGION "\n"
                 "  S3 endpoint:  %s\n"
                 "Save the secret key now, because larder does not show it again.\n",
                 key->name, secret, endpoint);

    say("%s", buf_text(&out));
    if (!buf_ok(&permissions) || !buf_ok(&out))
        return out_of_memory(key);
    return true;
}

/* Appends an option to a suggested command, so that a shell reads its value unchanged. */
static void add_option(struct buf *command, const char *name, const char *value)
{
    if (!value || !*value)
        return;
    buf_addf(command, " %s ", name);
    for (; *value; value++) {
        if (strchr(" \t!\"#$&'()*;<>?[\\]^`{|}~", *value))
            buf_addc(command, '\\');
        buf_addc(command, *value);
    }
}

static void note_missing_admin(const struct key_command *key)
{
    SCOPED_BUF note = BUF_INIT;
    buf_adds(&note, "No access key can administer the store yet. Add one with 'larder key add "
                    "admin --permissions keys");
    add_option(&note, "--store", key->used_store);
    add_option(&note, "--file", key->file ? key->file : default_file);
    buf_adds(&note, "'.");
    output_note(buf_text(&note));
}

static void note_store_option(const struct key_command *key)
{
    SCOPED_BUF note = BUF_INIT;
    buf_adds(&note, "The other commands of larder now need an access key too, or the option");
    add_option(&note, "--store", key->used_store);
    buf_adds(&note, ". To avoid typing that, set LARDER_STORE to the directory.");
    output_note(buf_text(&note));
}

static void note_missing_buckets(const struct key_command *key)
{
    SCOPED_BUF names = BUF_INIT, note = BUF_INIT;
    bool known = false;
    if (key->client)
        known = accounts_add_missing_buckets(key->client, &key->wanted, &names);

    if (names.len)
        buf_addf(&note, "These buckets do not exist yet: %s. ", names.data);
    buf_adds(&note, "This command creates no bucket. Create one with 'larder bucket NAME --create");
    add_option(&note, "--store", key->used_store);
    buf_adds(&note, "', or with an S3 client ('aws s3 mb s3://NAME'). An access key with the write "
                    "permission may create its own buckets.");
    if (names.len || !known)
        output_note(buf_text(&note));
}

/* Warns if a --prefix looks like a folder of the --bucket, because the two options add up. */
static void warn_of_prefix_beside_bucket(const struct key_command *key)
{
    SCOPED_BUF buckets = BUF_INIT, why = BUF_INIT;
    if (!account_options_prefixes(&key->buckets, true, &buckets, &why) || !buckets.len)
        return;

    const char *first = buckets.data + strlen(" /");
    for (size_t i = 0; i < key->prefixes.count; i++) {
        const char *prefix = text_trim(key->prefixes.items[i]);
        bool is_url = strncasecmp(prefix, "s3://", strlen("s3://")) == 0;
        const char *path = is_url ? prefix + strlen("s3://") : prefix + (*prefix == '/');

        SCOPED_BUF bucket = BUF_INIT, url = BUF_INIT, advice = BUF_INIT;
        buf_addf(&bucket, " /%.*s/", (int)strcspn(path, "/"), path);
        bool is_inside = strstr(buckets.data, buf_text(&bucket));
        if (is_url && !is_inside)
            continue;

        buf_addf(&url, "s3://%.*s%s", is_inside ? 0 : (int)strcspn(first, " "), first, path);
        add_option(&advice, "--prefix", buf_text(&url));
        output_error("warning: --prefix adds to --bucket, so this access key covers the whole "
                     "bucket, and also s3://%s. To limit it to a folder, repeat the command with "
                     "--update%s, and without --bucket",
                     path, buf_text(&advice));
        return;
    }
}

/* Only a master can tell what an edit gains, so for a file, this just names a dropped limit. */
static void warn_of_dropped_limit(const struct key_command *key)
{
    const struct account_text *before = &key->before.account;
    const char *policies = key->wanted.details[DETAIL_POLICIES];
    if (!policies || !*policies || (!before->prefixes.len && before->permissions != RIGHT_POLICY))
        return;

    SCOPED_BUF scope = BUF_INIT;
    output_error("warning: '%s' is no longer limited to %s, but only by its new policies. A "
                 "built-in policy covers all buckets",
                 key->name, shown_scope(before, &scope));
}

/* Points out the consequences that the user may not expect. */
static void print_notes(const struct key_command *key)
{
    if (key->client)
        key_show_gains(&key->preview);
    else
        warn_of_dropped_limit(key);
    warn_of_prefix_beside_bucket(key);
    if (key->warning.len)
        output_error("warning: %s", key->warning.data);

    /* The mirror of a secured store need not have all accounts. */
    bool is_whole = !key->client && !(local_config_secret() && is_mirror(key->path));
    if (is_whole && !key->edited.exists)
        output_note("This is a new credentials file. A store that uses it is no longer open: every "
                    "client needs an access key, on loopback too. 'larder server' uses its file "
                    "automatically; larder-master needs --credentials FILE and a restart.");
    if (is_whole && !key->edited.exists && key->found_store.len)
        note_store_option(key);
    if (is_whole && !key->before.accounts && !key->after.admins)
        note_missing_admin(key);

    if (key->buckets.count && !key->json)
        note_missing_buckets(key);

    /* Look for a prefix that does not end in '/'. The prefixes are separated by spaces. */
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
                 "%s already has the access key '%s' for %s. To change it, use --update and give "
                 "all the prefixes that it should have%s",
                 key->path, key->name, shown_prefixes(&key->before.account),
                 is_anonymous(key->name) ? "" : "; for a new secret key, use --rotate");
    return !key->before.line;
}

/* Checks that the file has the policies, groups and parent that the options name. */
static bool check_links_in_file(struct key_command *key)
{
    const struct account_request request = {.action = ACCOUNT_UPDATE, .wanted = key->wanted};
    struct account_table file = {0}, none = {0};
    bool ok = !account_merge(&file, &key->edited.content, SOURCE_SEPARATE, &key->why) &&
              account_links_check(&request, &file, &none, &key->why);
    if (!ok)
        buf_addf(&key->why, ". This command has read only %s; use --master URL for the store",
                 key->path);
    account_table_free(&file);
    return ok;
}

/* Adds the account to the file, or with `changes`, changes the existing account. */
static bool add_to_file(struct key_command *key, bool changes)
{
    if (!load(key, changes))
        return false;
    bool has_valid_name = changes ? require_account(key) : check_is_new(key);
    if (!has_valid_name || !check_links_in_file(key))
        return false;

    const char *conflict = account_text_check_change(&key->wanted, &key->before.account);
    if (conflict) {
        buf_adds(&key->why, conflict);
        return false;
    }

    SCOPED_BUF line = BUF_INIT;
    account_text_compose(&line, key->name, &key->wanted, &key->before.account);
    if (!buf_ok(&line))
        return out_of_memory(key);

    const char *warning = account_slips_root_warning(line.data);
    if (warning)
        buf_adds(&key->warning, warning);
    return save(key, buf_text(&line));
}

static bool add_account(struct key_command *key)
{
    bool changes = key->update || key->rotate;

    /* A new or rotated access key gets a random secret key, unless it imports one or needs none. */
    bool generates = (key->rotate || !changes) && !key->import_secret && !is_anonymous(key->name);
    if (generates && !accounts_generate_secret(&key->wanted, &key->why))
        return false;
    const char *generated = generates ? key->wanted.secret.data : NULL;
    if (!account_text_ok(&key->wanted))
        return out_of_memory(key);

    /* Ask first, because a rotation may revoke the caller's own secret key. */
    char endpoint[ADDRESS_URL_SIZE] = "";
    if (generates && !key->json)
        find_endpoint(key, endpoint);

    /* change_store() switches to the file if the store is unavailable. */
    bool ok = false;
    if (key->client)
        ok = change_store(key, changes ? ACCOUNT_UPDATE : ACCOUNT_ADD);
    if (!key->client)
        ok = add_to_file(key, changes);
    if (!ok)
        return false;

    if (!print_account(key, generated, endpoint) || !output_flush()) {
        buf_clear(&key->why);
        buf_addf(&key->why, "the access key '%s' was saved, but could not be printed%s", key->name,
                 generates ? "; use --rotate to get another secret key" : "");
        return false;
    }

    print_notes(key);
    return !changes || check_is_everywhere(key);
}

/* --- The command line. On failure, these functions print an error. --- */

static bool refuse(const char *why)
{
    output_error("key: %s; see 'larder key --help'", why);
    return false;
}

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
        return refuse("an access key has either --policy, or --parent, or --permissions with "
                      "--bucket and --prefix");
    if (key->status && strcmp(key->status, STATUS_ENABLED) != 0 &&
        strcmp(key->status, STATUS_DISABLED) != 0)
        return refuse("--status must be 'enabled' or 'disabled'");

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
    if (key->expires &&
        !account_options_expiry("--expires", key->expires, &wanted->expires_ms, why))
        return refuse_value(key);

    if (is_anonymous(key->name) && key->expires)
        return refuse("the access key 'anonymous' cannot expire");
    if (is_anonymous(key->name) && (key->rotate || key->import_secret))
        return refuse("the access key 'anonymous' has no secret key");
    if (is_anonymous(key->name) && !changes && !wanted->prefixes.len &&
        wanted->permissions != RIGHT_METRICS)
        return refuse("name what becomes public with --bucket or --prefix ('--prefix /' for the "
                      "whole store)");

    bool names_change = key->rotate || key->import_secret || wanted->permissions ||
                        wanted->prefixes.len || key->expires || has_detail_options(key);
    if (key->update && !names_change)
        return refuse("--update needs --permissions, --bucket, --prefix, --policy, --status, "
                      "--group, --expires or --import-secret");

    if (key->import_secret && !account_options_secret(key->import_secret, &wanted->secret, why))
        return refuse_value(key);
    if (!buf_ok(&wanted->secret) || !buf_ok(&wanted->prefixes))
        return refuse("out of memory");
    return true;
}

static bool parse_group_options(struct key_command *key)
{
    if (key->permissions.count || key->prefixes.count || key->buckets.count || key->groups.count ||
        key->parent || key->rotate || key->import_secret || key->expires || key->force)
        return refuse("a group has only members, --policy and --status");
    if (!parse_detail_options(key))
        return false;

    const char *fault =
        account_text_ok(&key->wanted) ? key_group_check(&key->group) : "out of memory";
    if (fault)
        return refuse(fault);
    return true;
}

typedef bool key_action(struct key_command *key);

static bool check_options(struct key_command *key, key_action *action)
{
    if (key->meaning && action != manage_policies)
        return refuse("--meaning applies only to 'policy set'");
    if (action == add_account)
        return parse_detail_options(key) && parse_add_options(key);
    if (action == manage_groups)
        return parse_group_options(key);

    if (key->permissions.count || key->prefixes.count || key->buckets.count || key->update ||
        key->rotate || key->import_secret || key->expires || has_detail_options(key))
        return refuse("the options that describe an access key apply only to 'add'");

    if (action == manage_policies && key->force)
        return refuse("'policy' has no --force");
    if (action == show_account && (key->force || !*key->name))
        return refuse("'show' needs the name of an access key, and has no --force");
    if (action == rotate_all && key->force)
        return refuse("'rotate-all' has no --force");
    if (action == export_accounts && (key->force || key->json))
        return refuse("'export' has no --force and no --json");
    if (action == import_accounts && key->json)
        return refuse("'import' has no --json");
    if (action == end_sessions && (key->force || key->json))
        return refuse("'end-sessions' has no --force and no --json");
    if (action == discard_accounts && (!key->force || key->json))
        return refuse("'discard' loses the stored access keys for good, so it needs --force; it "
                      "has no --json");
    if ((action == remove_account && key->json) || (action == list_accounts && key->force))
        return refuse("'remove' has no --json, and 'list' has no --force");
    return true;
}

/* --- Choosing between the store and a file. These functions return an exit status. --- */

static int usage(const char *why)
{
    (void)refuse(why);
    return EXIT_TROUBLE;
}

/* Connects to the master. Fails if the command has nothing with which to sign its requests. */
static int connect_to(struct key_command *key, const char *master)
{
    if (!arguments_connect(master, key->ca, key->secret))
        return EXIT_TROUBLE;

    bool can_sign = secret_is_set() || access_key_is_set();
    key->is_local = local_config_lists(master);
    if (!can_sign && key->is_local && local_config_disk() && !local_config_secret())
        return usage("the store is open to everyone, and so has no access keys or policies yet. "
                     "First run 'larder key add admin --permissions keys'");
    if (!can_sign && strcmp(key->verb, "end-sessions") == 0)
        return usage("a master accepts this command only with an access key that has the admin "
                     "permission. Set LARDER_ACCESS_KEY and LARDER_SECRET_KEY, or use --store DIR");
    if (!can_sign)
        return usage(
            "a master accepts this command only with an access key that has the keys "
            "permission. Set LARDER_ACCESS_KEY and LARDER_SECRET_KEY, or name a local file "
            "with --file FILE or --store DIR");

    key->client = client_new(master);
    return key->client ? EXIT_OK : EXIT_TROUBLE;
}

/* Connects to the store on this machine if possible. The file is used instead if the store is open
 * or stopped, or if its master was started separately. */
static int try_local_store(struct key_command *key)
{
    if (!local_config_secret())
        return EXIT_OK;

    key->is_partial = local_config_disk() && has_other_machines();
    if (!arguments_connect(local_config_master(), key->ca, key->secret))
        return EXIT_TROUBLE;
    if (secret_is_set() || access_key_is_set())
        key->client = client_new(local_config_master());

    SCOPED_JSON *state = NULL;
    if (key->client)
        state = call_store(key, (struct accounts_call){.query = "revision"});
    if (key->client && json_bool(json_member(state, "separate_file"), true))
        turn_to_file(key);
    if (key->client)
        exchange_file(key);
    return EXIT_OK;
}

/* Loads the configuration of the store in the directory `store`. If that is not given, it loads the
 * package's, or otherwise that of the store which the other commands reach without options. */
static bool load_local_store(struct key_command *key, const char *store, bool names_master)
{
    key->used_store = store;
    if (store && *store)
        return local_config_load_store(store);

    local_config_discover();
    if (local_config_master() || names_master)
        return true;

    if (!proxy_setup(NULL))
        return false;
    if (proxy_is_used() || !running_store_find(&key->found_store))
        return true;
    key->used_store = buf_text(&key->found_store);
    return local_config_load_store(key->used_store);
}

/*
 * Decides what the command works on. It sets key->client for a store, key->path for a file, or both
 * for the local store, whose file is the fallback. `needs_store` rules out a file.
 */
static int choose_location(struct key_command *key, bool needs_store)
{
    key->path = key->file ? key->file : default_file;
    if (!!key->path + !!key->store + !!key->master > 1)
        return usage("--file, --store and --master each select the access keys; use only one");

    if (key->path && needs_store) {
        buf_addf(&key->why, "'%s' applies to a store, not to a file", key->verb);
        return usage(buf_text(&key->why));
    }
    if (key->path)
        return *key->path ? EXIT_OK : usage("--credentials is empty");
    if (key->master)
        return connect_to(key, key->master);

    const char *store = key->store ? key->store : getenv("LARDER_STORE");
    const char *master = key->store ? NULL : getenv("LARDER_MASTER");
    if (!load_local_store(key, store, master && *master))
        return EXIT_TROUBLE;

    const char *local = local_config_master();
    if (master && *master && !local_config_lists(master)) {
        key->used_store = NULL;
        return connect_to(key, master);
    }
    if (local && (needs_store || !local_config_accounts()))
        return connect_to(key, local);

    key->path = local_config_accounts();
    if (key->path)
        return try_local_store(key);
    return usage("no credentials file is configured on this machine. If 'larder server' runs the "
                 "store here, name one of its directories with --store DIR. Otherwise name a "
                 "master with --master URL, or a file with --file FILE");
}

static int refuse_verb(const char *word)
{
    static const char *const synonyms[][2] = {{"create|new", "add NAME"},
                                              {"ls", "list"},
                                              {"info|stat", "show NAME"},
                                              {"rm|delete", "remove NAME"}};
    SCOPED_BUF hint = BUF_INIT;
    for (size_t i = 0; i < sizeof synonyms / sizeof *synonyms; i++)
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
        {"add", add_account},           {"list", list_accounts},     {"remove", remove_account},
        {"discard", discard_accounts},  {"policy", manage_policies}, {"group", manage_groups},
        {"end-sessions", end_sessions}, {"rotate-all", rotate_all},  {"export", export_accounts},
        {"import", import_accounts},    {"show", show_account},
    };

    for (size_t i = 0; i < sizeof actions / sizeof *actions; i++)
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
    bool takes_name = action == add_account || action == remove_account || action == show_account;
    int expected = takes_name || takes_file ? 2 : 1;
    if (action == add_account && count == 3) {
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
        key->group = (struct key_group){args + 1, count - 1, &key->wanted, key->update, key->json};
    } else if (!arguments_check_count("larder key", count, expected, expected)) {
        return EXIT_TROUBLE;
    } else if (takes_file) {
        key->keys_file = args[1];
    } else if (count == 2) {
        key->name = is_anonymous(args[1]) ? ANONYMOUS : args[1];
    }

    if (!check_options(key, action))
        return EXIT_TROUBLE;

    bool needs_store = action == discard_accounts || action == manage_policies ||
                       action == manage_groups || action == end_sessions ||
                       action == show_account || takes_file;
    if (choose_location(key, needs_store) != EXIT_OK)
        return EXIT_TROUBLE;

    bool ok = action(key);
    edited_file_close(&key->edited);
    if (!ok)
        output_error("key: %s", buf_text(&key->why));
    return ok && output_flush() ? EXIT_OK : EXIT_FAILED;
}

int key_run(int argc, char **argv)
{
    struct key_command key = {.edited.dir_fd = -1};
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
         "a date (2030-01-31), a time, a duration (90d) or 'never' (default: never)"},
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
         "allow removing or restricting the last access key with admin or keys; import despite "
         "missing bucket policies or tags"},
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
        "'import' adds those that the store lacks; run it after 'larder offsite restore'.\n"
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
        "  # Give it a new secret key.\n"
        "  larder key add gallery --rotate\n"
        "  # Create a read-only access key that expires in 90 days.\n"
        "  larder key add auditor --permissions read --expires 90d",
        options, sizeof options / sizeof options[0]};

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
