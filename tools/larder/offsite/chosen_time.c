/* Finds the period that a typed time names, and compares it with the times of the states. */
#include "tools/larder/offsite/chosen_time.h"

#include <time.h>

#include "common/base/text.h"
#include "common/format/past_time.h"

enum { MINUTE_MS = 60 * 1000 };

static uint64_t end_of_day(uint64_t start_ms)
{
    struct tm parts = {};
    time_t start = (time_t)(start_ms / 1000);
    (void)localtime_r(&start, &parts);
    parts = (struct tm){.tm_year = parts.tm_year,
                        .tm_mon = parts.tm_mon,
                        .tm_mday = parts.tm_mday + 1,
                        .tm_isdst = -1};
    return (uint64_t)mktime(&parts) * 1000 - 1;
}

/* Returns the time in a name such as "20300131T030005Z" or "2030-01-31T03:00:05Z-incomplete", or
 * 0. */
static uint64_t parse_name(const char *text)
{
    struct night night;
    if (night_parse(text, &night))
        return night.time_ms;

    struct tm parts = {};
    const char *rest = strptime(text, "%Y%m%dT%H%M%SZ", &parts);
    time_t seconds = rest && !*rest ? timegm(&parts) : 0;
    return seconds > 0 ? (uint64_t)seconds * 1000 : 0;
}

const char *chosen_time_parse(const char *text, uint64_t now_ms, uint64_t *at_ms,
                              uint64_t *until_ms)
{
    /* A name may lie in the future, if the clock was wrong when the job wrote it. */
    uint64_t named_ms = parse_name(text);
    const char *why = past_time_parse(text, now_ms, at_ms);
    if (named_ms)
        *at_ms = named_ms + 999;
    else if (why)
        return why;

    const char *colon = strchr(text, ':');
    const char *word = text + strspn(text, " ");
    bool is_date = (strspn(word, "0123456789") == 4 && word[4] == '-') ||
                   text_choice("today|yesterday", word, strcspn(word, " ")) >= 0;
    if (!colon && is_date)
        *until_ms = end_of_day(*at_ms);
    else if (colon && strspn(colon + 1, "0123456789:") == 2)
        *until_ms = *at_ms + MINUTE_MS - 1;
    else
        *until_ms = *at_ms;
    return NULL;
}

struct chosen_time chosen_time_select(const struct catalog *catalog, const struct nights *old,
                                      uint64_t at_ms)
{
    const struct catalog_entry *list = catalog_list_at(catalog, at_ms);
    const struct night *night = night_before(old, at_ms);
    if (night && (!list || night->time_ms > list->time_ms))
        return (struct chosen_time){.old_night = night};
    return (struct chosen_time){.list = list};
}

uint64_t chosen_time_later_night(const struct catalog *catalog, const struct nights *old,
                                 uint64_t at_ms, uint64_t until_ms)
{
    const struct night *night = night_before(old, until_ms);
    uint64_t last_ms = night ? night->time_ms : 0;
    for (size_t i = 0; i < catalog->count; i++) {
        const struct catalog_entry *entry = &catalog->entries[i];
        if (catalog_is_night(entry) && entry->time_ms > last_ms && entry->time_ms <= until_ms)
            last_ms = entry->time_ms;
    }
    return last_ms > at_ms ? last_ms : 0;
}

uint64_t chosen_time_oldest(const struct catalog *catalog, const struct nights *old)
{
    uint64_t oldest_ms = old->count ? old->items[0].time_ms : 0;
    for (size_t i = 0; i < catalog->count; i++) {
        const struct catalog_entry *entry = &catalog->entries[i];
        if (entry->kind != LIST_HOLD && (!oldest_ms || entry->time_ms < oldest_ms))
            oldest_ms = entry->time_ms;
    }
    return oldest_ms;
}
