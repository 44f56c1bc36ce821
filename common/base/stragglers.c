/* Computes a group commit's wait for stragglers from the last commits; see stragglers.h. */
#include "common/base/stragglers.h"

enum {
    SLOW_COMMIT_MS = 5,   /* A straggler loses little by missing a faster commit. */
    LARGE_GROUP = 16,     /* A group of this size uses its commit well enough. */
    EXPECTED_MS = 500,    /* This covers the other commits of a PUT, even on hard disks. */
    WAIT_US_PER_MS = 100, /* The wait is a tenth of a commit's time. */
    WAIT_MAX_US = 3000
};

void stragglers_note_commit(struct stragglers *history, size_t changes, uint64_t began_ms,
                            uint64_t now_ms)
{
    if (changes > 0)
        history->commit_ms = now_ms - began_ms;
    if (changes > 1)
        history->expected_until_ms = now_ms + EXPECTED_MS;
}

unsigned stragglers_wait_us(const struct stragglers *history, size_t changes, uint64_t now_ms)
{
    if (now_ms >= history->expected_until_ms)
        return 0;
    if (history->commit_ms < SLOW_COMMIT_MS || changes >= LARGE_GROUP)
        return 0;

    uint64_t wait_us = history->commit_ms * WAIT_US_PER_MS;
    return wait_us < WAIT_MAX_US ? (unsigned)wait_us : WAIT_MAX_US;
}
