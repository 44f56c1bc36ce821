/* Saves an account, prints it, and points out consequences that the user may not expect. */
#include "tools/larder/commands/keys/key_add.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/access/accounts/credentials.h"
#include "common/access/accounts/credentials_edit.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/protocol/reports/account_report.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/account_options.h"
#include "tools/larder/api/client.h"
#include "tools/larder/commands/keys/key_file.h"
#include "tools/larder/commands/keys/key_root.h"
#include "tools/larder/commands/keys/key_show.h"
#include "tools/larder/commands/keys/key_store.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

#define REGION "us-east-1"

/* Finds the S3 endpoint. The configuration of a local store is preferred, because it needs no
 * request. */
static void find_endpoint(const struct key_command *key, char endpoint[ADDRESS_URL_SIZE])
{
    const char *url = local_config_s3();
    SCOPED_JSON *json = NULL;
    if (!url && key->client)
        json = client_get_json(key->client, ROUTE_ACCOUNT, NULL);

    struct account_report account;
    account_report_read(&account, json);
    url = url ? url : account.s3;
    (void)snprintf(endpoint, ADDRESS_URL_SIZE, "%s", *url ? url : "the master's S3 port");
    wire_memory_free(&account.memory);
}

/* Prints the saved account. `secret` is NULL unless this command has generated the secret key. */
static void print_account(struct key_command *key, const char *secret, const char *endpoint)
{
    const struct account_text *account = &key->after.account;
    SCOPED_BUF permissions = {}, out = {}, scope = {};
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
                 changes ? "Changed" : "Added", key->name, changes ? "in" : "to",
                 key_command_place(key), buf_text(&permissions),
                 key_command_scope(account, &scope));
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
    SCOPED_BUF note = {};
    buf_adds(&note, "No access key can administer the store yet. Add one with 'larder key add "
                    "admin --permissions keys");
    add_option(&note, "--store", key->used_store);
    add_option(&note, "--file", key->file ? key->file : key->default_file);
    buf_adds(&note, "'.");
    output_note(buf_text(&note));
}

static void note_store_option(const struct key_command *key)
{
    SCOPED_BUF note = {};
    buf_adds(&note, "The other commands of larder now need an access key too, or the option");
    add_option(&note, "--store", key->used_store);
    buf_adds(&note, ". To avoid typing that, set LARDER_STORE to the directory.");
    output_note(buf_text(&note));
}

static void note_missing_buckets(const struct key_command *key)
{
    SCOPED_BUF names = {}, note = {};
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

/* The two options add up, so a --prefix that looks like a folder of the --bucket limits nothing. */
bool key_add_check_prefixes(const struct key_command *key)
{
    SCOPED_BUF buckets = {}, why = {};
    if (!account_options_prefixes(&key->buckets, true, &buckets, &why) || !buckets.len)
        return true;

    const char *first = buckets.data + strlen(" /");
    for (size_t i = 0; i < key->prefixes.count; i++) {
        const char *prefix = text_trim(key->prefixes.items[i]);
        bool is_url = strncasecmp(prefix, "s3://", strlen("s3://")) == 0;
        const char *path = is_url ? prefix + strlen("s3://") : prefix + (*prefix == '/');

        SCOPED_BUF bucket = {}, url = {}, advice = {};
        buf_addf(&bucket, " /%.*s/", (int)strcspn(path, "/"), path);
        bool is_inside = strstr(buckets.data, buf_text(&bucket));
        if (is_url && !is_inside)
            continue;

        buf_addf(&url, "s3://%.*s%s", is_inside ? 0 : (int)strcspn(first, " "), first, path);
        add_option(&advice, "--prefix", buf_text(&url));
        output_error("key: --prefix adds to --bucket, so this access key would cover the whole "
                     "bucket, and also s3://%s. To limit it to a folder, use%s without --bucket. "
                     "To grant both, add --force",
                     path, buf_text(&advice));
        return false;
    }
    return true;
}

/* Points out the consequences that the user may not expect. */
static void print_notes(const struct key_command *key)
{
    if (key->client)
        key_show_gains(&key->preview);
    if (key->warning.len)
        output_error("warning: %s", key->warning.data);

    /* The mirror of a secured store need not have all accounts. */
    bool is_whole = !key->client && !(local_config_secret() && key_file_is_mirror(key->path));
    if (!key->client && !is_whole && key_store_names_gains(key))
        output_note("Only a running store can tell whether this change gives anyone new access. "
                    "Check that later with 'larder key show NAME'.");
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

bool key_add_run(struct key_command *key)
{
    bool changes = key->update || key->rotate;

    /* A new or rotated access key gets a random secret key, unless it imports one or needs none. */
    bool generates = (key->rotate || !changes) && !key->import_secret && !key->is_anonymous;
    if (generates && !accounts_generate_secret(&key->wanted, &key->why))
        return false;
    const char *generated = generates ? key->wanted.secret.data : NULL;

    /* Ask first, because a rotation may revoke the caller's own secret key. */
    char endpoint[ADDRESS_URL_SIZE] = "";
    if (generates && !key->json)
        find_endpoint(key, endpoint);

    /* key_store_change() switches to the file if the store is unavailable. */
    bool ok = false;
    if (key->client)
        ok = key_store_change(key, changes ? ACCOUNT_UPDATE : ACCOUNT_ADD);
    if (!key->client)
        ok = key_file_add(key, changes);
    if (!ok)
        return false;

    print_account(key, generated, endpoint);
    if (!output_flush()) {
        buf_clear(&key->why);
        buf_addf(&key->why, "the access key '%s' was saved, but could not be printed%s", key->name,
                 generates ? "; use --rotate to get another secret key" : "");
        return false;
    }

    print_notes(key);
    return !changes || (key_store_check_is_everywhere(key) && key_root_await_copy(key));
}
