/* An offsite copy is overdue once it has missed its schedule, and only a success changes that. */
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/protocol/offsite_copies.h"
#include "tests/unit/rows.h"

enum { HOUR = 3600, NOW = 1000 * HOUR };

/* The limit is 30 hours. A continuous copy reports every hour, and its limit is 3 hours after its
 * first success. Times are in seconds, and a `last_success` of 0 means never. */
START_TEST(each_schedule_has_its_limit)
{
    static const struct {
        const char *name;
        enum offsite_schedule schedule;
        int registered, last_success;
        bool overdue;
    } rows[] = {
        {"a slow night", OFFSITE_NIGHTLY, 1, NOW - 30 * HOUR, false},
        {"a missed night", OFFSITE_NIGHTLY, 1, NOW - 30 * HOUR - 1, true},
        {"two missed reports", OFFSITE_CONTINUOUS, 1, NOW - 3 * HOUR, false},
        {"three missed reports", OFFSITE_CONTINUOUS, 1, NOW - 3 * HOUR - 1, true},
        {"a long first copy", OFFSITE_CONTINUOUS, NOW - 20 * HOUR, 0, false},
        {"no first copy", OFFSITE_CONTINUOUS, NOW - 31 * HOUR, 0, true},
        {"clocks that differ", OFFSITE_NIGHTLY, 1, NOW + 60, false},
        {"a wrong clock", OFFSITE_NIGHTLY, 1, 2 * NOW, true},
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
END_TEST

START_TEST(registering_again_does_not_end_a_warning)
{
    struct offsite_copies copies = {
        2, {{.name = "old", .last_success = 5}, {.name = "never", .registered = 5}}};

    ck_assert(
        offsite_copies_put(&copies, &(struct offsite_copy){.name = "old", .registered = NOW}));
    ck_assert(
        offsite_copies_put(&copies, &(struct offsite_copy){.name = "never", .registered = NOW}));
    offsite_copies_assess(&copies, NOW);
    ck_assert(copies.count == 2 && copies.list[0].overdue && copies.list[1].overdue);
    ck_assert_uint_eq(copies.list[0].last_success, 5);

    offsite_copies_remove(&copies, "old");
    ck_assert_uint_eq(copies.count, 1);
    ck_assert_str_eq(copies.list[0].name, "never");
}
END_TEST

START_TEST(a_failure_counts_unless_a_shard_knows_a_later_success)
{
    struct offsite_copies merged = {1, {{.name = "usb", .last_success = 5}}};
    const struct offsite_copies failed = {1, {{.name = "usb", .last_success = 5, .failing = true}}};
    const struct offsite_copies later = {1, {{.name = "usb", .last_success = 6}}};

    offsite_copies_merge(&merged, &failed);
    ck_assert(merged.list[0].failing);

    offsite_copies_merge(&merged, &later);
    offsite_copies_merge(&merged, &failed);
    ck_assert(!merged.list[0].failing);
}
END_TEST

START_TEST(the_reader_skips_invalid_names_and_surplus_copies)
{
    struct offsite_copies copies;
    SCOPED_BUF text = BUF_INIT;
    buf_adds(&text, "{\"offsite\":[7,{\"name\":\"<b>\"}");
    for (int i = 0; i < 2 * OFFSITE_COPIES_MAX; i++)
        buf_addf(&text, ",{\"name\":\"copy%d\"}", i);
    buf_adds(&text, "]}");

    SCOPED_JSON *json = json_parse(text.data, text.len, NULL);
    ck_assert(offsite_copies_read(&copies, json));
    ck_assert_uint_eq(copies.count, OFFSITE_COPIES_MAX);
    ck_assert_str_eq(copies.list[0].name, "copy0");
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {each_schedule_has_its_limit,
                                  registering_again_does_not_end_a_warning,
                                  a_failure_counts_unless_a_shard_knows_a_later_success,
                                  the_reader_skips_invalid_names_and_surplus_copies, NULL};
    Suite *suite = suite_create("offsite_copies");
    suite_case(suite, "offsite_copies", tests);
    return suite_run(suite);
}
