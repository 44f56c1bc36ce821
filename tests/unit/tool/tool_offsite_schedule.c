/* When the next nightly off-site copy begins, and how long nights are kept. A night is an earlier
 * state of the copy. */
#include <stdlib.h>

#include "common/format/iso_time.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/offsite/copy/night_rules.h"
#include "tools/larder/offsite/folder.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/offsite/schedule.h"

static time_t time_of(const char *text)
{
    uint64_t ms = 0;
    ck_assert(iso_time_parse(text, &ms));
    return (time_t)(ms / 1000);
}

/* A copy begins when the local clock next reaches 03:00. In 2027, the clock skips from 03:00 to
 * 04:00 on March 28, and repeats that hour on October 31. */
TEST(summer_time_in_helsinki_skips_no_night)
{
    static const struct {
        const char *name;
        const char *now, *next_start;
    } cases[] = {
        {.name = "just before a start",
         .now = "2027-03-27T02:59:00+02:00",
         .next_start = "2027-03-27T03:00:00+02:00"},
        {.name = "the next 03:00 is skipped",
         .now = "2027-03-27T03:00:00+02:00",
         .next_start = "2027-03-28T04:00:00+03:00"},
        {.name = "after the late start",
         .now = "2027-03-28T04:00:10+03:00",
         .next_start = "2027-03-29T03:00:00+03:00"},
        {.name = "just before the skipped hour",
         .now = "2027-03-28T02:30:00+02:00",
         .next_start = "2027-03-28T04:00:00+03:00"},
        {.name = "03:00 will be repeated",
         .now = "2027-10-31T03:00:10+03:00",
         .next_start = "2027-11-01T03:00:00+02:00"},
    };
    ck_assert(!setenv("TZ", "EET-2EEST,M3.5.0/3,M10.5.0/4", 1));
    tzset();

    FOR_EACH (row, cases)
        ck_row(offsite_next_night(time_of(row->now)) == time_of(row->next_start));
}

TEST(a_restarted_job_copies_only_what_is_due)
{
#define AT(time) "2027-05-" time ":00Z"
    static const struct {
        const char *name;
        enum outcome_state state;
        bool is_pending, is_continuous;
        const char *ended, *due;
    } cases[] = {
        {"tonight's is done", OUTCOME_COMPLETE, .ended = AT("10T03:05"), .due = AT("11T03:00")},
        {"a night was missed", OUTCOME_COMPLETE, .ended = AT("09T03:05"), .due = AT("10T03:00")},
        {"a failure", OUTCOME_FAILED, .ended = AT("10T11:55"), .due = AT("10T12:00")},
        {"setup is waiting", OUTCOME_AWAITED, .ended = AT("10T11:59"), .due = AT("10T12:00")},
        {"an attempt was cut off", OUTCOME_COMPLETE, .is_pending = true, .ended = AT("10T03:05"),
         .due = AT("10T12:00")},
        {"the clock was ahead", OUTCOME_COMPLETE, .ended = AT("20T03:05"), .due = AT("10T12:00")},
        {"a continuous copy", OUTCOME_COMPLETE, .is_continuous = true, .ended = AT("10T11:59"),
         .due = AT("10T12:00")},
        {"no outcome", OUTCOME_NONE, .ended = AT("01T00:00"), .due = "2027-05-10T12:00:10Z"},
    };
    const time_t now = time_of(AT("10T12:00"));
    ck_assert(!setenv("TZ", "UTC0", 1));
    tzset();

    FOR_EACH (row, cases) {
        const struct offsite_outcome last = {.state = row->state,
                                             .is_pending = row->is_pending,
                                             .time_ms = (uint64_t)time_of(row->ended) * 1000};
        ck_row(offsite_first_attempt(&last, !row->is_continuous, now) == time_of(row->due));
    }
}

TEST(the_server_runs_a_copy_only_if_nothing_else_does)
{
    static const struct {
        const char *name;
        struct folder_facts facts;
        bool is_supervised;
    } cases[] = {
        {"a container", {.has_users_server = true}, true},
        {"a machine without a store", {.has_users_server = false}, false},
        {"the package's units", {.has_users_server = true, .has_units = true}, false},
        {"a copy in ~/.config", {.has_users_server = true, .has_users_copy = true}, false},
        {"LARDER_CONFIG_DIR", {.has_users_server = true, .is_named = true}, false},
    };

    FOR_EACH (row, cases)
        ck_row(offsite_folder_choose_server(&row->facts) == row->is_supervised);
}

TEST(a_period_is_rounded_up_to_days)
{
    static const struct {
        const char *text;
        uint64_t days;
    } rows[] = {{"30d", 30}, {"365 days", 365}, {"36h", 2}, {"0", 0}};

    FOR_EACH (row, rows) {
        uint64_t seconds = 0;
        const char *refusal = keep_parse(row->text, &seconds);
        ck_assert_msg(!refusal, "'%s' was refused", row->text);
        ck_assert_uint_eq(seconds, row->days * KEEP_DAY_SECONDS);
    }
}

/* "30" and "6m" are less than a day, and their author probably meant days or months. */
TEST(an_invalid_or_very_short_period_is_refused)
{
    static const char *const texts[] = {"30", "6m", "", "-1d", "999999d"};

    FOR_EACH (text, texts) {
        uint64_t seconds = 0;
        const char *refusal = keep_parse(*text, &seconds);
        ck_assert_msg(refusal, "'%s' was accepted", *text);
    }
}

/* Without --keep, the period is 30 days, or the age of the oldest night if that is more. */
TEST(the_default_covers_the_nights_that_exist)
{
    enum { TODAY = 1000 };
    static const struct {
        const char *name;
        uint64_t night_count, oldest_day;
        uint64_t expected_days;
    } cases[] = {
        {.name = "no nights", .night_count = 0, .oldest_day = 0, .expected_days = 30},
        {.name = "a recent night", .night_count = 1, .oldest_day = TODAY - 5, .expected_days = 30},
        {.name = "an old night", .night_count = 1, .oldest_day = TODAY - 365, .expected_days = 365},
        {.name = "a night in the future",
         .night_count = 1,
         .oldest_day = TODAY + 99,
         .expected_days = 30},
    };

    FOR_EACH (row, cases) {
        struct night oldest = night_of(row->oldest_day * NIGHT_DAY_MS, /*is_complete=*/true);
        const struct nights nights = {.items = &oldest, .count = row->night_count};
        ck_assert_uint_eq(keep_default(&nights, (uint64_t)TODAY * NIGHT_DAY_MS),
                          row->expected_days * KEEP_DAY_SECONDS);
    }
}

int main(void)
{
    return run_tests();
}
