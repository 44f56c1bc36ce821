/* Parses a bucket's deletion mark, and decides when it is stale. */
#include "master/buckets/deletion_mark.h"

static bool parse(const char *, const char *text, size_t, void **, struct setting_error *error)
{
    uint64_t mark;
    if (!decimal_parse(text, &mark) || mark == DELETION_MARK_NONE)
        return setting_refuse(error, "InvalidArgument", "The deletion mark is not a time");
    return true;
}

const struct setting_kind deletion_mark_kind = {.parse = parse};

bool deletion_mark_is_stale(uint64_t mark, uint64_t leading_ms, uint64_t now_ms)
{
    uint64_t distance_ms = mark < now_ms ? now_ms - mark : mark - now_ms;
    /* A mark is also stale if it was made before this master became the leader. But if the clock
     * has been set back since then, `leading_ms` says nothing about the mark. */
    return distance_ms > DELETION_MARK_LIFETIME_MS || (mark < leading_ms && leading_ms <= now_ms);
}
