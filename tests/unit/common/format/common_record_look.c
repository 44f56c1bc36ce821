/* A read-only view of a record has the same content as the decoded record. */
#include <stdcountof.h>
#include <string.h>

#include "common/format/objects/record.h"
#include "tests/unit/suite.h"

/* Checks that record_view_decode() and record_decode() accept the same texts, with the same
 * results. */
static void check_look(const char *value)
{
    char text[8192];
    struct record rec;
    struct record_view view;
    size_t len = strlen(value);
    ck_assert_uint_lt(len, sizeof text);
    memcpy(text, value, len + 1);
    text[len] = '#'; /* The decoder will put its NUL here. */
    record_init(&rec);
    enum status st = record_decode(&rec, value, len, NULL, 0);
    ck_assert_msg(record_view_decode(&view, text, len) == st, "'%s'", value);
    if (!st) {
        ck_assert_int_eq(view.state, rec.state);
        ck_assert_uint_eq(view.generation, rec.generation);
        ck_assert_int_eq(view.naming, rec.naming);
        ck_assert_str_eq(view.md5, rec.md5);
        ck_assert_uint_eq(view.location_count, rec.location_count);
        for (size_t i = 0; i < rec.location_count; i++)
            ck_assert_str_eq(view.locations[i], rec.locations[i]);
    }
    record_free(&rec);
}

TEST(a_look_sees_what_a_record_has)
{
    char many[8192] = "";
    static const char *const texts[] = {
        "h:1",
        "h:1,h:2/sv01,h:3",
        "h:1,",
        "HASH00000000000000000000000000000001h:1,h:2",
        "DELETEDHASH00000000000000000000000000000001h:1",
        "DELETEDh:1",
        "L1 live 17 larder - v2:1,v1:1,v3:1",
        "L1 unlinked 0 mkv 0000000000000000000000000000000A h:1",
        "",
        ",h:1",
        "h:1,,h:2",
        "h:1,h 2",
        "HASH0000h:1",
        "HASH0000000000000000000000000000000gh:1",
        "HASH00000000000000000000000000000001",
        "L1 ",
        "L1 gone 17 larder - h:1",
        "L1 live x larder - h:1",
        "L1 live 17 larder -",
        "L1 live 17 larder - ",
    };

    for (size_t i = 0; i < countof(texts); i++)
        check_look(texts[i]);

    for (size_t i = 0; i < RECORD_REPLICAS_MAX; i++)
        memcpy(many + 4 * i, ",h:1", 5);
    check_look(many + 1);
    memcpy(many + (size_t)4 * RECORD_REPLICAS_MAX, ",h:1", 5);
    check_look(many + 1); /* This has one location too many. */
}

int main(void)
{
    return run_tests();
}
