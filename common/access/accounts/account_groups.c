/* Lists the groups of a table, and creates, changes or removes a group and its memberships. */
#include "common/access/accounts/account_groups.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_links.h"
#include "common/access/accounts/account_overrides.h"
#include "common/base/files/durable.h"

/* --- Listing --- */

/* Appends a copy of `name`. The array grows whenever its count is 0 or a power of two, so the list
 * needs no member for its capacity. */
static void append(struct group_names *list, const char *name, struct wire_memory *memory)
{
    if (!(list->count & (list->count - 1))) {
        void *names = wire_allocate(memory, 2 * list->count + 1, sizeof *list->names);
        if (list->count)
            memcpy(names, (const void *)list->names, list->count * sizeof *list->names);
        list->names = (const char **)names;
    }

    list->names[list->count++] = wire_copy(memory, name);
}

/* These two functions return false if the line is invalid. */

static bool list_group(const struct account_table *table, const char *entry,
                       struct group_list *list)
{
    SCOPED_ACCOUNT_TEXT text = {};
    if (account_request_find(table, entry, &text))
        return false;

    struct group *group = &list->groups[list->count++];
    group->name = wire_copy(&list->memory, group_entry_name(entry));
    group->is_disabled = text.details[DETAIL_STATUS];
    for (char *rest = text.details[DETAIL_POLICIES]; rest && *rest;)
        append(&group->policies, strsep(&rest, ","), &list->memory);
    return true;
}

static bool list_member(const struct account_table *table, const char *name,
                        struct group_list *list)
{
    SCOPED_ACCOUNT_TEXT user = {};
    if (account_request_find(table, name, &user))
        return false;

    for (char *rest = user.details[DETAIL_GROUPS]; rest;) {
        struct group *group = group_list_find(list, strsep(&rest, ","));
        if (group)
            append(&group->members, name, &list->memory);
    }
    return true;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct group *)a)->name, ((const struct group *)b)->name);
}

bool account_groups_list(const struct account_table *table, struct group_list *list)
{
    const struct account_entry *entry;
    size_t count = 0;
    *list = (struct group_list){};

    for (entry = table->first; entry; entry = entry->next)
        count += entry->line && group_entry_name(entry->name);
    if (!count)
        return true;

    list->groups = wire_allocate(&list->memory, count, sizeof *list->groups);
    for (entry = table->first; entry; entry = entry->next)
        if (entry->line && group_entry_name(entry->name) && !list_group(table, entry->name, list))
            return false;
    qsort(list->groups, count, sizeof *list->groups, by_name);

    for (entry = table->first; entry; entry = entry->next)
        if (entry->line && strstr(entry->line, GROUPS_MARK) &&
            !list_member(table, entry->name, list))
            return false;
    return true;
}

/* --- Changing --- */

struct editing {
    const struct group_change *change;
    struct account_table *table;
    const struct account_table *others;
    struct buf *why;
};

/* Adds a name to the list in a detail, or removes it from that list. */
static void set_listed(struct account_text *text, enum account_detail detail, const char *name,
                       bool is_listed)
{
    SCOPED_BUF list = {};
    if (policy_list_has(text->details[detail], name) == is_listed)
        return;

    for (char *rest = text->details[detail]; rest && *rest;) {
        const char *kept = strsep(&rest, ",");
        if (strcmp(kept, name) != 0)
            buf_addf(&list, "%s%s", list.len ? "," : "", kept);
    }
    if (is_listed)
        buf_addf(&list, "%s%s", list.len ? "," : "", name);

    account_text_set(text, detail, buf_text(&list));
}

/* Checks the details of a group or a member, and puts its new line into the table. */
static enum status save(const struct editing *editing, const char *entry,
                        const struct account_text *text)
{
    SCOPED_BUF line = {};
    const char *fault = account_details_check(entry, text->details);
    if (fault) {
        buf_addf(editing->why, "cannot change '%s': %s",
                 group_entry_name(entry) ? editing->change->name : entry, fault);
        return ST_BAD_REQUEST;
    }

    account_text_compose(&line, entry, text, text);
    account_table_set(editing->table, entry, line.data);
    return ST_OK;
}

static enum status set_member(const struct editing *editing, const char *name, bool is_member)
{
    SCOPED_ACCOUNT_TEXT user = {};
    if (account_table_line(editing->others, name)) {
        buf_addf(editing->why, MEMBER_IS_IN_FILE, name);
        return ST_CONDITION;
    }
    if (policy_entry_name(name) || !account_table_line(editing->table, name)) {
        buf_addf(editing->why, "the store has no access key '%.200s'; see 'larder key list'", name);
        return ST_CONDITION;
    }

    if (account_request_find(editing->table, name, &user))
        return ST_CORRUPT;
    if (!user.details[DETAIL_POLICIES]) {
        buf_addf(editing->why, "cannot change '%s': " MEMBER_RULE, name);
        return ST_CONDITION;
    }

    set_listed(&user, DETAIL_GROUPS, editing->change->name, is_member);
    return save(editing, name, &user);
}

static enum status set_members(const struct editing *editing)
{
    const struct group_change *change = editing->change;
    enum status st = ST_OK;
    for (size_t i = 0; !st && i < change->add_members.count; i++)
        st = set_member(editing, change->add_members.names[i], true);
    for (size_t i = 0; !st && i < change->remove_members.count; i++)
        st = set_member(editing, change->remove_members.names[i], false);
    return st;
}

/* Attaches the policies to the group, or detaches them. Returns false if one does not exist. Those
 * in `old`, the group's former list, need not exist, so that a lost policy can be detached. */
static bool set_policies(const struct editing *editing, struct account_text *group, const char *old,
                         const struct group_names *policies, bool attaches)
{
    for (size_t i = 0; i < policies->count; i++) {
        const char *name = policies->names[i];
        if (!policy_list_has(old, name) &&
            !account_links_check_policy(name, editing->table, editing->others, editing->why))
            return false;
        set_listed(group, DETAIL_POLICIES, name, attaches);
    }
    return true;
}

/* Creates the group or changes it. Like a policy's line, a group's line has a secret key that
 * nobody is told. */
static enum status set_group(const struct editing *editing, const char *entry)
{
    const struct group_change *change = editing->change;
    char random[IDENTITY_SIZE + 1];
    SCOPED_ACCOUNT_TEXT group = {};
    enum status st = account_request_find(editing->table, entry, &group);
    if (st == ST_NOT_FOUND) {
        st = durable_new_identity(random);
        if (!st)
            buf_adds(&group.secret, random);
    }
    if (st)
        return st;

    SCOPED_BUF old = {};
    buf_adds(&old, group.details[DETAIL_POLICIES] ? group.details[DETAIL_POLICIES] : "");
    if (change->has_policies || !group.details[DETAIL_POLICIES])
        account_text_set(&group, DETAIL_POLICIES, "");

    if (change->status && *change->status)
        account_text_set(&group, DETAIL_STATUS,
                         strcmp(change->status, STATUS_ENABLED) == 0 ? NULL : change->status);

    bool ok = set_policies(editing, &group, old.data, &change->policies, true) &&
              set_policies(editing, &group, old.data, &change->attach, true) &&
              set_policies(editing, &group, old.data, &change->detach, false);
    if (ok && (change->has_policies || change->attach.count))
        ok = account_overrides_check(editing->table, entry, group.details[DETAIL_POLICIES],
                                     editing->why);

    if (!ok)
        return ST_CONDITION;
    return save(editing, entry, &group);
}

static enum status remove_group(const struct editing *editing, const char *entry)
{
    if (!account_links_check_unused(entry, editing->table, editing->why) ||
        !account_links_check_unused(entry, editing->others, editing->why))
        return ST_CONDITION;
    account_table_set(editing->table, entry, NULL);
    return ST_OK;
}

/* Checks the name of a new group. It is refused if accounts still name it as their group. Their
 * group has been lost, and a new one would unlock them without the Deny that it may have had. */
static bool check_new_name(const struct editing *editing, const char *entry)
{
    if (strcmp(editing->change->name, "none") == 0) {
        buf_adds(editing->why, "'--group none' means no groups, so choose another name");
        return false;
    }

    SCOPED_BUF use = {};
    if (!account_links_check_unused(entry, editing->table, &use) ||
        !account_links_check_unused(entry, editing->others, &use)) {
        buf_addf(editing->why,
                 "cannot create the group. Although it is missing, %s, by moving them to another "
                 "group with 'larder key add NAME --update --group LIST'",
                 buf_text(&use));
        return false;
    }
    return true;
}

static bool check_entry(const struct editing *editing, const char *entry)
{
    const char *name = editing->change->name;
    if (account_table_line(editing->others, entry))
        buf_addf(editing->why,
                 "the master's credentials file defines the group '%s'; change it there", name);
    else if (editing->change->action != GROUP_ADD && !account_table_line(editing->table, entry))
        buf_addf(editing->why, NO_SUCH_GROUP, name);
    else if (!editing->table->first && !editing->others->first)
        buf_adds(editing->why, "the store has no access key yet; add one with 'larder key add'");
    else
        return account_table_line(editing->table, entry) || check_new_name(editing, entry);
    return false;
}

enum status account_groups_apply(const struct group_change *change, struct account_table *table,
                                 const struct account_table *others, struct buf *why)
{
    const struct editing editing = {change, table, others, why};
    char entry[GROUP_ENTRY_SIZE];
    const char *name = change->name, *fault = account_text_check_name(name);
    if (change->policies.count + change->attach.count > POLICIES_ATTACHED_MAX)
        fault = "a group can have at most 32 policies";
    if (fault) {
        buf_addf(why, "cannot change the group: %s", fault);
        return ST_BAD_REQUEST;
    }

    (void)snprintf(entry, sizeof entry, GROUP_ENTRY "%s", name);
    if (!check_entry(&editing, entry))
        return ST_CONDITION;
    enum status st = set_members(&editing);
    if (st)
        return st;

    table->changed = true;
    table->follows_mirror = false;
    if (change->action == GROUP_REMOVE)
        return remove_group(&editing, entry);
    return set_group(&editing, entry);
}
