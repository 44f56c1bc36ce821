/*
 * Works out from the times of the objects how far a rebuilt store has certainly come. The master
 * starts from that time (master/index/clock.h).
 *
 * The newest object will not do, because a clock that was ahead may have dated it. The result is
 * therefore the last time before the first pause of more than 31 days. After a real pause, that
 * only means that an operator has to confirm the clock.
 */
#ifndef LARDER_TOOLS_LAST_TIME_H
#define LARDER_TOOLS_LAST_TIME_H

#include <stdint.h>

enum { LAST_TIME_DAYS = 1 << 16 };

/* A zeroed struct is empty. */
struct last_time {
    /* For each day since 1970, the latest millisecond of an object plus one, or 0 if it has none.
     */
    uint32_t days[LAST_TIME_DAYS];
};

void last_time_add(struct last_time *times, uint64_t time_ms);
/* Returns Unix milliseconds, or 0 if no object had a plausible time. */
uint64_t last_time_ms(const struct last_time *times);

#endif
