/* Tests progress lines, and how long a throttle waits. */
#include "tools/larder/terminal/output.h"

#include <stdcountof.h>

#include "common/base/buf.h"
#include "tests/unit/suite.h"
#include "tools/larder/terminal/workers.h"

static void check_number(uint64_t number, const char *expected)
{
    struct buf out = {};
    progress_number(&out, number);
    ck_assert_str_eq(buf_text(&out), expected);
    buf_free(&out);
}

TEST(numbers_have_commas)
{
    check_number(0, "0");
    check_number(999, "999");
    check_number(1000, "1,000");
    check_number(1002003, "1,002,003");
    check_number(UINT64_MAX, "18,446,744,073,709,551,615");
}

static void check_duration(uint64_t ms, const char *expected)
{
    struct buf out = {};
    progress_duration(&out, ms);
    ck_assert_str_eq(buf_text(&out), expected);
    buf_free(&out);
}

TEST(durations)
{
    check_duration(0, "0:00");
    check_duration(499, "0:00");
    check_duration(500, "0:01");
    check_duration(59499, "0:59");
    check_duration(60000, "1:00");
    check_duration(3600000, "1:00:00");
    check_duration(47ULL * 3600000 + 61000, "47:01:01");
    check_duration(50ULL * 3600000 + 120000, "2d 02:02");
}

/* A line may have a total, a fraction, or neither. Exceeding the total gives no negative time, and
 * an elapsed time of 0 causes no division by zero. */
TEST(lines_of_progress)
{
    static const struct {
        struct progress_figures figures;
        const char *line;
    } rows[] = {
        {{"moving", "keys", 1500, 6000, -1, 3000},
         "moving: 1,500 of 6,000 keys (25 %), 500/s, 0:09 left"},
        {{"scanning", "files", 700, 0, 0.5, 10000}, "scanning: 700 files (50 %), 70/s, 0:10 left"},
        {{"looking", "keys", 700, 0, -1, 1000}, "looking: 700 keys, 700/s"},
        {{"x", "y", 150, 100, -1, 1000}, "x: 150 of 100 y (100 %), 150/s, 0:00 left"},
        {{"x", "y", 5, 10, -1, 0}, "x: 5 of 10 y (50 %), 0/s"},
        /* The remaining time is not predicted too early. */
        {{"x", "y", 1, 100, -1, 100}, "x: 1 of 100 y (1 %), 10/s"},
        {{"x", "y", 1, 100, -1, 1000}, "x: 1 of 100 y (1 %), 1/s, 1:39 left"},
        {{"x", "y", 0, 100, -1, 1000}, "x: 0 of 100 y (0 %), 0/s"},
    };

    for (size_t i = 0; i < countof(rows); i++) {
        struct buf out = {};
        progress_text(&out, &rows[i].figures);
        ck_assert_str_eq(buf_text(&out), rows[i].line);
        buf_free(&out);
    }
}

TEST(a_throttle_without_a_rate_never_waits)
{
    struct throttle *throttle = throttle_new(0);
    ck_assert_uint_eq(throttle_wait_ms(throttle, UINT64_MAX, 1), 0);
    throttle_free(throttle);
}

TEST(a_throttle_lets_bytes_take_their_time)
{
    struct throttle *throttle = throttle_new(1000);
    ck_assert_uint_eq(throttle_wait_ms(throttle, 500, 10000), 500);
    /* Another thread asks at the same moment, and both together keep to the rate. */
    ck_assert_uint_eq(throttle_wait_ms(throttle, 500, 10000), 1000);
    /* Both waits are over by now. */
    ck_assert_uint_eq(throttle_wait_ms(throttle, 500, 11000), 500);
    throttle_free(throttle);
}

TEST(a_throttle_saves_no_idle_time_up)
{
    struct throttle *throttle = throttle_new(1000);
    ck_assert_uint_eq(throttle_wait_ms(throttle, 1000, 10000), 1000);
    ck_assert_uint_eq(throttle_wait_ms(throttle, 1000, 99000), 1000);
    throttle_free(throttle);
}

TEST(small_pieces_add_up)
{
    struct throttle *throttle = throttle_new(1000000);
    uint64_t wait = 0;
    for (int i = 0; i < 1000; i++)
        wait = throttle_wait_ms(throttle, 100, 5000);
    ck_assert_uint_ge(wait, 99);
    ck_assert_uint_le(wait, 100);
    throttle_free(throttle);
}

int main(void)
{
    return run_tests();
}
