/*
 * Tests the HTTP status that conditional headers and the Range header lead to.
 *
 * The object always has the ETag `etag`, and was last modified at `modified`.
 */
#include "common/http/conditions.h"

#include <string.h>

#include "tests/unit/rows.h"

static const char etag[] = "\"abc\"";
static const time_t modified = 1445412480; /* Wed, 21 Oct 2015 07:28:00 GMT */
static const char at_that_time[] = "Wed, 21 Oct 2015 07:28:00 GMT";
static const char before[] = "Wed, 21 Oct 2015 07:27:59 GMT";
static const char after[] = "Wed, 21 Oct 2015 07:28:01 GMT";

enum { OBJECT_SIZE = 100 };

/* Returns the HTTP status for a request with these headers. */
static int status_for(struct conditions conditions)
{
    uint64_t offset, length;
    return conditions_status(&conditions, etag, modified, OBJECT_SIZE, &offset, &length);
}

struct response {
    int status;
    uint64_t offset, length;
};

static struct response request_range(const char *header, uint64_t object_size)
{
    const struct conditions conditions = {.range = header};
    struct response response = {};
    response.status = conditions_status(&conditions, etag, modified, object_size, &response.offset,
                                        &response.length);
    return response;
}

TEST(a_date_is_written_in_the_standard_format)
{
    char text[DATE_SIZE];
    date_format(modified, text);
    ck_assert_str_eq(text, at_that_time);
}

TEST(all_three_date_formats_of_http_are_parsed)
{
    static const char *const texts[] = {at_that_time, "Wednesday, 21-Oct-15 07:28:00 GMT",
                                        "Wed Oct 21 07:28:00 2015"};

    FOR_EACH (text, texts) {
        time_t when;
        ck_assert(date_parse(*text, &when));
        ck_assert_int_eq(when, modified);
    }
}

TEST(a_malformed_date_is_refused)
{
    static const char *const texts[] = {"", "yesterday", "Wed, 21 Oct 2015 07:28:00",
                                        "Wed, 21 Oct 2015 07:28:00 GMT x", "1445412480"};

    FOR_EACH (text, texts) {
        time_t when;
        ck_assert_msg(!date_parse(*text, &when), "%s", *text);
    }
}

TEST(a_time_that_is_out_of_range_is_still_written_as_a_valid_date)
{
    char text[DATE_SIZE];
    date_format((time_t)INT64_MAX, text);

    time_t when;
    ck_assert(date_parse(text, &when));
}

TEST(no_condition_gives_200)
{
    ck_assert_int_eq(status_for((struct conditions){}), 200);
}

/* The comparison is weak, which means that it ignores the prefix W/. */
TEST(if_none_match_gives_304_if_it_lists_the_etag)
{
    static const char *const headers[] = {
        "\"abc\"",         "W/\"abc\"", "*",     " * ", "\"x\", \"abc\"", "\"x\",W/\"abc\" , \"y\"",
        "\"a,b\",\"abc\"", "abc",       "x, abc"};

    FOR_EACH (header, headers) {
        int status = status_for((struct conditions){.if_none_match = *header});
        ck_assert_msg(status == 304, "%s", *header);
    }
}

TEST(if_none_match_gives_200_for_other_and_malformed_etags)
{
    static const char *const headers[] = {"\"abcd\"", "\"ab\"", "ab",    "abcd",    "",
                                          ",",        "\"abc",  "W/abc", "\"x\" , "};

    FOR_EACH (header, headers) {
        int status = status_for((struct conditions){.if_none_match = *header});
        ck_assert_msg(status == 200, "%s", *header);
    }
}

TEST(if_match_compares_strongly)
{
    ck_assert_int_eq(status_for((struct conditions){.if_match = etag}), 200);
    ck_assert_int_eq(status_for((struct conditions){.if_match = "*"}), 200);
    ck_assert_int_eq(status_for((struct conditions){.if_match = "\"x\""}), 412);
    /* A tag may lack its quotes. */
    ck_assert_int_eq(status_for((struct conditions){.if_match = "abc"}), 200);
    ck_assert_int_eq(status_for((struct conditions){.if_match = "x"}), 412);
    /* A weak tag never matches strongly. */
    ck_assert_int_eq(status_for((struct conditions){.if_match = "W/\"abc\""}), 412);
}

TEST(times_are_compared_and_invalid_ones_ignored)
{
    ck_assert_int_eq(status_for((struct conditions){.if_modified_since = at_that_time}), 304);
    ck_assert_int_eq(status_for((struct conditions){.if_modified_since = after}), 304);
    ck_assert_int_eq(status_for((struct conditions){.if_modified_since = before}), 200);
    ck_assert_int_eq(status_for((struct conditions){.if_modified_since = "x"}), 200);
    ck_assert_int_eq(status_for((struct conditions){.if_unmodified_since = before}), 412);
    ck_assert_int_eq(status_for((struct conditions){.if_unmodified_since = at_that_time}), 200);
    ck_assert_int_eq(status_for((struct conditions){.if_unmodified_since = "x"}), 200);
}

/* RFC 9110, 13.2.2, gives the order of the conditions for this test and the next. */
TEST(a_condition_on_the_etag_replaces_the_same_condition_on_the_time)
{
    const struct conditions only_the_time_fails = {.if_match = etag, .if_unmodified_since = before};
    ck_assert_int_eq(status_for(only_the_time_fails), 200);

    const struct conditions only_the_etag_has_changed = {.if_none_match = "\"x\"",
                                                         .if_modified_since = after};
    ck_assert_int_eq(status_for(only_the_etag_has_changed), 200);
}

TEST(if_none_match_applies_only_after_the_preconditions_have_passed)
{
    const struct conditions failing = {.if_match = "\"x\"", .if_none_match = etag};
    ck_assert_int_eq(status_for(failing), 412);

    const struct conditions passing = {.if_unmodified_since = after, .if_none_match = etag};
    ck_assert_int_eq(status_for(passing), 304);
}

static bool range_applies(const char *if_range)
{
    return status_for((struct conditions){.if_range = if_range, .range = "bytes=0-9"}) == 206;
}

TEST(if_range_needs_the_exact_tag_or_time)
{
    ck_assert(range_applies(NULL));
    ck_assert(range_applies(etag));
    ck_assert(range_applies(at_that_time));
    ck_assert(!range_applies("\"x\""));
    ck_assert(!range_applies("W/\"abc\""));
    ck_assert(!range_applies("\"abc\", \"x\""));
    ck_assert(!range_applies(before));
    ck_assert(!range_applies(after));
    ck_assert(!range_applies("x"));
    ck_assert(!range_applies(""));
}

TEST(one_range_gives_206)
{
    static const struct {
        const char *header;
        uint64_t offset, length;
    } rows[] = {
        {"bytes=0-9", .offset = 0, .length = 10},
        {"bytes=0-0", .offset = 0, .length = 1},
        {"bytes=99-99", .offset = 99, .length = 1},
        {"bytes=50-", .offset = 50, .length = 50},
        {"bytes=-1", .offset = 99, .length = 1},
        {"bytes=-100", .offset = 0, .length = 100},
        {"bytes=-99999", .offset = 0, .length = 100},
        {"bytes=90-200", .offset = 90, .length = 10},
        {"bytes=90-18446744073709551615", .offset = 90, .length = 10},
        {"bytes=90-99999999999999999999999999", .offset = 90, .length = 10},
        {"bytes=-99999999999999999999999999", .offset = 0, .length = 100},
        {"Bytes= 1-2", .offset = 1, .length = 2},
        {"bytes=1-2,", .offset = 1, .length = 2},
        {"bytes=,1-2 , ", .offset = 1, .length = 2},
    };

    FOR_EACH (row, rows) {
        struct response response = request_range(row->header, OBJECT_SIZE);

        ck_assert_msg(response.status == 206, "%s", row->header);
        ck_assert_uint_eq(response.offset, row->offset);
        ck_assert_uint_eq(response.length, row->length);
    }
}

/* A malformed Range header is ignored, and so is one with several ranges. */
TEST(an_ignored_range_gives_200)
{
    static const char *const headers[] = {
        NULL,         "",           "bytes",       "bytes=",        "bytes=,",        "lines=1-2",
        "bytes=a-b",  "bytes=1",    "bytes=-",     "bytes=2-1",     "bytes=1-2-3",    "bytes=--1",
        "bytes=+1-2", "bytes=1 -2", "bytes=1-2;x", "bytes=0-1,2-3", "bytes=0-1,200-", "bytes 0-1",
        "bytes=0x1-2"};

    FOR_EACH (header, headers)
        ck_assert_msg(request_range(*header, OBJECT_SIZE).status == 200, "%s", *header);
}

TEST(an_unsatisfiable_range_gives_416)
{
    static const char *const headers[] = {"bytes=100-", "bytes=100-200", "bytes=-0",
                                          "bytes=200-,300-", "bytes=99999999999999999999-"};

    FOR_EACH (header, headers)
        ck_assert_msg(request_range(*header, OBJECT_SIZE).status == 416, "%s", *header);
}

TEST(an_empty_object_satisfies_only_a_request_for_its_last_bytes)
{
    const uint64_t object_size = 0;
    ck_assert_int_eq(request_range("bytes=0-", object_size).status, 416);
    ck_assert_int_eq(request_range("bytes=-0", object_size).status, 416);
    ck_assert_int_eq(request_range("bytes=-5", object_size).status, 200);
}

TEST(huge_ranges_do_not_overflow)
{
    const uint64_t object_size = UINT64_MAX;

    struct response all_but_one = request_range("bytes=1-", object_size);
    ck_assert_int_eq(all_but_one.status, 206);
    ck_assert_uint_eq(all_but_one.length, object_size - 1);

    struct response all = request_range("bytes=0-18446744073709551614", object_size);
    ck_assert_int_eq(all.status, 206);
    ck_assert_uint_eq(all.length, object_size);
}

int main(void)
{
    return run_tests();
}
