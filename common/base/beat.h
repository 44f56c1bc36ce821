/*
 * A *beat* is a moment at which the wall clock is a multiple of a period. Periodic jobs run on
 * beats so that they share one wakeup, because waking up costs an idle process more than its jobs
 * do. The periodic checks from several machines then arrive together too.
 */
#pragma once

#include "common/base/loop.h"

/* Timers use a coarse clock, so they can fire this much before their beat. */
enum { BEAT_EARLY_MS = 10 };

/* Returns a number that changes with every beat. */
static inline uint64_t beat_number(unsigned period_ms)
{
    return (loop_wall_ms() + BEAT_EARLY_MS) / period_ms;
}

/* Returns the time until the next beat, which is at most one period, whatever the clock does. */
static inline unsigned beat_delay_ms(unsigned period_ms)
{
    unsigned late_ms = (unsigned)((loop_wall_ms() + BEAT_EARLY_MS) % period_ms);
    return late_ms > BEAT_EARLY_MS ? period_ms + BEAT_EARLY_MS - late_ms : period_ms;
}
