/*
 * Decides how many POSTs a webhook target gets at once. A receiver with few workers queues the
 * POSTs that it cannot handle yet, and processes them even after they have timed out. Too many
 * concurrent POSTs would therefore all time out.
 *
 * The caller supplies the monotonic time.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

enum { PACE_FIRST = 4, PACE_MAX = 16, PACE_TIMEOUT_MS = 10000 };

struct pace {
    size_t limit;            /* from 1 to PACE_MAX */
    uint64_t fastest_ms;     /* the shortest successful POST since the last overload */
    uint64_t quick_began_ms; /* the start of the last POST that succeeded almost at once */
    uint64_t probe_ms;       /* Until then, only `is_safe` in pace_accepted() raises the limit. */
};

struct pace_post {
    uint64_t began_ms;
    size_t sending; /* the POSTs that were then in progress, including this one */
};

void pace_init(struct pace *pace);
void pace_accepted(struct pace *pace, struct pace_post post, uint64_t now);
/* Records a failed POST. `is_busy` means that the target has responded that it is overloaded.
 * Returns true if the failure counts as overload, which halves the limit. */
bool pace_failed(struct pace *pace, struct pace_post post, bool is_busy, uint64_t now);
