/*
 * Starts, stops and pauses this machine's copy. A function that returns false has printed why,
 * except for those that only answer a question.
 */
#ifndef LARDER_TOOLS_OFFSITE_SCHEDULE_H
#define LARDER_TOOLS_OFFSITE_SCHEDULE_H

#include <stdbool.h>
#include <time.h>

#include "common/base/attr.h"

/* No copy begins while this file exists. A restore creates it, and offsite_resume() deletes it. */
#define OFFSITE_PAUSE_FILE "offsite.paused"

/* Returns when the local clock next reaches 03:00. */
time_t offsite_next_night(time_t now);

bool offsite_resume(void) MUST_CHECK;
/* Prints why and returns false if the copy is paused. */
bool offsite_check_not_paused(void) MUST_CHECK;

/* Makes this process the only one that copies, until it exits. With `is_optional`, a lock file that
 * cannot be created is no failure. */
bool offsite_lock(bool is_optional) MUST_CHECK;
/* Ends the attempt that is in progress. Its schedule will begin another. */
bool offsite_interrupt(void) MUST_CHECK;
bool offsite_is_running(void) MUST_CHECK;

/* Returns whether the package's units can run this user's copy. */
bool offsite_has_units(void) MUST_CHECK;
/* Enables the units of one schedule, and starts a copy without waiting for it. */
bool offsite_enable(bool nightly) MUST_CHECK;
/* Returns whether the service of that schedule is running, or about to start. */
bool offsite_is_unit_at_work(bool nightly) MUST_CHECK;
bool offsite_is_timer_stopped(void) MUST_CHECK;
/* Disables any units, and ends a copy that is in progress. */
bool offsite_disable(void) MUST_CHECK;

#endif
