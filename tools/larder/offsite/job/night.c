/*
 * A night has these steps:
 *
 * 1. List TARGET, and read its latest state. Hold that if the store's history has broken since.
 * 2. Walk through the store and that state side by side, and run the keys in batches (key_batch.h).
 * 3. Now and then, save the keys with new files in a changes list, which is a *checkpoint*, so that
 *    an interruption loses little.
 * 4. Save the night, with the files that it no longer needs.
 * 5. Release the holds that have ended, and finish the scrub (scrub.h).
 * 6. Prune (prune.h), even if the night has failed. If TARGET is full, also free what unfinished
 *    attempts have left (reclaim.h), and begin again.
 */
#include "tools/larder/offsite/job/night.h"

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/protocol/store_backup.h"
#include "tools/larder/offsite/copy/state.h"
#include "tools/larder/offsite/job/holds.h"
#include "tools/larder/offsite/job/key_batch.h"
#include "tools/larder/offsite/job/key_rules.h"
#include "tools/larder/offsite/job/prune.h"
#include "tools/larder/offsite/job/reclaim.h"
#include "tools/larder/offsite/job/retirement.h"
#include "tools/larder/offsite/job/scrub.h"
#include "tools/larder/offsite/job/store_listing.h"
#include "tools/larder/offsite/mirror/convert.h"
#include "tools/larder/offsite/needed_keys.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/offsite/saved_settings.h"
#include "tools/larder/offsite/saved_store.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    /* A changes list follows after a tenth of the night's time so far, and at least after this. */
    CHANGES_MS = 2000,
    BEGINNINGS_MAX = 3
};

struct night_run {
    struct copy_job *job;
    uint64_t allowed_deletions;
    uint64_t began_ms, saved_ms; /* On the clock of loop_now_ms(). */
    bool has_saved_changes;
    /* These say how far the night has come, and so what may follow its failure. */
    bool has_catalog, is_comparing;

    struct state state;
    struct store_listing listing;
    /* The next key of each side, unless that has ended. */
    struct key_lines stored, copied, copied_night;
    enum list_step stored_step, copied_step;

    struct key_batch batch;
    struct list_writer night, changes;
    struct list_head head;
    struct night_summary summary;
    struct json *buckets; /* The settings at the night's beginning. */
    struct buf needed_keys;
    struct scrub scrub;
};

/* --- 1. The beginning --- */

/* Opens the store first, so that TARGET stays unchanged if the store cannot be listed. */
static bool open_both_sides(struct night_run *run)
{
    struct copy_job *job = run->job;
    bool is_complete;
    run->buckets = offsite_collect_settings(job->store.client, NULL, &is_complete);
    if (!run->buckets || copy_job_renew_lineage(job) == JOB_FAILED)
        return false;
    run->stored_step = store_listing_next(&run->listing, &run->stored);
    if (run->stored_step == LIST_BROKE)
        return false;

    copy_close(&job->copy);
    if (!offsite_target_check_same(&job->target))
        return false;

    /* The store may have begun to demand access keys. */
    bool needs_keys = job->target.needs_keys || *job->store.token.access_key;
    if (!offsite_target_mark(&job->target, job->store.token.store, needs_keys))
        return false;

    if (!copy_open(&job->copy, &job->target) || !copy_job_check_catalog(job))
        return false;
    job->copy.guarded = &job->target;
    run->has_catalog = true;
    if (job->target.is_mirror && !mirror_convert(&job->copy, &job->target))
        return false;
    if (!copy_list_files(&job->copy) || !state_open(&run->state, &job->copy, CATALOG_LATEST))
        return false;

    json_free(job->buckets);
    job->buckets = offsite_join_settings(run->state.buckets, NULL);
    run->copied_step = state_next(&run->state, &run->copied, &run->copied_night);
    return run->copied_step != LIST_BROKE;
}

static bool hold_if_broken(struct night_run *run)
{
    struct copy_job *job = run->job;
    enum job_result result = copy_job_judge_lineage(job, run->state.lineage);
    if (result != JOB_BROKEN)
        return result == JOB_DONE;

    /* A rebuilt or restored index has lost the last report. */
    job->report_at_ms = 0;
    return copy_add_hold(&job->copy);
}

/* --- 2. The comparison --- */

/* Moves the first remaining key of either side into the batch. */
static bool add_next_key(struct night_run *run)
{
    int order;
    if (run->stored_step == LIST_ENDED)
        order = 1;
    else if (run->copied_step == LIST_ENDED)
        order = -1;
    else
        order = strcmp(run->stored.key.bytes, run->copied.key.bytes);

    struct batch_key key = {.lines.key = order <= 0 ? run->stored.key : run->copied.key};
    if (order <= 0) {
        key.lines = run->stored;
        run->stored = (struct key_lines){};
        run->stored_step = store_listing_next(&run->listing, &run->stored);
    }
    if (order >= 0) {
        key.earlier = run->copied;
        key.before = run->copied_night;
        run->copied = run->copied_night = (struct key_lines){};
        run->copied_step = state_next(&run->state, &run->copied, &run->copied_night);
    }

    key_batch_add(&run->batch, &key);
    return run->stored_step != LIST_BROKE && run->copied_step != LIST_BROKE;
}

static bool record_key(struct night_run *run, const struct batch_key *key)
{
    struct file_table *files = &run->job->copy.files;
    retirement_note_listed(files, &key->before);
    retirement_note_needed(files, &key->lines);
    needed_keys_add(&run->needed_keys, &key->lines);
    key_rules_count(&run->summary, &key->lines, &key->before);

    if (key->lines.count && !list_write_key(&run->night, &key->lines))
        return false;
    return key->has_new_file && !key->lacking ? list_write_key(&run->changes, &key->lines) : true;
}

static bool run_batch(struct night_run *run)
{
    bool good = key_batch_run(&run->batch);
    for (size_t i = 0; good && i < run->batch.count; i++)
        good = record_key(run, &run->batch.keys[i]);
    key_batch_clear(&run->batch);
    return good;
}

/* --- 3. Checkpoints --- */

static enum job_result save_changes_if_due(struct night_run *run)
{
    uint64_t waited_ms = loop_now_ms() - run->saved_ms;
    if (!run->changes.lines || waited_ms < CHANGES_MS ||
        waited_ms < (run->saved_ms - run->began_ms) / 10)
        return JOB_DONE;

    enum job_result result = copy_job_add_changes(run->job, &run->changes, CHANGES_AS_CHECKPOINT);
    run->saved_ms = loop_now_ms();
    run->has_saved_changes = true;
    return result == JOB_INCOMPLETE ? JOB_DONE : result;
}

static enum job_result compare(struct night_run *run)
{
    enum job_result result = JOB_DONE;
    while (result == JOB_DONE &&
           (run->stored_step != LIST_ENDED || run->copied_step != LIST_ENDED)) {
        if (key_batch_is_full(&run->batch))
            result = run_batch(run) ? save_changes_if_due(run) : JOB_FAILED;
        else if (!add_next_key(run))
            result = JOB_FAILED;
    }

    if (result != JOB_DONE)
        return result;
    return run_batch(run) ? JOB_DONE : JOB_FAILED;
}

/* --- 4. The night's list --- */

/* Gives the head the summaries of TARGET's nights, so that the status need not read them all. */
static void add_summaries(struct night_run *run)
{
    const struct list_head *previous = &run->state.head;
    struct list_head *head = &run->head;
    head->nights = wire_allocate(&head->memory, previous->night_count + 1, sizeof *head->nights);

    for (size_t i = 0; i < previous->night_count; i++) {
        const struct night_summary *summary = &previous->nights[i];
        const struct catalog_entry *night =
            catalog_night_up_to(&run->job->copy.catalog, (uint32_t)summary->number);
        if (night && night->number == summary->number)
            head->nights[head->night_count++] = *summary;
    }
    head->nights[head->night_count++] = run->summary;
}

/* Returns whether the night has the store's keys that its objects need, and otherwise prints why.
 */
static bool check_keys(struct night_run *run, const struct json *store)
{
    struct buf *saved = &run->job->saved_keys;
    buf_clear(saved);
    buf_adds(saved, needed_keys_saved(store));
    if (needed_keys_are_in(&run->needed_keys, buf_text(saved)))
        return true;

    output_error("the night is incomplete, because it has encrypted objects without their key. The "
                 "store must have that key, and a root password of at least %d characters; see "
                 "'larder status'",
                 BACKUP_PASSWORD_MIN);
    return false;
}

static enum job_result save_night(struct night_run *run)
{
    struct copy_job *job = run->job;
    struct copy *copy = &job->copy;
    run->summary.number = copy_next_number(copy);
    run->summary.lacking = run->batch.lacking;
    if (!retirement_load(copy, &run->state) ||
        !retirement_write(&copy->files, &run->night, copy_next_number(copy)))
        return JOB_FAILED;
    add_summaries(run);
    if (!holds_assess(copy, &run->head, &run->state.head, run->allowed_deletions))
        return JOB_FAILED;

    /* The settings are read last, so that a restore cannot put a new object under an old policy. A
     * bucket that was deleted during the night may still have listed objects. */
    bool has_settings;
    SCOPED_JSON *present = offsite_collect_settings(job->store.client, job->buckets, &has_settings);
    if (!present)
        return JOB_FAILED;
    SCOPED_JSON *buckets = offsite_join_settings(present, run->buckets);
    SCOPED_JSON *store = saved_store_fetch(job->store.client);

    struct list_head head = run->head;
    head.scrubbed = run->scrub.part;
    head.has_choices = true;
    head.keep_seconds = job->config.keep_seconds;
    head.is_nightly = job->config.nightly;
    head.buckets = buckets;
    head.store = store ? store : run->state.head.store;
    bool has_keys = check_keys(run, head.store);
    bool is_complete = !run->summary.lacking && has_settings && store && has_keys;

    /* The night may share its second with its own changes lists, because it replaces them. */
    if (!run->has_saved_changes)
        copy_job_await_next_second(job);
    enum job_result result = copy_job_add_list(
        job, is_complete ? LIST_NIGHT : LIST_INCOMPLETE_NIGHT, &run->night, &head);
    return result == JOB_DONE && !is_complete ? JOB_INCOMPLETE : result;
}

/* --- 5. The end --- */

/* Follows a saved night, and returns whether all that the user has asked for is done. */
static bool finish(struct night_run *run)
{
    struct copy_job *job = run->job;
    job->deleted += run->summary.deleted;
    if (run->summary.lacking) {
        SCOPED_BUF text = {};
        progress_counts(&text, "the night is incomplete, because it lacks # object~",
                        &run->summary.lacking);
        output_error("%s", buf_text(&text));
    }

    if (!holds_release(&job->copy, &run->head))
        return false;
    holds_describe(&job->copy.catalog, &run->head);
    if (!scrub_finish(&run->scrub, job))
        return false;

    if (!run->allowed_deletions || !run->head.hold_count)
        return true;
    output_error(
        "--allow-deletions has not released every held state, because the store lacks more "
        "objects than that, or the state was held only now. Check what is missing, and "
        "use the number above");
    return false;
}

static enum job_result run_night(struct night_run *run)
{
    if (!open_both_sides(run) || !hold_if_broken(run))
        return JOB_FAILED;
    scrub_begin(&run->scrub, run->job, &run->state);
    run->is_comparing = true;

    enum job_result result = compare(run);
    if (result == JOB_DONE)
        result = save_night(run);
    if (result == JOB_BROKEN || result == JOB_FAILED)
        return result;
    return finish(run) ? result : JOB_FAILED;
}

static void free_run(struct night_run *run)
{
    state_close(&run->state);
    store_listing_free(&run->listing);
    key_lines_free(&run->stored);
    key_lines_free(&run->copied);
    key_lines_free(&run->copied_night);
    key_batch_clear(&run->batch);
    list_writer_free(&run->night);
    list_writer_free(&run->changes);
    head_free(&run->head);
    json_free(run->buckets);
    buf_free(&run->needed_keys);
    scrub_free(&run->scrub);
}

/* --- 6. Pruning --- */

static bool is_full(const struct copy_job *job)
{
    return job->copy.medium && medium_is_full(job->copy.medium);
}

/* Follows a night with this result, and returns the result of both. */
static enum job_result prune_after(const struct night_run *run, enum job_result result)
{
    struct copy_job *job = run->job;
    if (!run->has_catalog || result == JOB_BROKEN || interrupt_seen())
        return result;

    if (result == JOB_FAILED)
        medium_probe_space(job->copy.medium);
    bool is_pruned = prune_copy(&job->copy, &job->target, job->config.keep_seconds);
    if (result == JOB_FAILED && is_full(job) && run->is_comparing)
        (void)reclaim_space(job, run->allowed_deletions);
    return is_pruned ? result : JOB_FAILED;
}

static enum job_result make_and_prune(struct copy_job *job, uint64_t allowed_deletions)
{
    struct night_run run = {.job = job,
                            .allowed_deletions = allowed_deletions,
                            .began_ms = loop_now_ms(),
                            .saved_ms = loop_now_ms(),
                            .listing.client = job->store.client,
                            .batch.job = job};
    job->copy.has_shrunk = false;
    enum job_result result = prune_after(&run, run_night(&run));
    free_run(&run);
    return result;
}

enum job_result night_make(struct copy_job *job, uint64_t allowed_deletions)
{
    enum job_result result = make_and_prune(job, allowed_deletions);
    for (unsigned i = 1; i < BEGINNINGS_MAX; i++) {
        if (result == JOB_FAILED && is_full(job) && job->copy.has_shrunk) {
            offsite_outcome_forget_messages();
            output_note(
                "TARGET was full, but pruning has freed some space, so the night begins again.");
        } else if (result != JOB_BROKEN) {
            break;
        }
        result = make_and_prune(job, allowed_deletions);
    }

    if (result == JOB_BROKEN)
        output_error("could not make a night, because the store's index was replaced several times "
                     "meanwhile");
    else if (result == JOB_FAILED && is_full(job))
        output_error("TARGET is full. larder removes no night early to make space, because "
                     "ransomware may have filled it; see what each night has changed in 'larder "
                     "offsite status'. If the store's objects are intact, follow any advice above, "
                     "delete a mistaken upload from the store, or use a larger disk or a shorter "
                     "--keep. If no recent night is complete, only --keep 0 frees space");
    return result == JOB_BROKEN ? JOB_FAILED : result;
}
