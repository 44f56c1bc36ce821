/*
 * Starts and stops this machine's copy. A function that returns false has printed why,
 * except for those that only answer a question.
 */
#pragma once

#include <time.h>

struct offsite_outcome;

/* The pauses after a failure, which are the same as in the package's units. */
enum { OFFSITE_RETRY_SECONDS = 10, OFFSITE_NIGHTLY_RETRY_SECONDS = 15 * 60 };

/* Returns when the local clock next reaches 03:00. */
time_t offsite_next_night(time_t now);
/* Returns when a job that starts now should make its first attempt, given the last outcome. */
time_t offsite_first_attempt(const struct offsite_outcome *last, bool nightly, time_t now);

/* Makes this process the only one that copies, until it exits. With `is_optional`, a lock file that
 * cannot be created is no failure. */
[[nodiscard]] bool offsite_lock(bool is_optional);
/* Ends the attempt that is in progress. Its schedule will begin another. */
[[nodiscard]] bool offsite_interrupt(void);
[[nodiscard]] bool offsite_is_running(void);

/* Returns whether the package's units can run this user's copy. */
[[nodiscard]] bool offsite_has_units(void);
/* Enables the units of one schedule, and starts a copy without waiting for it. */
[[nodiscard]] bool offsite_enable(bool nightly);
/* Returns whether the service of that schedule is running, or about to start. */
[[nodiscard]] bool offsite_is_unit_at_work(bool nightly);
[[nodiscard]] bool offsite_is_timer_stopped(void);
/* Returns whether a unit would begin another copy, even if none is running now. */
[[nodiscard]] bool offsite_is_scheduled(void);
/* Disables any units, and ends a copy that is in progress. */
[[nodiscard]] bool offsite_disable(void);
