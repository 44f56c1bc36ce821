/* Dooms every file, and then spares those that the store has, or that a remaining list names. It
 * reads all those lists, because a night retires only the files that its listing of TARGET had. */
#include "tools/larder/offsite/job/reclaim.h"

#include <inttypes.h>
#include <stdlib.h>

#include "tools/larder/offsite/job/deletion.h"
#include "tools/larder/offsite/job/retirement.h"
#include "tools/larder/offsite/job/store_listing.h"
#include "tools/larder/offsite/no_memory.h"
#include "tools/larder/terminal/output.h"

static bool doom_what_the_store_lacks(struct copy_job *job)
{
    struct file_table *files = &job->copy.files;
    struct store_listing listing = {.client = job->store.client};
    struct key_lines lines = {0};
    enum list_step step;
    while ((step = store_listing_next(&listing, &lines)) == LIST_GOT_ONE)
        retirement_note_needed(files, &lines);
    key_lines_free(&lines);
    store_listing_free(&listing);

    const uint32_t next = copy_next_number(&job->copy);
    for (struct copy_file *file = files->files; file < files->files + files->count; file++)
        file->since = file->is_ours && !file->is_needed ? next : 0;

    /* A store whose history has just broken may have lost those objects. */
    return step == LIST_ENDED && copy_job_renew_lineage(job) == JOB_DONE;
}

/* Reads every changes list, so that the catalog knows the checkpoints. */
static bool find_checkpoints(struct copy *copy)
{
    bool good = true;
    for (uint32_t last = CATALOG_LATEST; good && last;) {
        struct state state = {0};
        good = state_open(&state, copy, last);
        last = state.night.number ? state.night.number - 1 : 0;
        state_close(&state);
    }
    return good;
}

/* Spares the files of the lists that stay, and replaces *fates. */
static bool spare_remaining(struct copy *copy, bool gives_up_rounds, enum list_fate **fates)
{
    const struct catalog *catalog = &copy->catalog;
    free(*fates);
    *fates = prune_rules_judge_full(catalog, gives_up_rounds);
    if (!*fates)
        return offsite_fail_for_memory();

    for (size_t i = 0; i < catalog->count; i++) {
        bool is_continued = i + 1 < catalog->count && (*fates)[i + 1] == FATE_PINNED &&
                            catalog->entries[i + 1].kind == LIST_CHANGES;
        bool ends_state = (*fates)[i] == FATE_PINNED && !is_continued;
        if (ends_state && !retirement_spare_state(copy, catalog->entries[i].number))
            return false;
    }
    return true;
}

static bool has_hold(const struct catalog *catalog)
{
    for (size_t i = 0; i < catalog->count; i++)
        if (catalog->entries[i].kind == LIST_HOLD)
            return true;
    return false;
}

static bool choose_and_delete(struct copy *copy, uint64_t allowed, enum list_fate **fates)
{
    if (!spare_remaining(copy, true, fates))
        return false;

    /* While a state is held, --allow-deletions is about that state. */
    const uint64_t with_rounds = has_hold(&copy->catalog) ? 0 : retirement_count(&copy->files);
    if (with_rounds && with_rounds <= allowed)
        return deletion_run(copy, *fates);

    if (!find_checkpoints(copy) || !spare_remaining(copy, false, fates))
        return false;
    if (retirement_count(&copy->files))
        return deletion_run(copy, *fates);

    if (with_rounds)
        output_error(
            "TARGET has files of objects that the store no longer has, and that existed only "
            "between two nights. If you want none of those back, give up the states between the "
            "nights with "
            "'larder offsite run --allow-deletions %" PRIu64 "'",
            with_rounds);
    return true;
}

bool reclaim_space(struct copy_job *job, uint64_t allowed)
{
    enum list_fate *fates = NULL;
    bool good = doom_what_the_store_lacks(job);
    if (good && retirement_count(&job->copy.files))
        good = choose_and_delete(&job->copy, allowed, &fates);
    free(fates);
    return good;
}
