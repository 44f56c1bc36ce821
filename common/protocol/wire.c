/* Writes and reads the members of a JSON message; see wire.h. */
#include "common/protocol/wire.h"

#include <assert.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"

/* --- Memory --- */

struct wire_block {
    struct wire_block *next;
    max_align_t bytes[];
};

void *wire_allocate(struct wire_memory *memory, size_t count, size_t size)
{
    size_t total;
    if (ckd_mul(&total, count, size) || ckd_add(&total, total, sizeof(struct wire_block)))
        out_of_memory();

    struct wire_block *block = xcalloc(1, total);
    block->next = memory->blocks;
    memory->blocks = block;
    return block->bytes;
}

const char *wire_copy(struct wire_memory *memory, const char *text)
{
    size_t size = strlen(text) + 1;
    return memcpy(wire_allocate(memory, size, 1), text, size);
}

void wire_memory_free(struct wire_memory *memory)
{
    for (struct wire_block *block = memory->blocks, *next; block; block = next) {
        next = block->next;
        free(block);
    }
    json_free(memory->json);
    *memory = (struct wire_memory){};
}

/* --- Values --- */

struct wire wire_writer(struct buf *out)
{
    json_begin(out);
    return (struct wire){.out = out, .depth = 1};
}

struct wire wire_reader(const struct json *json, struct wire_memory *memory)
{
    return (struct wire){.memory = memory, .depth = 1, .levels[0].json = json};
}

static struct wire_level *current(struct wire *wire)
{
    return &wire->levels[wire->depth - 1];
}

/* Returns the named member of the open object, or advances to the next item of the open list. */
static const struct json *take(struct wire *wire, const char *name)
{
    struct wire_level *level = current(wire);
    return name ? json_member(level->json, name) : json_item(level->json, level->next++);
}

void wire_uint(struct wire *wire, const char *name, uint64_t *value)
{
    if (wire->out) {
        json_put_uint(wire->out, name, *value);
        return;
    }

    int64_t number = json_int(take(wire, name), 0);
    *value = number > 0 ? (uint64_t)number : 0;
}

void wire_int(struct wire *wire, const char *name, int64_t *value)
{
    if (wire->out)
        json_put_int(wire->out, name, *value);
    else
        *value = json_int(take(wire, name), 0);
}

void wire_bool(struct wire *wire, const char *name, bool *value)
{
    if (wire->out)
        json_put_bool(wire->out, name, *value);
    else
        *value = json_bool(take(wire, name), false);
}

void wire_text(struct wire *wire, const char *name, const char **value)
{
    if (wire->out) {
        json_put_text(wire->out, name, *value);
        return;
    }

    const char *text = json_text(take(wire, name));
    *value = text ? text : "";
}

void wire_flag(struct wire *wire, const char *name, bool *value)
{
    if (!wire->out || *value)
        wire_bool(wire, name, value);
}

void wire_uint_if_any(struct wire *wire, const char *name, uint64_t *value)
{
    if (!wire->out || *value)
        wire_uint(wire, name, value);
}

void wire_text_if_any(struct wire *wire, const char *name, const char **value)
{
    if (!wire->out || **value)
        wire_text(wire, name, value);
}

unsigned wire_choice_or_text(struct wire *wire, const char *name, unsigned value,
                             const char *const *names, const char **text, unsigned other)
{
    if (wire->out && value != other)
        *text = names[value];
    wire_text(wire, name, text);

    for (unsigned i = 0; names[i]; i++)
        if (!strcmp(names[i], *text))
            return i;
    return other;
}

unsigned wire_choice(struct wire *wire, const char *name, unsigned value, const char *const *names)
{
    const char *text = names[0];
    return wire_choice_or_text(wire, name, value, names, &text, 0);
}

void wire_note_presence(struct wire *wire, const char *name, bool *is_present)
{
    if (!wire->out)
        *is_present = !json_is_absent(json_member(current(wire)->json, name));
}

bool wire_optional(struct wire *wire, const char *name, bool *is_present)
{
    wire_note_presence(wire, name, is_present);
    return *is_present;
}

bool wire_nullable(struct wire *wire, const char *name, bool *is_present)
{
    if (wire->out && !*is_present)
        json_put_raw(wire->out, name, "null");
    return wire_optional(wire, name, is_present);
}

/* --- Objects, lists and maps --- */

static struct wire_level *open_level(struct wire *wire, const char *name, bool is_list)
{
    assert(wire->depth < WIRE_DEPTH);
    const struct json *json = NULL;
    if (!wire->out)
        json = take(wire, name);
    else if (is_list)
        json_open_array(wire->out, name);
    else
        json_open_object(wire->out, name);

    wire->levels[wire->depth++] = (struct wire_level){.is_list = is_list, .json = json};
    return current(wire);
}

void wire_open(struct wire *wire, const char *name)
{
    (void)open_level(wire, name, false);
}

static void *allocate_items(struct wire *wire, size_t wanted, size_t *count, size_t size)
{
    *count = wanted;
    return wanted ? wire_allocate(wire->memory, wanted, size) : NULL;
}

void *wire_open_list(struct wire *wire, const char *name, void *items, size_t *count, size_t size)
{
    const struct wire_level *level = open_level(wire, name, true);
    return wire->out ? items : allocate_items(wire, json_count(level->json), count, size);
}

/* Counts a member of a map, and records its name if there is space for the names already. */
static void note_name(void *arg, const char *name, const struct json *)
{
    struct wire_level *level = arg;
    if (level->names)
        level->names[level->next] = name;
    level->next++;
}

void *wire_open_map(struct wire *wire, const char *name, void *items, size_t *count, size_t size)
{
    struct wire_level *level = open_level(wire, name, false);
    if (wire->out)
        return items;

    /* The first pass counts the members, and the second records their names. */
    json_each(level->json, note_name, level);
    level->names = (const char **)allocate_items(wire, level->next, count, sizeof *level->names);
    level->next = 0;
    json_each(level->json, note_name, level);
    level->next = 0;
    return allocate_items(wire, *count, count, size);
}

void wire_open_entry(struct wire *wire, const char **name)
{
    struct wire_level *level = current(wire);
    if (!wire->out)
        *name = level->names[level->next++];
    wire_open(wire, *name);
}

void wire_close(struct wire *wire)
{
    if (wire->out && current(wire)->is_list)
        json_close_array(wire->out);
    else if (wire->out)
        json_close_object(wire->out);
    wire->depth--;
}

void wire_break(struct wire *wire)
{
    if (wire->out)
        json_break(wire->out);
}

void wire_end_line(struct wire *wire)
{
    wire_close(wire);
    wire_break(wire);
}
