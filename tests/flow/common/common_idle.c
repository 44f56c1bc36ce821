/* When a process is idle, and which ticks of a periodic job then make their check. */
#include "common/base/idle.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/unit/suite.h"

enum { NEVER = -1, PERIOD_MS = 500 };

START_TEST(only_an_idle_process_skips_checks)
{
    static const struct {
        int worked_ms, checked_ms; /* how long ago */
        bool is_idle, skips;
    } cases[] = {
        {NEVER, PERIOD_MS, false, false}, /* This must come first. */
        {0, PERIOD_MS, false, false},
        {19999, PERIOD_MS, false, false},
        {20100, PERIOD_MS, true, true},
        {20100, NEVER, true, false},
        {20100, 14999, true, true},
        {20100, 15000, true, false},
        {600000, PERIOD_MS, true, true},
        {0, 0, false, false}, /* The first work ends idleness at once. */
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        fake_now += 100000;
        if (cases[i].worked_ms != NEVER) {
            idle_note_work();
            fake_now += (unsigned)cases[i].worked_ms;
        }
        uint64_t before =
            cases[i].checked_ms == NEVER ? 0 : fake_now - (unsigned)cases[i].checked_ms;
        uint64_t checked_ms = before;

        ck_assert_msg(idle_now() == cases[i].is_idle, "case %zu", i);
        ck_assert_msg(idle_may_skip(&checked_ms) == cases[i].skips, "case %zu", i);
        ck_assert_uint_eq(checked_ms, cases[i].skips ? before : fake_now);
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
