/*
 * A process is *idle* if it has had no work for IDLE_AFTER_MS. Its periodic jobs then save CPU time
 * in two ways: they move to the beats (beat.h), where they share one wakeup, and they skip most of
 * their expensive checks.
 *
 * No timer gets a longer period, so none has to be woken. After the first work, each job makes its
 * full check at its next regular tick. Code that counts ticks also stays correct.
 *
 * Any thread may call these functions.
 */
#ifndef LARDER_COMMON_IDLE_H
#define LARDER_COMMON_IDLE_H

#include <stdbool.h>
#include <stdint.h>

enum {
    IDLE_AFTER_MS = 20000,
    IDLE_CHECK_MS = 5000 /* An idle process still makes each check this often. */
};

/* Ends or postpones idleness. A process that has never called this is not idle. */
void idle_note_work(void);
bool idle_now(void);

/* Returns the delay until the next tick of a job with that period. */
unsigned idle_delay_ms(unsigned period_ms);

/* Returns whether a job may skip its check at this tick. `*checked_ms` belongs to the job, and is 0
 * at first. If the function returns false, it records the time of the check there. */
bool idle_may_skip(uint64_t *checked_ms);

#endif
