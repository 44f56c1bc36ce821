/* Writes and reads the list of lasting links, and the requests that add or revoke one (links.h). */
#include "common/protocol/links.h"

#include "common/protocol/change_request.h"

static const char *const actions[] = {"add", "revoke", NULL};

static void wire_links(struct wire *wire, struct link_list *list)
{
    list->links = wire_open_list(wire, "links", list->links, &list->count, sizeof *list->links);
    for (size_t i = 0; i < list->count; i++) {
        struct link *link = &list->links[i];
        wire_open(wire, NULL);
        wire_text(wire, "name", &link->name);
        wire_text(wire, "creator", &link->creator);
        wire_text(wire, "key", &link->key);
        wire_text_if_any(wire, "version", &link->version);
        wire_uint(wire, "expires_ms", &link->expires_ms);
        wire_uint_if_any(wire, "creator_expires_ms", &link->creator_expires_ms);
        wire_text_if_any(wire, "target", &link->target);
        wire_close(wire);
    }
    wire_close(wire);
    wire_end_line(wire);
}

void link_list_write(struct buf *out, struct link_list *list)
{
    struct wire wire = wire_writer(out);
    wire_links(&wire, list);
}

bool link_list_read(struct link_list *list, struct json *json)
{
    *list = (struct link_list){.memory.json = json};
    struct wire wire = wire_reader(json, &list->memory);
    wire_links(&wire, list);
    return json != NULL;
}

static void wire_change(struct wire *wire, struct link_change *change)
{
    change->action = wire_choice(wire, "action", change->action, actions);
    wire_text(wire, "name", &change->name);
    wire_text(wire, "path", &change->path);
    wire_text(wire, "version", &change->version);
    wire_uint(wire, "seconds", &change->seconds);
    wire_uint(wire, "expires_ms", &change->expires_ms);
    wire_close(wire);
}

void link_change_write(struct buf *out, const struct link_change *change)
{
    struct link_change copy = *change;
    struct wire wire = wire_writer(out);
    wire_change(&wire, &copy);
}

const char *link_change_parse(struct link_change *change, const struct buf *body,
                              struct wire_memory *memory)
{
    static const struct change_request_rules rules = {
        .actions = actions,
        .texts = "action|name|path|version",
        .numbers = "seconds|expires_ms",
        .wrong_action = "send a JSON object with an 'action' (add or revoke)",
        .wrong_member =
            "a member of the request is unknown, or has the wrong type; see larder-api-details(7)"};

    struct wire wire = change_request_open(body, memory);
    *change = (struct link_change){};
    wire_change(&wire, change);
    return change_request_check(&rules, memory);
}
