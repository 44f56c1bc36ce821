/* Writes and reads the list of groups, and the requests that change a group (groups.h). */
#include "common/protocol/groups.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/status.h"
#include "common/base/text.h"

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
    wire_note_presence(wire, "groups", &list->is_supported);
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

bool group_list_read(struct group_list *list, const struct json *json)
{
    *list = (struct group_list){0};
    struct wire wire = wire_reader(json, &list->memory);
    wire_groups(&wire, list);
    return !list->memory.failed;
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

/* Clears the flag at `arg` if the member is unknown, is in upper case, or has the wrong type. A
 * mistyped "remove_members" must not look like a success. */
static void check_member(void *arg, const char *name, const struct json *value)
{
    bool *all_known = arg;
    const char *known = json_is_list(value) ? "add_members|remove_members|policies|attach|detach"
                                            : "action|group|status";
    *all_known &= text_is_one_of(known, name) && (json_is_list(value) || json_text(value)) &&
                  !name[strspn(name, "abcdefghijklmnopqrstuvwxyz_")];
}

const char *group_change_parse(struct group_change *change, const struct buf *body,
                               struct wire_memory *memory)
{
    bool all_known = true;
    memory->json = json_parse(buf_text(body), body->len, NULL);
    struct wire wire = wire_reader(memory->json, memory);
    *change = (struct group_change){0};
    wire_change(&wire, change);

    json_each(memory->json, check_member, &all_known);

    /* An unknown action has been read as the first one, so its text is compared again. */
    if (strcmp(string_member(memory->json, "action"), actions[change->action]) != 0)
        return "send a JSON object with an 'action' (add, update or remove) and a 'group'";
    if (!all_known)
        return "a member of the request is unknown, or has the wrong type; see larder-api(7)";
    return memory->failed ? status_text(ST_NO_MEMORY) : NULL;
}
