/*
 * Tests the master's list of offsite copies, and when a copy in it counts as overdue or failing.
 *
 * An offsite copy is a backup of the store that reports its runs to the master. Times are in
 * seconds.
 */
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/protocol/offsite_copies.h"
#include "tests/unit/rows.h"

enum { HOUR = 3600, NOW = 1000 * HOUR, LONG_AGO = 1, NEVER = 0 };

/* The limit is 30 hours. A continuous copy reports every hour, and its limit is 3 hours after its
 * first success. */
TEST(a_copy_is_overdue_after_the_limit_of_its_schedule)
{
    static const struct {
        const char *name;
        enum offsite_schedule schedule;
        int registered, last_success;
        bool overdue;
    } rows[] = {
        {.name = "a slow night",
         .schedule = OFFSITE_NIGHTLY,
         .registered = LONG_AGO,
         .last_success = NOW - 30 * HOUR,
         .overdue = false},
        {.name = "a missed night",
         .schedule = OFFSITE_NIGHTLY,
         .registered = LONG_AGO,
         .last_success = NOW - 30 * HOUR - 1,
         .overdue = true},
        {.name = "two missed reports",
         .schedule = OFFSITE_CONTINUOUS,
         .registered = LONG_AGO,
         .last_success = NOW - 3 * HOUR,
         .overdue = false},
        {.name = "three missed reports",
         .schedule = OFFSITE_CONTINUOUS,
         .registered = LONG_AGO,
         .last_success = NOW - 3 * HOUR - 1,
         .overdue = true},
        {.name = "a long first copy",
         .schedule = OFFSITE_CONTINUOUS,
         .registered = NOW - 20 * HOUR,
         .last_success = NEVER,
         .overdue = false},
        {.name = "no first copy",
         .schedule = OFFSITE_CONTINUOUS,
         .registered = NOW - 31 * HOUR,
         .last_success = NEVER,
         .overdue = true},
        {.name = "a success a minute in the future",
         .schedule = OFFSITE_NIGHTLY,
         .registered = LONG_AGO,
         .last_success = NOW + 60,
         .overdue = false},
        {.name = "a success far in the future",
         .schedule = OFFSITE_NIGHTLY,
         .registered = LONG_AGO,
         .last_success = 2 * NOW,
         .overdue = true},
    };

    FOR_EACH (row, rows) {
        struct offsite_copies copies = {.count = 1};
        copies.list[0] = (struct offsite_copy){.schedule = row->schedule,
                                               .registered = (uint64_t)row->registered,
                                               .last_success = (uint64_t)row->last_success};
        offsite_copies_assess(&copies, NOW);
        ck_row(copies.list[0].overdue == row->overdue);
    }
}

static const struct offsite_copies two_overdue_copies = {
    .count = 2, .list = {{.name = "old", .last_success = 5}, {.name = "never", .registered = 5}}};

TEST(registering_again_does_not_end_a_warning)
{
    struct offsite_copies copies = two_overdue_copies;
    const struct offsite_copy old_again = {.name = "old", .registered = NOW};
    const struct offsite_copy never_again = {.name = "never", .registered = NOW};

    ck_assert(offsite_copies_put(&copies, &old_again));
    ck_assert(offsite_copies_put(&copies, &never_again));
    offsite_copies_assess(&copies, NOW);

    ck_assert_uint_eq(copies.count, 2);
    ck_assert(copies.list[0].overdue);
    ck_assert(copies.list[1].overdue);
    ck_assert_uint_eq(copies.list[0].last_success, 5);
}

TEST(removing_a_copy_keeps_the_others)
{
    struct offsite_copies copies = two_overdue_copies;

    offsite_copies_remove(&copies, "old");

    ck_assert_uint_eq(copies.count, 1);
    ck_assert_str_eq(copies.list[0].name, "never");
}

/* Each shard has its own list, and the lists are merged. */
TEST(a_failure_counts_unless_a_shard_knows_a_later_success)
{
    struct offsite_copies merged = {.count = 1, .list = {{.name = "usb", .last_success = 5}}};
    const struct offsite_copies failed = {
        .count = 1, .list = {{.name = "usb", .last_success = 5, .failing = true}}};
    const struct offsite_copies later = {.count = 1, .list = {{.name = "usb", .last_success = 6}}};

    offsite_copies_merge(&merged, &failed);
    ck_assert(merged.list[0].failing);

    offsite_copies_merge(&merged, &later);
    offsite_copies_merge(&merged, &failed);
    ck_assert(!merged.list[0].failing);
}

TEST(the_reader_skips_invalid_names_and_surplus_copies)
{
    struct offsite_copies copies;
    SCOPED_BUF text = {};
    buf_adds(&text, "{\"offsite\":[7,{\"name\":\"<b>\"}");
    for (int i = 0; i < 2 * OFFSITE_COPIES_MAX; i++)
        buf_addf(&text, ",{\"name\":\"copy%d\"}", i);
    buf_adds(&text, "]}");

    SCOPED_JSON *json = json_parse(text.data, text.len, NULL);
    ck_assert(offsite_copies_read(&copies, json));
    ck_assert_uint_eq(copies.count, OFFSITE_COPIES_MAX);
    ck_assert_str_eq(copies.list[0].name, "copy0");
}

int main(void)
{
    return run_tests();
}
