/*
 * A failing job comes here after each attempt, so it first reads only the *recent* lists, which
 * begin with the seventh night from the end:
 *
 * 1. Doom each file that the store lacks, unless it was retired before those lists.
 * 2. Spare the files that the remaining recent lists name.
 * 3. If any file is still doomed, spare those of the older lists too, and delete the rest.
 */
#include "tools/larder/offsite/job/reclaim.h"

#include <inttypes.h>
#include <stdlib.h>

#include "tools/larder/offsite/job/deletion.h"
#include "tools/larder/offsite/job/retirement.h"
#include "tools/larder/offsite/job/store_listing.h"
#include "tools/larder/terminal/output.h"

enum { RECENT_NIGHTS = 7 };

struct reclaim {
    struct copy *copy;
    size_t recent;         /* The position of the first recent entry in the catalog. */
    enum list_fate *fates; /* There is one for each entry. */
};

static size_t find_recent(const struct catalog *catalog)
{
    size_t position = catalog->count;
    for (unsigned nights = 0; position && nights < RECENT_NIGHTS;)
        nights += catalog_is_night(&catalog->entries[--position]);
    return position;
}

static uint32_t last_old_number(const struct reclaim *reclaim)
{
    return reclaim->recent ? reclaim->copy->catalog.entries[reclaim->recent].number - 1 : 0;
}

/* --- 1. Dooming --- */

static bool note_stored_files(struct copy_job *job)
{
    struct store_listing listing = {.client = job->store.client};
    struct key_lines lines = {};
    enum list_step step;
    while ((step = store_listing_next(&listing, &lines)) == LIST_GOT_ONE)
        retirement_note_needed(&job->copy.files, &lines);
    key_lines_free(&lines);
    store_listing_free(&listing);

    /* A store whose history has just broken may have lost the other objects. */
    return step == LIST_ENDED && copy_job_renew_lineage(job) == JOB_DONE;
}

static bool doom_files(const struct reclaim *reclaim)
{
    struct copy *copy = reclaim->copy;
    struct state latest = {};
    bool is_loaded =
        state_open(&latest, copy, CATALOG_LATEST) ? retirement_load(copy, &latest) : false;
    state_close(&latest);

    for (size_t i = 0; i < copy->files.count; i++) {
        struct copy_file *file = &copy->files.files[i];
        bool is_recent = !file->since || file->since > last_old_number(reclaim);
        file->since = file->is_ours && !file->is_needed && is_recent ? copy_next_number(copy) : 0;
    }
    return is_loaded;
}

/* --- 2. Sparing --- */

/* Reads every recent changes list, so that the catalog knows the checkpoints. */
static bool find_checkpoints(const struct reclaim *reclaim)
{
    bool good = true;
    for (uint32_t last = CATALOG_LATEST; good && last > last_old_number(reclaim);) {
        struct state state = {};
        good = state_open(&state, reclaim->copy, last);
        last = state.night.number ? state.night.number - 1 : 0;
        state_close(&state);
    }
    return good;
}

/* Spares the files of the lists that stay, between two positions in the catalog. */
static bool spare_between(const struct reclaim *reclaim, size_t start, size_t end)
{
    const struct catalog_entry *entries = reclaim->copy->catalog.entries;
    const enum list_fate *fates = reclaim->fates;
    for (size_t i = start; i < end; i++) {
        bool is_continued =
            i + 1 < end && fates[i + 1] == FATE_PINNED && entries[i + 1].kind == LIST_CHANGES;
        if (fates[i] == FATE_PINNED && !is_continued &&
            !retirement_spare_state(reclaim->copy, entries[i].number))
            return false;
    }
    return true;
}

static bool judge_and_spare(struct reclaim *reclaim, bool gives_up_rounds)
{
    const struct catalog *catalog = &reclaim->copy->catalog;
    free(reclaim->fates);
    reclaim->fates = prune_rules_judge_full(catalog, gives_up_rounds);

    for (size_t i = 0; i < reclaim->recent; i++)
        reclaim->fates[i] = FATE_PINNED;
    return spare_between(reclaim, reclaim->recent, catalog->count);
}

/* --- 3. Deleting --- */

static bool delete_doomed(const struct reclaim *reclaim)
{
    if (!spare_between(reclaim, 0, reclaim->recent))
        return false;
    return retirement_count(&reclaim->copy->files) ? deletion_run(reclaim->copy, reclaim->fates)
                                                   : true;
}

static bool has_hold(const struct catalog *catalog)
{
    for (size_t i = 0; i < catalog->count; i++)
        if (catalog->entries[i].kind == LIST_HOLD)
            return true;
    return false;
}

static bool choose_and_delete(struct reclaim *reclaim, uint64_t allowed)
{
    const struct copy *copy = reclaim->copy;
    if (!judge_and_spare(reclaim, true))
        return false;
    const uint64_t with_rounds = retirement_count(&copy->files);
    if (!with_rounds)
        return true;

    /* While a state is held, --allow-deletions is about that state. */
    bool may_give_up_rounds = !has_hold(&copy->catalog);
    if (may_give_up_rounds && with_rounds <= allowed)
        return delete_doomed(reclaim);

    if (!find_checkpoints(reclaim) || !judge_and_spare(reclaim, false))
        return false;
    if (retirement_count(&copy->files))
        return delete_doomed(reclaim);

    if (may_give_up_rounds)
        output_error("TARGET still has some objects that the store had only between two nights. If "
                     "you want none of them back, give up the states between the last nights with "
                     "'larder offsite run --allow-deletions %" PRIu64 "'",
                     with_rounds);
    return true;
}

bool reclaim_space(struct copy_job *job, uint64_t allowed)
{
    struct reclaim reclaim = {.copy = &job->copy, .recent = find_recent(&job->copy.catalog)};
    if (!note_stored_files(job) || !doom_files(&reclaim))
        return false;

    bool good = retirement_count(&job->copy.files) ? choose_and_delete(&reclaim, allowed) : true;
    free(reclaim.fates);
    return good;
}
