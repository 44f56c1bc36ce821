/* Spells and parses the names of lists, and selects lists by their numbers and times. */
#include "tools/larder/offsite/copy/catalog.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "common/base/table.h"
#include "common/base/text.h"

#define TIME_FORMAT "-%Y%m%dT%H%M%SZ"

static const char *const endings[] = {[LIST_CHANGES] = "-changes.gz",
                                      [LIST_INCOMPLETE_NIGHT] = "-incomplete.gz",
                                      [LIST_NIGHT] = ".gz",
                                      [LIST_HOLD] = "-held"};

const char *catalog_name(const struct catalog_entry *entry, char name[CATALOG_NAME_SIZE])
{
    char time[32] = "";
    struct tm parts;
    time_t seconds = (time_t)(entry->time_ms / 1000);
    if (entry->kind != LIST_HOLD && gmtime_r(&seconds, &parts))
        (void)strftime(time, sizeof time, TIME_FORMAT, &parts);

    (void)snprintf(name, CATALOG_NAME_SIZE, CATALOG_FOLDER "/%08" PRIu32 "%s%s", entry->number,
                   time, endings[entry->kind]);
    return name;
}

bool catalog_parse(struct catalog_entry *entry, const char *name)
{
    uint64_t number;
    const char *rest = text_after_prefix(name, CATALOG_FOLDER "/");
    if (!rest || !decimal_next(&rest, &number) || !number || number >= CATALOG_LATEST)
        return false;

    struct tm parts = {};
    time_t seconds = strptime(rest, TIME_FORMAT, &parts) ? timegm(&parts) : 0;
    *entry = (struct catalog_entry){.number = (uint32_t)number,
                                    .time_ms = seconds > 0 ? (uint64_t)seconds * 1000 : 0};

    char spelt[CATALOG_NAME_SIZE];
    for (unsigned kind = 0; kind <= LIST_HOLD; kind++) {
        entry->kind = kind;
        if (!strcmp(name, catalog_name(entry, spelt)))
            return true;
    }
    return false;
}

void catalog_add(struct catalog *catalog, const struct catalog_entry *entry)
{
    catalog->entries =
        grow_list(catalog->entries, catalog->count, &catalog->capacity, sizeof *entry);
    catalog->entries[catalog->count++] = *entry;
}

static int order_entries(const void *first, const void *second)
{
    const struct catalog_entry *a = first, *b = second;
    if (a->number != b->number)
        return a->number < b->number ? -1 : 1;
    if (a->kind != b->kind)
        return a->kind < b->kind ? -1 : 1;
    return (a->time_ms > b->time_ms) - (a->time_ms < b->time_ms);
}

void catalog_sort(struct catalog *catalog)
{
    if (catalog->count)
        qsort(catalog->entries, catalog->count, sizeof *catalog->entries, order_entries);
}

void catalog_free(struct catalog *catalog)
{
    free(catalog->entries);
    *catalog = (struct catalog){};
}

/* --- Selection --- */

bool catalog_is_night(const struct catalog_entry *entry)
{
    return (entry->kind == LIST_NIGHT || entry->kind == LIST_INCOMPLETE_NIGHT) &&
           !entry->is_corrupt;
}

struct catalog_entry *catalog_list_up_to(const struct catalog *catalog, uint32_t number)
{
    for (size_t i = catalog->count; i > 0; i--)
        if (catalog->entries[i - 1].number <= number && catalog->entries[i - 1].kind != LIST_HOLD)
            return &catalog->entries[i - 1];
    return NULL;
}

struct catalog_entry *catalog_night_up_to(const struct catalog *catalog, uint32_t number)
{
    for (size_t i = catalog->count; i > 0; i--)
        if (catalog->entries[i - 1].number <= number && catalog_is_night(&catalog->entries[i - 1]))
            return &catalog->entries[i - 1];
    return NULL;
}

struct catalog_entry *catalog_list_at(const struct catalog *catalog, uint64_t time_ms)
{
    struct catalog_entry *found = NULL;
    for (size_t i = 0; i < catalog->count; i++) {
        struct catalog_entry *entry = &catalog->entries[i];
        bool is_candidate = entry->kind != LIST_HOLD && entry->time_ms <= time_ms;
        if (is_candidate && (!found || entry->time_ms >= found->time_ms))
            found = entry;
    }
    return found;
}
