/* Tests the scrub's pace, its position and the quarantine, without threads. */
#include <inttypes.h>
#include <stdcountof.h>

#include "common/base/buf.h"
#include "tests/unit/volume/volume_dir.h"
#include "volume/scrub/examine.h"
#include "volume/scrub/quarantine.h"
#include "volume/scrub/scrub_pace.h"
#include "volume/scrub/scrub_position.h"

static const uint64_t day_ms = 24ULL * 3600 * 1000;

/* --- Pace --- */

START_TEST(test_rate_follows_from_what_is_stored)
{
    const uint64_t tera = 1ULL << 40;
    uint64_t rate = scrub_pace_rate(16 * tera, 0, 30 * day_ms);
    uint64_t days = 16 * tera / rate / (day_ms / 1000);
    ck_assert_uint_ge(days, 26);
    ck_assert_uint_le(days, 27);
    ck_assert_uint_eq(scrub_pace_rate(1 << 20, 10, 30 * day_ms), SCRUB_PACE_FLOOR);
    /* Many small files also count as work. */
    ck_assert_uint_gt(scrub_pace_rate(tera, 1000000000, 30 * day_ms),
                      scrub_pace_rate(tera, 0, 30 * day_ms));
    ck_assert(scrub_pace_rate(tera, 0, 0) == UINT64_MAX);
}
END_TEST

START_TEST(test_when_the_wake_hours_are_too_few)
{
    static const struct {
        unsigned period_days, age_days;
        bool running, behind;
    } cases[] = {{30, 26, true, false},  {30, 0, false, false}, {30, 31, true, true},
                 {30, 31, false, false}, {30, 61, false, true}, {0, 61, true, false}};
    for (size_t i = 0; i < countof(cases); i++)
        ck_assert_msg(scrub_pace_is_behind(cases[i].running, cases[i].age_days * day_ms,
                                           cases[i].period_days * day_ms) == cases[i].behind,
                      "case %zu", i);
}
END_TEST

START_TEST(test_the_wake_hours_begin_once_a_day)
{
    static const struct {
        uint64_t start, from, to; /* These are minutes after a midnight. */
        uint64_t beginnings;
    } cases[] = {{0, 0, 1439, 0},    {0, 1439, 1440, 1},  {120, 119, 120, 1},
                 {120, 119, 125, 1}, {120, 120, 1559, 0}, {1439, 0, 2880, 2}};
    for (size_t i = 0; i < countof(cases); i++) {
        unsigned start = (unsigned)cases[i].start;
        ck_assert_uint_eq(scrub_pace_day(start, cases[i].to * 60000) -
                              scrub_pace_day(start, cases[i].from * 60000),
                          cases[i].beginnings);
    }
}
END_TEST

START_TEST(test_pace_keeps_the_rate)
{
    struct scrub_pace pace = {.free_at_us = 0};
    uint64_t now = 100000000, waited = 0;
    const uint64_t rate = 1000000, step = 100000;

    for (int i = 0; i < 100; i++) {
        uint64_t wait = scrub_pace_spend(&pace, now, step, rate);
        waited += wait;
        now += wait;
    }
    /* 10 MB at 1 MB/s, of which a second was saved up. */
    ck_assert_uint_ge(waited, 8900000);
    ck_assert_uint_le(waited, 9100000);

    /* A day of idleness earns no extra allowance. */
    now += 86400ULL * 1000 * 1000;
    waited = 0;
    for (int i = 0; i < 100; i++) {
        uint64_t wait = scrub_pace_spend(&pace, now, step, rate);
        waited += wait;
        now += wait;
    }
    ck_assert_uint_ge(waited, 8900000);

    ck_assert(scrub_pace_spend(&pace, now, UINT64_MAX / 4, UINT64_MAX) == 0);
    ck_assert(scrub_pace_spend(&pace, now, 1ULL << 40, 1) > 1ULL << 40); /* Nothing overflows. */
}
END_TEST

/* --- Position --- */

static const struct scrub_position some = {.running = 1,
                                           .rate = UINT64_MAX,
                                           .started = 1000,
                                           .values = 7,
                                           .bytes = 70,
                                           .damaged = 1,
                                           .total = 99,
                                           .after = "aa/bb/odd\nname after x"};

START_TEST(test_position_survives)
{
    struct scrub_position back = some;
    struct store_op where = at("");
    ck_assert_int_eq(put("x", "x"), ST_OK);
    ck_assert_int_eq(scrub_position_load(&back, &where), ST_OK);
    ck_assert(!back.running && !back.started && !back.after[0]);
    scrub_position_save(&some, &where);
    ck_assert_int_eq(scrub_position_load(&back, &where), ST_OK);
    ck_assert(back.running && !back.forced && back.started == 1000 && back.finished == 0);
    ck_assert(back.values == 7 && back.bytes == 70 && back.damaged == 1 && back.total == 99);
    ck_assert(back.rate == UINT64_MAX);
    ck_assert_str_eq(back.after, some.after);
}
END_TEST

/* Every release has written this format. */
START_TEST(test_position_text)
{
    struct buf text = {};
    scrub_position_format(&some, &text);
    ck_assert_str_eq(buf_text(&text),
                     "scrub 1\nrunning 1\nforced 0\nrate 18446744073709551615\nstarted 1000\n"
                     "finished 0\nvalues 7\nbytes 70\ndamaged 1\ntotal 99\n"
                     "after aa/bb/odd\nname after x\n");
    buf_free(&text);
}
END_TEST

START_TEST(test_damaged_position_is_none)
{
    struct scrub_position back;
    struct buf text = {};
    scrub_position_format(&some, &text);

    /* A truncated text never yields an invented position. */
    for (size_t len = 0; len < text.len; len++) {
        struct buf part = {};
        buf_add(&part, text.data, len);
        /* The cut is after a newline in the path. */
        if (scrub_position_parse(&back, buf_text(&part)))
            ck_assert_str_eq(back.after, "aa/bb/odd");
        else
            ck_assert(!back.running && !back.after[0]);
        buf_free(&part);
    }

    /* A text with a changed bit leaves no partial position if it is refused. */
    for (size_t i = 0; i < text.len; i++) {
        text.data[i] ^= 0x40;
        if (!scrub_position_parse(&back, text.data))
            ck_assert(!back.running && !back.after[0]);
        text.data[i] ^= 0x40;
    }

    buf_free(&text);
}
END_TEST

START_TEST(test_when_a_round_is_due)
{
    struct scrub_position position = {.started = 0};
    const uint64_t now = 100 * day_ms;
    ck_assert(scrub_position_due(&position, 30 * day_ms, now));
    ck_assert(!scrub_position_due(&position, 0, now));
    position.started = now - day_ms;
    ck_assert(!scrub_position_due(&position, 30 * day_ms, now + 29 * day_ms - 1));
    ck_assert(scrub_position_due(&position, 30 * day_ms, now + 29 * day_ms));
    /* The clock was set back. */
    ck_assert(scrub_position_due(&position, 30 * day_ms, now - 2 * day_ms));
}
END_TEST

/* --- Quarantine --- */

struct found {
    unsigned count;
    char id[QUARANTINE_ID];
    char path[64];
};

static void note_found(void *arg, const char *id, const char *path)
{
    struct found *found = arg;
    found->count++;
    (void)snprintf(found->id, sizeof found->id, "%s", id);
    (void)snprintf(found->path, sizeof found->path, "%s", path);
}

static struct found scan(void)
{
    struct found found = {.count = 0};
    struct store_op where = at("");
    quarantine_scan(&where, note_found, &found);
    return found;
}

START_TEST(test_quarantine)
{
    struct store_op where = at("aa/bb/name");
    struct store_object value;
    struct examine examine = {.reason = "a \"reason\""};
    char id[QUARANTINE_ID];
    ck_assert_int_eq(put("aa/bb/name", "value"), ST_OK);
    ck_assert_uint_eq(scan().count, 0);

    /* A quarantined file is no longer served, and waits to be reported. */
    ck_assert_int_eq(quarantine_add(&where, &examine, id), ST_OK);
    ck_assert_int_eq(store_open(&where, &value), ST_NOT_FOUND);
    struct found found = scan();
    ck_assert_uint_eq(found.count, 1);
    ck_assert_str_eq(found.path, "aa/bb/name");
    ck_assert_str_eq(found.id, id);

    /* It cannot be quarantined twice, but can be salvaged. */
    char second_id[QUARANTINE_ID];
    ck_assert_int_eq(quarantine_add(&where, &examine, second_id), ST_NOT_FOUND);
    ck_assert(quarantine_can_salvage(&where));

    /* Once it is reported, it is no longer listed, but still counts. */
    ck_assert_int_eq(quarantine_mark_reported(&where, id), ST_OK);
    ck_assert_uint_eq(scan().count, 0);
    ck_assert_int_eq(quarantine_mark_reported(&where, id), ST_NOT_FOUND);
    struct subvolume_report report;
    subvolume_report(subvolumes_find(all, 1), &report);
    ck_assert_uint_eq(report.quarantined, 1);
}
END_TEST

/* An object that was replaced after its check is not quarantined. */
START_TEST(test_quarantine_leaves_a_new_value_alone)
{
    struct store_op where = at("aa/bb/name");
    struct store_object value;
    char id[QUARANTINE_ID];
    ck_assert_int_eq(put("aa/bb/name", "old"), ST_OK);
    ck_assert_int_eq(store_open(&where, &value), ST_OK);
    struct examine examine = {.device = value.device, .inode = value.inode, .reason = "old"};

    ck_assert_int_eq(put("aa/bb/name", "new"), ST_OK);
    ck_assert_int_eq(quarantine_add(&where, &examine, id), ST_NOT_FOUND);
    (void)close(value.fd);

    ck_assert_int_eq(store_open(&where, &value), ST_OK);
    (void)close(value.fd);
    ck_assert_uint_eq(scan().count, 0);
}
END_TEST

/* The process was killed after the note, but before the move. That is reported once. */
START_TEST(test_quarantine_after_a_crash)
{
    ck_assert_int_eq(put("aa/bb/name", "value"), ST_OK);
    write_file("sv00/.larder/quarantine/0123-4.untold", "{\"path\": \"aa/bb/name\"}\n");
    struct found found = scan();
    ck_assert_uint_eq(found.count, 1);
    ck_assert_str_eq(found.id, "");
    ck_assert_str_eq(found.path, "aa/bb/name");
    ck_assert_uint_eq(scan().count, 0);
}
END_TEST

START_TEST(test_quarantine_of_a_long_name)
{
    char file[700], id[QUARANTINE_ID];
    memset(file, 'x', sizeof file);
    file[250] = file[500] = '/';
    file[699] = 0;
    struct store_op where = at(file);
    struct examine examine = {.reason = "long"};
    ck_assert_int_eq(put(file, "value"), ST_OK);
    ck_assert_int_eq(quarantine_add(&where, &examine, id), ST_OK);
    struct found found = scan();
    ck_assert_uint_eq(found.count, 1);
    ck_assert_str_eq(found.id, id);
}
END_TEST

static void describe_size(struct store_object *object, struct buf *out)
{
    buf_addf(out, ",\"size\":%" PRIu64, object->size);
}

static void expect_in_quarantine(const char *members)
{
    struct store_op where = at("");
    struct quarantine_walk *walk = NULL;
    SCOPED_BUF text = {};
    bool more;
    ck_assert_int_eq(quarantine_walk_begin(&walk, &where, describe_size), ST_OK);
    ck_assert_int_eq(quarantine_walk_next(walk, &text, &more), ST_OK);
    quarantine_walk_free(walk);
    ck_assert_msg(strstr(buf_text(&text), members), "%s lacks %s", buf_text(&text), members);
}

static void quarantine_new(const struct store_op *where, const char *content)
{
    char id[QUARANTINE_ID];
    ck_assert_int_eq(put(where->file, content), ST_OK);
    ck_assert_int_eq(quarantine_add(where, &(struct examine){.reason = "test"}, id), ST_OK);
}

/* A recovery ignores obsolete files. The sizes tell the files apart. */
START_TEST(test_a_quarantined_file_is_needed_until_it_is_deleted_or_replaced)
{
    struct store_op where = at("aa/bb/name"), other = at("aa/bb/other");

    /* The deletion of another object changes nothing. */
    quarantine_new(&where, "1");
    ck_assert_int_eq(quarantine_note_delete(&other), ST_OK);
    expect_in_quarantine("\"needed\":true,\"size\":1");

    /* A newer quarantined file makes the older one obsolete. */
    quarantine_new(&where, "22");
    expect_in_quarantine("\"obsolete\":true,\"size\":1");
    expect_in_quarantine("\"needed\":true,\"size\":2");

    /* The object's deletion makes both obsolete. */
    ck_assert_int_eq(quarantine_note_delete(&where), ST_OK);
    expect_in_quarantine("\"obsolete\":true,\"size\":1");
    expect_in_quarantine("\"obsolete\":true,\"size\":2");

    /* A file that is quarantined after the deletion is needed. */
    quarantine_new(&where, "333");
    expect_in_quarantine("\"needed\":true,\"size\":3");
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("volume scrub");
    const TTest *pure[] = {test_rate_follows_from_what_is_stored,
                           test_pace_keeps_the_rate,
                           test_position_text,
                           test_damaged_position_is_none,
                           test_when_a_round_is_due,
                           test_when_the_wake_hours_are_too_few,
                           test_the_wake_hours_begin_once_a_day,
                           NULL};
    const TTest *on_disk[] = {test_position_survives,
                              test_quarantine,
                              test_quarantine_leaves_a_new_value_alone,
                              test_quarantine_after_a_crash,
                              test_quarantine_of_a_long_name,
                              test_a_quarantined_file_is_needed_until_it_is_deleted_or_replaced,
                              NULL};
    (void)suite_case(suite, "pure", pure);
    (void)dir_case(suite, "disk", on_disk);
    return suite_run(suite);
}
