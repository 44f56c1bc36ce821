/*
 * The master's idea of the time, for decisions that a wrong system clock must not spoil.
 *
 * The *trusted time* advances with the monotonic clock, so it does not jump with the system clock.
 * It is saved in the index (repair/clock_job.c). If the two disagree, the master cannot know which
 * is right, so each decision uses the one that is safe for it:
 *
 * - Whatever destroys data or ends a lock uses the earlier, clock_earliest_ms().
 * - Whatever is dated, such as an object or its default retention, gets the later,
 *   clock_latest_ms().
 *
 * A wrong clock can therefore delay expiry, but can hasten it only as far as the trusted time
 * follows that clock. The trusted time follows the system clock in three ways only:
 *
 * 1. It drifts towards a system clock that is at most an hour away, by 1% of the time that passes.
 * 2. After a start, it moves forward once, by the time for which the master seems to have been
 *    stopped, if that is at most 31 days.
 * 3. An operator confirms the system clock, or the store is empty.
 *
 * A new or rebuilt index has little to go by, so the clocks of the volume servers limit
 * clock_earliest_ms() too.
 *
 * clock_start() and clock_tick() run on one thread. The other functions are thread-safe.
 */
#pragma once

#include <stdint.h>

struct master;

/* A time before 2000 comes from a clock that was never set. */
#define CLOCK_UNSET_MS UINT64_C(946684800000)

/* Both return Unix milliseconds. */
uint64_t clock_earliest_ms(const struct master *master);
uint64_t clock_latest_ms(const struct master *master);
/* Returns the time from which a default retention counts, or 0 if even clock_latest_ms() may be too
 * early. That is so if the clock has been behind ever since the master started. */
uint64_t clock_retention_start_ms(const struct master *master);

enum clock_state {
    CLOCK_AGREES,
    CLOCK_UNSET,            /* The system clock was never set, and there is no trusted time. */
    CLOCK_BEHIND,           /* The system clock is more than an hour behind the trusted time. */
    CLOCK_AHEAD,            /* It is more than an hour ahead of the trusted time. */
    CLOCK_AHEAD_OF_VOLUMES, /* It is more than an hour ahead of the volume servers. */
};

/* The trusted time and the system clock at one moment. `trusted_ms` is 0 if there is none. */
struct clock_reading {
    uint64_t trusted_ms, system_ms;
};

struct clock_reading clock_read(const struct master *master);
enum clock_state clock_state(const struct master *master);

/* Continues from the reading that was saved last. */
void clock_start(struct master *master, struct clock_reading saved);
/* Lets the trusted time follow the system clock as far as it may. Call it every CLOCK_TICK_MS. */
enum { CLOCK_TICK_MS = 500 };
void clock_tick(struct master *master);
/* Makes the system clock the trusted time. Returns false if that clock was never set. */
[[nodiscard]] bool clock_confirm(struct master *master);
/* Reports the time on the volume servers, or 0 if none has responded. */
void clock_set_volumes(struct master *master, uint64_t time_ms);

/* Unlike loop_now_ms(), this keeps counting while the machine is suspended. */
uint64_t clock_boot_ms(void);
