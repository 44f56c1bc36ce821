/* Parses --keep, and chooses its default. */
#include "tools/larder/offsite/keep.h"

#include <string.h>

#include "common/base/quantity.h"

enum { DEFAULT_DAYS = 30, DAYS_MAX = 100 * 366 };

static uint64_t days_covering(uint64_t ms)
{
    return ms / NIGHT_DAY_MS + (ms % NIGHT_DAY_MS != 0);
}

const char *keep_parse(const char *text, uint64_t *seconds)
{
    unsigned long long ms;
    const char *why = quantity_parse(QUANTITY_DURATION, text, strlen(text), &ms);
    if (why)
        return why;

    /* Whoever types "30" or "6m" means days or months, and would lose nearly all nights. */
    if (ms && ms < NIGHT_DAY_MS)
        return "is less than a day";
    if (days_covering(ms) > DAYS_MAX)
        return quantity_too_large;
    *seconds = days_covering(ms) * KEEP_DAY_SECONDS;
    return NULL;
}

uint64_t keep_default(const struct nights *nights, uint64_t now_ms)
{
    uint64_t oldest_ms = nights->count ? nights->items[0].time_ms : now_ms;
    uint64_t days = oldest_ms < now_ms ? days_covering(now_ms - oldest_ms) : 0;
    return (days > DEFAULT_DAYS ? days : DEFAULT_DAYS) * KEEP_DAY_SECONDS;
}
