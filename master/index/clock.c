/* Keeps the master's trusted time, and compares it with the system clock (clock.h). Times are kept
 * as offsets from clock_boot_ms(), in arithmetic modulo 2^64. */
#include "master/index/clock.h"

#include <time.h>

#include "common/base/nanoseconds.h"
#include "common/base/planted.h"
#include "master/context.h"

enum {
    TOLERANCE_MS = 3600 * 1000,     /* Two clocks disagree if they are further apart than this. */
    DRIFT_MS = CLOCK_TICK_MS / 100, /* The most that the trusted time is adjusted in one tick. */
    /* After a crash, objects may be dated this much later than the saved reading. */
    UNSAVED_MS = 4 * CLOCK_TICK_MS
};
static const uint64_t DOWNTIME_MAX_MS = UINT64_C(31) * 24 * 3600 * 1000;

uint64_t clock_boot_ms(void)
{
    return nanoseconds_now(CLOCK_BOOTTIME) / 1000000;
}

/* Converts an offset to Unix milliseconds. The offset 0 stands for an unknown time, and yields
 * 0. */
static uint64_t time_of(uint64_t offset)
{
    return offset ? clock_boot_ms() + offset : 0;
}

static uint64_t offset_of(uint64_t time_ms)
{
    return time_ms ? time_ms - clock_boot_ms() : 0;
}

struct clock_reading clock_read(const struct master *master)
{
    return (struct clock_reading){time_of(master->clock.trusted), loop_wall_ms()};
}

/* Returns the time on the volume servers if it is more than TOLERANCE_MS before `time_ms`, and
 * otherwise `time_ms`. */
static uint64_t limit_by_volumes(const struct master *master, uint64_t time_ms)
{
    uint64_t volumes_ms = time_of(master->clock.volumes);
    return volumes_ms && volumes_ms + TOLERANCE_MS < time_ms ? volumes_ms : time_ms;
}

uint64_t clock_earliest_ms(const struct master *master)
{
    struct clock_reading now = clock_read(master);
    if (planted("trust-clock"))
        return now.system_ms;

    bool is_ahead = now.trusted_ms && now.trusted_ms < now.system_ms;
    return limit_by_volumes(master, is_ahead ? now.trusted_ms : now.system_ms);
}

uint64_t clock_latest_ms(const struct master *master)
{
    struct clock_reading now = clock_read(master);
    return now.trusted_ms > now.system_ms ? now.trusted_ms : now.system_ms;
}

enum clock_state clock_state(const struct master *master)
{
    struct clock_reading now = clock_read(master);
    if (!now.trusted_ms && now.system_ms < CLOCK_UNSET_MS)
        return CLOCK_UNSET;
    if (now.system_ms + TOLERANCE_MS < now.trusted_ms)
        return CLOCK_BEHIND;
    if (now.trusted_ms && now.trusted_ms + TOLERANCE_MS < now.system_ms)
        return CLOCK_AHEAD;
    return limit_by_volumes(master, now.system_ms) < now.system_ms ? CLOCK_AHEAD_OF_VOLUMES
                                                                   : CLOCK_AGREES;
}

uint64_t clock_retention_start_ms(const struct master *master)
{
    enum clock_state state = clock_state(master);

    /* `downtime_ms` is not 0 from the start until the system clock has been accepted once. */
    bool downtime_is_unknown = state == CLOCK_BEHIND && master->clock.downtime_ms;
    return state == CLOCK_UNSET || downtime_is_unknown ? 0 : clock_latest_ms(master);
}

bool clock_confirm(struct master *master)
{
    uint64_t system_ms = loop_wall_ms();
    if (system_ms < CLOCK_UNSET_MS)
        return false;

    master->clock.downtime_ms = 0;
    master->clock.trusted = offset_of(system_ms);
    return true;
}

void clock_tick(struct master *master)
{
    struct clock_reading now = clock_read(master);
    bool is_ahead = now.system_ms > now.trusted_ms;
    uint64_t gap = is_ahead ? now.system_ms - now.trusted_ms : now.trusted_ms - now.system_ms;
    uint64_t downtime_ms = master->clock.downtime_ms;

    /* After a start, the system clock is accepted once, if it is ahead by a plausible downtime, or
     * is behind by no more than one step. Otherwise the trusted time can only drift. */
    bool is_downtime = is_ahead ? gap < downtime_ms : downtime_ms && gap <= DRIFT_MS;
    uint64_t step = gap < DRIFT_MS ? gap : DRIFT_MS;

    if (!now.trusted_ms || is_downtime)
        (void)clock_confirm(master);
    else if (gap <= TOLERANCE_MS)
        master->clock.trusted += is_ahead ? step : 0 - step;
}

void clock_start(struct master *master, struct clock_reading saved)
{
    /* If the system clock was ahead before the restart, its lead must not pass for downtime. The
     * clock then counts as corrected only if less than half of that lead remains. DOWNTIME_MAX_MS
     * stays the upper limit. */
    uint64_t lead = saved.system_ms > saved.trusted_ms ? saved.system_ms - saved.trusted_ms : 0;
    bool was_ahead = lead > TOLERANCE_MS && lead / 2 < DOWNTIME_MAX_MS;
    bool is_behind = loop_wall_ms() < saved.trusted_ms;

    master->clock.downtime_ms = was_ahead ? lead / 2 : DOWNTIME_MAX_MS;
    master->clock.trusted = offset_of(saved.trusted_ms + (is_behind ? UNSAVED_MS : 0));
    clock_tick(master);
}

void clock_set_volumes(struct master *master, uint64_t time_ms)
{
    master->clock.volumes = offset_of(time_ms);
}
