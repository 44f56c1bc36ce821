/* Checks and maintains the references of accounts to their parents, policies and groups. */
#include "common/access/accounts/account_links.h"

#include <stdio.h>
#include <string.h>

#define PARENT_WORD "parent="

static void explain_use(const char *used, const char *user, struct buf *why)
{
    if (group_entry_name(used))
        buf_addf(why, "the group '%s' still has the member '%s'; remove its members first",
                 group_entry_name(used), user);
    else if (group_entry_name(user))
        buf_addf(why, "the group '%s' has the policy '%s'; change or remove that group first",
                 group_entry_name(user), policy_entry_name(used));
    else
        buf_addf(why,
                 "the access key '%s' has the policy '%s'; change or remove that access key first",
                 user, policy_entry_name(used));
}

bool account_links_check_unused(const char *used, const struct account_table *table,
                                struct buf *why)
{
    const char *group = group_entry_name(used);
    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        SCOPED_ACCOUNT_TEXT user = {};
        if (!entry->line || !strstr(entry->line, DETAILS_MARK))
            continue;
        if (!account_request_read_line(&user, entry->line, why))
            return false;

        bool is_used =
            group ? policy_list_has(user.details[DETAIL_GROUPS], group)
                  : policy_list_has(user.details[DETAIL_POLICIES], policy_entry_name(used));
        if (is_used) {
            explain_use(used, entry->name, why);
            return false;
        }
    }
    return true;
}

bool account_links_list(const struct account_table *table, struct account_table *used)
{
    char name[GROUP_ENTRY_SIZE];
    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        SCOPED_ACCOUNT_TEXT user = {};
        if (!entry->line || !strstr(entry->line, DETAILS_MARK))
            continue;
        if (account_request_find(table, entry->name, &user))
            return false;

        for (const char *list = user.details[DETAIL_POLICIES]; policy_list_next(&list, name);)
            (void)account_table_find_or_add(used, name);
        for (const char *list = user.details[DETAIL_GROUPS]; groups_next(&list, name);)
            (void)account_table_find_or_add(used, name);
        if (user.details[DETAIL_PARENT])
            (void)account_table_find_or_add(used, user.details[DETAIL_PARENT]);
    }
    return true;
}

bool account_links_rely_on(const struct account_table *table, const char *entry)
{
    SCOPED_BUF why = {};
    return policy_entry_has_builtin_name(entry) && account_table_line(table, entry) &&
           !account_links_check_unused(entry, table, &why);
}

bool account_links_check_policy(const char *name, const struct account_table *table,
                                const struct account_table *others, struct buf *why)
{
    char entry[POLICY_ENTRY_SIZE];
    (void)snprintf(entry, sizeof entry, POLICY_ENTRY "%.*s", POLICY_NAME_MAX, name);
    if (!account_text_check_name(name) &&
        (account_table_line(table, entry) || account_table_line(others, entry) ||
         builtin_policy(name)))
        return true;

    buf_addf(why, "there is no policy '%.200s'; see 'larder key policy list'", name);
    return false;
}

static bool is_removed(const struct account_table *table, const char *name)
{
    const struct account_entry *entry = account_table_find(table, name);
    return entry && !entry->line;
}

/* Returns false if the line is certainly not that of a service account, which saves parsing it. The
 * member of a group has a false parent that begins with '/', which no access key does. */
static bool may_have_parent(const char *line)
{
    for (const char *at = line; (at = strstr(at, PARENT_WORD)); at++)
        if (at[strlen(PARENT_WORD)] != '/')
            return true;
    return false;
}

bool account_links_remove_children(struct account_table *table, const char *parent)
{
    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        SCOPED_ACCOUNT_TEXT child = {};
        if (!entry->line || !may_have_parent(entry->line))
            continue;
        if (account_request_find(table, entry->name, &child))
            return false;

        const char *own = child.details[DETAIL_PARENT]; /* This entry's own parent. */
        if (own && (parent ? strcmp(own, parent) == 0 : is_removed(table, own)))
            account_table_set(table, entry->name, NULL);
    }
    return true;
}
