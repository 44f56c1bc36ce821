/* The value of --wake-hours, as people type it, and the times that it includes. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/format/wake_hours.h"
#include "tests/unit/suite.h"

START_TEST(ordinary_spellings_work)
{
    static const struct {
        const char *text;
        unsigned start, minutes; /* The start is in minutes after midnight. */
    } cases[] = {{"2-6", 120, 240},
                 {"02:00-06:00", 120, 240},
                 {" 2 - 6\t", 120, 240},
                 {"2\u20136", 120, 240},
                 {"2 TO 6", 120, 240},
                 {"2\u00a0\u2014\u00a06", 120, 240},
                 {"2h-6h30", 120, 270},
                 {"0215-0600", 135, 225},
                 {"2..6", 120, 240},
                 {"22-4", 1320, 360},
                 {"23:59-0:00", 1439, 1},
                 {"22-24", 1320, 120},
                 {"24-6", 0, 360},
                 {"0-24", 0, 1440},
                 {" Off ", 0, 0},
                 {"no", 0, 0},
                 {"none", 0, 0},
                 {"", 0, 0},
                 {NULL, 0, 0}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct wake_hours hours = {1, 1};
        const char *why = wake_hours_parse(cases[i].text, &hours);
        ck_assert_msg(!why && hours.start == cases[i].start && hours.minutes == cases[i].minutes,
                      "case %zu: %s", i, why ? why : "wrong hours");
    }
}
END_TEST

START_TEST(a_refusal_names_its_cause)
{
    static const char *const cases[][2] = {{"2", "'-' between"},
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

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct wake_hours hours;
        const char *why = wake_hours_parse(cases[i][0], &hours);
        ck_assert_msg(why && strstr(why, cases[i][1]), "'%s': %s", cases[i][0], why ? why : "");
    }
}
END_TEST

START_TEST(the_hours_are_in_local_time)
{
    enum { JANUARY = 20454, JULY = JANUARY + 181 }; /* Days since 1970. */
    static const struct {
        const char *zone, *text;
        unsigned day, hour, minute; /* In UTC. */
        bool allowed;
    } cases[] = {{"UTC0", "2-6", JULY, 1, 59, false},
                 {"UTC0", "2-6", JULY, 2, 0, true},
                 {"UTC0", "2-6", JULY, 5, 59, true},
                 {"UTC0", "2-6", JULY, 6, 0, false},
                 {"UTC0", "22-4", JULY, 23, 0, true},
                 {"UTC0", "22-4", JULY, 3, 59, true},
                 {"UTC0", "22-4", JULY, 12, 0, false},
                 {"UTC0", "0-24", JULY, 23, 59, true},
                 {"UTC0", "off", JULY, 12, 0, true},
                 {"IST-5:30", "2-6", JULY, 20, 30, true},
                 {"IST-5:30", "2-6", JULY, 0, 30, false},
                 {"PST8", "22-4", JULY, 6, 0, true},
                 {"CET-1CEST,M3.5.0,M10.5.0/3", "2-6", JANUARY, 0, 30, false},
                 {"CET-1CEST,M3.5.0,M10.5.0/3", "2-6", JULY, 0, 30, true}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct wake_hours hours;
        uint64_t ms = ((cases[i].day * 24ULL + cases[i].hour) * 60 + cases[i].minute) * 60000;
        ck_assert_int_eq(setenv("TZ", cases[i].zone, 1), 0);
        tzset();
        ck_assert_ptr_null(wake_hours_parse(cases[i].text, &hours));
        ck_assert_msg(wake_hours_allow(wake_hours_to_utc(hours, ms), ms) == cases[i].allowed,
                      "case %zu", i);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {ordinary_spellings_work, a_refusal_names_its_cause,
                                  the_hours_are_in_local_time, NULL};
    Suite *suite = suite_create("common_wake_hours");
    (void)suite_case(suite, "wake_hours", tests);
    return suite_run(suite);
}
