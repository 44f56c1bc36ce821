/*
 * Each night lists the *retired* files, which it does not need, each with the number of the first
 * night since which no list has named it. Pruning has these steps:
 *
 * 1. Read the latest state and the last complete night, so that no corrupt list displaces a good
 * one.
 * 2. Doom the files that were retired no later than the oldest kept night.
 * 3. Spare those that a changes list has named since, or that a pinned night names.
 * 4. Delete the expired lists durably, and only then the doomed files.
 *
 * A doomed file has a `since` other than 0.
 */
#include "tools/larder/offsite/job/prune.h"

#include <stdlib.h>

#include "common/base/loop.h"
#include "common/base/planted.h"
#include "tools/larder/offsite/copy/state.h"
#include "tools/larder/offsite/job/prune_rules.h"
#include "tools/larder/offsite/job/retirement.h"
#include "tools/larder/offsite/mirror/old_nights.h"
#include "tools/larder/offsite/no_memory.h"
#include "tools/larder/terminal/output.h"

enum { NAME_BYTES_PER_DELETION = 1024 * 1024 };

/* --- Deciding --- */

/* Marks complete nights as corrupt until the last one is valid. `latest` is known to be valid. */
static bool check_last_complete(struct copy *copy, uint32_t latest)
{
    struct catalog_entry *night;
    while ((night = prune_rules_last_complete(&copy->catalog)) && night->number != latest) {
        struct list_reader reader = {0};
        struct list_head head = {0};
        enum list_verdict verdict = copy_open_list(copy, night, &reader, &head);
        list_reader_free(&reader);
        head_free(&head);
        if (verdict != LIST_IS_CORRUPT)
            return verdict == LIST_IS_VALID;
    }
    return true;
}

/* Spares the files that were retired after the night `number`, and returns how many remain. */
static size_t spare_later_than(struct file_table *files, uint32_t number)
{
    size_t doomed = 0;
    for (size_t i = 0; i < files->count; i++) {
        if (files->files[i].since > number)
            files->files[i].since = 0;
        doomed += files->files[i].since != 0;
    }
    return doomed;
}

/* Spares the files of the lists up to `last`, back to their night. If one of those cannot be read,
 * it spares all that this list could have named. */
static bool spare_pinned(struct copy *copy, uint32_t last)
{
    struct state state = {0};
    bool good =
        state_open(&state, copy, last) ? retirement_cancel_all(&copy->files, &state) : false;
    if (!state_is_intact(&state, last))
        spare_later_than(&copy->files, state.night.number);
    state_close(&state);
    return good;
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
    if (!spare_later_than(&copy->files, number))
        return true;

    for (size_t i = 0; i < oldest_kept; i++) {
        const struct catalog_entry *next = &catalog->entries[i + 1];
        bool is_night = next->kind == LIST_NIGHT || next->kind == LIST_INCOMPLETE_NIGHT;
        if (fates[i] == FATE_PINNED && is_night && !spare_pinned(copy, catalog->entries[i].number))
            return false;
    }
    return true;
}

/* --- Deleting --- */

static bool delete_names(struct copy *copy, struct buf *names)
{
    bool is_deleted = copy_delete(copy, names);
    buf_clear(names);
    return is_deleted;
}

/* Deletes the nights last, because a changes list without its night would seem to follow another.
 */
static bool delete_lists(struct copy *copy, const enum list_fate *fates)
{
    struct catalog *catalog = &copy->catalog;
    SCOPED_BUF nights = BUF_INIT, others = BUF_INIT;
    size_t kept = 0;
    for (size_t i = 0; i < catalog->count; i++) {
        const struct catalog_entry *entry = &catalog->entries[i];
        char name[CATALOG_NAME_SIZE];
        catalog_name(entry, name);
        if (fates[i] == FATE_EXPIRED)
            buf_add(catalog_is_night(entry) ? &nights : &others, name, strlen(name) + 1);
        else
            catalog->entries[kept++] = *entry;
    }

    if (kept == catalog->count)
        return true;
    catalog->count = kept;
    if (!delete_names(copy, &others) || !delete_names(copy, &nights))
        return false;
    return medium_flush(copy->medium);
}

static bool delete_files(struct copy *copy)
{
    SCOPED_BUF names = BUF_INIT, name = BUF_INIT;
    for (size_t i = 0; i < copy->files.count; i++) {
        struct copy_file *file = &copy->files.files[i];
        if (!file->since || file->is_gone)
            continue;

        if (!file_table_name(&copy->files, file, &name))
            return false;
        buf_add(&names, name.data, name.len + 1);
        file->is_gone = true;
        if (names.len >= NAME_BYTES_PER_DELETION && !delete_names(copy, &names))
            return false;
    }
    return delete_names(copy, &names);
}

/* Removes the nights that a mirror has left, once the copy's own nights replace them. */
static bool prune_mirror(const struct copy *copy, const struct offsite_target *target,
                         uint64_t keep_seconds)
{
    if (!keep_seconds)
        return true;

    struct nights nights = {0};
    bool good = nights_list(target, &nights);
    if (good && nights.count)
        good = copy_check_writable(copy);
    if (good && !prune_rules_add_nights(&nights, &copy->catalog))
        good = offsite_fail_for_memory();
    if (good)
        good = nights_prune(target, &nights, keep_seconds);
    nights_free(&nights);
    return good;
}

/* --- Pruning --- */

static bool prune_lists_and_files(struct copy *copy, struct state *latest, uint64_t keep_seconds)
{
    if (!check_last_complete(copy, latest->night.number))
        return false;
    if (!retirement_load(&copy->files, latest))
        return false;

    enum list_fate *fates = prune_rules_judge(&copy->catalog, loop_wall_ms(), keep_seconds);
    if (!fates)
        return offsite_fail_for_memory();

    bool good = spare_files(copy, fates) ? delete_lists(copy, fates) : false;
    free(fates);
    return good ? delete_files(copy) : false;
}

bool prune_copy(struct copy *copy, const struct offsite_target *target, uint64_t keep_seconds)
{
    struct state latest = {0};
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
