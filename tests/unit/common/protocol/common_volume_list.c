/* The response to GET /admin/volumes is read and written, and its states are understood. */
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/protocol/volume_list.h"
#include "tests/unit/rows.h"

/* The second volume has a state and a kind that this release does not know. */
static const char current[] =
    "{\"volumes\":[\n"
    "{\"name\":\"a:1\",\"address\":\"b:2\",\"state\":\"lost\",\"kind\":\"larder\",\"id\":\"ab\","
    "\"free\":5,\"total\":9,\"errors\":1,\"subvolumes\":{\"\":{\"state\":\"up\",\"free\":5,"
    "\"total\":9,\"errors\":0,\"used\":3,\"usable\":0,\"unused\":true},\"sv00\":{\"state\":"
    "\"down\",\"free\":0,\"total\":0,\"errors\":2,\"used\":0,\"usable\":0,\"down_seconds\":0,"
    "\"stalled\":true,\"given_up\":true}},\"added\":7,\"zone\":\"z\",\"weight\":0.25,"
    "\"weight_millionths\":250000,\"host\":\"h\",\"dir\":\"/d\",\"used\":3,\"usable\":4,"
    "\"encrypted\":true,\"down_seconds\":8,\"check_age_ms\":0,\"stale\":true,\"displaced\":true,"
    "\"unswept\":true,\"why\":\"w\"},\n"
    "{\"name\":\"c:3\",\"address\":\"c:3\",\"state\":\"asleep\",\"kind\":\"tape\",\"id\":\"\","
    "\"free\":0,\"total\":0,\"errors\":0,\"subvolumes\":{},\"added\":0,\"zone\":\"\",\"weight\":1,"
    "\"weight_millionths\":1000000,\"host\":\"\",\"dir\":\"\",\"used\":0,\"usable\":0,"
    "\"encrypted\":false,\"check_age_ms\":null,\"unswept\":false,\"why\":\"\"}]}\n";

static bool read_text(struct volume_list *list, const char *text)
{
    return volume_list_read(list, json_parse(text, strlen(text), NULL));
}

TEST(a_list_survives_a_round_trip)
{
    SCOPED_VOLUME_LIST list = {};
    ck_assert(read_text(&list, current));

    ck_assert_int_eq(list.items[0].now.state, VOLUME_LOST);
    ck_assert_int_eq(list.items[0].kind, VOLUME_LARDER);
    ck_assert_int_eq(list.items[1].now.state, VOLUME_UNRECOGNIZED);
    ck_assert(list.items[1].check_age_ms == NEVER_CHECKED);

    SCOPED_BUF out = {};
    volume_list_json(&out, &list);
    ck_assert_str_eq(buf_text(&out), current);
}

TEST(a_volume_is_found_by_its_name_address_or_id)
{
    SCOPED_VOLUME_LIST list = {};
    ck_assert(read_text(&list, current));

    ck_assert_ptr_eq(volume_list_by_name(&list, "c:3"), &list.items[1]);
    ck_assert_ptr_eq(volume_list_by_address(&list, "B:2"), &list.items[0]);
    ck_assert_ptr_eq(volume_list_by_id(&list, "ab"), &list.items[0]);

    ck_assert_ptr_null(volume_list_by_name(&list, "b:2")); /* This is only an address. */
    ck_assert_ptr_null(volume_list_by_id(&list, ""));      /* The second volume has no ID. */
}

TEST(a_disk_is_found_by_its_name)
{
    SCOPED_VOLUME_LIST list = {};
    ck_assert(read_text(&list, current));
    const struct listed_volume *volume = &list.items[0];

    ck_assert_ptr_eq(volume_list_disk(volume, "sv00"), &volume->disks[1]);
    ck_assert_ptr_null(volume_list_disk(volume, "sv01"));
}

TEST(a_shared_address_finds_the_volume_that_is_not_lost)
{
    SCOPED_VOLUME_LIST list = {};
    ck_assert(read_text(&list, current));
    list.items[1].address = "b:2"; /* The first volume, which is lost, has this address too. */

    ck_assert_ptr_eq(volume_list_by_address(&list, "b:2"), &list.items[1]);
}

TEST(an_exact_match_is_preferred_to_one_in_another_letter_case)
{
    struct listed_volume items[] = {{.name = "A:1", .address = "B:2"},
                                    {.name = "a:1", .address = "b:2"}};
    struct volume_list list = {.items = items, .count = 2};

    for (size_t i = 0; i < list.count; i++) {
        ck_assert(volume_list_by_name(&list, items[i].name) == &items[i]);
        ck_assert(volume_list_by_address(&list, items[i].address) == &items[i]);
    }

    /* The exact match wins even if that volume is lost. */
    items[0].now.state = VOLUME_LOST;
    ck_assert(volume_list_by_address(&list, "B:2") == &items[0]);

    /* Without an exact match, another spelling is found. */
    list.count = 1;
    ck_assert(volume_list_by_name(&list, "a:1") == &items[0]);
    ck_assert(volume_list_by_address(&list, "b:2") == &items[0]);
}

TEST(an_old_list_gets_the_fallbacks)
{
    SCOPED_VOLUME_LIST list = {};
    ck_assert(read_text(&list, "{\"volumes\":[{\"name\":\"a:1\",\"free\":5,\"total\":9,"
                               "\"subvolumes\":{\"\":{\"free\":2,\"total\":1}}}]}"));
    const struct listed_volume *volume = list.items;
    ck_assert_str_eq(volume->address, "a:1");
    ck_assert_str_eq(volume->now.state_text, "");
    ck_assert_uint_eq(volume->now.used, 9 - 5);
    ck_assert_uint_eq(volume->now.usable, 5);

    /* The disk reports more free space than it has in total. */
    ck_assert_uint_eq(volume->disks[0].now.used, 0);
    ck_assert_uint_eq(volume->disks[0].now.usable, 2);

    ck_assert(volume->check_age_ms == NEVER_CHECKED);
    ck_assert(!volume->now.has_downtime);
}

TEST(a_missing_response_is_refused_and_empties_the_list)
{
    SCOPED_VOLUME_LIST list = {};
    ck_assert(read_text(&list, current));

    ck_assert(!volume_list_read(&list, NULL));
    ck_assert_uint_eq(list.count, 0);
}

TEST(the_volumes_must_be_an_array_which_may_be_empty)
{
    SCOPED_VOLUME_LIST list = {};
    ck_assert(!read_text(&list, "{\"volumes\":3}"));

    ck_assert(read_text(&list, "{\"volumes\":[]}"));
    ck_assert_uint_eq(list.count, 0);
}

TEST(each_state_has_its_own_text)
{
    for (enum volume_state state = VOLUME_UNKNOWN; state < VOLUME_STATE_COUNT; state++)
        ck_assert_int_eq(volume_state_parse(volume_state_text(state)), state);
    ck_assert_int_eq(volume_state_parse("read-only"), VOLUME_READ_ONLY);
}

TEST(only_a_readable_larder_volume_can_scrub)
{
    for (enum volume_state state = 0; state < VOLUME_STATE_COUNT; state++) {
        const struct listed_volume larder = {.kind = VOLUME_LARDER, .now.state = state};
        bool is_readable = state != VOLUME_DOWN && state != VOLUME_LOST && state != VOLUME_FOREIGN;
        ck_assert(volume_can_scrub(&larder) == is_readable);

        const struct listed_volume webdav = {.kind = VOLUME_WEBDAV, .now.state = state};
        ck_assert(!volume_can_scrub(&webdav));
    }
}

TEST(each_state_has_its_traits)
{
    static const struct {
        const char *name;
        bool (*has)(enum volume_state state);
        const char *states; /* From best to worst. "?" is a state of a newer release. */
    } rows[] = {
        {"readable", volume_readable, "unknown up slow draining full read-only ?"},
        {"writable", volume_writable, "unknown up slow"},
        {"erasable", volume_erasable, "unknown up slow draining full"},
        {"repairable", volume_repairable, "unknown up slow full"},
        {"offline", volume_offline, "down lost"},
        {"responds", volume_responds, "up slow draining full read-only foreign ?"},
        {"accepted", volume_accepted, "up draining full"},
        {"pending", volume_pending, "unknown read-only"},
        {"staying", volume_staying, "unknown up slow full read-only ?"},
        {"gone", volume_gone, "foreign lost"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF states = {};
        for (enum volume_state state = 0; state < VOLUME_STATE_COUNT; state++) {
            if (!row->has(state))
                continue;
            if (states.len > 0)
                buf_addc(&states, ' ');
            buf_adds(&states, state == VOLUME_UNRECOGNIZED ? "?" : volume_state_text(state));
        }

        ck_assert_msg(strcmp(buf_text(&states), row->states) == 0, "%s: %s", row->name,
                      buf_text(&states));
    }
}

int main(void)
{
    return run_tests();
}
