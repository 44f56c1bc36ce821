/* Reports a failed allocation for any part of `larder offsite`. */
#ifndef LARDER_TOOLS_OFFSITE_NO_MEMORY_H
#define LARDER_TOOLS_OFFSITE_NO_MEMORY_H

#include "tools/larder/terminal/output.h"

/* Prints that memory has run out, and returns false. */
static inline bool offsite_fail_for_memory(void)
{
    output_error("cannot continue: out of memory");
    return false;
}

#endif
