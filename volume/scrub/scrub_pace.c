/*
 * Limits the scrub's read rate with a leaky bucket. Each read advances free_at_us by the time that
 * it should take at the given rate, and the next read waits until then. The average rate therefore
 * does not depend on the size of the reads, and a slow read is followed by a shorter pause.
 */
#include "volume/scrub/scrub_pace.h"

#include "common/format/wake_hours.h"

enum { SECOND_US = 1000 * 1000 };

uint64_t scrub_pace_rate(uint64_t used, uint64_t files, uint64_t period_ms)
{
    /* In this order, the arithmetic cannot overflow for any realistic disk. */
    uint64_t seconds = period_ms / 1000 * 9 / 10;
    if (seconds == 0)
        return UINT64_MAX;

    uint64_t work = used + files * SCRUB_PACE_FILE_COST;
    uint64_t rate = work / seconds;
    return rate > SCRUB_PACE_FLOOR ? rate : SCRUB_PACE_FLOOR;
}

/* A round that is still running is behind after one period. A round that has finished gets another
 * period, in which the next one must begin. */
bool scrub_pace_is_behind(bool running, uint64_t age_ms, uint64_t period_ms)
{
    return period_ms && age_ms > (running ? 1 : 2) * period_ms;
}

uint64_t scrub_pace_day(unsigned start_minute, uint64_t unix_ms)
{
    return (unix_ms / 60000 + WAKE_DAY_MINUTES - start_minute) / WAKE_DAY_MINUTES;
}

uint64_t scrub_pace_spend(struct scrub_pace *pace, uint64_t now_us, uint64_t cost, uint64_t rate)
{
    /* Reads without a limit are not charged, even if a limit is set later. */
    if (rate == UINT64_MAX || rate == 0) {
        pace->free_at_us = now_us;
        return 0;
    }

    /* Allow at most one second of credit, so that a long idle period is not followed by a long
     * burst. */
    uint64_t saved = now_us > SECOND_US ? now_us - SECOND_US : 0;
    if (pace->free_at_us < saved)
        pace->free_at_us = saved;

    /* Compute whole seconds separately, because cost * SECOND_US could overflow. */
    pace->free_at_us += cost / rate * SECOND_US + cost % rate * SECOND_US / rate;
    return pace->free_at_us > now_us ? pace->free_at_us - now_us : 0;
}
