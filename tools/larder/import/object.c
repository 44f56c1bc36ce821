/*
 * Compares the source's object, the original, with larder's, the copy. The copy's stamp
 * (description.h) shows which of the two has changed, so the stores' clocks are never compared.
 */
#include "tools/larder/import/object.h"

#include "tools/larder/import/id_table.h"
#include "tools/larder/import/kept_upload.h"
#include "tools/larder/import/pair.h"

/* --- Examining --- */

/* Sets pair->relation. Like every step, it returns NULL or the remote that has failed. */
static struct remote *relate(struct pair *pair)
{
    const struct description *original = &pair->original, *copy = &pair->copy;
    bool is_rewritten = description_is_rewritten(original, copy);
    bool looks_same = copy->exists && !is_rewritten && description_matches(original, copy);

    /* Deleting an object without versioning, or deleting a version, leaves no marker. */
    bool is_absent = !copy->exists && !copy->has_delete_marker;
    bool is_older_version = *copy->version_id && is_rewritten && stamp_matches_copy(copy, original);
    bool was_deleted = (is_absent || is_older_version) && pair->arrival != ARRIVAL_NEVER;

    pair->relation = copy->exists ? CHANGED_IN_LARDER : DELETED_IN_LARDER;
    if (!original->exists) {
        pair->relation = NOT_AT_SOURCE;
    } else if ((copy->has_delete_marker || was_deleted) && pair->expiry == EXPIRY_DUE) {
        /* The marker's stamp is not consulted, because a rebuild of the index loses it. */
        pair->relation = EXPIRED;
    } else if (was_deleted) {
        pair->relation = DELETED_IN_LARDER;
    } else if (copy->has_delete_marker && !strcmp(copy->stamp, IMPORT_STAMP_EXPIRED)) {
        pair->relation = OUTDATED;
    } else if ((stamp_matches_original(copy, original) && !is_rewritten) ||
               (looks_same && !strcmp(original->etag, copy->etag))) {
        pair->relation = UP_TO_DATE;
    } else if (stamp_matches_copy(copy, original) || is_absent) {
        pair->relation = OUTDATED;
    } else if (looks_same && !transfer_knows_md5(&pair->order)) {
        /* Compare the bytes, because the copy may have lost its stamp in a rebuild of the index. */
        bool matches;
        struct remote *failed = transfer_compare(&pair->order, copy->etag, &matches);
        pair->relation = matches ? UP_TO_DATE : CHANGED_IN_LARDER;
        return failed;
    }
    return NULL;
}

static enum arrival find_arrival(const struct import *import, const struct pair *pair)
{
    enum arrival arrival = journal_find(import->journal, pair->digest);
    if (arrival == ARRIVAL_NEVER && import->record.past == PAST_UNRECORDED)
        return ARRIVAL_UNSURE;
    return arrival;
}

/* Describes both objects, and sets pair->relation. With `will_store`, it also fetches the bytes of
 * a small new object, so that copying it takes only one GET and one PUT. */
static struct remote *examine(struct import_job *job, struct pair *pair, bool will_store)
{
    const char *key = pair->entry->key;

    /*
     * Only the first attempt takes shortcuts. If a copy exists after all, its conditional PUT
     * fails.
     */
    bool is_optimistic = will_store && !pair->is_retry;

    bool assumes_no_copy = is_optimistic && job->was_empty;
    struct remote *failed = assumes_no_copy ? NULL : pair_describe_copy(job, pair);
    if (!failed)
        failed = pair_describe_original(job, pair, is_optimistic && !pair->copy.exists);
    if (failed)
        return failed;

    pair->digest = journal_digest(key, pair->original.etag, pair->original.modified_ms);
    pair->arrival = find_arrival(job->import, pair);
    return relate(pair);
}

/* --- Copying and checking --- */

/* key_history.c notes the IDs of the versions that it has paired. */
static void note_ids(const struct import_job *job, const struct pair *pair)
{
    if (!pair->version)
        id_table_add(job->import->ids,
                     (struct id_row){job->bucket, pair->entry->key, pair->original.version_id,
                                     pair->copy.version_id});
}

/* Uploads the object, unless larder would store it without its encryption. */
static struct remote *store(struct import_job *job, struct pair *pair)
{
    pair->is_refused = pair_is_unencryptable(job, pair);
    job->import->counts[COUNT_UNENCRYPTABLE] += pair->is_refused;
    return pair->is_refused ? NULL : pair_store(job, pair);
}

/* Brings an outdated copy up to date, and uploads the object again if that is necessary. */
static struct remote *update(struct import_job *job, struct pair *pair)
{
    bool needs_upload;
    struct remote *failed = pair_update_in_place(job, pair, &needs_upload);
    if (!failed && needs_upload)
        return store(job, pair);
    if (!failed)
        note_ids(job, pair);
    return failed;
}

static void report_difference(struct import_job *job, const struct pair *pair)
{
    import_print(job, pair->copy.exists ? "different" : "missing", pair->entry->key,
                 pair->original.exists ? "" : ": the source lists it, but does not return it");
    job->import->counts[COUNT_DIFFERENT]++;
}

/* Returns whether the user has asked to undo what has happened to the copy in larder. */
static bool may_undo(const struct import *import, const struct pair *pair)
{
    return import->overwrites || (import->copies_deleted && pair->relation == DELETED_IN_LARDER);
}

static bool is_local_change(const struct pair *pair)
{
    return pair->relation == CHANGED_IN_LARDER || pair->relation == DELETED_IN_LARDER;
}

/* Returns whether the copy is missing, but it is not known that it has ever arrived. */
static bool is_deletion_unsure(const struct pair *pair)
{
    bool is_gone = pair->relation == DELETED_IN_LARDER || pair->relation == EXPIRED;
    return is_gone && !pair->copy.has_delete_marker && pair->arrival == ARRIVAL_UNSURE;
}

static void report_kept(struct import_job *job, const struct pair *pair)
{
    const char *why = ": it was deleted in larder";
    if (is_deletion_unsure(pair)) {
        why = ": it " MAY_BE_DELETED;
    } else if (pair->relation == CHANGED_IN_LARDER) {
        why = ": it was written in larder, or imported from another URL, and differs";
        job->import->has_found_own_object = true;
    }

    import_print(job, "kept", pair->entry->key, why);
    job->import->counts[COUNT_KEPT]++;
}

/* Returns whether the copy has, or is about to get, a time by which larder expires it too early. */
static bool expires_prematurely(const struct import_job *job, const struct pair *pair)
{
    if (pair->expiry != EXPIRY_PREMATURE)
        return false;
    if (pair->relation == UP_TO_DATE)
        return pair->copy.has_kept_time;
    return pair->relation == OUTDATED || may_undo(job->import, pair);
}

static struct remote *try_copy(struct import_job *job, struct pair *pair)
{
    struct remote *failed = examine(job, pair, !job->import->is_dry_run);
    if (failed)
        return failed;

    if (pair->relation == NOT_AT_SOURCE) {
        if (pair->entry->size == SIZE_UNLISTED && !pair->original.has_delete_marker)
            import_print(job, "skipped", pair->entry->key,
                         ": it is on a drive, but MinIO reports that it does not exist");
        return NULL;
    }

    if (expires_prematurely(job, pair)) {
        pair_stop_for_rule(job, pair);
        return NULL;
    }

    enum arrival arrival = is_deletion_unsure(pair) ? ARRIVAL_UNSURE : ARRIVAL_SURE;
    if (pair->relation == EXPIRED) {
        job->import->counts[COUNT_EXPIRED]++;
    } else if (pair->relation == UP_TO_DATE) {
        job->import->counts[COUNT_UNCHANGED]++;
        job->import->counts[COUNT_NEW_TIME] += *pair->copy.stamp && !pair->copy.has_kept_time;
        job->import->counts[COUNT_DECRYPTED] +=
            pair->original.is_encrypted && !pair->copy.is_encrypted;
        note_ids(job, pair);
    } else if (is_local_change(pair) && !may_undo(job->import, pair)) {
        report_kept(job, pair);
    } else {
        failed = pair->relation == OUTDATED ? update(job, pair) : store(job, pair);
        arrival = ARRIVAL_SURE;
    }

    if (failed || pair->is_refused || job->import->is_dry_run)
        return failed;

    /* A kept object counts as arrived, so that the original does not replace it once it is gone. */
    journal_add(job->import->journal, pair->digest, arrival);
    if (job->announced == pair->digest)
        job->announced = 0;
    return NULL;
}

static struct remote *try_check_original(struct import_job *job, struct pair *pair)
{
    struct remote *failed = examine(job, pair, false);
    bool has_expired = pair->expiry == EXPIRY_DUE && !pair->copy.exists;

    /* Do not report kept or refused objects again. They already decide the exit status. */
    bool was_refused = pair_is_unencryptable(job, pair) && job->import->counts[COUNT_UNENCRYPTABLE];
    if (failed || pair->relation == UP_TO_DATE || has_expired || was_refused ||
        (is_local_change(pair) && job->import->counts[COUNT_KEPT]))
        return failed;

    report_difference(job, pair);
    return NULL;
}

/* Deletes the copy, unless it has changed since it was examined. */
static struct remote *delete_copy(struct import_job *job, const struct pair *pair)
{
    struct import *import = job->import;
    SCOPED_BUF conditions = {};
    char stamp[IMPORT_STAMP_LENGTH + 1];
    stamp_for_marker(stamp, &pair->original);
    const struct kept_marker marker = {.bucket = job->bucket,
                                       .key = pair->entry->key,
                                       .headers = pair_add_conditions(&conditions, pair),
                                       .stamp = stamp};
    if (!import->is_dry_run && !kept_upload_marker(&job->larder, &marker))
        return &job->larder;

    import_print(job, import->is_dry_run ? "would delete" : "deleted", pair->entry->key, "");
    import->counts[COUNT_DELETED]++;
    return NULL;
}

/*
 * Handles a key that only larder lists. With --delete, the copy is deleted if it is an unchanged
 * import and the source no longer has the original.
 */
static struct remote *try_check_copy(struct import_job *job, struct pair *pair)
{
    struct import *import = job->import;
    struct remote *failed = examine(job, pair, false);

    /* Report an outdated copy of an object that the source has, but has not listed. */
    if (!failed && pair->relation == OUTDATED && !import->is_dry_run)
        report_difference(job, pair);

    /* Treat a 400 as "not at the source" if the copy was not imported. MinIO responds with 400 for
     * a key that it could never store. */
    bool is_foreign = failed == &job->source && job->source.http == 400 && !*pair->copy.stamp;
    is_foreign |= pair->copy.needs_key; /* An import never stores such an object. */
    if (!is_foreign && (failed || pair->original.exists || !pair->copy.exists))
        return failed;

    bool is_own = is_foreign || !stamp_matches_copy(&pair->copy, &pair->original);
    bool would_get_marker =
        job->has_history && import->is_dry_run && pair->original.has_delete_marker;
    if (is_own)
        import->has_found_own_object = true;
    if (is_own || (!import_deletes(job) && !would_get_marker)) {
        import->counts[COUNT_ONLY_IN_LARDER]++;
        return NULL;
    }
    if (!job->has_history)
        return delete_copy(job, pair);

    /* A marker from here could take the place of versions that the next run must still append. */
    if (!import->is_dry_run) {
        import_print(job, "different", pair->entry->key, ": the source has deleted it");
        import->counts[COUNT_DIFFERENT]++;
    }
    return NULL;
}

static struct remote *try_remove_copy(struct import_job *job, struct pair *pair)
{
    struct remote *failed = examine(job, pair, false);
    if (pair->copy.needs_key)
        return NULL;
    if (failed || pair->original.exists || !pair->copy.exists ||
        !stamp_matches_copy(&pair->copy, &pair->original))
        return failed;
    return delete_copy(job, pair);
}

/* Describes both objects, and returns the remote that has failed, if any. */
static struct remote *describe_both(struct import_job *job, struct pair *pair)
{
    struct remote *of_copy = pair_describe_copy(job, pair);
    struct remote *of_original = pair_describe_original(job, pair, false);
    return of_original ? of_original : of_copy;
}

/* Returns whether a request has failed without a definite refusal. */
static bool is_outage(const struct remote *failed)
{
    return failed && (!failed->http || remote_failed_temporarily(failed));
}

static struct remote *try_check_trace(struct import_job *job, struct pair *pair)
{
    struct remote *failed = describe_both(job, pair);
    if (*pair->copy.stamp || pair->original.exists)
        job->import->has_found_trace = true;

    /* A definite refusal, such as that of an object with a client's key, is no trace. */
    return is_outage(failed) ? failed : NULL;
}

static struct remote *try_check_ownership(struct import_job *job, struct pair *pair)
{
    struct remote *failed = describe_both(job, pair);
    if (is_outage(failed))
        return failed;

    /* A client's delete marker may hide a version that was written in larder. */
    const struct description *copy = &pair->copy;
    bool is_own = copy->exists ? !stamp_matches_copy(copy, &pair->original)
                               : copy->has_delete_marker && !*copy->stamp;
    if (failed || is_own)
        job->import->has_found_own_object = true;
    return NULL;
}

static void persist(struct import_job *job, const struct import_page_entry *entry, pair_step *step,
                    const char *action)
{
    (void)pair_persist(job, &(struct pair){.entry = entry}, step, action);
}

uint64_t import_digest_to_announce(const struct import *import,
                                   const struct import_page_entry *entry)
{
    if (import->is_dry_run || !entry->is_storable || entry->size == SIZE_UNLISTED)
        return 0;

    uint64_t digest = journal_digest(entry->key, entry->etag, entry->modified_ms);
    return journal_find(import->journal, digest) == ARRIVAL_NEVER ? digest : 0;
}

void import_object(struct import_job *job, const struct import_page_entry *entry)
{
    job->announced = import_digest_to_announce(job->import, entry);
    job->share = (struct progress_share){job->import->progress, 0};
    if (entry->is_storable) {
        persist(job, entry, try_copy, "copy");
        pair_withdraw_announcement(job);
    } else {
        const struct remote refusal = {
            .why = "a key must have 1 to 1,024 bytes and no NUL. Rename the object"};
        job->import->counts[COUNT_IMPOSSIBLE]++;
        (void)import_fail(job, "copy the key that begins with", entry->key, &refusal);
    }
    progress_share_update(&job->share, entry->size);
}

void import_current_version(struct import_job *job, const struct import_page_entry *entry,
                            const char *place)
{
    const struct pair pair = {.entry = entry, .version = entry->version, .place = place};
    (void)pair_persist(job, &pair, try_copy, "copy");
    pair_withdraw_announcement(job);
}

void import_remove_copy(struct import_job *job, const struct import_page_entry *entry)
{
    persist(job, entry, try_remove_copy, "delete");
}

void import_check_original(struct import_job *job, const struct import_page_entry *entry)
{
    persist(job, entry, try_check_original, "compare");
}

void import_check_copy(struct import_job *job, const struct import_page_entry *entry)
{
    persist(job, entry, try_check_copy, import_deletes(job) ? "compare or delete" : "compare");
}

void import_check_trace(struct import_job *job, const struct import_page_entry *entry)
{
    persist(job, entry, try_check_trace, "examine");
}

void import_check_ownership(struct import_job *job, const struct import_page_entry *entry)
{
    persist(job, entry, try_check_ownership, "examine");
}
