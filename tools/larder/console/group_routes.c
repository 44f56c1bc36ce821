/* This file handles the console's requests for groups, which work like `larder key group`. */
#include <string.h>

#include "common/base/json.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/groups.h"
#include "tools/larder/console/access_pages.h"
#include "tools/larder/console/group_pages.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/visit.h"

/* Reads the groups, and keeps the list of accounts in `all->memory`. It renders any failure. */
static bool fetch_groups(struct visit *visit, struct group_list *all)
{
    struct json *list = access_keys_fetch(visit);
    if (!list)
        return false;

    group_list_read(all, list);
    all->memory.json = list;
    return true;
}

static void show_group(struct visit *visit, const struct group_list *all, const char *name)
{
    struct group *group = group_list_find(all, name);
    if (group)
        group_sort_names(group);
    if (!*name)
        page_group(&visit->page, all->memory.json, &(struct group){.name = ""}, NULL);
    else if (!group)
        visit_refuse(visit, 404, "No such group", "Choose a group from the list.");
    else if (visit_has(visit, "remove"))
        page_confirm_group(&visit->page, group);
    else
        page_group(&visit->page, all->memory.json, group, group);
}

void route_group(struct visit *visit)
{
    char name[FIELD_SIZE];
    struct group_list all = {};
    if (visit_field(visit, "name", name) && fetch_groups(visit, &all))
        show_group(visit, &all, name);
    wire_memory_free(&all.memory);
}

static bool read_names(struct visit *visit, const char *field, struct group_names *list,
                       struct wire_memory *memory)
{
    SCOPED_BUF text = {};
    if (!visit_long_field(visit, field, &text))
        return false;

    list->names = (const char **)wire_allocate(memory, text.len + 1, sizeof *list->names);
    for (char *rest = text.data; rest && *rest;)
        list->names[list->count++] = wire_copy(memory, strsep(&rest, ","));
    return true;
}

static bool read_status(struct visit *visit, const char *field, bool *is_disabled)
{
    char status[FIELD_SIZE];
    if (!visit_field(visit, field, status))
        return false;

    *is_disabled = strcmp(status, STATUS_DISABLED) == 0;
    if (*is_disabled || !*status || strcmp(status, STATUS_ENABLED) == 0)
        return true;
    visit_refuse(visit, 400, "Nothing was changed", "The status must be enabled or disabled.");
    return false;
}

/* Returns the names of `list` that are not in `others`, which must be sorted. */
static struct group_names without(const struct group_names *list, const struct group_names *others,
                                  struct wire_memory *memory)
{
    struct group_names rest = {
        (const char **)wire_allocate(memory, list->count + 1, sizeof *list->names), 0};
    for (size_t i = 0; i < list->count; i++)
        if (!group_names_have(others, list->names[i]))
            rest.names[rest.count++] = list->names[i];
    return rest;
}

/* Returns the change that turns `was` into `wanted`, without its action. It sorts their names. */
static struct group_change difference(struct group *was, struct group *wanted,
                                      struct wire_memory *memory)
{
    const char *status = wanted->is_disabled ? STATUS_DISABLED : STATUS_ENABLED;
    group_sort_names(was);
    group_sort_names(wanted);
    return (struct group_change){.name = wanted->name,
                                 .status = wanted->is_disabled == was->is_disabled ? NULL : status,
                                 .add_members = without(&wanted->members, &was->members, memory),
                                 .remove_members = without(&was->members, &wanted->members, memory),
                                 .attach = without(&wanted->policies, &was->policies, memory),
                                 .detach = without(&was->policies, &wanted->policies, memory)};
}

/* Sends the user's edits to the master, and renders the result. */
static void apply(struct visit *visit, struct group_list *all, struct group *was,
                  struct group *wanted)
{
    struct group_change change = difference(was, wanted, &all->memory);
    SCOPED_PREVIEW preview = access_guard(visit, false);
    struct accounts_call call = {.preview = &preview};
    SCOPED_BUF why = {};
    SCOPED_JSON *result = NULL;

    if (visit_has(visit, "remove"))
        change.action = GROUP_REMOVE;
    else if (visit_has(visit, "was-status"))
        change.action = GROUP_UPDATE;
    else
        change.action = GROUP_ADD;

    if (visit_wants_form(visit)) {
        page_group(&visit->page, all->memory.json, wanted, change.action == GROUP_ADD ? NULL : was);
        return;
    }

    if (change.action == GROUP_ADD && group_list_find(all, change.name))
        buf_adds(&why, "a group with this name already exists. Choose another name");
    else
        result = groups_change(visit->session.client, &change, &call, &why);

    /* This status applies only to a failure, because a redirect replaces it. */
    visit->request->status = call.was_unavailable ? 502 : 409;
    if (preview.was_withheld) {
        access_confirm(visit, &preview);
    } else if (result) {
        visit_redirect(visit, change.action == GROUP_REMOVE ? "/access-keys?done=no_group#groups"
                                                            : "/access-keys?done=group#groups");
    } else if (change.action == GROUP_REMOVE) {
        visit_refuse_with(visit, visit->request->status, "The request failed", &why);
    } else {
        visit->page.problem = visit_sentence(&why);
        page_group(&visit->page, all->memory.json, wanted, change.action == GROUP_ADD ? NULL : was);
    }
}

void route_change_group(struct visit *visit)
{
    char name[FIELD_SIZE];
    struct group_list all = {};
    struct group was = {.name = name}, wanted = was;
    bool is_read = fetch_groups(visit, &all);
    if (is_read)
        is_read = visit_field(visit, "name", name) &&
                  read_status(visit, "status", &wanted.is_disabled) &&
                  read_status(visit, "was-status", &was.is_disabled) &&
                  read_names(visit, "members", &wanted.members, &all.memory) &&
                  read_names(visit, "was-members", &was.members, &all.memory) &&
                  read_names(visit, "policies", &wanted.policies, &all.memory) &&
                  read_names(visit, "was-policies", &was.policies, &all.memory);

    if (is_read)
        apply(visit, &all, &was, &wanted);
    wire_memory_free(&all.memory);
}
