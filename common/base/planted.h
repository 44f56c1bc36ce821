/*
 * Planted faults are deliberate bugs, which prove that the fault suite (tests/faults) can detect
 * real ones. tests/faults/test_planted.py checks that each of them makes a test fail.
 *
 * They exist only in a build made with `make PLANTED=1`, which goes to build/planted. In that
 * build, the environment variable LARDER_PLANTED names the active fault. In all other builds,
 * planted() is constant, so the compiler removes the faulty code.
 */
#pragma once

#ifdef LARDER_PLANTED
#include <stdlib.h>
#include <string.h>

/* Returns whether the named fault is active. */
static inline bool planted(const char *fault)
{
    const char *active = getenv("LARDER_PLANTED");
    return active && strcmp(active, fault) == 0;
}
#else
static inline bool planted(const char *fault)
{
    (void)fault;
    return false;
}
#endif
