/*
 * A version cannot be inserted into a key's history, so the import of a key takes these steps:
 *
 * 1. Pair larder's versions with the source's (pairing.h).
 * 2. Give each old version its original's tags and lock.
 * 3. Append the originals that are newer than the newest pair, unless somebody has changed the key
 *    in larder. Each request names its predecessor (import_history.h), so no version arrives twice,
 *    and a concurrent write to larder wins.
 * 4. With --delete, destroy the copies that the source no longer has.
 * 5. If the current object was not appended, let object.c examine it like any other.
 *
 * A lock is read with its version's ID, and is stored by the same request as that version's bytes.
 */
#include "tools/larder/import/key_history.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/protocol/import_history.h"
#include "tools/larder/import/id_table.h"
#include "tools/larder/import/kept_upload.h"
#include "tools/larder/import/listing.h"
#include "tools/larder/import/object.h"
#include "tools/larder/import/pair.h"

/* A key that the source changes during its import is listed so often at most. */
enum { LISTINGS_MAX = 4 };

enum outcome {
    OUTCOME_FAILED, /* This has been reported. */
    OUTCOME_ARRIVED,
    OUTCOME_IMPOSSIBLE, /* No import can copy the version. This has been reported too. */
    OUTCOME_OUTDATED,   /* The source has destroyed or replaced the version since the listing. */
    OUTCOME_OVERTAKEN   /* A client has written the key in larder. */
};

/* The context of a step. */
struct version_step {
    struct key_history *history;
    struct chain_link *link;
    enum outcome outcome;
};

static bool is_null(const struct chain_link *link)
{
    return !strcmp(link->id, "null");
}

static bool is_newest_original(const struct key_history *history, const struct chain_link *link)
{
    return link == chain_newest(&history->originals);
}

static struct import_page_entry entry_of(const struct key_history *history,
                                         const struct chain_link *link)
{
    struct import_page_entry entry = {.size = link->size,
                                      .modified_ms = link->modified_ms,
                                      .is_marker = link->is_marker,
                                      .is_storable = true};
    (void)snprintf(entry.key, sizeof entry.key, "%s", history->key);
    (void)snprintf(entry.etag, sizeof entry.etag, "%s", link->etag);
    (void)snprintf(entry.version, sizeof entry.version, "%s", link->id);
    return entry;
}

/* Runs a step for one link. `pair` has the IDs and the place that the step needs. */
static enum outcome run_step(struct import_job *job, struct key_history *history,
                             struct chain_link *link, struct pair pair, pair_step *step,
                             const char *action)
{
    const struct import_page_entry entry = entry_of(history, link);
    struct version_step context = {history, link, OUTCOME_ARRIVED};
    pair.entry = &entry;
    pair.context = &context;

    if (!pair_persist(job, &pair, step, action) && context.outcome != OUTCOME_IMPOSSIBLE)
        return OUTCOME_FAILED;
    return context.outcome;
}

static void leave_out(struct import_job *job, const char *key, const char *version, const char *why)
{
    import_print_version(job, "left out", key, version, why);
    job->import->counts[COUNT_LEFT_OUT]++;
}

/* --- Listing --- */

bool key_history_read(struct import_job *job, struct s3_listing *listing, struct chain *chain,
                      bool *has_entry)
{
    const struct import_page_entry *entry = &listing->entry;
    char key[sizeof entry->key];
    memcpy(key, entry->key, sizeof key);
    if (!entry->is_latest) {
        (void)remote_reject(listing->remote, "it does not list a key's versions in their order. "
                                             "To do without them, add --current-only");
        return import_fail(job, "list the versions of", key, listing->remote);
    }

    do {
        /* A store lists the key again if the version at the end of a page has been destroyed. */
        if (entry->is_latest)
            chain_free(chain);

        struct chain_link *link = chain_add(chain, entry->version, entry->etag);
        link->size = entry->size;
        link->modified_ms = entry->modified_ms;
        link->is_marker = entry->is_marker;
        *has_entry = s3_listing_advance(job, listing);
    } while (*has_entry && entry->is_storable && !strcmp(entry->key, key));

    chain_reverse(chain);
    return !listing->has_failed && !import_is_stopping(job->import);
}

bool key_history_list(struct import_job *job, struct remote *remote, const char *key,
                      struct chain *chain)
{
    struct s3_listing listing = {.remote = remote, .bucket = job->bucket, .versions_prefix = key};
    bool has_entry = s3_listing_advance(job, &listing);
    bool ok = !listing.has_failed && !import_is_stopping(job->import);

    chain_free(chain);
    if (has_entry && listing.entry.is_storable && !strcmp(listing.entry.key, key))
        ok = key_history_read(job, &listing, chain, &has_entry);
    s3_listing_free(&listing);
    return ok;
}

/* --- The journal --- */

/* Unlike the digest of a current object, this one tells equal versions of one second apart. */
static uint64_t digest_of(const struct key_history *history, const struct chain_link *original)
{
    char identity[VERSION_SIZE + ETAG_SIZE + 24];
    (void)snprintf(identity, sizeof identity, "%s %s %" PRIu64, original->id, original->etag,
                   original->modified_ms);
    return journal_digest(history->key, identity, original->modified_ms);
}

static uint64_t digest_as_current(const struct key_history *history,
                                  const struct chain_link *original)
{
    return journal_digest(history->key, original->etag, original->modified_ms);
}

/* No client can delete anything in a closed bucket, so what is missing there has never arrived. */
static enum arrival find_arrival(const struct import_job *job, const struct key_history *history,
                                 const struct chain_link *original)
{
    const struct journal *journal = job->import->journal;
    if (job->is_closed)
        return ARRIVAL_NEVER;

    /* An import may have copied the object before its bucket had versioning. */
    enum arrival arrival = journal_find(journal, digest_of(history, original));
    if (arrival == ARRIVAL_NEVER && !history->copies.count && is_newest_original(history, original))
        return journal_find(journal, digest_as_current(history, original));
    return arrival;
}

static bool needs_announcement(const struct import_job *job, uint64_t digest)
{
    return !job->is_closed && !job->import->is_dry_run &&
           journal_find(job->import->journal, digest) == ARRIVAL_NEVER;
}

void key_history_add_digests(const struct import_job *job, const struct key_history *history,
                             struct buf *digests)
{
    for (size_t i = 0; i < history->originals.count; i++) {
        uint64_t digest = digest_of(history, &history->originals.links[i]);
        if (needs_announcement(job, digest))
            buf_add(digests, &digest, sizeof digest);
    }
}

/* Confirms the originals that larder has, and withdraws the announcements of the others. */
static void settle_journal(const struct import_job *job, const struct key_history *history)
{
    struct journal *journal = job->import->journal;
    if (job->import->is_dry_run)
        return;

    for (size_t i = 0; i < history->originals.count; i++) {
        const struct chain_link *original = &history->originals.links[i];
        uint64_t digest = digest_of(history, original);
        bool has_arrived = original->partner != NO_PARTNER;
        if (has_arrived && original->was_sent && i + 1 == history->originals.count)
            journal_add(journal, digest_as_current(history, original), ARRIVAL_SURE);

        if (has_arrived)
            journal_add(journal, digest, ARRIVAL_SURE);
        else if (!original->was_sent && needs_announcement(job, digest))
            journal_withdraw(journal, digest);
    }
}

/* --- Step 1: pairing --- */

static struct remote *try_examine(struct import_job *job, struct pair *pair)
{
    struct chain_link *link = ((struct version_step *)pair->context)->link;
    const struct description *copy = &pair->copy;
    struct remote *failed = pair_describe_copy(job, pair);
    if (failed && !copy->needs_key) /* An import never stores an object with a client's key. */
        return failed;

    pair->original.origin = description_origin(&job->source);
    link->provenance = PROVENANCE_OWN;
    if (stamp_matches_copy(copy, &pair->original))
        link->provenance = PROVENANCE_IMPORT;
    else if (!strcmp(copy->stamp, IMPORT_STAMP_EXPIRED))
        link->provenance = PROVENANCE_EXPIRY;

    link->has_kept_time = copy->has_kept_time;
    link->is_locked = description_is_locked(copy);
    return NULL;
}

/* Finds a copy's provenance, unless that is known. Returns false after an error. */
static bool examine(struct import_job *job, struct key_history *history, struct chain_link *copy)
{
    return copy->provenance != PROVENANCE_UNEXAMINED ||
           run_step(job, history, copy, (struct pair){.copy_version = copy->id}, try_examine,
                    "examine") != OUTCOME_FAILED;
}

static bool find_pairs(struct import_job *job, struct key_history *history)
{
    pairing_match_exactly(&history->originals, &history->copies);
    for (size_t i = 0; i < history->copies.count; i++) {
        struct chain_link *copy = &history->copies.links[i];
        if (copy->partner == NO_PARTNER && !examine(job, history, copy))
            return false;
    }

    pairing_match_the_rest(&history->originals, &history->copies);
    return true;
}

/* --- Step 2: the versions that have arrived --- */

/* Returns whether the source still has the version that it has listed. It can replace the version
 * "null", which then keeps that ID. */
static bool is_as_listed(const struct pair *pair, const struct chain_link *original)
{
    return pair->original.exists &&
           (!is_null(original) || (pair->original.size == original->size &&
                                   pair->original.modified_ms == original->modified_ms));
}

static struct remote *try_compare(struct import_job *job, struct pair *pair)
{
    const struct version_step *step = pair->context;
    const struct description *original = &pair->original, *copy = &pair->copy;
    struct remote *failed = pair_describe_copy(job, pair);
    if (!failed)
        failed = pair_describe_original(job, pair, false);
    if (failed || !copy->exists || !is_as_listed(pair, step->link))
        return failed;

    /* After a rebuild of the index, a copy with a new ETag has no stamp to vouch for its bytes. */
    bool looks_same = description_matches(original, copy) &&
                      (!*copy->stamp || !strcmp(original->etag, copy->etag));
    if (looks_same || stamp_matches_original(copy, original))
        return NULL;

    if (!stamp_matches_copy(copy, original)) {
        leave_out(job, pair->entry->key, pair->version,
                  ": its tags or its lock may have been changed in both stores");
        return NULL;
    }

    bool needs_upload;
    failed = pair_update_in_place(job, pair, &needs_upload);
    if (!failed && needs_upload)
        leave_out(job, pair->entry->key, pair->version,
                  ": larder's version differs, and cannot be replaced");
    return failed;
}

/* Updates the old versions up to the newest pair, and names those that are missing among them. */
static void compare_pairs(struct import_job *job, struct key_history *history)
{
    size_t end = pairing_first_unpaired(&history->originals);
    for (size_t i = 0; i < end && !import_is_stopping(job->import); i++) {
        struct chain_link *original = &history->originals.links[i];
        progress_share_update(&(struct progress_share){job->import->progress, 0}, original->size);
        if (original->partner == NO_PARTNER) {
            bool was_deleted = find_arrival(job, history, original) == ARRIVAL_SURE;
            leave_out(job, history->key, original->id,
                      was_deleted ? ": it was deleted in larder"
                                  : ": larder has a newer version already");
            continue;
        }

        const struct chain_link *copy = &history->copies.links[original->partner];
        id_table_add(job->import->ids,
                     (struct id_row){job->bucket, history->key, original->id, copy->id});

        bool is_current =
            is_newest_original(history, original) && copy == chain_newest(&history->copies);
        const struct pair pair = {
            .version = original->id, .copy_version = copy->id, .is_old = true};
        if (!original->is_marker && !is_current)
            (void)run_step(job, history, original, pair, try_compare, "compare");
    }
}

/* --- Step 3: appending --- */

/* Appends the line that puts a new version after larder's newest. A version "null" stays one, and
 * so replaces its predecessor of that name, unless that was written in larder. */
static const char *add_place(struct buf *line, const struct key_history *history,
                             const struct chain_link *original)
{
    const struct chain_link *newest = chain_newest(&history->copies);
    bool stays_null = is_null(original);
    for (size_t i = 0; stays_null && i < history->copies.count; i++) {
        const struct chain_link *copy = &history->copies.links[i];
        bool is_replaceable = copy->partner == NO_PARTNER
                                  ? copy->provenance != PROVENANCE_OWN || copy == newest
                                  : original->partner == i;
        stays_null = !is_null(copy) || is_replaceable;
    }

    buf_addf(line, IMPORT_AFTER_HEADER ": %s%s\n", newest ? newest->id : IMPORT_AFTER_NOTHING,
             stays_null ? IMPORT_AFTER_AS_NULL : "");
    return buf_text(line);
}

/* Adds the new copy of the step's original to larder's chain. */
static void note_arrival(const struct version_step *step, const char *id, const char *etag)
{
    struct key_history *history = step->history;
    struct chain *copies = &history->copies;
    bool replaces_null = !strcmp(id, "null");
    for (size_t i = 0; replaces_null && i < copies->count; i++)
        copies->links[i].is_gone |= is_null(&copies->links[i]);

    struct chain_link *copy = chain_add(copies, id, etag);
    copy->is_marker = step->link->is_marker;
    copy->provenance = PROVENANCE_IMPORT;
    copy->partner = (size_t)(step->link - history->originals.links);
    step->link->partner = copies->count - 1;
}

static struct remote *try_add_marker(struct import_job *job, struct pair *pair)
{
    const struct version_step *step = pair->context;
    const char *key = pair->entry->key, *id = "";
    if (job->import->is_dry_run) {
        import_print_version(job, "would copy", key, pair->version, ", a delete marker");
    } else {
        SCOPED_BUF conditions = {};
        char stamp[IMPORT_STAMP_LENGTH + 1];
        pair->original.origin = description_origin(&job->source);
        stamp_for_marker(stamp, &pair->original);

        const struct kept_marker marker = {job->bucket, key, pair_add_conditions(&conditions, pair),
                                           stamp, step->link->modified_ms};
        if (!kept_upload_marker(&job->larder, &marker))
            return &job->larder;
        id = remote_header(&job->larder, "x-amz-version-id");
    }

    id_table_add(job->import->ids, (struct id_row){job->bucket, key, pair->version, id});
    job->import->counts[COUNT_MARKERS]++;
    note_arrival(step, id, "");
    return NULL;
}

/* Describes the step's original, and sets the outcome if it cannot be appended. */
static struct remote *check_original(struct import_job *job, struct pair *pair, bool wants_bytes)
{
    struct version_step *step = pair->context;
    struct remote *failed = pair_describe_original(job, pair, wants_bytes);
    if (pair->original.needs_key) {
        step->outcome = OUTCOME_IMPOSSIBLE;
    } else if (!failed && !is_as_listed(pair, step->link)) {
        step->outcome = OUTCOME_OUTDATED;
    } else if (!failed && !pair->is_old && pair->expiry == EXPIRY_PREMATURE) {
        pair_stop_for_rule(job, pair);
        step->outcome = OUTCOME_FAILED;
    }
    return failed;
}

static struct remote *try_check_original(struct import_job *job, struct pair *pair)
{
    return check_original(job, pair, false);
}

/* A store silently omits a lock that the access key may not read, so ask once for each key. */
static bool check_locks_are_readable(struct import_job *job, const struct pair *pair)
{
    struct key_history *history = ((struct version_step *)pair->context)->history;
    const struct object_name name = {job->bucket, history->key, pair->version};
    if (!job->has_locks || !pair->is_old || history->has_readable_locks)
        return true;

    for (enum property i = OF_RETENTION; i <= OF_HOLD; i++)
        if (!pair->original.properties[i].len && !property_is_readable(&job->source, name, i))
            return false;
    history->has_readable_locks = true;
    return true;
}

static struct remote *try_add_object(struct import_job *job, struct pair *pair)
{
    struct version_step *step = pair->context;
    struct remote *failed = check_original(job, pair, !job->import->is_dry_run && !pair->is_retry);
    if (failed || step->outcome != OUTCOME_ARRIVED)
        return failed;
    if (!check_locks_are_readable(job, pair))
        return &job->source;

    /* The newer versions must wait, so that this one can still take its place. */
    if (pair_is_unencryptable(job, pair)) {
        job->import->counts[COUNT_UNENCRYPTABLE]++;
        step->outcome = job->import->is_dry_run ? OUTCOME_IMPOSSIBLE : OUTCOME_FAILED;
        return NULL;
    }

    pair->arrival = ARRIVAL_SURE; /* The key's versions have been announced together. */
    failed = pair_store(job, pair);
    if (!failed)
        note_arrival(step, pair->copy.version_id, pair->copy.etag);
    return failed;
}

/* Finds out whether a request that has failed has taken effect, or has lost a race. */
static void find_newest(struct import_job *job, struct version_step *step)
{
    struct key_history *history = step->history;
    struct chain present = {};
    if (!key_history_list(job, &job->larder, history->key, &present)) {
        chain_free(&present);
        step->outcome = OUTCOME_FAILED;
        return;
    }

    const struct chain_link *found = chain_newest(&present), *wanted = step->link;
    const struct chain_link *expected = chain_newest(&history->copies);
    bool has_same_id = found && expected ? !strcmp(found->id, expected->id) : found == expected;
    bool has_arrived = false;
    if (found && found->is_marker == wanted->is_marker && found->size == wanted->size) {
        bool has_time = found->modified_ms == wanted->modified_ms;
        has_arrived = has_same_id ? has_time && is_null(found) && !strcmp(found->etag, wanted->etag)
                                  : has_time || !strcmp(found->etag, wanted->etag);
    }

    if (has_arrived) {
        id_table_add(job->import->ids,
                     (struct id_row){job->bucket, history->key, wanted->id, found->id});
        note_arrival(step, found->id, found->etag);
        step->link->was_sent = true;
    } else if (!has_same_id) {
        step->outcome = OUTCOME_OVERTAKEN;
    }

    chain_free(&present);
}

static struct remote *try_append(struct import_job *job, struct pair *pair)
{
    struct version_step *step = pair->context;
    if (pair->is_retry && step->link->partner == NO_PARTNER)
        find_newest(job, step);
    if (step->outcome != OUTCOME_ARRIVED)
        return NULL;

    /* An earlier attempt has stored the version, but perhaps not all of its tags. */
    if (step->link->partner != NO_PARTNER) {
        pair->copy_version = step->history->copies.links[step->link->partner].id;
        return step->link->is_marker ? NULL : try_compare(job, pair);
    }

    /* The ID alone would not show that a client has replaced the version "null". */
    const struct chain_link *newest = chain_newest(&step->history->copies);
    pair->copy.exists = newest && !newest->is_marker;
    (void)snprintf(pair->copy.etag, sizeof pair->copy.etag, "%s", newest ? newest->etag : "");

    struct remote *failed =
        step->link->is_marker ? try_add_marker(job, pair) : try_add_object(job, pair);
    step->link->was_sent |= step->link->partner != NO_PARTNER ||
                            (failed == &job->larder && remote_lost_response(failed));
    return failed;
}

static enum outcome append(struct import_job *job, struct key_history *history,
                           struct chain_link *original)
{
    SCOPED_BUF place = {};
    const struct pair pair = {.version = original->id,
                              .place = add_place(&place, history, original),
                              .is_old = !is_newest_original(history, original)};

    job->share = (struct progress_share){job->import->progress, 0};
    enum outcome outcome = run_step(job, history, original, pair, try_append, "copy");
    progress_share_update(&job->share, original->size);
    job->share = (struct progress_share){};
    return outcome;
}

static bool may_copy_deleted(const struct import *import)
{
    return import->overwrites || import->copies_deleted;
}

/* Names the versions that the source has not returned, unless it has destroyed them meanwhile. */
static void report_unreturned(struct import_job *job, const char *key, struct chain *unreturned)
{
    struct chain listed = {};
    if (unreturned->count && key_history_list(job, &job->source, key, &listed))
        pairing_match_exactly(&listed, unreturned);

    for (size_t i = 0; i < unreturned->count; i++)
        if (unreturned->links[i].partner != NO_PARTNER)
            leave_out(job, key, unreturned->links[i].id,
                      ": the source lists it, but does not return it");
    chain_free(&listed);
}

/* Appends the originals from `first` on, and returns the outcome of the last one that it tried. */
static enum outcome append_all(struct import_job *job, struct key_history *history, size_t first)
{
    struct chain *originals = &history->originals;
    struct chain_link *newest = chain_newest(originals);

    /* If the current object cannot arrive, clients would take an old version for it. */
    enum outcome outcome = OUTCOME_ARRIVED;
    if (first + 1 < originals->count && !newest->is_marker)
        outcome = run_step(job, history, newest, (struct pair){.version = newest->id},
                           try_check_original, "copy");

    struct chain unreturned = {};
    for (size_t i = first; i < originals->count && outcome == OUTCOME_ARRIVED; i++) {
        struct chain_link *original = &originals->links[i];
        if (find_arrival(job, history, original) == ARRIVAL_SURE && !may_copy_deleted(job->import))
            leave_out(job, history->key, original->id, ": it was deleted in larder");
        else
            outcome = append(job, history, original);

        if (original != newest && outcome == OUTCOME_OUTDATED) {
            struct chain_link *link = chain_add(&unreturned, original->id, original->etag);
            link->size = original->size;
            link->modified_ms = original->modified_ms;
        }
        if (original != newest && (outcome == OUTCOME_IMPOSSIBLE || outcome == OUTCOME_OUTDATED))
            outcome = OUTCOME_ARRIVED;
    }

    report_unreturned(job, history->key, &unreturned);
    chain_free(&unreturned);
    return outcome;
}

/* Returns whether larder's newest version, which has been examined, may get a successor. */
static bool may_follow(const struct import_job *job, const struct chain_link *newest)
{
    const struct import *import = job->import;
    if (!newest || newest->provenance != PROVENANCE_OWN || import->overwrites)
        return true;

    /* A copy in a closed bucket cannot have been changed, but a rebuild may have taken its stamp.
     */
    return (job->is_closed && newest->partner != NO_PARTNER) ||
           (newest->is_marker && import->copies_deleted);
}

/* Returns whether a client may have destroyed the newest original's copy, or that of an original
 * which could not take its place later. */
static enum arrival find_deletion(const struct import_job *job, const struct key_history *history,
                                  size_t first)
{
    const struct chain *originals = &history->originals;
    if (may_copy_deleted(job->import))
        return ARRIVAL_NEVER;

    for (size_t i = first; i < originals->count; i++)
        if (find_arrival(job, history, &originals->links[i]) == ARRIVAL_UNSURE)
            return ARRIVAL_UNSURE;
    return find_arrival(job, history, chain_newest(originals));
}

/* --- Step 4: destroying --- */

static struct remote *try_destroy(struct import_job *job, struct pair *pair)
{
    const struct chain_link *copy = ((struct version_step *)pair->context)->link;
    SCOPED_BUF lines = {};
    pair->copy.exists = !copy->is_marker;
    memcpy(pair->copy.etag, pair->entry->etag, sizeof pair->copy.etag);
    buf_adds(&lines, IMPORT_MARK_LINE);

    const struct remote_request request = {.method = "DELETE",
                                           .bucket = job->bucket,
                                           .key = pair->entry->key,
                                           .version = copy->id,
                                           .headers = pair_add_conditions(&lines, pair)};
    if (!job->import->is_dry_run && !remote_send(&job->larder, &request) && job->larder.http != 404)
        return &job->larder;

    import_print_version(job, job->import->is_dry_run ? "would destroy" : "destroyed",
                         pair->entry->key, copy->id, "");
    return NULL;
}

/* Destroys the obsolete copies, the oldest first, so that none of them becomes current. Returns
 * false after an error. */
static bool destroy_obsolete(struct import_job *job, struct key_history *history)
{
    struct chain *copies = &history->copies;
    size_t end = import_deletes(job) ? pairing_end_of_removal(copies) : 0;
    for (size_t i = 0; i < copies->count; i++) {
        struct chain_link *copy = &copies->links[i];
        if (i >= end || !pairing_is_obsolete(copy)) {
            job->import->counts[COUNT_SURPLUS_VERSIONS] += copy->partner == NO_PARTNER &&
                                                           copy->provenance == PROVENANCE_IMPORT &&
                                                           !copy->is_gone;
            continue;
        }

        const struct pair pair = {.copy_version = copy->id};
        if (run_step(job, history, copy, pair, try_destroy, "delete") == OUTCOME_FAILED)
            return false;
        copy->is_gone = true;
        job->import->counts[COUNT_DELETED_VERSIONS]++;
    }
    return true;
}

/* --- Step 5: the current object --- */

static void import_current(struct import_job *job, const struct key_history *history)
{
    const struct chain_link *original = chain_newest(&history->originals);
    const struct chain_link *copy = chain_newest(&history->copies);
    SCOPED_BUF place = {};

    if (original && !original->is_marker) {
        const struct import_page_entry entry = entry_of(history, original);
        import_current_version(job, &entry, add_place(&place, history, original));
    } else if (copy && !copy->is_marker && import_deletes(job)) {
        const struct import_page_entry entry = entry_of(history, copy);
        import_remove_copy(job, &entry);
    }
}

/* --- One key --- */

static void report_deletion(struct import_job *job, struct key_history *history,
                            enum arrival arrival)
{
    const struct chain_link *original = chain_newest(&history->originals);
    const struct chain_link *copy = chain_newest(&history->copies);

    /* A lifecycle rule may be the cause, which object.c can tell for an object. */
    bool may_have_expired = job->rules.larder && arrival == ARRIVAL_SURE &&
                            (!copy || copy->provenance == PROVENANCE_EXPIRY);
    if (may_have_expired && original->is_marker) {
        job->import->counts[COUNT_EXPIRED]++;
    } else if (may_have_expired) {
        import_current(job, history);
    } else {
        import_print(job, "kept", history->key,
                     arrival == ARRIVAL_SURE ? ": it was deleted in larder"
                                             : ": it " MAY_BE_DELETED);
        job->import->counts[COUNT_KEPT]++;
    }
}

/* Names the newer originals of a key that a client has changed. */
static void report_change(struct import_job *job, const struct key_history *history)
{
    const struct chain *originals = &history->originals;
    for (size_t i = pairing_first_unpaired(originals); i < originals->count; i++)
        if (i + 1 < originals->count || originals->links[i].is_marker)
            leave_out(job, history->key, originals->links[i].id,
                      ": the key was changed in larder, or imported from another URL");

    /* The current object has its own message. */
    if (!chain_newest(originals)->is_marker)
        import_current(job, history);
}

/* Takes the steps 3 to 5. Returns false if the source's listing of the key is outdated. */
static bool catch_up(struct import_job *job, struct key_history *history)
{
    size_t first = pairing_first_unpaired(&history->originals);
    struct chain_link *newest = chain_newest(&history->copies);
    if (first == history->originals.count) {
        /* In a dry run, the copies that would be destroyed are still there. */
        bool ok = destroy_obsolete(job, history);
        if (ok && !(job->import->is_dry_run && newest && newest->is_gone))
            import_current(job, history);
        return true;
    }

    if (newest && !examine(job, history, newest))
        return true;
    if (!may_follow(job, newest)) {
        report_change(job, history);
        return true;
    }

    enum arrival deletion = find_deletion(job, history, first);
    if (deletion != ARRIVAL_NEVER) {
        report_deletion(job, history, deletion);
        return true;
    }

    enum outcome outcome = append_all(job, history, first);
    if (outcome == OUTCOME_ARRIVED)
        (void)destroy_obsolete(job, history);
    else if (outcome == OUTCOME_OVERTAKEN)
        report_change(job, history);
    return outcome != OUTCOME_OUTDATED;
}

static struct remote *try_confirm_absence(struct import_job *job, struct pair *pair)
{
    struct version_step *step = pair->context;
    struct remote *failed = pair_describe_original(job, pair, false);
    if (pair->original.exists || pair->original.has_delete_marker || pair->original.needs_key)
        step->outcome = OUTCOME_OUTDATED;
    return pair->original.needs_key ? NULL : failed;
}

/* Handles a key that the source has not listed. MinIO may merely hide it (drives.h), and another
 * store may list it in another place. */
static void import_absence(struct import_job *job, struct key_history *history)
{
    bool has_import = false;
    if (!find_pairs(job, history))
        return;
    for (size_t i = 0; i < history->copies.count; i++)
        has_import |= history->copies.links[i].provenance == PROVENANCE_IMPORT;
    if (!has_import)
        return;

    struct chain listed = {};
    bool is_absent = key_history_list(job, &job->source, history->key, &listed) && !listed.count;
    chain_free(&listed);
    if (!is_absent)
        return;

    enum outcome outcome = run_step(job, history, chain_newest(&history->copies), (struct pair){},
                                    try_confirm_absence, "compare");
    if (outcome == OUTCOME_ARRIVED)
        (void)catch_up(job, history);
    else if (outcome == OUTCOME_OUTDATED)
        import_current(job, history);
}

/* Lists the key again in both stores. Returns false if nothing is left to do. */
static bool start_over(struct import_job *job, struct key_history *history)
{
    SCOPED_BUF digests = {};
    if (!key_history_list(job, &job->source, history->key, &history->originals) ||
        !key_history_list(job, &job->larder, history->key, &history->copies))
        return false;
    if (!history->originals.count) {
        import_absence(job, history);
        return false;
    }

    key_history_add_digests(job, history, &digests);
    return import_announce(job, &digests);
}

void key_history_import(struct import_job *job, struct key_history *history)
{
    job->share = (struct progress_share){};
    if (!history->originals.count) {
        import_absence(job, history);
        return;
    }

    /* The two listings were read side by side, which misses a key if they sort it differently. */
    bool ok = !import_is_stopping(job->import);
    if (ok && !history->copies.count && !job->was_empty)
        ok = key_history_list(job, &job->larder, history->key, &history->copies);
    ok = ok && find_pairs(job, history);
    if (ok)
        compare_pairs(job, history);

    for (unsigned listings = 1;; listings++) {
        bool is_outdated = ok && !catch_up(job, history);
        settle_journal(job, history);
        if (!is_outdated || listings == LISTINGS_MAX || job->import->is_dry_run ||
            !start_over(job, history))
            return;
        ok = find_pairs(job, history);
    }
}

void key_history_free(struct key_history *history)
{
    free(history->key);
    chain_free(&history->originals);
    chain_free(&history->copies);
}
