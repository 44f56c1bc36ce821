/* The value of --wake-hours, as people type it, and the times that it includes. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/format/wake_hours.h"
#include "tests/unit/rows.h"

enum { HOUR = 60 }; /* The times in this file are in minutes. */

/* The start counts from midnight. A length of 0 minutes means that the option is off. */
TEST(ordinary_spellings_are_accepted)
{
    static const struct {
        const char *text;
        struct wake_hours expected;
    } rows[] = {
        {"2-6", {.start = 2 * HOUR, .minutes = 4 * HOUR}},
        {"02:00-06:00", {.start = 2 * HOUR, .minutes = 4 * HOUR}},
        {" 2 - 6\t", {.start = 2 * HOUR, .minutes = 4 * HOUR}},
        {"2\u20136", {.start = 2 * HOUR, .minutes = 4 * HOUR}}, /* an en dash */
        {"2 TO 6", {.start = 2 * HOUR, .minutes = 4 * HOUR}},
        /* This text has an em dash between no-break spaces. */
        {"2\u00a0\u2014\u00a06", {.start = 2 * HOUR, .minutes = 4 * HOUR}},
        {"2h-6h30", {.start = 2 * HOUR, .minutes = 4 * HOUR + 30}},
        {"0215-0600", {.start = 2 * HOUR + 15, .minutes = 3 * HOUR + 45}},
        {"2..6", {.start = 2 * HOUR, .minutes = 4 * HOUR}},
        {"22-4", {.start = 22 * HOUR, .minutes = 6 * HOUR}},
        {"23:59-0:00", {.start = 23 * HOUR + 59, .minutes = 1}},
        {"22-24", {.start = 22 * HOUR, .minutes = 2 * HOUR}},
        {"24-6", {.start = 0, .minutes = 6 * HOUR}},
        {"0-24", {.start = 0, .minutes = 24 * HOUR}},
        {" Off ", {.start = 0, .minutes = 0}},
        {"no", {.start = 0, .minutes = 0}},
        {"none", {.start = 0, .minutes = 0}},
        {"", {.start = 0, .minutes = 0}},
        {NULL, {.start = 0, .minutes = 0}},
    };

    FOR_EACH (row, rows) {
        const char *label = row->text ? row->text : "NULL";
        struct wake_hours hours = {.start = 1, .minutes = 1}; /* The parser must overwrite both. */

        const char *why = wake_hours_parse(row->text, &hours);

        ck_assert_msg(!why, "'%s': %s", label, why);
        ck_assert_msg(hours.start == row->expected.start, "'%s': wrong start", label);
        ck_assert_msg(hours.minutes == row->expected.minutes, "'%s': wrong length", label);
    }
}

TEST(a_refusal_names_its_cause)
{
    static const struct {
        const char *text, *part_of_message;
    } rows[] = {{"2", "'-' between"},
                {"2 6", "'-' between"},
                {"2-", "an end"},
                {"-6", "a start"},
                {"yes", "a start"},
                {"offline", "a start"},
                {"2am-6am", "24-hour"},
                {"2-6 PM", "24-hour"},
                {"2-25", "to 24:00"},
                {"2-24:01", "to 24:00"},
                {"2:60-6", "59 minutes"},
                {"2:5-6", "HH:MM"},
                {"2.50-6", "HH:MM"},
                {"230-600", "HH:MM"},
                {"2:00:00-6:00:00", "HH:MM"},
                {"4294967298-6", "HH:MM"},
                {"2-2", "0-24"},
                {"0-0", "0-24"},
                {"2-6,14-15", "second range"},
                {"2-6 UTC", "time zone"}};

    FOR_EACH (row, rows) {
        struct wake_hours hours;
        const char *why = wake_hours_parse(row->text, &hours);

        ck_assert_msg(why, "'%s' was accepted", row->text);
        ck_assert_msg(strstr(why, row->part_of_message), "'%s': %s", row->text, why);
    }
}

/* These are values of TZ. India is 5:30 ahead of UTC, and the Pacific zone is 8 hours behind it.
 * Central Europe is 1 hour ahead in winter, and 2 hours in summer. */
#define UTC            "UTC0"
#define INDIA          "IST-5:30"
#define PACIFIC        "PST8"
#define CENTRAL_EUROPE "CET-1CEST,M3.5.0,M10.5.0/3"

enum { JANUARY = 20454, JULY = JANUARY + 181 }; /* The first days of these months, since 1970. */

/* Returns the Unix time in milliseconds. */
static uint64_t utc_time(uint64_t day, uint64_t hour, uint64_t minute)
{
    return ((day * 24 + hour) * HOUR + minute) * 60000;
}

/* Returns whether --wake-hours=`text` lets a machine in `zone` wake its disks at that time. */
static bool may_wake(const char *zone, const char *text, uint64_t unix_ms)
{
    ck_assert_int_eq(setenv("TZ", zone, 1), 0);
    tzset();
    struct wake_hours local;
    ck_assert_ptr_null(wake_hours_parse(text, &local));
    return wake_hours_allow(wake_hours_to_utc(local, unix_ms), unix_ms);
}

TEST(a_range_includes_its_start_but_not_its_end)
{
    ck_assert(!may_wake(UTC, "2-6", utc_time(JULY, 1, 59)));
    ck_assert(may_wake(UTC, "2-6", utc_time(JULY, 2, 0)));
    ck_assert(may_wake(UTC, "2-6", utc_time(JULY, 5, 59)));
    ck_assert(!may_wake(UTC, "2-6", utc_time(JULY, 6, 0)));
}

TEST(a_range_may_continue_after_midnight)
{
    ck_assert(may_wake(UTC, "22-4", utc_time(JULY, 23, 0)));
    ck_assert(may_wake(UTC, "22-4", utc_time(JULY, 3, 59)));
    ck_assert(!may_wake(UTC, "22-4", utc_time(JULY, 12, 0)));
}

TEST(a_full_day_and_off_restrict_nothing)
{
    ck_assert(may_wake(UTC, "0-24", utc_time(JULY, 23, 59)));
    ck_assert(may_wake(UTC, "off", utc_time(JULY, 12, 0)));
}

TEST(the_hours_are_in_local_time)
{
    ck_assert(may_wake(INDIA, "2-6", utc_time(JULY, 20, 30)));  /* 02:00 local time */
    ck_assert(!may_wake(INDIA, "2-6", utc_time(JULY, 0, 30)));  /* 06:00 local time */
    ck_assert(may_wake(PACIFIC, "22-4", utc_time(JULY, 6, 0))); /* 22:00 local time */
}

TEST(the_hours_follow_daylight_saving_time)
{
    ck_assert(!may_wake(CENTRAL_EUROPE, "2-6", utc_time(JANUARY, 0, 30))); /* 01:30 local time */
    ck_assert(may_wake(CENTRAL_EUROPE, "2-6", utc_time(JULY, 0, 30)));     /* 02:30 local time */
}

int main(void)
{
    return run_tests();
}
