/* When the next nightly off-site copy begins, and how long nights are kept. A night is an earlier
 * state of the copy. */
#include <stdlib.h>

#include "common/format/iso_time.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/offsite/nights/night_rules.h"
#include "tools/larder/offsite/schedule.h"

static time_t time_of(const char *text)
{
    uint64_t ms = 0;
    ck_assert(iso_time_parse(text, &ms));
    return (time_t)(ms / 1000);
}

/* A copy begins when the local clock next reaches 03:00. In 2027, the clock skips from 03:00 to
 * 04:00 on March 28, and repeats that hour on October 31. */
START_TEST(summer_time_in_helsinki_skips_no_night)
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
END_TEST

START_TEST(a_period_is_rounded_up_to_days)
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
END_TEST

/* "30" and "6m" are less than a day, and their author probably meant days or months. */
START_TEST(an_invalid_or_very_short_period_is_refused)
{
    static const char *const texts[] = {"30", "6m", "", "-1d", "999999d"};

    FOR_EACH (text, texts) {
        uint64_t seconds = 0;
        const char *refusal = keep_parse(*text, &seconds);
        ck_assert_msg(refusal, "'%s' was accepted", *text);
    }
}
END_TEST

/* Without --keep, the period is 30 days, or the age of the oldest night if that is more. */
START_TEST(the_default_covers_the_nights_that_exist)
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
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        summer_time_in_helsinki_skips_no_night, a_period_is_rounded_up_to_days,
        an_invalid_or_very_short_period_is_refused, the_default_covers_the_nights_that_exist, NULL};
    Suite *suite = suite_create("tool_offsite_schedule");
    (void)suite_case(suite, "offsite_schedule", tests);
    return suite_run(suite);
}
