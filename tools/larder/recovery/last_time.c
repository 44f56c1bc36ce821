/* See last_time.h. */
#include "tools/larder/recovery/last_time.h"

enum {
    DAY_MS = 24 * 3600 * 1000,
    FIRST_DAY = 10957, /* 2000-01-01. Earlier times come from a clock that was never set. */
    PAUSE_DAYS = 31
};

void last_time_add(struct last_time *times, uint64_t time_ms)
{
    uint64_t day = time_ms / DAY_MS;
    uint32_t mark = (uint32_t)(time_ms % DAY_MS) + 1;
    if (day < LAST_TIME_DAYS && mark > times->days[day])
        times->days[day] = mark;
}

uint64_t last_time_ms(const struct last_time *times)
{
    uint64_t last = 0;
    for (uint64_t day = FIRST_DAY; day < LAST_TIME_DAYS && (!last || day - last <= PAUSE_DAYS);
         day++)
        if (times->days[day])
            last = day;
    return last ? last * DAY_MS + times->days[last] - 1 : 0;
}
