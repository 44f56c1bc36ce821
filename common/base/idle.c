/* Tracks when the process last had work, so that periodic tasks can run less often while it is
 * idle. */
#include "common/base/idle.h"

#include <stdatomic.h>

#include "common/base/beat.h"
#include "common/base/loop.h"

static _Atomic uint64_t idle_from_ms; /* A time from loop_now_ms(), or 0 before the first work. */

/* Every request calls this, so the shared variable is written only once per GRAIN_MS. */
void idle_note_work(void)
{
    enum { GRAIN_MS = 100 };
    uint64_t from_ms = loop_now_ms() + IDLE_AFTER_MS;
    if (idle_from_ms < from_ms)
        idle_from_ms = from_ms + GRAIN_MS;
}

bool idle_now(void)
{
    uint64_t from_ms = idle_from_ms;
    return from_ms && loop_now_ms() >= from_ms;
}

unsigned idle_delay_ms(unsigned period_ms)
{
    if (!idle_now())
        return period_ms;
    return beat_delay_ms(period_ms < IDLE_TICK_MS ? IDLE_TICK_MS : period_ms);
}

bool idle_may_skip(uint64_t *checked_ms)
{
    uint64_t now = loop_now_ms();
    if (idle_now() && *checked_ms && now - *checked_ms < IDLE_CHECK_MS)
        return true;
    *checked_ms = now;
    return false;
}
