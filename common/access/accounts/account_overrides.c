/* Records in the lines of groups and members which overrides they use, and detects lost ones. */
#include "common/access/accounts/account_overrides.h"

#include <string.h>

#include "common/access/accounts/account_text.h"

#define OVERRIDES_WORD " overrides="
#define REMOVED_SUFFIX "-removed"

/* Appends the names of the account's overrides to `names`, and those of all its policies to
 * `renamed`, where an override that is gone has REMOVED_SUFFIX. */
static void list_overrides(const struct account_table *table, const struct account_text *account,
                           struct buf *names, struct buf *renamed)
{
    char entry[POLICY_ENTRY_SIZE];
    for (const char *list = account->details[DETAIL_POLICIES]; policy_list_next(&list, entry);) {
        const char *name = policy_entry_name(entry);
        bool exists = account_table_line(table, entry);
        bool is_override = builtin_policy(name) &&
                           (exists || policy_list_has(account->details[DETAIL_OVERRIDES], name));

        if (is_override)
            buf_addf(names, "%s%s", names->len ? "," : "", name);
        buf_addf(renamed, "%s%s%s", renamed->len ? "," : "", name,
                 is_override && !exists ? REMOVED_SUFFIX : "");
    }
}

/* Brings DETAIL_OVERRIDES up to date in one line. Returns false if the line is invalid. */
static bool update_entry(struct account_table *table, const char *name)
{
    SCOPED_ACCOUNT_TEXT account = {};
    SCOPED_BUF names = {}, renamed = {}, line = {};
    if (account_request_find(table, name, &account))
        return false;

    list_overrides(table, &account, &names, &renamed);
    bool is_disguised = group_entry_name(name) || account.details[DETAIL_GROUPS];
    if (!account.details[DETAIL_OVERRIDES] && !(is_disguised && names.len))
        return true;

    /* A user that has left its last group cannot keep the list of its overrides. */
    if (!is_disguised && renamed.len)
        account_text_set(&account, DETAIL_POLICIES, renamed.data);
    account_text_set(&account, DETAIL_OVERRIDES, is_disguised ? names.data : NULL);

    account_text_compose(&line, name, &account, &account);
    account_table_set(table, name, line.data);
    return true;
}

/* Returns whether the entry has a line that has changed since the last commit. */
static bool has_changed(const struct account_table *table, const struct account_entry *entry)
{
    return entry->line && entry->revision > table->revision;
}

/* If the table has never had an override, only the changed lines need a check. In a full table,
 * only the lines that a change affects may grow, so that a removal succeeds. */
bool account_overrides_update(struct account_table *table)
{
    const struct account_entry *entry;
    bool updates_all = false;
    for (entry = table->first; entry && !updates_all; entry = entry->next)
        updates_all = (!table->size_limit || has_changed(table, entry)) &&
                      policy_entry_has_builtin_name(entry->name);

    for (entry = table->first; entry; entry = entry->next) {
        bool may_grow = entry->line && (updates_all || has_changed(table, entry));
        if (!may_grow)
            continue;

        bool may_use_overrides =
            strstr(entry->line, GROUPS_MARK) || strstr(entry->line, OVERRIDES_WORD);
        if (may_use_overrides && !update_entry(table, entry->name))
            return false;
    }
    return true;
}

bool account_overrides_keep(const struct account_table *table, const char *name,
                            struct account_text *account)
{
    const char *line = account_table_line(table, name);
    SCOPED_ACCOUNT_TEXT stored = {};
    if (!line || !account->details[DETAIL_POLICIES] || !strstr(line, OVERRIDES_WORD))
        return true;

    if (account_request_find(table, name, &stored))
        return false;
    account_text_set(account, DETAIL_OVERRIDES, stored.details[DETAIL_OVERRIDES]);
    return true;
}

uint64_t account_overrides_digest(const char *line)
{
    const char *mark = strstr(line, GROUPS_MARK " policies=");
    const char *word = mark ? strstr(mark, OVERRIDES_WORD) : NULL;
    if (!word)
        return account_line_digest(line, ACCOUNT_LINE);

    SCOPED_BUF rest = {};
    buf_add(&rest, line, (size_t)(word - line));
    buf_adds(&rest, strchrnul(word + 1, ' '));
    return account_line_digest(rest.data, ACCOUNT_LINE);
}

bool account_overrides_match(const char *stored, const char *given)
{
    if (!strcmp(stored, given))
        return true;

    uint64_t digest = strstr(stored, OVERRIDES_WORD) ? account_overrides_digest(stored) : 0;
    return digest && digest == account_line_digest(given, ACCOUNT_LINE);
}

bool account_overrides_check(const struct account_table *table, const char *name,
                             const char *policies, struct buf *why)
{
    char entry[POLICY_ENTRY_SIZE];
    const char *line = account_table_line(table, name), *group = group_entry_name(name);
    SCOPED_ACCOUNT_TEXT stored = {};
    if (!line || !strstr(line, OVERRIDES_WORD) || account_request_find(table, name, &stored))
        return true;

    for (const char *list = stored.details[DETAIL_OVERRIDES]; policy_list_next(&list, entry);) {
        const char *policy = policy_entry_name(entry);
        if (account_table_line(table, entry) || (policies && !policy_list_has(policies, policy)))
            continue;

        buf_addf(
            why,
            "the %s '%s' is locked out, because the store's own version of its policy '%s' has "
            "been removed. Put it back with 'larder key policy set'. To use the built-in policy "
            "instead, first give --policy a list without that name",
            group ? "group" : "access key", group ? group : name, policy);
        return false;
    }
    return true;
}
