/* Combines the rule of night_is_kept(), which goes by time, with rules that go by number. */
#include "tools/larder/offsite/job/prune_rules.h"

#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/planted.h"
#include "common/base/table.h"

enum { LAST_NIGHTS_KEPT = 2 };

static int order_nights(const void *first, const void *second)
{
    const struct night *a = first, *b = second;
    if (a->time_ms != b->time_ms)
        return a->time_ms < b->time_ms ? -1 : 1;
    return (a->number > b->number) - (a->number < b->number);
}

static struct night night_of_entry(const struct catalog_entry *entry)
{
    struct night night = night_of(entry->time_ms, entry->kind == LIST_NIGHT);
    night.number = entry->number;
    return night;
}

void prune_rules_add_nights(struct nights *nights, const struct catalog *catalog)
{
    for (size_t i = 0; i < catalog->count; i++) {
        if (!catalog_is_night(&catalog->entries[i]))
            continue;

        struct night night = night_of_entry(&catalog->entries[i]);
        night.has_changes = i + 1 < catalog->count && !catalog_is_night(&catalog->entries[i + 1]);
        nights->items = grow_list(nights->items, nights->count, &nights->capacity, sizeof night);
        nights->items[nights->count++] = night;
    }

    nights_measure(nights);
    if (nights->count)
        qsort(nights->items, nights->count, sizeof *nights->items, order_nights);
}

struct catalog_entry *prune_rules_last_complete(const struct catalog *catalog)
{
    for (size_t i = catalog->count; i > 0; i--) {
        struct catalog_entry *entry = &catalog->entries[i - 1];
        if (entry->kind == LIST_NIGHT && catalog_is_night(entry))
            return entry;
    }
    return NULL;
}

static enum list_fate judge_by_time(const struct nights *nights, const struct catalog_entry *entry,
                                    uint64_t now_ms, uint64_t keep_seconds)
{
    const struct night wanted = night_of_entry(entry);
    const struct night *night =
        bsearch(&wanted, nights->items, nights->count, sizeof wanted, order_nights);
    if (!keep_seconds ||
        !night_is_kept(nights, (size_t)(night - nights->items), now_ms, keep_seconds))
        return FATE_EXPIRED;
    return night_is_in_period(night, now_ms, keep_seconds) ? FATE_KEPT : FATE_PINNED;
}

enum list_fate *prune_rules_judge(const struct catalog *catalog, uint64_t now_ms,
                                  uint64_t keep_seconds)
{
    struct nights nights = {};
    prune_rules_add_nights(&nights, catalog);
    enum list_fate *fates = xcalloc(catalog->count + 1, sizeof *fates);

    /* Go backwards, and judge the entries from `start` to `end` whenever a night is reached. */
    const struct catalog_entry *last_complete = prune_rules_last_complete(catalog);
    size_t later_nights = 0, end = catalog->count;
    bool is_held = false;
    for (size_t start = catalog->count; start-- > 0;) {
        const struct catalog_entry *entry = &catalog->entries[start];
        bool is_night = catalog_is_night(entry);
        is_held |= entry->kind == LIST_HOLD && !planted("prune-held-night");
        if (!is_night && start > 0)
            continue;

        enum list_fate fate = FATE_EXPIRED;
        if (later_nights < (is_night ? LAST_NIGHTS_KEPT : 1))
            fate = FATE_KEPT;
        else if (is_night)
            fate = judge_by_time(&nights, entry, now_ms, keep_seconds);
        if (fate == FATE_EXPIRED && (is_held || entry == last_complete))
            fate = FATE_PINNED;

        while (end > start)
            fates[--end] = fate;
        later_nights++;
        is_held = false;
    }

    free(nights.items);
    return fates;
}

enum list_fate *prune_rules_judge_full(const struct catalog *catalog, bool gives_up_rounds)
{
    enum list_fate *fates = xcalloc(catalog->count + 1, sizeof *fates);
    bool is_needed_later = false; /* A later changes list or a hold builds on this entry. */
    for (size_t i = catalog->count; i-- > 0;) {
        const struct catalog_entry *entry = &catalog->entries[i];
        bool is_changes = entry->kind == LIST_CHANGES;
        bool is_dispensable = entry->is_checkpoint || entry->is_corrupt || gives_up_rounds;

        fates[i] = is_changes && is_dispensable && !is_needed_later ? FATE_EXPIRED : FATE_PINNED;
        is_needed_later = fates[i] == FATE_PINNED && (is_changes || entry->kind == LIST_HOLD);
    }
    return fates;
}
