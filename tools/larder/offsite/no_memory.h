/* Reports a failed allocation for any part of `larder offsite`. */
#pragma once

#include "tools/larder/terminal/output.h"

/* Prints that memory has run out, and returns false. */
static inline bool offsite_fail_for_memory(void)
{
    output_error("cannot continue: out of memory");
    return false;
}
