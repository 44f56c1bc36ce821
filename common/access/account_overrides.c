/* Implements account_overrides.h. */
#include "common/access/account_overrides.h"

#include <string.h>

#include "common/access/account_request.h"

#define OVERRIDES_WORD " overrides="

/* Appends the names of the account's overrides, and returns whether all of them exist. */
static bool list_overrides(const struct account_table *table, const struct account_text *account,
                           struct buf *names)
{
    char entry[POLICY_ENTRY_SIZE];
    bool all_exist = true;
    for (const char *list = account->details[DETAIL_POLICIES]; policy_list_next(&list, entry);) {
        const char *name = policy_entry_name(entry);
        bool exists = account_table_line(table, entry);
        if (!builtin_policy(name) ||
            !(exists || policy_list_has(account->details[DETAIL_OVERRIDES], name)))
            continue;
        buf_addf(names, "%s%s", names->len ? "," : "", name);
        all_exist &= exists;
    }
    return all_exist;
}

static bool update_entry(struct account_table *table, const char *name)
{
    SCOPED_ACCOUNT_TEXT account = {0};
    SCOPED_BUF names = BUF_INIT, line = BUF_INIT;
    if (account_request_find(table, name, &account))
        return false;
    bool all_exist = list_overrides(table, &account, &names);
    bool is_disguised = group_entry_name(name) || account.details[DETAIL_GROUPS];
    if (!account.details[DETAIL_OVERRIDES] && !(is_disguised && names.len))
        return buf_ok(&names);
    if (!is_disguised && !all_exist)
        account_text_set(&account, DETAIL_STATUS, STATUS_DISABLED);
    account_text_set(&account, DETAIL_OVERRIDES, is_disguised ? names.data : NULL);
    account_text_compose(&line, name, &account, &account);
    if (!buf_ok(&names) || !buf_ok(&line))
        return false;
    account_table_set(table, name, line.data);
    return true;
}

/* In a full table, only the lines that have just changed may grow, so that a removal succeeds. */
void account_overrides_update(struct account_table *table)
{
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        if (entry->line && (!table->size_limit || entry->revision > table->revision) &&
            (strstr(entry->line, GROUPS_MARK) || strstr(entry->line, OVERRIDES_WORD)) &&
            !update_entry(table, entry->name))
            table->failed = true;
}

uint64_t account_overrides_digest(const char *line)
{
    const char *mark = strstr(line, GROUPS_MARK " policies=");
    const char *word = mark ? strstr(mark, OVERRIDES_WORD) : NULL;
    if (!word)
        return account_line_digest(line, ACCOUNT_LINE);
    SCOPED_BUF rest = BUF_INIT;
    buf_add(&rest, line, (size_t)(word - line));
    buf_adds(&rest, strchrnul(word + 1, ' '));
    return buf_ok(&rest) ? account_line_digest(rest.data, ACCOUNT_LINE) : 0;
}
