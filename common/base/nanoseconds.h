/* Gives the times of clocks and files in nanoseconds. */
#pragma once

#include <stdint.h>
#include <time.h>

static inline uint64_t nanoseconds(struct timespec time)
{
    return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

/* clock_gettime() cannot fail for the clocks that larder uses. */
static inline uint64_t nanoseconds_now(clockid_t clock)
{
    struct timespec now;
    (void)clock_gettime(clock, &now);
    return nanoseconds(now);
}
