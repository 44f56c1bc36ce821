/* This file renders the list of groups, and the pages that change a group. */
#include "tools/larder/console/group_pages.h"

#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/credentials.h"
#include "common/base/json.h"
#include "tools/larder/console/html.h"

enum { NAMES_SHOWN = 10 };

static int by_text(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

void group_sort_names(struct group *group)
{
    if (group->members.count)
        qsort((void *)group->members.names, group->members.count, sizeof(char *), by_text);
    if (group->policies.count)
        qsort((void *)group->policies.names, group->policies.count, sizeof(char *), by_text);
}

bool group_names_have(const struct group_names *sorted, const char *name)
{
    return sorted->count && bsearch((const void *)&name, (const void *)sorted->names, sorted->count,
                                    sizeof name, by_text);
}

static void add_names(struct buf *out, const struct group_names *list)
{
    for (size_t i = 0; i < list->count && i < NAMES_SHOWN; i++)
        html(out, i ? ", $t" : "$t", list->names[i]);
    if (list->count > NAMES_SHOWN)
        html(out, " and $n more", (uint64_t)(list->count - NAMES_SHOWN));
    else if (!list->count)
        html(out, "none");
}

static void add_row(struct buf *out, const struct group *group)
{
    const char *name = group->name;
    html(out, "<tr><td><b>$t</b>", name);
    if (group->is_disabled)
        html(out, " <span class='state bad'>disabled</span>");

    html(out, "<td class=text data-label=Members>");
    add_names(out, &group->members);
    html(out, "<td class=text data-label=Policies>");
    add_names(out, &group->policies);
    html(out,
         "<td class=links><a href='/group?name=$u' aria-label='Edit the group $t'>Edit</a> <a "
         "class=delete href='/group?name=$u&amp;remove' aria-label='Remove the group "
         "$t'>Remove</a>\n",
         name, name, name, name);
}

void page_add_groups(struct buf *out, const struct json *list)
{
    struct group_list all = {};
    group_list_read(&all, list);

    html(out, "<section id=groups><div class=heading><h2>Groups</h2><a class=button "
              "href=/group>New group</a></div><div class='card stacked'>");
    if (all.count)
        html(out, "<table><thead><tr><th>Name<th class=text>Members<th "
                  "class=text>Policies<th><span class=unseen>Actions</span><tbody>");
    for (size_t i = 0; i < all.count; i++)
        add_row(out, &all.groups[i]);
    html(out, all.count ? "</table>" : "<p class=empty>No groups yet.</p>");
    html(out, "</div></section>\n");
    wire_memory_free(&all.memory);
}

void page_add_memberships(struct buf *out, const struct json *list, const struct json *account)
{
    const struct json *names = json_member(account, "groups");
    struct group_list all = {};
    if (!json_count(names))
        return;

    group_list_read(&all, list);
    html(out, "<div id=memberships><b>Member of</b><div>");
    for (size_t i = 0; i < json_count(names); i++) {
        const char *name = json_text(json_item(names, i));
        if (!name)
            continue;

        const struct group *group = group_list_find(&all, name);
        html(out, "<p><a href='/group?name=$u'>$t</a>", name, name);
        if (!group || group->is_disabled)
            html(out, " <span class='state bad'>$t, so this access key can do nothing</span>",
                 group ? "disabled" : "missing");
    }

    html(out, "</div><small>Their policies apply too.</small></div>");
    wire_memory_free(&all.memory);
}

void page_add_groups_field(struct buf *out, const struct json *list, const char *chosen)
{
    struct group_list all = {};
    group_list_read(&all, list);

    html(out, "<div role=group aria-label=Groups><b>Groups</b><div class=choices>");
    for (size_t i = 0; i < all.count; i++) {
        const char *name = all.groups[i].name;
        page_add_checkbox(out, "groups", name, name, policy_list_has(chosen, name));
    }

    /* Saving the form must not silently drop a group that the store lacks. */
    char entry[GROUP_ENTRY_SIZE];
    for (const char *rest = chosen; groups_next(&rest, entry);) {
        const char *name = entry + strlen(GROUP_ENTRY);
        if (!group_list_find(&all, name))
            page_add_checkbox(out, "groups", name, name, true);
    }

    if (!all.count)
        html(out, "<p>There are no groups yet. <a href=/group>Create a group</a></p>");
    html(out, "</div><small>If you tick any, their policies replace the permissions and "
              "buckets.</small></div>");
    wire_memory_free(&all.memory);
}

static void add_hidden_names(struct buf *out, const char *field, const struct group_names *list)
{
    html(out, "<input type=hidden name=$t value='", field);
    for (size_t i = 0; i < list->count; i++)
        html(out, i ? ",$t" : "$t", list->names[i]);
    html(out, "'>");
}

/* These return the name of an entry in the master's list, or NULL if a group cannot have it. */
static const char *possible_member(const struct json *account)
{
    const char *name = string_member(account, "access_key");
    bool is_user = json_member(account, "policies") && strcmp(name, ANONYMOUS) != 0;
    return is_user && json_bool(json_member(account, "stored"), true) ? name : NULL;
}

static const char *possible_policy(const struct json *policy)
{
    return string_member(policy, "policy");
}

/* Appends a checkbox for each chosen name, and then for the other entries that `name_of` accepts. A
 * chosen name appears even if the store lacks it, so that saving the form does not drop it. */
static void add_choices(struct buf *out, const char *field, const struct group_names *chosen,
                        const struct json *entries, const char *(*name_of)(const struct json *))
{
    for (size_t i = 0; i < chosen->count; i++)
        page_add_checkbox(out, field, chosen->names[i], chosen->names[i], true);
    for (size_t i = 0; i < json_count(entries); i++) {
        const char *name = name_of(json_item(entries, i));
        if (name && !group_names_have(chosen, name))
            page_add_checkbox(out, field, name, name, false);
    }
}

/* Returns whether an access key could be a member if it had policies instead of permissions.
 * This excludes those with the permission "keys", because the root access key cannot have policies,
 * and the master's list does not say which one that is. */
static bool lacks_only_policies(const struct json *account)
{
    return !json_member(account, "policies") && !*string_member(account, "parent") &&
           json_bool(json_member(account, "stored"), true) &&
           strcmp(string_member(account, "access_key"), ANONYMOUS) != 0 &&
           !json_has_text(json_member(account, "permissions"), "keys");
}

static void add_members(struct buf *out, const struct group *group, const struct json *accounts)
{
    html(out, "<div role=group aria-label=Members><b>Members</b><div class=choices>");
    size_t before = out->len;
    add_choices(out, "members", &group->members, accounts, possible_member);
    if (out->len == before)
        html(out, "<p>No access key can join yet.</p>");
    html(out, "</div><small>For a new member, save the group, and then tick it when you create the "
              "access key.</small></div>");
}

/* Appends the access keys that are not offered as members, and says how to change that. */
static void add_ineligible(struct buf *out, const struct json *accounts)
{
    bool has_any = false;
    for (size_t i = 0; i < json_count(accounts); i++) {
        const char *name = string_member(json_item(accounts, i), "access_key");
        if (!lacks_only_policies(json_item(accounts, i)))
            continue;

        if (!has_any)
            html(out, "<div id=ineligible><b>Cannot join</b><div class=choices>");
        has_any = true;
        html(out, "<a href='/access-keys?edit=$u'>$t</a>", name, name);
    }

    if (has_any)
        html(out,
             "</div><small>These access keys have permissions, but a member has only policies. "
             "To let an access key join, open it and tick a policy or <i>Only what its groups "
             "allow</i>. It loses its permissions as soon as you save that.</small></div>");
}

void page_group(struct console_page *page, const struct json *list, const struct group *group,
                const struct group *was)
{
    struct buf *out = &page->out;

    page_begin(page, was ? group->name : "New group");
    html(out,
         "<section id=place><h1>$t</h1></section>\n<section><form id=edit class='card fields' "
         "method=post action=/group><input type=hidden name=token "
         "value=$t><label><b>Name</b><input name=name value='$t' $t autocapitalize=none "
         "autocomplete=off spellcheck=false></label><label><b>Status</b>",
         was ? "Group" : "New group", page->token, group->name, was ? "readonly" : "required");
    page_add_status(out, group->is_disabled);
    html(out, "<small>The members of a disabled group can do nothing, even if they have other "
              "policies.</small></label>");

    add_members(out, group, json_member(list, "accounts"));
    add_ineligible(out, json_member(list, "accounts"));

    html(out, "<div role=group aria-label=Policies><b>Policies</b><div class=choices>");
    add_choices(out, "policies", &group->policies, json_member(list, "policies"), possible_policy);
    html(out, "</div><small>Each member gets these in addition to its own policies.</small></div>");

    if (was) {
        html(out, "<input type=hidden name=was-status value=$t>",
             was->is_disabled ? STATUS_DISABLED : STATUS_ENABLED);
        add_hidden_names(out, "was-members", &was->members);
        add_hidden_names(out, "was-policies", &was->policies);
    }

    html(out,
         "<p class=buttons><a href=/access-keys#groups>Cancel</a> <button class='primary "
         "busy'>$t</button></p></form></section></main>\n",
         was ? "Save" : "Create group");
}

void page_confirm_group(struct console_page *page, const struct group *group)
{
    struct buf *out = &page->out;
    page_begin(page, "Remove");
    html(out,
         "<section id=confirm class=panel><h1>Remove this group?</h1><p><b>$t</b></p><p>Members: ",
         group->name);
    add_names(out, &group->members);

    html(out,
         "</p><p>$t No access keys or policies are removed.</p><form class=buttons method=post "
         "action='/group?name=$u&amp;remove'><input type=hidden name=token value=$t>",
         group->is_disabled
             ? "The group is disabled, so its members regain what their other policies allow."
             : "Its members lose what its policies allow, and what they deny is no longer denied.",
         group->name, page->token);
    add_hidden_names(out, "was-members", &group->members);
    html(out, "<a href=/access-keys#groups>Cancel</a><button class='primary "
              "bad'>Remove</button></form></section></main>\n");
}
