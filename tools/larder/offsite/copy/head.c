/* Converts a list's head to and from JSON. */
#include "tools/larder/offsite/copy/head.h"

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"

static void wire_night(struct wire *wire, struct night_summary *night)
{
    wire_open(wire, NULL);
    wire_uint(wire, "number", &night->number);
    wire_uint(wire, "objects", &night->objects);
    wire_uint(wire, "bytes", &night->bytes);
    wire_uint(wire, "added", &night->added);
    wire_uint(wire, "changed", &night->changed);
    wire_uint(wire, "deleted", &night->deleted);
    wire_uint_if_any(wire, "lacking", &night->lacking);
    wire_close(wire);
}

static void wire_hold(struct wire *wire, struct hold_summary *hold)
{
    wire_open(wire, NULL);
    wire_uint(wire, "number", &hold->number);
    wire_uint(wire, "lost", &hold->lost);
    wire_close(wire);
}

/* Writes or reads a member whose content belongs to another module. */
static void wire_document(struct wire *wire, const char *name, const struct json **document)
{
    if (!wire->out) {
        *document = json_member(wire->memory->json, name);
    } else if (*document) {
        json_put_raw(wire->out, name, "");
        json_add_value(wire->out, *document);
    }
}

static void wire_head(struct wire *wire, struct list_head *head)
{
    wire_uint(wire, "format", &head->format);
    wire_uint(wire, "follows", &head->follows);
    wire_uint(wire, "lines", &head->lines);
    wire_flag(wire, "checkpoint", &head->is_checkpoint);
    wire_uint_if_any(wire, "scrubbed", &head->scrubbed);
    if (wire_optional(wire, "keep_seconds", &head->has_choices)) {
        wire_uint(wire, "keep_seconds", &head->keep_seconds);
        wire_bool(wire, "nightly", &head->is_nightly);
    }

    head->nights =
        wire_open_list(wire, "nights", head->nights, &head->night_count, sizeof *head->nights);
    for (size_t i = 0; i < head->night_count; i++)
        wire_night(wire, &head->nights[i]);
    wire_close(wire);

    head->holds =
        wire_open_list(wire, "holds", head->holds, &head->hold_count, sizeof *head->holds);
    for (size_t i = 0; i < head->hold_count; i++)
        wire_hold(wire, &head->holds[i]);
    wire_close(wire);

    wire_document(wire, "lineage", &head->lineage);
    wire_document(wire, "buckets", &head->buckets);
    wire_document(wire, "store", &head->store);
}

void head_format(struct buf *out, const struct list_head *head)
{
    struct list_head written = *head;
    written.format = LIST_FORMAT;

    struct wire wire = wire_writer(out);
    wire_head(&wire, &written);
    wire_end_line(&wire);
}

bool head_parse(struct list_head *head, const char *text, size_t len)
{
    head->memory.json = json_parse(text, len, NULL);
    struct wire wire = wire_reader(head->memory.json, &head->memory);
    wire_head(&wire, head);
    return head->format != 0;
}

void head_free(struct list_head *head)
{
    wire_memory_free(&head->memory);
    *head = (struct list_head){};
}

const struct night_summary *head_find_night(const struct list_head *head, uint64_t number)
{
    for (size_t i = 0; i < head->night_count; i++)
        if (head->nights[i].number == number)
            return &head->nights[i];
    return NULL;
}

const struct hold_summary *head_find_hold(const struct list_head *head, uint64_t number)
{
    for (size_t i = 0; i < head->hold_count; i++)
        if (head->holds[i].number == number)
            return &head->holds[i];
    return NULL;
}
