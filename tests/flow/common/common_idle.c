/*
 * When a process is idle, and which ticks of a periodic job then make their check.
 *
 * A process is idle after IDLE_AFTER_MS without work. Its jobs may then skip their checks, but each
 * job must still check once in IDLE_CHECK_MS.
 */
#include "common/base/idle.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

enum { NEVER = -1, PERIOD_MS = 500 };

TEST(only_an_idle_process_skips_checks)
{
    static const struct {
        const char *name;
        int ms_since_work;   /* The time since the process last had work, or NEVER. */
        int ms_since_check;  /* The time since the job last made its check, or NEVER. */
        bool is_idle, skips; /* These are the expected results. */
    } rows[] = {
        /* This row must come first, because the module remembers the work of any other row. */
        {.name = "no work so far",
         .ms_since_work = NEVER,
         .ms_since_check = PERIOD_MS,
         .is_idle = false},
        {.name = "work just now",
         .ms_since_work = 0,
         .ms_since_check = PERIOD_MS,
         .is_idle = false},
        {.name = "almost idle",
         .ms_since_work = IDLE_AFTER_MS - 1,
         .ms_since_check = PERIOD_MS,
         .is_idle = false},
        {.name = "idle",
         .ms_since_work = IDLE_AFTER_MS + 100,
         .ms_since_check = PERIOD_MS,
         .is_idle = true,
         .skips = true},
        {.name = "the job's first check",
         .ms_since_work = IDLE_AFTER_MS + 100,
         .ms_since_check = NEVER,
         .is_idle = true},
        {.name = "a check is almost due",
         .ms_since_work = IDLE_AFTER_MS + 100,
         .ms_since_check = IDLE_CHECK_MS - 1,
         .is_idle = true,
         .skips = true},
        {.name = "a check is due",
         .ms_since_work = IDLE_AFTER_MS + 100,
         .ms_since_check = IDLE_CHECK_MS,
         .is_idle = true},
        {.name = "idle for ten minutes",
         .ms_since_work = 600000,
         .ms_since_check = PERIOD_MS,
         .is_idle = true,
         .skips = true},
        {.name = "new work ends idleness at once",
         .ms_since_work = 0,
         .ms_since_check = 0,
         .is_idle = false},
    };

    FOR_EACH (row, rows) {
        fake_now += 100000; /* This leaves the work of the previous row far behind. */
        if (row->ms_since_work != NEVER) {
            idle_note_work();
            fake_now += (unsigned)row->ms_since_work;
        }
        uint64_t previous_check_ms = 0;
        if (row->ms_since_check != NEVER)
            previous_check_ms = fake_now - (unsigned)row->ms_since_check;

        ck_row(idle_now() == row->is_idle);

        /* idle_may_skip() records the time of a check that it does not skip. */
        uint64_t last_check_ms = previous_check_ms;
        bool skipped = idle_may_skip(&last_check_ms);
        ck_row(skipped == row->skips);
        ck_row(last_check_ms == (row->skips ? previous_check_ms : fake_now));
    }
}

/* Advances the clock so that it is not at a multiple of PERIOD_MS. */
static void work_and_pause_briefly(void)
{
    idle_note_work();
    fake_now += 123;
}

static void become_idle(void)
{
    work_and_pause_briefly();
    fake_now += 2 * (uint64_t)IDLE_AFTER_MS;
}

TEST(a_busy_process_keeps_the_period_of_a_job)
{
    work_and_pause_briefly();

    ck_assert_uint_eq(idle_delay_ms(PERIOD_MS), PERIOD_MS);
}

/* All jobs of the process then wake up together. */
TEST(an_idle_process_aligns_its_ticks_with_the_wall_clock)
{
    become_idle();

    /* The first delay ends at the next multiple of the period. */
    unsigned first_delay_ms = idle_delay_ms(PERIOD_MS);
    ck_assert_uint_eq(first_delay_ms, PERIOD_MS - loop_wall_ms() % PERIOD_MS);

    /* The later delays are full periods. */
    fake_now += first_delay_ms;
    ck_assert_uint_eq(idle_delay_ms(PERIOD_MS), PERIOD_MS);
    fake_now += PERIOD_MS;
    ck_assert_uint_eq(idle_delay_ms(PERIOD_MS), PERIOD_MS);
}

TEST(a_short_period_is_stretched_only_while_the_process_is_idle)
{
    const unsigned short_period_ms = IDLE_TICK_MS / 2;
    become_idle();
    fake_now += IDLE_TICK_MS - loop_wall_ms() % IDLE_TICK_MS; /* An aligned tick is due now. */

    ck_assert_uint_eq(idle_delay_ms(short_period_ms), IDLE_TICK_MS);

    idle_note_work();
    ck_assert_uint_eq(idle_delay_ms(short_period_ms), short_period_ms);
}

int main(void)
{
    return run_tests();
}
