/* Prints the accounts of a store or a credentials file, as a table or as JSON. */
#include "tools/larder/commands/keys/key_list.h"

#include <string.h>

#include "common/access/accounts/account_marks.h"
#include "common/access/accounts/account_slips.h"
#include "common/access/accounts/credentials.h"
#include "common/access/accounts/credentials_edit.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "tools/larder/commands/keys/key_file.h"
#include "tools/larder/commands/keys/key_store.h"
#include "tools/larder/terminal/output.h"

/* Makes the store's accounts the content of key->edited, with a dummy for each secret key, so that
 * they can be listed like a file. `json` is NULL if the request has failed. */
static bool load_list(struct key_command *key, const struct json *json)
{
    struct buf *lines = &key->edited.content;
    if (!accounts_add_lines(lines, json)) {
        buf_adds(&key->why, "the master's list of access keys is invalid");
        return false;
    }
    if (!json)
        return false;
    return key_command_survey(key, lines, &key->before);
}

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
    SCOPED_ACCOUNT_TEXT account = {};
    SCOPED_BUF out = {}, scope = {};
    char time[ISO_TIME_TEXT];
    const char *name = account_name(line->account);

    if (line->is_mistyped)
        output_error("warning: %s, line %u: '%s' " MISTYPED_MARK, key_command_place(key),
                     line->number, name);
    if (line->is_misleading)
        output_error("warning: %s, line %u: '%s' " MISLEADING_LINE, key_command_place(key),
                     line->number, name);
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

        SCOPED_BUF marked = {};
        buf_adds(&marked, key_command_scope(&account, &scope));
        mark_disabled_groups(key, account.details[DETAIL_GROUPS], &marked);
        list_row(key, name, buf_text(&out), expires, buf_text(&marked));
    }
}

static bool print_accounts(struct key_command *key)
{
    static const char heading[] = "ACCESS KEY";
    if (key->before.name_width < strlen(heading))
        key->before.name_width = strlen(heading);

    credentials_free(key->linked);
    key->linked = accounts_link(&key->edited.content);
    if (!key->linked) {
        buf_addf(&key->why, "%s has an invalid access key", key_command_place(key));
        return false;
    }

    if (key->json)
        say("[");
    else
        list_row(key, heading, "PERMISSIONS", "EXPIRES", "PREFIXES");
    if (credentials_scan_eager(&key->edited.content, key_command_place(key), list_account, key,
                               &key->why))
        return false;
    if (key->json)
        say("]");
    return true;
}

bool key_list_run(struct key_command *key)
{
    SCOPED_JSON *list = NULL;
    if (key->client)
        list = key_store_call(key, (struct accounts_call){});

    /* The request may have switched the command to the file. */
    key->stored_groups = json_member(list, "groups");
    bool ok = key->client ? load_list(key, list) : key_file_load(key, true);
    if (ok)
        ok = print_accounts(key);
    key->stored_groups = NULL;

    if (ok && key->json)
        say("\n");
    return ok;
}

bool key_list_print(void *key, const struct json *list)
{
    if (!load_list(key, list))
        return false;
    return print_accounts(key);
}
