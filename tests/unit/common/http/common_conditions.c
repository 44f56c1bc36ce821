/* Conditional requests, the dates in them, and ranges. */
#include "common/http/conditions.h"

#include <string.h>

#include "tests/unit/suite.h"

static const char tag[] = "\"abc\"";
static const time_t modified = 1445412480; /* Wed, 21 Oct 2015 07:28:00 GMT */
static const char at_that_time[] = "Wed, 21 Oct 2015 07:28:00 GMT";
static const char before[] = "Wed, 21 Oct 2015 07:27:59 GMT";
static const char after[] = "Wed, 21 Oct 2015 07:28:01 GMT";

static uint64_t offset, length;

/* Returns the HTTP status for an object of 100 bytes that has `tag` and `modified`. */
static int check(struct conditions conditions)
{
    return conditions_status(&conditions, tag, modified, 100, &offset, &length);
}

/* Returns the HTTP status for a Range header, and sets `offset` and `length`. */
static int range_of(const char *header, uint64_t size)
{
    const struct conditions conditions = {.range = header};
    return conditions_status(&conditions, tag, modified, size, &offset, &length);
}

START_TEST(dates_are_written_and_parsed)
{
    static const char *const same[] = {at_that_time, "Wednesday, 21-Oct-15 07:28:00 GMT",
                                       "Wed Oct 21 07:28:00 2015"};
    static const char *const bad[] = {"", "yesterday", "Wed, 21 Oct 2015 07:28:00",
                                      "Wed, 21 Oct 2015 07:28:00 GMT x", "1445412480"};
    char text[DATE_SIZE];
    time_t when;

    date_format(modified, text);
    ck_assert_str_eq(text, at_that_time);

    /* All three of HTTP's date formats are accepted. */
    for (size_t i = 0; i < sizeof same / sizeof same[0]; i++) {
        ck_assert(date_parse(same[i], &when));
        ck_assert_int_eq(when, modified);
    }

    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        ck_assert_msg(!date_parse(bad[i], &when), "%s", bad[i]);

    date_format((time_t)INT64_MAX, text); /* This year is out of range. */
    ck_assert(date_parse(text, &when));
}
END_TEST

START_TEST(no_condition_gives_200)
{
    ck_assert_int_eq(check((struct conditions){0}), 200);
}
END_TEST

START_TEST(if_none_match_compares_weakly)
{
    static const char *const same[] = {
        "\"abc\"",        "W/\"abc\"", "*", " * ", "\"x\", \"abc\"", "\"x\",W/\"abc\" , \"y\"",
        "\"a,b\",\"abc\""};
    static const char *const other[] = {"\"abcd\"", "\"ab\"", "abc",   "",
                                        ",",        "\"abc",  "W/abc", "\"x\" , "};
    for (size_t i = 0; i < sizeof same / sizeof same[0]; i++)
        ck_assert_msg(check((struct conditions){.if_none_match = same[i]}) == 304, "%s", same[i]);
    for (size_t i = 0; i < sizeof other / sizeof other[0]; i++)
        ck_assert_msg(check((struct conditions){.if_none_match = other[i]}) == 200, "%s", other[i]);
}
END_TEST

START_TEST(if_match_compares_strongly)
{
    ck_assert_int_eq(check((struct conditions){.if_match = tag}), 200);
    ck_assert_int_eq(check((struct conditions){.if_match = "*"}), 200);
    ck_assert_int_eq(check((struct conditions){.if_match = "\"x\""}), 412);
    /* A weak tag never matches strongly. */
    ck_assert_int_eq(check((struct conditions){.if_match = "W/\"abc\""}), 412);
}
END_TEST

START_TEST(times_are_compared_and_invalid_ones_ignored)
{
    ck_assert_int_eq(check((struct conditions){.if_modified_since = at_that_time}), 304);
    ck_assert_int_eq(check((struct conditions){.if_modified_since = after}), 304);
    ck_assert_int_eq(check((struct conditions){.if_modified_since = before}), 200);
    ck_assert_int_eq(check((struct conditions){.if_modified_since = "x"}), 200);
    ck_assert_int_eq(check((struct conditions){.if_unmodified_since = before}), 412);
    ck_assert_int_eq(check((struct conditions){.if_unmodified_since = at_that_time}), 200);
    ck_assert_int_eq(check((struct conditions){.if_unmodified_since = "x"}), 200);
}
END_TEST

/* Conditions on ETags take precedence over conditions on times (RFC 9110, 13.2.2). */
START_TEST(conditions_apply_in_order)
{
    ck_assert_int_eq(check((struct conditions){.if_match = tag, .if_unmodified_since = before}),
                     200);
    ck_assert_int_eq(
        check((struct conditions){.if_none_match = "\"x\"", .if_modified_since = after}), 200);
    ck_assert_int_eq(check((struct conditions){.if_match = "\"x\"", .if_none_match = tag}), 412);
    ck_assert_int_eq(check((struct conditions){.if_unmodified_since = after, .if_none_match = tag}),
                     304);
}
END_TEST

static bool range_applies(const char *if_range)
{
    return check((struct conditions){.if_range = if_range, .range = "bytes=0-9"}) == 206;
}

START_TEST(if_range_needs_the_exact_tag_or_time)
{
    ck_assert(range_applies(NULL));
    ck_assert(range_applies(tag));
    ck_assert(range_applies(at_that_time));
    ck_assert(!range_applies("\"x\""));
    ck_assert(!range_applies("W/\"abc\""));
    ck_assert(!range_applies("\"abc\", \"x\""));
    ck_assert(!range_applies(before));
    ck_assert(!range_applies(after));
    ck_assert(!range_applies("x"));
    ck_assert(!range_applies(""));
}
END_TEST

START_TEST(one_range_gives_206)
{
    static const struct {
        const char *header;
        uint64_t offset, length;
    } cases[] = {
        {"bytes=0-9", 0, 10},
        {"bytes=0-0", 0, 1},
        {"bytes=99-99", 99, 1},
        {"bytes=50-", 50, 50},
        {"bytes=-1", 99, 1},
        {"bytes=-100", 0, 100},
        {"bytes=-99999", 0, 100},
        {"bytes=90-200", 90, 10},
        {"bytes=90-18446744073709551615", 90, 10},
        {"bytes=90-99999999999999999999999999", 90, 10},
        {"bytes=-99999999999999999999999999", 0, 100},
        {"Bytes= 1-2", 1, 2},
        {"bytes=1-2,", 1, 2},
        {"bytes=,1-2 , ", 1, 2},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        ck_assert_msg(range_of(cases[i].header, 100) == 206, "%s", cases[i].header);
        ck_assert_uint_eq(offset, cases[i].offset);
        ck_assert_uint_eq(length, cases[i].length);
    }
}
END_TEST

/* A malformed Range header is ignored, and so is one with several ranges. */
START_TEST(an_ignored_range_gives_200)
{
    static const char *const cases[] = {
        NULL,         "",           "bytes",       "bytes=",        "bytes=,",        "lines=1-2",
        "bytes=a-b",  "bytes=1",    "bytes=-",     "bytes=2-1",     "bytes=1-2-3",    "bytes=--1",
        "bytes=+1-2", "bytes=1 -2", "bytes=1-2;x", "bytes=0-1,2-3", "bytes=0-1,200-", "bytes 0-1",
        "bytes=0x1-2"};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        ck_assert_msg(range_of(cases[i], 100) == 200, "%s", cases[i]);
    }
}
END_TEST

START_TEST(an_unsatisfiable_range_gives_416)
{
    static const char *const cases[] = {"bytes=100-", "bytes=100-200", "bytes=-0",
                                        "bytes=200-,300-", "bytes=99999999999999999999-"};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        ck_assert_msg(range_of(cases[i], 100) == 416, "%s", cases[i]);
    ck_assert_int_eq(range_of("bytes=0-", 0), 416);
    ck_assert_int_eq(range_of("bytes=-0", 0), 416);
    ck_assert_int_eq(range_of("bytes=-5", 0), 200);
}
END_TEST

START_TEST(huge_ranges_do_not_overflow)
{
    ck_assert_int_eq(range_of("bytes=1-", UINT64_MAX), 206);
    ck_assert_uint_eq(length, UINT64_MAX - 1);
    ck_assert_int_eq(range_of("bytes=0-18446744073709551614", UINT64_MAX), 206);
    ck_assert_uint_eq(length, UINT64_MAX);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {dates_are_written_and_parsed,
                                  no_condition_gives_200,
                                  if_none_match_compares_weakly,
                                  if_match_compares_strongly,
                                  times_are_compared_and_invalid_ones_ignored,
                                  conditions_apply_in_order,
                                  if_range_needs_the_exact_tag_or_time,
                                  one_range_gives_206,
                                  an_ignored_range_gives_200,
                                  an_unsatisfiable_range_gives_416,
                                  huge_ranges_do_not_overflow,
                                  NULL};
    Suite *suite = suite_create("volume conditions");
    (void)suite_case(suite, "conditions", tests);
    return suite_run(suite);
}
