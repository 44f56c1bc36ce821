/*
 * Compares the source's object, the original, with larder's, the copy. The copy's stamp
 * (description.h) shows which of the two has changed, so the stores' clocks are never compared.
 * Every change is conditional on the copy that was examined, so a concurrent write to larder wins.
 */
#include "tools/larder/import/object.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/format/iso_time.h"
#include "common/format/objects/modified_time.h"
#include "common/format/objects/tags.h"
#include "common/format/xml.h"
#include "common/protocol/import_claim.h"
#include "tools/larder/api/tagging_document.h"
#include "tools/larder/import/description.h"
#include "tools/larder/import/expiry.h"
#include "tools/larder/import/job.h"
#include "tools/larder/import/journal.h"
#include "tools/larder/import/settings.h"
#include "tools/larder/import/transfer.h"

enum { RACES_MAX = 3, CONDITIONS_SIZE = ETAG_SIZE + 192, CLOCK_SKEW_MS = 15 * 60 * 1000 };

enum relation {
    NOT_AT_SOURCE,
    UP_TO_DATE,
    OUTDATED, /* The copy is missing, or only the original has changed. */
    EXPIRED,  /* The rules of both stores expire the original, and larder has done so already. */
    CHANGED_IN_LARDER,
    DELETED_IN_LARDER /* In a bucket with versioning, an older copy may have become current. */
};

struct pair {
    struct transfer_order order;
    const struct import_page_entry *entry;
    bool is_retry;
    struct description original, copy;
    enum relation relation;
    uint64_t digest;      /* The original's digest in the journal. */
    enum arrival arrival; /* Whether an earlier import has brought the original. */
    enum expiry_verdict expiry;
    const struct lifecycle_rule *rule; /* The rule of larder that expires the original. */
};

/* Makes one attempt at a key. Like the other steps in this file, it returns NULL on success, and
 * otherwise the remote that has failed. */
typedef struct remote *attempt(struct import_job *job, struct pair *pair);

/* --- Examining --- */

/* Sets pair->relation. Like every step, it returns NULL or the remote that has failed. */
static struct remote *relate(struct pair *pair)
{
    const struct description *original = &pair->original, *copy = &pair->copy;
    bool is_rewritten = description_is_rewritten(original, copy);
    bool looks_same = copy->exists && !is_rewritten && description_matches(original, copy);

    /* Deleting an object without versioning, or deleting a version, leaves no marker. */
    bool is_absent = !copy->exists && !copy->has_delete_marker;
    bool is_older_version =
        copy->has_version_id && is_rewritten && stamp_matches_copy(copy, original);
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
    if (!assumes_no_copy && !description_fetch(&pair->copy, &job->larder, job->bucket, key, NULL))
        return &job->larder;

    /* Use HEAD for an empty object, as later runs will. MinIO's GET can describe an empty encrypted
     * object differently, which would look like a change. */
    pair->order.has_bytes = is_optimistic && !pair->copy.exists && pair->entry->size &&
                            pair->entry->size <= TRANSFER_PIECE;
    if (!description_fetch(&pair->original, &job->source, job->bucket, key,
                           pair->order.has_bytes ? &job->bytes : NULL))
        return &job->source;

    description_refine_time(&pair->original, pair->entry);
    pair->expiry = expiry_judge(&job->rules, key, &pair->original, loop_wall_ms(), &pair->rule);
    pair->digest = journal_digest(key, pair->original.etag, pair->original.modified_ms);
    pair->arrival = find_arrival(job->import, pair);
    return relate(pair);
}

/* --- Changing the tags and the lock, without adding a version --- */

static void add_retention(struct buf *out, const struct description *original)
{
    char until[ISO_TIME_TEXT];
    buf_adds(out, "<Retention>");
    if (original->retention.mode && !original->is_retention_over)
        buf_addf(out, "<Mode>%s</Mode><RetainUntilDate>%s</RetainUntilDate>",
                 retention_mode_name(original->retention.mode),
                 iso_time_text(original->retention.until_ms, until));
    buf_adds(out, "</Retention>");
}

static void add_hold(struct buf *out, const struct description *original)
{
    buf_addf(out, "<LegalHold><Status>%s</Status></LegalHold>",
             original->values[OF_HOLD].len ? "ON" : "OFF");
}

static void add_tags(struct buf *out, const struct description *original)
{
    const struct buf *tags = &original->values[OF_TAGS];
    (void)tagging_document_add(out, buf_text(tags), tags->len);
}

static const struct {
    const char *headers;
    void (*add_document)(struct buf *out, const struct description *original);
} operations[PROPERTIES] = {
    [OF_RETENTION] = {"x-amz-bypass-governance-retention: true\n", add_retention},
    [OF_HOLD] = {"", add_hold},
    [OF_TAGS] = {"", add_tags},
};

/* Changes one property. The request also replaces the stamp, so that another run can continue from
 * the result. */
static bool put_property(struct import_job *job, const char *key, struct description *copy,
                         const struct description *original, enum property property)
{
    SCOPED_BUF headers = {}, body = {};
    const struct buf *old = &copy->values[property];
    uint64_t condition = import_stamp_condition(copy->stamp, buf_text(old), old->len);
    description_adopt(copy, original, property);

    buf_addf(&headers, "%s" IMPORT_HEADER ": %s%016" PRIx64 "\n", operations[property].headers,
             copy->stamp, condition);
    operations[property].add_document(&body, original);
    const struct remote_request request = {.method = "PUT",
                                           .bucket = job->bucket,
                                           .key = key,
                                           .query = property_queries[property],
                                           .headers = headers.data,
                                           .body = &body};

    return remote_send(&job->larder, &request);
}

/* Gives larder's object the original's properties, and updates `copy`. Each request fails with 412
 * if someone has changed what it would replace. After a failure, job->larder has the reason. */
static bool in_place_update(struct import_job *job, const char *key, struct description *copy,
                            const struct description *original)
{
    for (enum property i = 0; i < PROPERTIES; i++)
        if (description_differs_in(copy, original, i) && !put_property(job, key, copy, original, i))
            return false;

    /* If only a retention that is over has changed, setting the same tags renews the stamp. */
    if (stamp_matches_original(copy, original))
        return true;
    return put_property(job, key, copy, original, OF_TAGS);
}

/* --- Copying and checking --- */

/*
 * Returns the headers that make a request fail if the copy has changed or appeared since it was
 * examined. `more` is added only if the copy exists.
 */
static const char *conditions_for(const struct description *copy, const char *more,
                                  char lines[CONDITIONS_SIZE])
{
    (void)snprintf(lines, CONDITIONS_SIZE, "If-Match: \"%s\"\nIf-Unmodified-Since: %s\n%s",
                   copy->etag, copy->modified, more);
    return copy->exists ? lines : "If-None-Match: *\n";
}

/* Returns a description that shares the original's memory. */
static struct description without_tags(const struct description *original)
{
    struct description untagged = *original;
    untagged.properties[OF_TAGS] = (struct buf){};
    return untagged;
}

/* Uploads the object. If its tags do not fit into the request's headers, this marks them as lost,
 * so that no policy takes the object for an untagged one, and sets *lacks_tags. The stamp then
 * shows that the copy is outdated. */
static struct remote *upload(struct import_job *job, const struct pair *pair, bool *lacks_tags)
{
    static const char lost_tags[] = "x-amz-tagging: " TAGS_LOST "\n";
    char lines[CONDITIONS_SIZE], marked[CONDITIONS_SIZE + sizeof lost_tags];
    const char *conditions = conditions_for(&pair->copy, "", lines);
    struct remote *failed = transfer_store(&pair->order, conditions);
    *lacks_tags =
        failed == &job->larder && job->larder.http == 431 && pair->original.values[OF_TAGS].len;
    if (!*lacks_tags)
        return failed;

    struct description untagged = without_tags(&pair->original);
    struct transfer_order order = pair->order;
    order.original = &untagged;
    (void)snprintf(marked, sizeof marked, "%s%s", conditions, lost_tags);
    return transfer_store(&order, marked);
}

/* Adds the tags that upload() has left out. It fails with 412 if a client has changed the copy. */
static bool add_missing_tags(struct import_job *job, const struct pair *pair)
{
    /* Compute the copy's stamp, because a policy may deny reading an object with lost tags. */
    struct description copy = {}, untagged = without_tags(&pair->original);
    for (enum property i = 0; i < PROPERTIES; i++)
        description_adopt(&copy, &untagged, i);

    bool ok = put_property(job, pair->entry->key, &copy, &pair->original, OF_TAGS);
    description_free(&copy);
    return ok;
}

/* These two examine the response to the upload. In a dry run, they predict it. */
static bool keeps_time(const struct import_job *job, const struct pair *pair)
{
    if (job->import->is_dry_run)
        return pair->original.modified_ms && pair->original.modified_ms <= loop_wall_ms();
    return *remote_header(&job->larder, STORED_MODIFIED) != '\0';
}

static bool keeps_etag(const struct import_job *job, const struct pair *pair)
{
    if (job->import->is_dry_run)
        return transfer_knows_md5(&pair->order) || import_claim_count_parts(pair->original.etag);
    return strstr(remote_header(&job->larder, "ETag"), pair->original.etag) != NULL;
}

static void withdraw_announcement(struct import_job *job)
{
    if (job->announced)
        journal_withdraw(job->import->journal, job->announced);
    job->announced = 0;
}

/* Announces an original that the listing has not described, because it is hidden or has changed
 * since. After a failure, job->larder has the reason. */
static bool announce(struct import_job *job, const struct pair *pair)
{
    SCOPED_BUF why = {}, message = {};
    if (job->announced == pair->digest || pair->arrival != ARRIVAL_NEVER)
        return true;

    withdraw_announcement(job);
    if (journal_announce(job->import->journal, &pair->digest, 1, &why)) {
        job->announced = pair->digest;
        return true;
    }

    buf_addf(&message, "could not save the journal%s", buf_text(&why));
    job->larder.st = ST_OK;
    job->larder.http = 0;
    return remote_reject(&job->larder, buf_text(&message));
}

static struct remote *store(struct import_job *job, const struct pair *pair)
{
    bool lacks_tags = false;
    _Atomic uint64_t *counts = job->import->counts;
    if (job->import->is_dry_run) {
        import_print(job, pair->copy.exists ? "would replace" : "would copy", pair->entry->key, "");
    } else {
        if (!announce(job, pair))
            return &job->larder;

        struct remote *failed = upload(job, pair, &lacks_tags);
        if (!failed || (failed == &job->larder && remote_lost_response(failed)))
            job->announced = 0;
        if (failed)
            return failed;
    }

    if (pair->original.modified_ms > loop_wall_ms() + CLOCK_SKEW_MS)
        import_print(job, "new time for", pair->entry->key, ": the source's is in the future");

    counts[COUNT_COPIED]++;
    counts[COUNT_BYTES] += pair->original.size;
    counts[COUNT_NEW_TIME] += !keeps_time(job, pair);
    counts[COUNT_NEW_ETAG] += !keeps_etag(job, pair);
    counts[COUNT_DECRYPTED] += pair->original.is_encrypted;
    counts[COUNT_WITHOUT_EXTRAS] += pair->original.has_extras;

    if (lacks_tags && !add_missing_tags(job, pair))
        return &job->larder;
    return NULL;
}

/* Returns whether the original really lacks each property that the copy would lose. */
static bool confirm_removals(struct import_job *job, const struct pair *pair)
{
    for (enum property i = 0; i < PROPERTIES; i++)
        if (!pair->original.properties[i].len &&
            description_differs_in(&pair->copy, &pair->original, i) &&
            !property_is_readable(&job->source, job->bucket, pair->entry->key, i, ""))
            return false;
    return true;
}

/* Brings an outdated copy up to date. If only the tags or the lock differ, it changes them in
 * place, and otherwise it uploads the object again. It also uploads if a compliance lock has become
 * weaker, because the original must then be another version. */
static struct remote *update(struct import_job *job, struct pair *pair)
{
    struct description *original = &pair->original, *copy = &pair->copy;
    if (!copy->exists || !description_has_same_headers(copy, original) ||
        description_is_rewritten(original, copy))
        return store(job, pair);

    bool is_same = description_has_same_bytes(copy, original);
    bool is_locked = description_is_locked(copy) || description_is_locked(original);
    struct remote *failed = NULL;

    /* Compare the bytes of a locked object before uploading it again. The stamp cannot show that
     * they are the same if it covers an expired retention. */
    if (!is_same && is_locked && !transfer_knows_md5(&pair->order))
        failed = transfer_compare(&pair->order, copy->etag, &is_same);
    if (failed)
        return failed;
    if (!is_same)
        return store(job, pair);

    if (!confirm_removals(job, pair))
        return &job->source;
    if (!retention_may_change(&copy->retention, &original->retention, loop_wall_ms(), true))
        return store(job, pair);

    if (job->import->is_dry_run) {
        import_print(job, "would update", pair->entry->key, "");
    } else if (!in_place_update(job, pair->entry->key, copy, original)) {
        return &job->larder;
    }
    job->import->counts[COUNT_UPDATED]++;
    return NULL;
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

/* Ends the whole import. Only the first thread that gets here prints the error. */
static void stop_for_rule(struct import_job *job, const struct pair *pair)
{
    SCOPED_BUF rule = {}, key = {};
    if (atomic_exchange(&job->import->has_given_up, true))
        return;

    expiry_name_rule(&rule, pair->rule->id);
    key_encode(&key, pair->entry->key, strlen(pair->entry->key));
    job->import->counts[COUNT_ERRORS]++;

    output_error("the import has stopped, because larder's lifecycle rule %s would delete /%s/%s "
                 "earlier than the source would. Imported objects keep their age. Disable that "
                 "rule, or take the source's rules with --overwrite-settings and an access key "
                 "that may read them",
                 buf_text(&rule), job->bucket, buf_text(&key));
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
        stop_for_rule(job, pair);
        return NULL;
    }

    enum arrival arrival = is_deletion_unsure(pair) ? ARRIVAL_UNSURE : ARRIVAL_SURE;
    if (pair->relation == EXPIRED) {
        job->import->counts[COUNT_EXPIRED]++;
    } else if (pair->relation == UP_TO_DATE) {
        job->import->counts[COUNT_UNCHANGED]++;
        job->import->counts[COUNT_NEW_TIME] += *pair->copy.stamp && !pair->copy.has_kept_time;
    } else if (is_local_change(pair) && !may_undo(job->import, pair)) {
        report_kept(job, pair);
    } else {
        failed = pair->relation == OUTDATED ? update(job, pair) : store(job, pair);
        arrival = ARRIVAL_SURE;
    }

    if (failed || job->import->is_dry_run)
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

    /* Do not report kept objects again. They already decide the exit status. */
    if (failed || pair->relation == UP_TO_DATE || has_expired ||
        (is_local_change(pair) && job->import->counts[COUNT_KEPT]))
        return failed;

    report_difference(job, pair);
    return NULL;
}

/*
 * Handles a key that only larder lists. With `deletes`, the copy is deleted if it is an unchanged
 * import and the source no longer has the original.
 */
static struct remote *try_check_copy(struct import_job *job, struct pair *pair)
{
    char lines[CONDITIONS_SIZE];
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
    if (is_own)
        import->has_found_own_object = true;
    if (is_own || !import->deletes) {
        import->counts[COUNT_ONLY_IN_LARDER]++;
        return NULL;
    }

    /* Delete the copy, unless it has changed since it was examined. */
    char stamp[IMPORT_STAMP_LENGTH + 1], header[sizeof IMPORT_HEADER ": \n" + IMPORT_STAMP_LENGTH];
    stamp_for_marker(stamp, &pair->original);
    (void)snprintf(header, sizeof header, IMPORT_HEADER ": %s\n", stamp);
    const struct remote_request request = {.method = "DELETE",
                                           .bucket = job->bucket,
                                           .key = pair->entry->key,
                                           .headers = conditions_for(&pair->copy, header, lines)};
    if (!import->is_dry_run && !remote_send(&job->larder, &request))
        return &job->larder;

    import_print(job, import->is_dry_run ? "would delete" : "deleted", pair->entry->key, "");
    import->counts[COUNT_DELETED]++;
    return NULL;
}

/* Describes both objects, and returns the remote that has failed, if any. */
static struct remote *describe_both(struct import_job *job, struct pair *pair)
{
    const char *key = pair->entry->key;
    struct remote *failed = NULL;
    if (!description_fetch(&pair->copy, &job->larder, job->bucket, key, NULL))
        failed = &job->larder;
    if (!description_fetch(&pair->original, &job->source, job->bucket, key, NULL))
        failed = &job->source;
    return failed;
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

/* Runs `step`, retries it after a lost race or a temporary failure, and reports a final failure.
 * Each attempt examines both objects again, because a failed request may have taken effect. */
static void persist(struct import_job *job, const struct import_page_entry *entry, attempt *step,
                    const char *action)
{
    uint64_t since_ms = 0;
    for (unsigned tries = 0; !import_is_stopping(job->import); tries++) {
        struct pair pair = {.order = {job, entry->key, &pair.original, false},
                            .entry = entry,
                            .is_retry = tries > 0};
        const struct remote *failed = step(job, &pair);
        description_free(&pair.original);
        description_free(&pair.copy);

        if (!failed) {
            job->import->outages = 0;
            return;
        }

        /*
         * Retry after a lost race, after lifting the quota, or after a temporary failure of larder.
         * remote_send() has already retried the source's temporary failures.
         */
        bool lost_race = failed->http == 412 || failed->http == 409 || failed->http == 404;
        bool is_over_quota = xml_has_text(failed->error, "Code", "QuotaExceeded");
        bool should_retry = tries < RACES_MAX && lost_race;
        if (tries < RACES_MAX && !lost_race && is_over_quota)
            should_retry = import_lift_quota(job);
        if (!should_retry && failed == &job->larder && pair.original.exists)
            should_retry = remote_should_retry(failed, &since_ms);
        if (!should_retry) {
            job->import->counts[COUNT_IMPOSSIBLE] += pair.original.needs_key;
            (void)import_fail(job, action, entry->key, failed);
            return;
        }
    }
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
        withdraw_announcement(job);
    } else {
        const struct remote refusal = {
            .why = "a key must have 1 to 1,024 bytes and no NUL. Rename the object"};
        job->import->counts[COUNT_IMPOSSIBLE]++;
        (void)import_fail(job, "copy the key that begins with", entry->key, &refusal);
    }
    progress_share_update(&job->share, entry->size);
}

void import_check_original(struct import_job *job, const struct import_page_entry *entry)
{
    persist(job, entry, try_check_original, "compare");
}

void import_check_copy(struct import_job *job, const struct import_page_entry *entry)
{
    persist(job, entry, try_check_copy, job->import->deletes ? "compare or delete" : "compare");
}

void import_check_trace(struct import_job *job, const struct import_page_entry *entry)
{
    persist(job, entry, try_check_trace, "examine");
}

void import_check_ownership(struct import_job *job, const struct import_page_entry *entry)
{
    persist(job, entry, try_check_ownership, "examine");
}
