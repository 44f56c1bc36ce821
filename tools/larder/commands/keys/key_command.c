/* Surveys and describes accounts for the verbs of `larder key`. */
#include "tools/larder/commands/keys/key_command.h"

#include <string.h>
#include <unistd.h>

#include "common/access/accounts/credentials.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/terminal/output.h"

bool key_command_refuse(const char *why)
{
    output_error("key: %s; see 'larder key --help'", why);
    return false;
}

const char *key_command_place(const struct key_command *key)
{
    return key->client ? "the store" : key->path;
}

/* Adds one line of the file to the survey. The lines of policies and groups do not count. */
static void survey_account(void *arg, const struct account_line *line)
{
    struct survey *survey = arg;
    const struct account *account = line->account;
    const char *name = account_name(account);
    if (line->is_misleading)
        survey->misleading_line = line->number;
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

bool key_command_survey(struct key_command *key, const struct buf *content, struct survey *survey)
{
    survey->name = key->name;
    return !credentials_scan_eager(content, key_command_place(key), survey_account, survey,
                                   &key->why);
}

const char *key_command_prefixes(const struct account_text *account)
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

const char *key_command_scope(const struct account_text *account, struct buf *text)
{
    if (account->permissions != RIGHT_POLICY)
        return key_command_prefixes(account);
    buf_addc(text, '(');
    accounts_describe_policies(text, account);
    buf_addc(text, ')');
    return buf_text(text);
}
