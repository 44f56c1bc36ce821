/* Converts between a night's time and its name, and selects nights by their times. */
#include "tools/larder/offsite/copy/night_rules.h"

#include <stdio.h>
#include <string.h>

#include "common/base/quantity.h"
#include "common/format/iso_time.h"

enum { SECONDS_LENGTH = sizeof "2030-01-31T03:00:05" - 1, KEPT_DAYS = 7, KEPT_RETRIES = 7 };
enum { GAP_MAX_MS = 8 * NIGHT_DAY_MS };
enum { DEFAULT_DAYS = 30, DAYS_MAX = 100 * 366 };

struct night night_of(uint64_t time_ms, bool is_complete)
{
    char time[ISO_TIME_TEXT];
    struct night night = {.time_ms = time_ms - time_ms % 1000, .is_complete = is_complete};
    (void)snprintf(night.name, sizeof night.name, "%.*sZ%s", SECONDS_LENGTH,
                   iso_time_text(time_ms, time), is_complete ? "" : "-incomplete");
    return night;
}

bool night_parse(const char *name, struct night *night)
{
    char time[ISO_TIME_TEXT];
    uint64_t time_ms;
    (void)snprintf(time, sizeof time, "%.*s", SECONDS_LENGTH, name);
    if (!iso_time_parse(time, &time_ms))
        return false;

    *night = night_of(time_ms, strlen(name) == SECONDS_LENGTH + 1);
    return !strcmp(name, night->name);
}

const struct night *night_before(const struct nights *nights, uint64_t time_ms)
{
    for (size_t i = nights->count; i > 0; i--)
        if (nights->items[i - 1].time_ms <= time_ms)
            return &nights->items[i - 1];
    return NULL;
}

void nights_measure(struct nights *nights)
{
    bool has_later_complete = false;
    for (size_t i = nights->count; i-- > 0;) {
        struct night *night = &nights->items[i];
        night->outlived_ms = 0;
        if (has_later_complete) {
            const struct night *next = night + 1;
            uint64_t gap_ms = next->time_ms > night->time_ms ? next->time_ms - night->time_ms : 0;
            night->outlived_ms = next->outlived_ms + (gap_ms < GAP_MAX_MS ? gap_ms : GAP_MAX_MS);
        }
        has_later_complete |= night->is_complete;
    }
}

bool night_is_in_period(const struct night *night, uint64_t now_ms, uint64_t keep_seconds)
{
    bool is_recent = night->time_ms <= now_ms && (now_ms - night->time_ms) / 1000 <= keep_seconds;
    return is_recent || night->outlived_ms / 1000 < keep_seconds;
}

static bool ends_day(const struct nights *nights, size_t index)
{
    const struct night *night = &nights->items[index];
    return index + 1 == nights->count ||
           night[0].time_ms / NIGHT_DAY_MS != night[1].time_ms / NIGHT_DAY_MS;
}

bool night_is_kept(const struct nights *nights, size_t index, uint64_t now_ms,
                   uint64_t keep_seconds)
{
    const struct night *night = &nights->items[index];
    if (night->time_ms > now_ms)
        return true;

    /* Nights in the future come from a wrong clock, and must not displace the others. */
    size_t later_nights = 0, later_days = 0;
    bool has_later_complete = false;
    for (size_t i = index + 1; i < nights->count && nights->items[i].time_ms <= now_ms; i++) {
        later_nights++;
        later_days += ends_day(nights, i);
        has_later_complete |= nights->items[i].is_complete;
    }

    /* These stay at any age, so that no wrong clock or disk from a drawer loses the past. */
    if (night->is_complete && !has_later_complete)
        return true;
    if (ends_day(nights, index) && later_days < KEPT_DAYS)
        return true;

    /* A failing job makes 96 attempts per day, of which the first and the last are enough. */
    bool is_inside_day = index > 0 && !ends_day(nights, index - 1) && !ends_day(nights, index);
    bool is_mere_attempt = !night->is_complete && !night->has_changes;
    if (is_mere_attempt && is_inside_day && later_nights >= KEPT_RETRIES)
        return false;
    return night_is_in_period(night, now_ms, keep_seconds);
}

/* --- The period of --keep --- */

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
