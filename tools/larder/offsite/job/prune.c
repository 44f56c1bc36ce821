/*
 * Each night lists the *retired* files, which it does not need, each with the number of the first
 * night since which no list has named it. Pruning has these steps:
 *
 * 1. Read the latest state and the last complete night, so that no corrupt list displaces a good
 *    one.
 * 2. Doom the files that were retired no later than the oldest kept night.
 * 3. Spare those that a changes list has named since, or that a pinned night names.
 * 4. Delete the expired lists and the doomed files (deletion.h).
 */
#include "tools/larder/offsite/job/prune.h"

#include <stdlib.h>

#include "common/base/loop.h"
#include "common/base/planted.h"
#include "tools/larder/offsite/copy/state.h"
#include "tools/larder/offsite/job/deletion.h"
#include "tools/larder/offsite/job/prune_rules.h"
#include "tools/larder/offsite/job/retirement.h"
#include "tools/larder/offsite/mirror/old_nights.h"
#include "tools/larder/offsite/readers.h"
#include "tools/larder/terminal/output.h"

/* --- Deciding --- */

/* Marks complete nights as corrupt until the last one is valid. `latest` is known to be valid. */
static bool check_last_complete(struct copy *copy, uint32_t latest)
{
    struct catalog_entry *night;
    while ((night = prune_rules_last_complete(&copy->catalog)) && night->number != latest) {
        struct list_reader reader = {};
        struct list_head head = {};
        enum list_verdict verdict = copy_open_list(copy, night, &reader, &head);
        list_reader_free(&reader);
        head_free(&head);
        if (verdict != LIST_IS_CORRUPT)
            return verdict == LIST_IS_VALID;
    }
    return true;
}

static bool spare_files(struct copy *copy, const enum list_fate *fates)
{
    const struct catalog *catalog = &copy->catalog;
    size_t oldest_kept = 0;
    while (fates[oldest_kept] != FATE_KEPT)
        oldest_kept++;

    uint32_t number = catalog->entries[oldest_kept].number;
    if (planted("prune-too-early"))
        number = CATALOG_LATEST;
    if (!retirement_spare_later_than(&copy->files, number))
        return true;

    for (size_t i = 0; i < oldest_kept; i++) {
        const struct catalog_entry *next = &catalog->entries[i + 1];
        bool is_night = next->kind == LIST_NIGHT || next->kind == LIST_INCOMPLETE_NIGHT;
        if (fates[i] == FATE_PINNED && is_night &&
            !retirement_spare_state(copy, catalog->entries[i].number))
            return false;
    }
    return true;
}

/* Removes the nights that a mirror has left, once the copy's own nights replace them. */
static bool prune_mirror(struct copy *copy, const struct offsite_target *target,
                         uint64_t keep_seconds)
{
    if (!keep_seconds)
        return true;

    struct nights nights = {};
    bool good = nights_list(target, &nights);
    if (good && nights.count)
        good = copy_check_writable(copy);
    bool must_wait = good && nights.count && readers_find(copy) != READERS_NONE;

    if (good && !must_wait) {
        prune_rules_add_nights(&nights, &copy->catalog);
        good = nights_prune(target, &nights, keep_seconds);
    }
    nights_free(&nights);
    return good;
}

/* --- Pruning --- */

static bool prune_lists_and_files(struct copy *copy, struct state *latest, uint64_t keep_seconds)
{
    if (!check_last_complete(copy, latest->night.number))
        return false;
    if (!retirement_load(copy, latest))
        return false;

    enum list_fate *fates = prune_rules_judge(&copy->catalog, loop_wall_ms(), keep_seconds);
    bool good = spare_files(copy, fates) ? deletion_run(copy, fates) : false;
    free(fates);
    return good;
}

bool prune_copy(struct copy *copy, const struct offsite_target *target, uint64_t keep_seconds)
{
    /* A night that has failed may have left names in the table's buffer. */
    if (!file_table_flush(&copy->files))
        return false;

    struct state latest = {};
    bool good = state_open(&latest, copy, CATALOG_LATEST);
    if (good && latest.has_gap) {
        output_error("cannot prune the copy, because its latest list cannot be read back. Check "
                     "TARGET's disk");
        good = false;
    }

    if (good && latest.night.number)
        good = prune_lists_and_files(copy, &latest, keep_seconds);
    state_close(&latest);
    return good ? prune_mirror(copy, target, keep_seconds) : false;
}
