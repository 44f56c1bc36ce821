/* When the next nightly off-site copy begins, and how long nights are kept. A night is an earlier
 * state of the copy. */
#include <stdlib.h>

#include "common/format/iso_time.h"
#include "tests/unit/suite.h"
#include "tools/larder/offsite/nights/night_rules.h"
#include "tools/larder/offsite/schedule.h"

static time_t time_of(const char *text)
{
    uint64_t ms = 0;
    ck_assert(iso_time_parse(text, &ms));
    return (time_t)(ms / 1000);
}

/* A copy begins when the local clock next reaches 03:00. Each case has the present time and the
 * next start. In 2027, the clock skips from 03:00 to 04:00 on March 28, and repeats that hour on
 * October 31. */
START_TEST(summer_time_in_helsinki_skips_no_night)
{
    static const char *const cases[][2] = {
        {"2027-03-27T02:59:00+02:00", "2027-03-27T03:00:00+02:00"},
        {"2027-03-27T03:00:00+02:00", "2027-03-28T04:00:00+03:00"},
        {"2027-03-28T04:00:10+03:00", "2027-03-29T03:00:00+03:00"},
        {"2027-03-28T02:30:00+02:00", "2027-03-28T04:00:00+03:00"},
        {"2027-10-31T03:00:10+03:00", "2027-11-01T03:00:00+02:00"},
    };
    ck_assert(!setenv("TZ", "EET-2EEST,M3.5.0/3,M10.5.0/4", 1));
    tzset();

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        ck_assert_msg(offsite_next_night(time_of(cases[i][0])) == time_of(cases[i][1]), "case %zu",
                      i);
}
END_TEST

/* --keep rounds up to complete days. It refuses a period of less than a day, such as "30" or "6m",
 * whose author probably meant days or months. */
START_TEST(a_period_is_whole_days)
{
    static const struct {
        const char *text;
        int days; /* This is -1 if the text is refused. */
    } cases[] = {{"30d", 30}, {"365 days", 365}, {"36h", 2},  {"0", 0},       {"30", -1},
                 {"6m", -1},  {"", -1},          {"-1d", -1}, {"999999d", -1}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        uint64_t seconds = 0;
        const char *why = keep_parse(cases[i].text, &seconds);
        ck_assert_msg((why ? -1 : (int)(seconds / KEEP_DAY_SECONDS)) == cases[i].days, "case %zu",
                      i);
    }
}
END_TEST

/* Without --keep, the period is 30 days, or the age of the oldest night if that is more. */
START_TEST(the_default_covers_the_nights_that_exist)
{
    enum { TODAY = 1000 };
    static const struct {
        uint64_t count, oldest_day, days; /* The nights that exist, and the expected period. */
    } cases[] = {{0, 0, 30}, {1, TODAY - 5, 30}, {1, TODAY - 365, 365}, {1, TODAY + 99, 30}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct night oldest = night_of(cases[i].oldest_day * NIGHT_DAY_MS, true);
        const struct nights nights = {.items = &oldest, .count = cases[i].count};
        ck_assert_uint_eq(keep_default(&nights, (uint64_t)TODAY * NIGHT_DAY_MS),
                          cases[i].days * KEEP_DAY_SECONDS);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {summer_time_in_helsinki_skips_no_night, a_period_is_whole_days,
                                  the_default_covers_the_nights_that_exist, NULL};
    Suite *suite = suite_create("offsite_schedule");
    (void)suite_case(suite, "offsite_schedule", tests);
    return suite_run(suite);
}
