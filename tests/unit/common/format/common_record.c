/* Tests a key's record in minikeyvalue's format and in larder's, and its work entry. */
#include "common/format/objects/record.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

#define HEX32 "900150983cd24fb0d6963f7d28e17f72"

static struct key text_key(const char *text)
{
    struct key key;
    ck_assert_int_eq(key_from_bytes(&key, text, strlen(text)), ST_OK);
    return key;
}

static enum status decode(struct record *rec, const char *value, const char *work)
{
    record_init(rec);
    return record_decode(rec, value, value ? strlen(value) : 0, work, work ? strlen(work) : 0);
}

/* Checks that both texts are unchanged after they are decoded and encoded again. */
static void check_same(const char *value, const char *work)
{
    struct key key = text_key("/hello");
    struct record rec;
    ck_assert_msg(decode(&rec, value, work) == ST_OK, "'%s' '%s'", value ? value : "",
                  work ? work : "");
    struct buf out = {};
    ck_assert(record_encode(&rec, &key, &out) == (value != NULL));
    ck_assert_str_eq(buf_text(&out), value ? value : "");
    buf_clear(&out);
    ck_assert(record_encode_work(&rec, &out) == (work != NULL));
    ck_assert_str_eq(buf_text(&out), work ? work : "");
    buf_free(&out);
    record_free(&rec);
}

START_TEST(minikeyvalue_texts)
{
    struct record rec;
    ck_assert_int_eq(decode(&rec, "hello,world", NULL), ST_OK);
    ck_assert_int_eq(rec.state, KEY_LIVE);
    ck_assert_uint_eq(rec.location_count, 2);
    ck_assert_str_eq(rec.locations[0], "hello");
    ck_assert_str_eq(rec.locations[1], "world");
    ck_assert_str_eq(rec.md5, "");
    ck_assert_uint_eq(rec.generation, 0);
    ck_assert_int_eq(rec.naming, NAMING_MKV);
    record_free(&rec);

    ck_assert_int_eq(decode(&rec, "DELETEDhello,world", NULL), ST_OK);
    ck_assert_int_eq(rec.state, KEY_UNLINKED);
    ck_assert_uint_eq(rec.location_count, 2);
    record_free(&rec);

    ck_assert_int_eq(decode(&rec, "HASH" HEX32 "a,b", NULL), ST_OK);
    ck_assert_int_eq(rec.state, KEY_LIVE);
    ck_assert_str_eq(rec.md5, HEX32);
    ck_assert_str_eq(rec.locations[0], "a");
    ck_assert_str_eq(rec.locations[1], "b");
    record_free(&rec);

    ck_assert_int_eq(decode(&rec, "DELETEDHASH" HEX32 "a:80/sv03", NULL), ST_OK);
    ck_assert_int_eq(rec.state, KEY_UNLINKED);
    ck_assert_str_eq(rec.md5, HEX32);
    ck_assert_str_eq(rec.locations[0], "a:80/sv03");
    record_free(&rec);
}
END_TEST

START_TEST(texts_come_out_as_they_went_in)
{
    /* These records have minikeyvalue's format. */
    check_same("hello,world", NULL);
    check_same("hello", NULL);
    check_same("DELETEDhello,world", NULL);
    check_same("HASH" HEX32 "a,b", NULL);
    check_same("DELETEDHASH" HEX32 "a,b,c", NULL);

    /* These have larder's format. */
    check_same("L1 live 1732197000123 larder " HEX32 " h:1/sv00,h:2/sv07", NULL);
    check_same("L1 unlinked 5 larder - h:1", NULL);

    /* These have a work entry. */
    check_same(NULL, "W1\n");
    check_same(NULL, "W1\ndue 17\ngarbage 0 larder h:1/sv00\ngarbage 9 mkv h:2/sv01\n");
    check_same(NULL, "W1\ntombstone 12\ngarbage 12 larder h:1\nholder h:1\nholder h:2/sv01\n");
    check_same(NULL, "W1\ntombstone 12\nholder h:2/sv01\nmaybe h:1\nmaybe h:3\n");
    check_same("hello", "W1\nfew 1\n");
    check_same("L1 live 18446744073709551615 larder - h:1",
               "W1\ntombstone 3\nfew 1\nsuspect\nsince 7\n");
    check_same("a", "W1\nfew 1\ndue 17\ngarbage 1 larder h:1\ndue 9\ngarbage 2 larder h:2\n"
                    "due 0\ngarbage 3 larder h:3\ngarbage 4 larder h:4\nholder h:1\n");
}
END_TEST

/* An earlier format had one due time for all garbage, in the first line. */
START_TEST(the_older_due_is_read)
{
    struct record rec;

    ck_assert_int_eq(decode(&rec, "a",
                            "W1\ndue 17\nfew 1\ngarbage 1 larder h:1\n"
                            "garbage 2 larder h:2\n"),
                     ST_OK);
    ck_assert_uint_eq(rec.garbage.count, 2);
    for (size_t i = 0; i < 2; i++)
        ck_assert_uint_eq(rec.garbage.list[i].due, 17);
    record_free(&rec);

    /* This was a delayed retry. */
    ck_assert_int_eq(decode(&rec, "a", "W1\ndue 17\nsuspect\n"), ST_OK);
    ck_assert_uint_eq(rec.garbage.count, 0);
    record_free(&rec);
}
END_TEST

/* Each replica has its own due time, so later overwrites do not change its readers' grace
 * period. */
START_TEST(garbage_is_due_copy_by_copy)
{
    struct record rec;
    record_init(&rec);
    rec.state = KEY_LIVE;

    record_add_late_garbage(&rec, 1, NAMING_LARDER, replica_at("h:1"), 100);
    record_add_late_garbage(&rec, 2, NAMING_LARDER, replica_at("h:1"), 200);
    ck_assert(!record_has_due(&rec, 99));
    ck_assert(record_has_due(&rec, 100));

    record_add_late_garbage(&rec, 1, NAMING_LARDER, replica_at("h:1"), 50);
    ck_assert(!record_has_due(&rec, 99)); /* The later time counts. */

    /* Garbage without a time is due at once. */
    record_add_garbage(&rec, 3, NAMING_LARDER, replica_at("h:1"));
    ck_assert(record_has_due(&rec, 1));

    record_drop_garbage(&rec, 3, replica_at("h:1"));
    record_drop_garbage(&rec, 1, replica_at("h:1"));
    record_drop_garbage(&rec, 2, replica_at("h:1"));
    rec.suspect = true;
    ck_assert(!record_has_due(&rec, 1000)); /* A repair is no removal that could be due. */

    /* A tombstone is such a removal. */
    rec.has_tombstone = true;
    ck_assert(record_has_due(&rec, 1000));
    record_free(&rec);
}
END_TEST

START_TEST(state_follows_from_what_is_there)
{
    struct record rec;

    ck_assert_int_eq(decode(&rec, NULL, NULL), ST_OK);
    ck_assert_int_eq(rec.state, KEY_ABSENT);
    record_free(&rec);

    /* Without a record, garbage makes a key pending, and a tombstone makes it deleted. */
    ck_assert_int_eq(decode(&rec, NULL, "W1\ngarbage 0 larder h:1\n"), ST_OK);
    ck_assert_int_eq(rec.state, KEY_PENDING);
    record_free(&rec);
    ck_assert_int_eq(decode(&rec, NULL, "W1\ntombstone 0\n"), ST_OK);
    ck_assert_int_eq(rec.state, KEY_DELETED);
    ck_assert(rec.has_tombstone);
    ck_assert_uint_eq(rec.tombstone, 0);
    record_free(&rec);

    /* A record takes precedence over its work. */
    ck_assert_int_eq(decode(&rec, "a", "W1\ntombstone 4\ngarbage 4 larder a\n"), ST_OK);
    ck_assert_int_eq(rec.state, KEY_LIVE);
    record_free(&rec);
    ck_assert_int_eq(decode(&rec, "DELETEDa", "W1\nfew\n"), ST_OK);
    ck_assert_int_eq(rec.state, KEY_UNLINKED);
    ck_assert(rec.under_replicated);
    record_free(&rec);
}
END_TEST

/* A record has minikeyvalue's format if that can express it, and otherwise larder's. */
START_TEST(the_older_form_where_it_is_true)
{
    static const struct {
        const char *key;
        uint64_t generation;
        enum naming naming;
        const char *text;
    } rows[] = {
        {"/hello", 0, NAMING_LARDER, "HASH" HEX32 "h:1"},
        {"/hello", 0, NAMING_MKV, "HASH" HEX32 "h:1"},
        {"/hello", 3, NAMING_LARDER, "L1 live 3 larder " HEX32 " h:1"},
        {"/k?k?k?", 0, NAMING_LARDER, "L1 live 0 larder " HEX32 " h:1"},
        {"/k?k?k?", 0, NAMING_MKV, "HASH" HEX32 "h:1"},
    };

    for (size_t i = 0; i < countof(rows); i++) {
        struct record rec;
        record_init(&rec);
        rec.state = KEY_LIVE;
        rec.generation = rows[i].generation;
        rec.naming = rows[i].naming;
        strcpy(rec.md5, HEX32);
        ck_assert_int_eq(record_add_file(&rec, replica_at("h:1")), ST_OK);
        struct key key = text_key(rows[i].key);
        struct buf out = {};
        ck_assert(record_encode(&rec, &key, &out));
        ck_assert_str_eq(buf_text(&out), rows[i].text);
        buf_free(&out);
        record_free(&rec);
    }
}
END_TEST

START_TEST(damaged_values_are_refused)
{
    static const char *const bad[] = {
        "",
        ",",
        "a,,b",
        ",a",
        "DELETED",
        ("HASH" HEX32),
        ("DELETEDHASH" HEX32),
        "HASHzz0150983cd24fb0d6963f7d28e17f72a",
        "a b",
        "a\nb",
        "\x01",
        "a\xff",
        "L1 ",
        "L1 live",
        "L1 live 1 larder -",
        "L1 live 1 larder - ",
        "L1 gone 1 larder - a",
        "L1 live x larder - a",
        "L1 live -1 larder - a",
        "L1 live 18446744073709551616 larder - a",
        "L1 live 1 other - a",
        "L1 live 1 larder 12 a",
        "L1 live 1 larder - a b",
        "L1 live  1 larder - a",
    };

    for (size_t i = 0; i < countof(bad); i++) {
        struct record rec;
        ck_assert_msg(decode(&rec, bad[i], NULL) == ST_CORRUPT, "accepted '%s'", bad[i]);
        record_free(&rec);
    }

    /* A NUL is refused too. */
    struct record rec;
    record_init(&rec);
    ck_assert_int_eq(record_decode(&rec, "a\0b", 3, NULL, 0), ST_CORRUPT);
    record_free(&rec);
}
END_TEST

START_TEST(damaged_work_is_refused)
{
    static const char *const bad[] = {
        "",
        "W3\n",
        "W1\nwhat\n",
        "W1\n\n",
        "W1\ndue\n",
        "W1\ndue x\n",
        "W1\ndue 1 2\n",
        "W1\ntombstone -1\n",
        "W1\nfew x\n",
        "W1\nfew 65\n",
        "W1\nsuspect 1\n",
        "W1\nsince\n",
        "W1\ngarbage\n",
        "W1\ngarbage 1 larder\n",
        "W1\ngarbage 1 other a\n",
        "W1\ngarbage x larder a\n",
        "W1\ngarbage 1 larder a b\n",
        "W1\nholder\n",
        "W1\nholder a,b\n",
        "W1\nmaybe\n",
        "W1\nmaybe a b\n",
        "due 1\n",
    };

    for (size_t i = 0; i < countof(bad); i++) {
        struct record rec;
        ck_assert_msg(decode(&rec, NULL, bad[i]) == ST_CORRUPT, "accepted '%s'", bad[i]);
        record_free(&rec);
    }
}
END_TEST

START_TEST(too_many_locations_are_damage)
{
    struct buf text = {};
    for (int i = 0; i < RECORD_REPLICAS_MAX; i++)
        buf_addf(&text, "%sh:%d", i ? "," : "", i + 1);
    struct record rec;
    ck_assert_int_eq(decode(&rec, buf_text(&text), NULL), ST_OK);
    ck_assert_uint_eq(rec.location_count, RECORD_REPLICAS_MAX);
    record_free(&rec);
    buf_adds(&text, ",h:999");
    ck_assert_int_eq(decode(&rec, buf_text(&text), NULL), ST_CORRUPT);
    record_free(&rec);
    buf_free(&text);
}
END_TEST

START_TEST(nothing_to_write_for_states_without_a_value)
{
    static const enum key_state states[] = {KEY_ABSENT, KEY_PENDING, KEY_DELETED};
    struct key key = text_key("/a");

    for (size_t i = 0; i < 3; i++) {
        struct record rec;
        record_init(&rec);
        rec.state = states[i];
        struct buf out = {};
        ck_assert(!record_encode(&rec, &key, &out));
        ck_assert_uint_eq(out.len, 0);
        ck_assert(record_encode_work(&rec, &out) == (states[i] == KEY_PENDING));
        buf_free(&out);
        record_free(&rec);
    }
}
END_TEST

START_TEST(moves_between_states)
{
    struct record rec;
    record_init(&rec);
    record_move(&rec, KEY_PENDING);
    record_move(&rec, KEY_LIVE);
    ck_assert_int_eq(rec.state, KEY_LIVE);
    record_free(&rec);
}
END_TEST

START_TEST(forbidden_move_is_a_bug)
{
    struct record rec;
    record_init(&rec);
    record_move(&rec, KEY_LIVE); /* aborts */
}
END_TEST

START_TEST(generations_only_grow)
{
    struct record rec;
    record_init(&rec);

    /* A new key has generation 0, and an overwrite takes the time. */
    ck_assert_uint_eq(record_next_generation(&rec, 1000), 0);
    rec.state = KEY_LIVE;
    ck_assert_uint_eq(record_next_generation(&rec, 1000), 1000);

    /* The next generation exceeds that of the version, the tombstone and all garbage. */
    rec.generation = 5000; /* of a clock that went back since */
    ck_assert_uint_eq(record_next_generation(&rec, 1000), 5001);
    rec.has_tombstone = true;
    rec.tombstone = 7000;
    ck_assert_uint_eq(record_next_generation(&rec, 1000), 7001);
    record_add_garbage(&rec, 9000, NAMING_LARDER, replica_at("h:1"));
    ck_assert_uint_eq(record_next_generation(&rec, 1000), 9001);
    ck_assert_uint_eq(record_next_generation(&rec, 9500), 9500);
    record_free(&rec);
}
END_TEST

START_TEST(an_intent_is_garbage_that_nothing_has_superseded)
{
    static const struct row {
        const char *name;
        uint64_t current, tombstone; /* 0 means that the record has none. */
        struct garbage_entry file;
        bool is_intent;
    } rows[] = {
        {.name = "a new key",
         .file = {.generation = 0, .naming = NAMING_LARDER},
         .is_intent = true},
        {.name = "an overwrite",
         .current = 5,
         .file = {.generation = 6, .naming = NAMING_LARDER},
         .is_intent = true},
        {.name = "a write after a deletion",
         .tombstone = 5,
         .file = {.generation = 6, .naming = NAMING_LARDER},
         .is_intent = true},
        {.name = "an overtaken version",
         .current = 5,
         .file = {.generation = 4, .naming = NAMING_VERSION},
         .is_intent = true},
        {.name = "an overwritten object",
         .current = 5,
         .file = {.generation = 4, .naming = NAMING_LARDER}},
        {.name = "a deleted object",
         .tombstone = 5,
         .file = {.generation = 5, .naming = NAMING_LARDER}},
        {.name = "a surplus replica",
         .current = 5,
         .file = {.generation = 5, .naming = NAMING_VERSION}},
    };
    FOR_EACH (row, rows) {
        const struct record rec = {.generation = row->current,
                                   .location_count = row->current != 0,
                                   .tombstone = row->tombstone,
                                   .has_tombstone = row->tombstone};
        ck_row(record_is_intent(&rec, &row->file) == row->is_intent);
    }
}
END_TEST

START_TEST(lists_of_locations)
{
    struct record rec;
    record_init(&rec);
    const char *const locations[] = {"h:1", "h:2", "h:3"};

    ck_assert_int_eq(record_set_replicas(&rec, locations, 3), ST_OK);
    ck_assert(record_has_file(&rec, replica_at("h:2")));
    ck_assert(!record_has_file(&rec, replica_at("h:4")));

    ck_assert_int_eq(record_add_file(&rec, replica_at("h:4")), ST_OK);
    ck_assert_str_eq(rec.locations[3], "h:4");

    ck_assert_int_eq(record_set_replicas(&rec, locations, 1), ST_OK);
    ck_assert_uint_eq(rec.location_count, 1);

    record_free(&rec);
    record_free(&rec); /* Freeing it twice is harmless. */
}
END_TEST

START_TEST(lists_of_garbage_and_holders)
{
    struct record rec;
    record_init(&rec);

    record_add_garbage(&rec, 1, NAMING_LARDER, replica_at("h:1"));
    record_add_garbage(&rec, 2, NAMING_LARDER, replica_at("h:1"));
    record_add_garbage(&rec, 1, NAMING_MKV, replica_at("h:2"));
    ck_assert_uint_eq(rec.garbage.count, 3);

    /* Dropping garbage removes only that generation at that location, and may be repeated. */
    record_drop_garbage(&rec, 1, replica_at("h:1"));
    record_drop_garbage(&rec, 1, replica_at("h:1"));
    ck_assert_uint_eq(rec.garbage.count, 2);
    ck_assert_uint_eq(rec.garbage.list[0].generation, 2);
    ck_assert_str_eq(rec.garbage.list[1].location, "h:2");
    ck_assert_int_eq(rec.garbage.list[1].naming, NAMING_MKV);

    record_add_holder(&rec, "h:1");
    record_add_holder(&rec, "h:2");
    record_drop_holder(&rec, "h:1");
    ck_assert_uint_eq(rec.holder_count, 1);
    ck_assert_str_eq(rec.holders[0], "h:2");

    record_free(&rec);
}
END_TEST

/* A location is on at most one of the two lists: it is known to keep the tombstone, or it may keep
 * it. */
START_TEST(holders_and_maybes)
{
    struct record rec;
    record_init(&rec);

    record_add_maybe(&rec, "h:1");
    record_add_maybe(&rec, "h:2");
    record_add_maybe(&rec, "h:1");
    ck_assert_uint_eq(rec.maybe_count, 2);

    /* A holder leaves the other list, and is not added to it again. */
    record_add_holder(&rec, "h:1");
    ck_assert_uint_eq(rec.maybe_count, 1);
    ck_assert_str_eq(rec.maybes[0], "h:2");
    record_add_maybe(&rec, "h:1");
    ck_assert_uint_eq(rec.maybe_count, 1);

    /* A deletion makes all garbage due, and moves the holders to the other list. */
    rec.state = KEY_LIVE;
    record_add_late_garbage(&rec, 1, NAMING_LARDER, replica_at("h:3"), 99);
    record_mark_deleted(&rec);
    ck_assert(record_has_due(&rec, 1));
    ck_assert_uint_eq(rec.holder_count, 0);
    ck_assert_uint_eq(rec.maybe_count, 2);
    ck_assert_str_eq(rec.maybes[1], "h:1");

    record_drop_holder(&rec, "h:1");
    record_drop_holder(&rec, "h:2");
    ck_assert_uint_eq(rec.maybe_count, 0);
    record_free(&rec);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {minikeyvalue_texts,
                                  the_older_due_is_read,
                                  garbage_is_due_copy_by_copy,
                                  texts_come_out_as_they_went_in,
                                  state_follows_from_what_is_there,
                                  the_older_form_where_it_is_true,
                                  damaged_values_are_refused,
                                  damaged_work_is_refused,
                                  too_many_locations_are_damage,
                                  nothing_to_write_for_states_without_a_value,
                                  moves_between_states,
                                  generations_only_grow,
                                  an_intent_is_garbage_that_nothing_has_superseded,
                                  lists_of_locations,
                                  lists_of_garbage_and_holders,
                                  holders_and_maybes,
                                  NULL};
    Suite *suite = suite_create("record");
    TCase *tcase = suite_case(suite, "record", tests);
    tcase_add_test_raise_signal(tcase, forbidden_move_is_a_bug, 6);
    return suite_run(suite);
}
