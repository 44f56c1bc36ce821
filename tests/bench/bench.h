/* A clock and a random generator for the programs with which `make bench` measures its
 * baselines. */
#pragma once

#include <stdint.h>
#include <time.h>

/* Returns the time in seconds, from a monotonic clock. */
static inline double now(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* xorshift64 (Marsaglia, "Xorshift RNGs", 2003). The state must not be 0. */
#define RANDOM_SEED 88172645463325252ULL
static inline uint64_t next_random(uint64_t *state)
{
    *state ^= *state << 13;
    *state ^= *state >> 7;
    *state ^= *state << 17;
    return *state;
}
