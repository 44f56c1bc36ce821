/* Tests the forms in which people write a point in time. */
#include <stdlib.h>
#include <time.h>

#include "common/format/iso_time.h"
#include "common/format/past_time.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

/* It is 00:30 on 2 July 2030 in a zone that is one hour ahead of UTC, and two in summer. */
static uint64_t set_zone_and_get_now(void)
{
    uint64_t now_ms;
    ck_assert(!setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1));
    tzset();
    ck_assert(iso_time_parse("2030-07-01T22:30:00Z", &now_ms));
    return now_ms;
}

/* Returns the time in UTC, or the reason for the refusal. */
static const char *parse_past_time(const char *text)
{
    static char iso[ISO_TIME_TEXT];
    uint64_t ms;
    const char *why = past_time_parse(text, set_zone_and_get_now(), &ms);
    return why ? why : iso_time_text(ms, iso);
}

TEST(past_times_are_read_in_many_forms)
{
    static const struct {
        const char *typed, *utc;
    } rows[] = {
        {"2030-01-31", "2030-01-30T23:00:00.000Z"},
        {" 2030-06-30 9:05 ", "2030-06-30T07:05:00.000Z"},
        /* A past time in whole seconds includes all of that second. */
        {"2030-01-31 14:30:05", "2030-01-31T13:30:05.999Z"},
        {"2030-01-31t14:30:05.25z", "2030-01-31T14:30:05.250Z"},
        {"2030-01-31 14:30 utc", "2030-01-31T14:30:00.000Z"},
        {"2030-01-31 14:30 -0330", "2030-01-31T18:00:00.000Z"},
        {"2030-01-31T14:30+02", "2030-01-31T12:30:00.000Z"},
        {"0:10", "2030-07-01T22:10:00.000Z"},
        {"1h30m", "2030-07-01T21:00:00.000Z"},
        {"1y", "2029-07-01T22:30:00.000Z"},
        {"now", "2030-07-01T22:30:00.000Z"},
        {"today", "2030-07-01T22:00:00.000Z"},
        {"Yesterday 14:30", "2030-07-01T12:30:00.000Z"},
        {"-1d", "2030-06-30T22:30:00.000Z"},
        {"2 hours ago", "2030-07-01T20:30:00.000Z"},
    };

    FOR_EACH (row, rows)
        ck_assert_str_eq(parse_past_time(row->typed), row->utc);
}

TEST(other_text_is_refused_as_no_time)
{
    static const char *const invalid[] = {
        "",         "ago",   "2030", "20300131", "2030-02-30", "01/02/2030", "2030-01-3114:30",
        "0:10 PST", "2:30pm"};
    FOR_EACH (text, invalid)
        ck_assert_msg(strstr(parse_past_time(*text), "is not a time"), "%s", *text);
}

TEST(a_past_time_must_be_between_1970_and_now)
{
    /* A time without a date is on the current day, and it is only 00:30. */
    ck_assert_str_eq(parse_past_time("14:30"), "is in the future");
    ck_assert_str_eq(parse_past_time("99999d"), "is before 1970");
}

TEST(future_times_are_read_or_refused)
{
    static const struct row {
        const char *typed;
        enum default_zone zone;
        const char *result; /* The time in UTC, or a part of the refusal. */
    } rows[] = {
        {"2031-01-31", IN_UTC, "2031-01-31T00:00:00.000Z"},
        {"2031-01-31", IN_LOCAL_TIME, "2031-01-30T23:00:00.000Z"},
        {"2031-01-31 14:30:05", IN_UTC, "2031-01-31T14:30:05.000Z"},
        {"2031-01-31 14:30 +02", IN_UTC, "2031-01-31T12:30:00.000Z"},
        {"tomorrow", IN_UTC, "2030-07-02T00:00:00.000Z"},
        {"tomorrow 9:00", IN_LOCAL_TIME, "2030-07-03T07:00:00.000Z"},
        {"1 year", IN_UTC, "2031-07-01T22:30:00.000Z"},
        {"+1d", IN_UTC, "2030-07-02T22:30:00.000Z"},
        {"in 1 hour", IN_UTC, "2030-07-01T23:30:00.000Z"},
        {"yesterday", IN_UTC, "in the past"},
        {"2h ago", IN_UTC, "not a time"},
        {"2031", IN_UTC, "no unit"},
        {"2031-02-29", IN_UTC, "no such day"},
        {"2031-31-01 9:00", IN_UTC, "no such day"},
        {"6M", IN_UTC, "months"},
        {"6 months", IN_UTC, "write days"},
        {"101y", IN_UTC, "100 years"},
    };

    FOR_EACH (row, rows) {
        char iso[ISO_TIME_TEXT];
        uint64_t ms;
        const char *why = future_time_parse(row->typed, set_zone_and_get_now(), row->zone, &ms);

        const char *result = why ? why : iso_time_text(ms, iso);
        ck_assert_msg(strstr(result, row->result), "'%s' gives '%s'", row->typed, result);
    }
}

int main(void)
{
    return run_tests();
}
