/* Writes and reads the list of groups, and the requests that change a group (groups.h). */
#include "common/protocol/groups.h"

#include <stdlib.h>
#include <string.h>

#include "common/protocol/change_request.h"

static const char *const actions[] = {"add", "update", "remove", NULL};

static void wire_names(struct wire *wire, const char *name, struct group_names *list)
{
    list->names = (const char **)wire_open_list(wire, name, (void *)list->names, &list->count,
                                                sizeof *list->names);
    for (size_t i = 0; i < list->count; i++)
        wire_text(wire, NULL, &list->names[i]);
    wire_close(wire);
}

static void wire_groups(struct wire *wire, struct group_list *list)
{
    static const char *const statuses[] = {"enabled", "disabled", NULL};
    list->groups = wire_open_list(wire, "groups", list->groups, &list->count, sizeof *list->groups);
    for (size_t i = 0; i < list->count; i++) {
        struct group *group = &list->groups[i];
        wire_open(wire, NULL);
        wire_text(wire, "group", &group->name);
        group->is_disabled = wire_choice(wire, "status", group->is_disabled, statuses);
        wire_names(wire, "members", &group->members);
        wire_names(wire, "policies", &group->policies);
        wire_close(wire);
    }
    wire_close(wire);
}

void group_list_add(struct buf *out, struct group_list *list)
{
    wire_groups(&(struct wire){.out = out, .depth = 1}, list);
}

void group_list_read(struct group_list *list, const struct json *json)
{
    *list = (struct group_list){};
    struct wire wire = wire_reader(json, &list->memory);
    wire_groups(&wire, list);
}

static int compare_name(const void *name, const void *group)
{
    return strcmp(name, ((const struct group *)group)->name);
}

struct group *group_list_find(const struct group_list *list, const char *name)
{
    if (!list->count)
        return NULL;
    return bsearch(name, list->groups, list->count, sizeof *list->groups, compare_name);
}

static void wire_change(struct wire *wire, struct group_change *change)
{
    change->action = wire_choice(wire, "action", change->action, actions);
    wire_text(wire, "group", &change->name);
    wire_text_if_any(wire, "status", &change->status);
    wire_names(wire, "add_members", &change->add_members);
    wire_names(wire, "remove_members", &change->remove_members);
    if (wire_optional(wire, "policies", &change->has_policies))
        wire_names(wire, "policies", &change->policies);
    wire_names(wire, "attach", &change->attach);
    wire_names(wire, "detach", &change->detach);
    wire_close(wire);
}

void group_change_write(struct buf *out, const struct group_change *change)
{
    struct group_change copy = *change;
    struct wire wire = wire_writer(out);
    copy.status = copy.status ? copy.status : "";
    wire_change(&wire, &copy);
}

const char *group_change_parse(struct group_change *change, const struct buf *body,
                               struct wire_memory *memory)
{
    static const struct change_request_rules rules = {
        .actions = actions,
        .texts = "action|group|status",
        .lists = "add_members|remove_members|policies|attach|detach",
        .wrong_action = "send a JSON object with an 'action' (add, update or remove) and a 'group'",
        .wrong_member =
            "a member of the request is unknown, or has the wrong type; see larder-api(7)"};

    struct wire wire = change_request_open(body, memory);
    *change = (struct group_change){};
    wire_change(&wire, change);
    return change_request_check(&rules, memory);
}
