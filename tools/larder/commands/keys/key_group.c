/* Implements `larder key group`, which lists, shows, changes and removes groups of access keys. */
#include "tools/larder/commands/keys/key_group.h"

#include <string.h>

#include "common/base/json.h"
#include "common/base/text.h"
#include "tools/larder/api/account_options.h"
#include "tools/larder/api/groups.h"
#include "tools/larder/commands/keys/key_show.h"
#include "tools/larder/terminal/output.h"

/* The order matches the list in verb_of(). The verbs up to SHOW change nothing. */
enum verb { LIST, SHOW, REMOVE, ADD };

/* Returns an enum verb, or -1 if the first word is missing or unknown. */
static int verb_of(const struct key_group *command)
{
    const char *word = command->count ? command->args[0] : "";
    return text_choice("list|show|remove|add", word, strlen(word));
}

const char *key_group_check(const struct key_group *command)
{
    int verb = verb_of(command), least = verb == LIST ? 1 : 2;
    char *const *details = command->wanted->details;

    if (command->count && text_is_one_of("disable|enable", command->args[0]))
        return "to disable or enable a group, use 'group add NAME' with '--status disabled' or "
               "'--status enabled'";
    if (verb < 0 || command->count < least || (verb <= SHOW && command->count > least))
        return "'group' must be followed by 'add NAME [USER]...', 'remove NAME [USER]...', 'show "
               "NAME' or 'list'";

    if (verb != ADD && (details[DETAIL_POLICIES] || details[DETAIL_STATUS] || command->update))
        return "to change a group's policies or status, use 'group add NAME' with --policy or "
               "--status";
    if (verb == REMOVE && command->json)
        return "'group remove' has no --json";

    if (verb == ADD && strcmp(command->args[1], NO_POLICIES) == 0)
        return "'--group " NO_POLICIES "' means no groups, so choose another name";
    for (int i = 2; i < command->count; i++)
        if (strchr(command->args[i], ','))
            return "separate the users with spaces instead of commas";
    return verb == LIST ? NULL : account_text_check_name(command->args[1]);
}

static const char *status_of(const struct group *group)
{
    return group->is_disabled ? STATUS_DISABLED : STATUS_ENABLED;
}

static void add_names(struct buf *out, const struct group_names *list)
{
    for (size_t i = 0; i < list->count; i++)
        buf_addf(out, "%s%s", i ? "," : "", list->names[i]);
    buf_adds(out, list->count ? "\n" : "none\n");
}

static void add_table(struct buf *out, const struct group_list *list)
{
    buf_addf(out, "%-24s  %-8s  MEMBERS  POLICIES\n", "GROUP", "STATUS");
    for (size_t i = 0; i < list->count; i++) {
        const struct group *group = &list->groups[i];
        buf_addf(out, "%-24s  %-8s  %7zu  ", group->name, status_of(group), group->members.count);
        add_names(out, &group->policies);
    }
}

static void add_group(struct buf *out, const char *title, const struct group *group)
{
    buf_addf(out, "%s '%s':\n  Status:    %s%s\n  Policies:  ", title, group->name,
             status_of(group), group->is_disabled ? " (its members may do nothing)" : "");
    add_names(out, &group->policies);
    buf_adds(out, "  Members:   ");
    add_names(out, &group->members);
}

/* Prints the named group from a master's response, or all groups. */
static bool print(const struct key_group *command, const struct json *response, const char *title,
                  struct buf *why)
{
    const char *name = command->count > 1 ? command->args[1] : NULL;
    const struct json *groups = json_member(response, "groups");
    struct group_list list;
    SCOPED_BUF out = {};

    group_list_read(&list, response);
    const struct group *group = name ? group_list_find(&list, name) : NULL;

    if (command->json && (group || !name))
        json_add_value(&out, name ? json_find(groups, "group", name) : groups);
    else if (group)
        add_group(&out, title, group);
    else if (!name)
        add_table(&out, &list);
    wire_memory_free(&list.memory);

    if (name && !out.len)
        buf_addf(why, NO_SUCH_GROUP, name);
    else
        say("%s%s", out.data, command->json ? "\n" : "");
    return out.len > 0;
}

/* Carries out 'group add' or 'group remove'. `exists` says whether the store has the group. */
static bool change_group(struct client *client, const struct key_group *command, bool exists,
                         struct buf *why)
{
    /* The array has one place too many, so that the master can refuse a list that is too long. */
    const char *policies[POLICIES_ATTACHED_MAX + 1];
    const struct group_names users = {(const char **)command->args + 2, (size_t)command->count - 2};
    char *rest = command->wanted->details[DETAIL_POLICIES];
    struct group_change change = {.name = command->args[1],
                                  .status = command->wanted->details[DETAIL_STATUS],
                                  .has_policies = rest != NULL,
                                  .policies.names = policies};

    while (rest && *rest && change.policies.count <= POLICIES_ATTACHED_MAX)
        policies[change.policies.count++] = strsep(&rest, ",");

    if (verb_of(command) == ADD) {
        /* A command that only sets the status does not create a missing group. */
        bool is_status_only = change.status && !change.has_policies && !users.count;
        change.action = exists || is_status_only || command->update ? GROUP_UPDATE : GROUP_ADD;
        change.add_members = users;
    } else {
        change.action = users.count ? GROUP_UPDATE : GROUP_REMOVE;
        change.remove_members = users;
    }

    /* A group's policies do not name the buckets that they open to its members. */
    bool grants = change.add_members.count || change.has_policies;
    SCOPED_PREVIEW preview = {};
    if (grants && !command->force)
        preview.withhold = WITHHOLD_IF_LIMIT_DROPS;

    struct accounts_call call = {.retries = true, .preview = &preview};
    SCOPED_JSON *result = groups_change(client, &change, &call, why);
    if (preview.was_withheld) {
        buf_addf(why, "the group '%s' was not changed, because ", change.name);
        preview_explain_withheld(why, &preview, "a member");
    }
    if (!result)
        return false;

    bool ok = true;
    if (change.action == GROUP_REMOVE)
        say("Removed the group '%s'.\n", change.name);
    else
        ok = print(command, result, exists ? "Changed the group" : "Added the group", why);
    key_show_gains(&preview);
    return ok;
}

bool key_group_run(struct client *client, const struct key_group *command, struct buf *why)
{
    SCOPED_JSON *list = accounts_call(client, &(struct accounts_call){.retries = true}, why);
    const struct json *groups = json_member(list, "groups");
    if (!list)
        return false;

    if (verb_of(command) <= SHOW)
        return print(command, list, "Group", why);
    bool exists = json_find(groups, "group", command->args[1]) != NULL;
    return change_group(client, command, exists, why);
}
