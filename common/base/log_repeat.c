/* Recognizes repeated log lines by their hashes. See log_repeat.h. */
#include "common/base/log_repeat.h"

#include <string.h>

#include "common/base/loop.h"
#include "common/base/table.h"

enum { LINES = 32, QUIET_MS = 10000 };

static thread_local struct {
    uint64_t hash, until_ms;
} lines[LINES];
static thread_local size_t oldest;

bool log_is_repeat(const char *subject, const char *failure)
{
    uint64_t hash = hash_bytes(hash_bytes(0, subject, strlen(subject)), failure, strlen(failure));
    uint64_t now = loop_now_ms();
    for (size_t i = 0; i < LINES; i++)
        if (lines[i].hash == hash && now < lines[i].until_ms)
            return true;

    lines[oldest].hash = hash;
    lines[oldest].until_ms = now + QUIET_MS;
    oldest = (oldest + 1) % LINES;
    return false;
}
