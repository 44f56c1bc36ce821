/*
 * Tests wire.h, with which one function both writes and reads a JSON message.
 *
 * The message is a made-up shelf with one member of each kind. wire_shelf() reads or writes it,
 * depending on its `wire`.
 */
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/protocol/wire.h"
#include "tests/unit/suite.h"

struct shelf {
    const char *name;
    bool is_locked, has_free, has_tilt;
    uint64_t free;
    int64_t tilt;
    enum { BARE, OAK, PINE } wood;
    uint64_t *sizes;
    struct jar {
        const char *label;
        bool is_open;
    } *jars;
    size_t size_count, jar_count;
};

static void wire_shelf(struct wire *wire, struct shelf *shelf)
{
    static const char *const woods[] = {"bare", "oak", "pine", NULL};
    wire_text(wire, "name", &shelf->name);
    wire_flag(wire, "locked", &shelf->is_locked);
    if (wire_optional(wire, "free", &shelf->has_free))
        wire_uint(wire, "free", &shelf->free);
    if (wire_nullable(wire, "tilt", &shelf->has_tilt))
        wire_int(wire, "tilt", &shelf->tilt);
    shelf->wood = wire_choice(wire, "wood", shelf->wood, woods);

    shelf->sizes =
        wire_open_list(wire, "sizes", shelf->sizes, &shelf->size_count, sizeof(uint64_t));
    for (size_t i = 0; i < shelf->size_count; i++)
        wire_uint(wire, NULL, &shelf->sizes[i]);
    wire_close(wire);

    shelf->jars = wire_open_map(wire, "jars", shelf->jars, &shelf->jar_count, sizeof *shelf->jars);
    for (size_t i = 0; i < shelf->jar_count; i++) {
        wire_open_entry(wire, &shelf->jars[i].label);
        wire_bool(wire, "open", &shelf->jars[i].is_open);
        wire_close(wire);
    }
    wire_close(wire);

    wire_close(wire); /* This closes the message itself. */
}

/* Reads `text` into a shelf, and checks what is written for that shelf. */
static void check_rewritten(const char *text, const char *expected)
{
    struct wire_memory memory = {.json = json_parse(text, strlen(text), NULL)};
    ck_assert_ptr_nonnull(memory.json);
    struct wire reader = wire_reader(memory.json, &memory);
    struct shelf shelf = {};
    wire_shelf(&reader, &shelf);

    SCOPED_BUF out = {};
    struct wire writer = wire_writer(&out);
    wire_shelf(&writer, &shelf);

    ck_assert_str_eq(buf_text(&out), expected);
    wire_memory_free(&memory);
}

TEST(a_message_survives_a_round_trip)
{
    static const char text[] =
        "{\"name\":\"a\\\"b\",\"locked\":true,\"free\":0,\"tilt\":-3,\"wood\":\"pine\","
        "\"sizes\":[1,2],\"jars\":{\"z\":{\"open\":true},\"\":{\"open\":false}}}";
    check_rewritten(text, text);
}

TEST(missing_unknown_and_mistyped_members_are_empty)
{
    static const char empty[] =
        "{\"name\":\"\",\"tilt\":null,\"wood\":\"bare\",\"sizes\":[],\"jars\":{}}";
    check_rewritten("{}", empty);
    check_rewritten("[1]", empty);
    check_rewritten("{\"name\":1,\"locked\":1,\"free\":null,\"wood\":\"ash\",\"sizes\":{\"a\":1},"
                    "\"jars\":[{}],\"more\":true}",
                    empty);
}

TEST(a_copied_text_is_independent_of_the_original)
{
    struct wire_memory memory = {};
    char text[] = "abc";

    const char *copy = wire_copy(&memory, text);
    text[0] = 'x';

    ck_assert_str_eq(copy, "abc");
    wire_memory_free(&memory);
}

int main(void)
{
    return run_tests();
}
