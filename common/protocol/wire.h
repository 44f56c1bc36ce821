/*
 * Each JSON message has a struct, and one function that both writes and reads it. A member's name
 * is therefore spelt only once, and the writer and the reader cannot disagree:
 *
 *     static void wire_shelf(struct wire *wire, struct shelf *shelf)
 *     {
 *         wire_text(wire, "name", &shelf->name);
 *         if (wire_optional(wire, "free", &shelf->has_free))
 *             wire_uint(wire, "free", &shelf->free);
 *         shelf->jars = wire_open_list(wire, "jars", shelf->jars, &shelf->count, sizeof(uint64_t));
 *         for (size_t i = 0; i < shelf->count; i++)
 *             wire_uint(wire, NULL, &shelf->jars[i]);
 *         wire_close(wire);
 *     }
 *
 * A NULL `name` stands for the next item of a list. The reader ignores members that it does not
 * know. If a member is missing, as in the message of an older release, or has the wrong type, it is
 * read as 0, false, "" or an empty list.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct buf;
struct json;

/* --- Memory --- */

/* This owns the texts and lists of one message. A zeroed struct is empty. */
struct wire_memory {
    struct json *json; /* The parsed message, into which texts may point, or NULL. */
    struct wire_block *blocks;
};

/* Returns a zeroed array. */
[[nodiscard]] void *wire_allocate(struct wire_memory *memory, size_t count, size_t size);
/* Returns a copy of the text. */
[[nodiscard]] const char *wire_copy(struct wire_memory *memory, const char *text);
void wire_memory_free(struct wire_memory *memory);

/* --- Writing and reading --- */

enum { WIRE_DEPTH = 8 };

struct wire {
    struct buf *out; /* This is NULL while reading. */
    struct wire_memory *memory;
    size_t depth;
    struct wire_level {
        bool is_list;
        const struct json *json;
        const char **names; /* The names of a map's members. */
        size_t next;        /* The position of the next item or member. */
    } levels[WIRE_DEPTH];
};

/* Begins a message in `out`. End it with wire_close(). */
struct wire wire_writer(struct buf *out);
/* Begins to read a JSON object, which must outlive the texts that are read from it. */
struct wire wire_reader(const struct json *json, struct wire_memory *memory);

void wire_uint(struct wire *wire, const char *name, uint64_t *value);
void wire_int(struct wire *wire, const char *name, int64_t *value);
void wire_bool(struct wire *wire, const char *name, bool *value);
/* A NULL text is written as null. */
void wire_text(struct wire *wire, const char *name, const char **value);
/* This works like wire_bool(), but writes the member only if it is true. */
void wire_flag(struct wire *wire, const char *name, bool *value);
/* These write the member only if it is not 0, or not empty. */
void wire_uint_if_any(struct wire *wire, const char *name, uint64_t *value);
void wire_text_if_any(struct wire *wire, const char *name, const char **value);
/* Writes names[value], or returns the position of the text in `names`, which ends with NULL. A text
 * that only a newer release knows is read as 0. */
[[nodiscard]] unsigned wire_choice(struct wire *wire, const char *name, unsigned value,
                                   const char *const *names);
/* Works like wire_choice(), but keeps the text, and reads an unknown one as `other`. */
[[nodiscard]] unsigned wire_choice_or_text(struct wire *wire, const char *name, unsigned value,
                                           const char *const *names, const char **text,
                                           unsigned other);

/* Both return `*is_present`, which the reader sets if the member exists and is not null. If it is
 * false, the caller skips the member, and wire_nullable() writes null in its place. */
[[nodiscard]] bool wire_optional(struct wire *wire, const char *name, bool *is_present);
[[nodiscard]] bool wire_nullable(struct wire *wire, const char *name, bool *is_present);
/* Tells the reader whether a member was sent. */
void wire_note_presence(struct wire *wire, const char *name, bool *is_present);

/* Opens an object with fixed members. */
void wire_open(struct wire *wire, const char *name);
/* These open an array, or an object with arbitrary names. The writer returns `items`. The reader
 * sets `*count`, and returns that many zeroed items of `size` bytes. */
[[nodiscard]] void *wire_open_list(struct wire *wire, const char *name, void *items, size_t *count,
                                   size_t size);
[[nodiscard]] void *wire_open_map(struct wire *wire, const char *name, void *items, size_t *count,
                                  size_t size);
/* Opens the next member of a map, which is an object. The reader sets `*name`. */
void wire_open_entry(struct wire *wire, const char **name);
/* Closes whatever was opened last. */
void wire_close(struct wire *wire);

/* Ends the line, for people who read the message. */
void wire_break(struct wire *wire);
/* Closes whatever was opened last, and ends the line. */
void wire_end_line(struct wire *wire);
