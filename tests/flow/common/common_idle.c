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

START_TEST(only_an_idle_process_skips_checks)
{
    static const struct {
        const char *name;
        int worked_ms, checked_ms; /* how long ago */
        bool is_idle, skips;
    } rows[] = {
        /* This row must come first, because the module remembers the work of any other row. */
        {"no work so far", NEVER, PERIOD_MS, .is_idle = false},
        {"work just now", 0, PERIOD_MS, .is_idle = false},
        {"almost idle", IDLE_AFTER_MS - 1, PERIOD_MS, .is_idle = false},
        {"idle", IDLE_AFTER_MS + 100, PERIOD_MS, .is_idle = true, .skips = true},
        {"the job's first check", IDLE_AFTER_MS + 100, NEVER, .is_idle = true},
        {"a check is almost due", IDLE_AFTER_MS + 100, IDLE_CHECK_MS - 1, .is_idle = true,
         .skips = true},
        {"a check is due", IDLE_AFTER_MS + 100, IDLE_CHECK_MS, .is_idle = true},
        {"idle for ten minutes", 600000, PERIOD_MS, .is_idle = true, .skips = true},
        {"new work ends idleness at once", 0, 0, .is_idle = false},
    };

    FOR_EACH (row, rows) {
        fake_now += 100000;
        if (row->worked_ms != NEVER) {
            idle_note_work();
            fake_now += (unsigned)row->worked_ms;
        }
        uint64_t before = row->checked_ms == NEVER ? 0 : fake_now - (unsigned)row->checked_ms;
        uint64_t checked_ms = before;

        ck_row(idle_now() == row->is_idle);
        ck_row(idle_may_skip(&checked_ms) == row->skips);
        ck_assert_uint_eq(checked_ms, row->skips ? before : fake_now);
    }
}
END_TEST

START_TEST(idle_jobs_tick_together)
{
    /* A busy process keeps the job's own period. */
    idle_note_work();
    fake_now += 123;
    ck_assert_uint_eq(idle_delay_ms(PERIOD_MS), PERIOD_MS);

    /* An idle process aligns its ticks with the wall clock, so that its jobs wake up together. */
    fake_now += 2 * (uint64_t)IDLE_AFTER_MS;
    for (unsigned i = 0; i < 3; i++) {
        unsigned delay_ms = idle_delay_ms(PERIOD_MS);
        ck_assert_uint_eq(delay_ms, i ? PERIOD_MS : PERIOD_MS - loop_wall_ms() % PERIOD_MS);
        fake_now += delay_ms;
    }

    /* A short period is stretched only while the process is idle. */
    ck_assert_uint_eq(idle_delay_ms(IDLE_TICK_MS / 2), IDLE_TICK_MS);
    idle_note_work();
    ck_assert_uint_eq(idle_delay_ms(IDLE_TICK_MS / 2), IDLE_TICK_MS / 2);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {only_an_idle_process_skips_checks, idle_jobs_tick_together, NULL};
    Suite *suite = suite_create("idle");
    (void)suite_case(suite, "idle", tests);
    return suite_run(suite);
}
