/*
 * A process is *idle* if it has had no work for IDLE_AFTER_MS. Its periodic jobs then save CPU time
 * in two ways: they move to the beats (beat.h), where they share one wakeup, and they skip most of
 * their expensive checks.
 *
 * After the first work, each job makes its full check at its next tick. A job with a period
 * below IDLE_TICK_MS ticks less often while idle, so it must not need a count of ticks to be exact.
 * A thread that pauses much longer while idle must be woken by new work (master/admin/activity.h).
 *
 * Any thread may call these functions.
 */
#pragma once

#include <stdint.h>

enum {
    IDLE_AFTER_MS = 20000,
    IDLE_TICK_MS = 500,   /* The shortest period that idle_delay_ms() gives an idle process. */
    IDLE_CHECK_MS = 15000 /* An idle process still makes each check this often. */
};

/* Ends or postpones idleness. A process that has never called this is not idle. */
void idle_note_work(void);
bool idle_now(void);

/* Returns the delay until the next tick of a job with that period. */
unsigned idle_delay_ms(unsigned period_ms);

/* Returns whether a job may skip its check at this tick. `*checked_ms` belongs to the job, and is 0
 * at first. If the function returns false, it records the time of the check there. */
bool idle_may_skip(uint64_t *checked_ms);
