/* Imports one bucket; see bucket.h. The main thread reads the listings, and hands each key to a
 * worker. */
#include "tools/larder/import/bucket.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/format/lifecycle/rules.h"
#include "common/format/xml.h"
#include "tools/larder/import/drives.h"
#include "tools/larder/import/history.h"
#include "tools/larder/import/job.h"
#include "tools/larder/import/journal.h"
#include "tools/larder/import/key_history.h"
#include "tools/larder/import/key_search.h"
#include "tools/larder/import/listing.h"
#include "tools/larder/import/object.h"
#include "tools/larder/import/page.h"
#include "tools/larder/import/remote.h"
#include "tools/larder/import/settings.h"
#include "tools/larder/terminal/workers.h"

/* So many keys are searched for a trace of an import if the source lacks their bucket. */
enum { TRACE_SAMPLE = 1000 };

typedef void entry_handler(struct import_job *job, const struct import_page_entry *entry);

struct task {
    entry_handler *handle; /* If it is NULL, the task is the `history` of a key. */
    struct key_history history;
    struct import_page_entry entry;
};

/* --- Workers --- */

static void end_worker(void *state)
{
    struct import_job *job = state;
    remote_close(&job->source);
    remote_close(&job->larder);
    buf_free(&job->bytes);
    free(job);
}

static void *begin_worker(void *arg)
{
    const struct import_job *parent = arg;
    struct import_job *job = xmalloc(sizeof *job);
    *job = (struct import_job){.import = parent->import,
                               .bucket = parent->bucket,
                               .was_empty = parent->was_empty,
                               .has_locks = parent->has_locks,
                               .may_have_acls = parent->may_have_acls,
                               .has_history = parent->has_history,
                               .is_closed = parent->is_closed,
                               .rules = parent->rules};
    if (remote_open(&job->source, &parent->source.endpoint) &&
        remote_open(&job->larder, &parent->larder.endpoint))
        return job;

    end_worker(job);
    return NULL;
}

static void work(void *job, void *item)
{
    struct task *task = item;
    if (task->handle)
        task->handle(job, &task->entry);
    else
        key_history_import(job, &task->history);

    key_history_free(&task->history);
    free(task);
}

static void submit(struct workers *workers, entry_handler *handle,
                   const struct import_page_entry *entry)
{
    const struct task task = {.handle = handle, .entry = *entry};
    workers_submit_copy(workers, &task, sizeof task);
}

static void run_pass(struct import_job *job,
                     void (*pass)(struct import_job *job, struct workers *workers))
{
    const struct workers_callbacks callbacks = {begin_worker, work, end_worker, job};
    struct workers *workers = workers_new(job->import->jobs, &callbacks);
    if (!workers) {
        output_error("could not import /%s/: out of threads or open files. Use fewer --jobs",
                     job->bucket);
        job->import->has_given_up = true;
        return;
    }

    pass(job, workers);
    workers_finish(workers);
}

/* --- Copying --- */

static void end_search(struct import_job *job)
{
    key_search_free(job->search);
    job->search = NULL;
}

/* Announces the entries in `batch`, which is an array, hands them to the workers, and clears it. */
static void submit_batch(struct import_job *job, struct workers *workers, struct buf *batch)
{
    const struct import_page_entry *entries = (const void *)batch->data;
    size_t count = batch->len / sizeof *entries;
    SCOPED_BUF digests = {};
    if (import_is_stopping(job->import))
        return;

    for (size_t i = 0; i < count; i++) {
        uint64_t digest = import_digest_to_announce(job->import, &entries[i]);
        if (digest)
            buf_add(&digests, &digest, sizeof digest);
    }
    if (!import_announce(job, &digests))
        return;

    /* Submit the entries even if the import is stopping, because the workers withdraw them. */
    for (size_t i = 0; i < count; i++)
        submit(workers, import_object, &entries[i]);
    buf_clear(batch);
}

static void copy_objects(struct import_job *job, struct workers *workers)
{
    struct s3_listing listing = {.remote = &job->source, .bucket = job->bucket};
    SCOPED_BUF batch = {};
    while (s3_listing_advance(job, &listing)) {
        if (job->search)
            key_search_add_listed(job->search, listing.entry.key);

        buf_add(&batch, &listing.entry, sizeof listing.entry);
        if (batch.len == NUMBER_LIST_MAX * sizeof listing.entry)
            submit_batch(job, workers, &batch);
    }
    submit_batch(job, workers, &batch);

    if (listing.has_failed)
        end_search(job); /* The bucket may be too large for it. */
    s3_listing_free(&listing);
}

static bool is_denied(struct import_job *job, const char *key, const char *query)
{
    return !remote_get(&job->source, job->bucket, key, query) && job->source.http == 403;
}

/* Checks that the source's access key may read tags and locks, because a store silently leaves them
 * out otherwise. Returns false if the bucket is known to have object lock, and its objects would
 * arrive unlocked. */
static bool check_permissions(struct import_job *job, const char *key)
{
    const char *why = "the source's access key may not read them";
    job->has_checked_permissions = true;
    if (is_denied(job, key, "tagging="))
        import_omit_as(job, OMITTED_DATA, "any tags of objects", why);

    if (!is_denied(job, key, "retention=") && !is_denied(job, key, "legal-hold="))
        return true;
    import_omit_as(job, OMITTED_DATA, "any locks of objects", why);
    if (!remote_get(&job->larder, job->bucket, NULL, "object-lock=") &&
        !remote_get(&job->source, job->bucket, NULL, "object-lock="))
        return true;

    (void)remote_reject(&job->source,
                        "its access key needs s3:GetObjectRetention and s3:GetObjectLegalHold");
    return import_fail(job, "import", "", &job->source);
}

/* --- Copying histories --- */

/* The keys whose versions are announced together. */
struct history_batch {
    struct key_history keys[NUMBER_LIST_MAX];
    size_t count;
    struct buf digests;
};

static void submit_histories(struct import_job *job, struct workers *workers,
                             struct history_batch *batch)
{
    bool is_announced = !import_is_stopping(job->import) && import_announce(job, &batch->digests);
    for (size_t i = 0; i < batch->count; i++) {
        const struct task task = {.history = batch->keys[i]};
        if (is_announced)
            workers_submit_copy(workers, &task, sizeof task);
        else
            key_history_free(&batch->keys[i]);
    }

    batch->count = 0;
    buf_free(&batch->digests);
}

/* Takes over the history, and hands the batch to the workers if it is full. */
static void add_history(struct import_job *job, struct workers *workers,
                        struct history_batch *batch, struct key_history history)
{
    for (size_t i = 0; i < history.originals.count; i++)
        job->left.has_ids |= strcmp(history.originals.links[i].id, "null") != 0;

    key_history_add_digests(job, &history, &batch->digests);
    batch->keys[batch->count++] = history;
    if (!batch->digests.len || batch->count == countof(batch->keys) ||
        batch->digests.len >= NUMBER_LIST_MAX * sizeof(uint64_t))
        submit_histories(job, workers, batch);
}

/* Reads the versions of the source's next key. Returns false if the import must not continue. */
static bool read_originals(struct import_job *job, struct s3_listing *listing,
                           struct key_history *history, bool *has_entry)
{
    if (job->search)
        key_search_add_listed(job->search, history->key);
    if (!job->has_checked_permissions && !check_permissions(job, history->key))
        return false;
    return key_history_read(job, listing, &history->originals, has_entry);
}

/* Walks both lists of versions in key order, and hands each key to a worker. */
static void copy_histories(struct import_job *job, struct workers *workers)
{
    struct s3_listing originals = {
        .remote = &job->source, .bucket = job->bucket, .versions_prefix = ""};
    struct s3_listing copies = {
        .remote = &job->larder, .bucket = job->bucket, .versions_prefix = ""};
    struct history_batch batch = {};
    bool has_original = s3_listing_advance(job, &originals);
    bool has_copy = !job->was_empty && s3_listing_advance(job, &copies);
    bool ok = true;

    while (ok && (has_original || has_copy) && !originals.has_failed && !copies.has_failed) {
        if (has_original && !originals.entry.is_storable) {
            if (originals.entry.is_latest) /* This reports the key. */
                submit(workers, import_object, &originals.entry);
            has_original = s3_listing_advance(job, &originals);
            continue;
        }

        /* This is negative if only the source lists the key, and positive if only larder does. */
        int order = has_original && has_copy ? strcmp(originals.entry.key, copies.entry.key)
                                             : has_copy - has_original;
        struct key_history history = {
            .key = xstrdup(order <= 0 ? originals.entry.key : copies.entry.key)};
        if (order <= 0)
            ok = read_originals(job, &originals, &history, &has_original);
        if (ok && order >= 0)
            ok = key_history_read(job, &copies, &history.copies, &has_copy);

        if (ok && (order <= 0 || import_deletes(job)))
            add_history(job, workers, &batch, history);
        else
            key_history_free(&history);
    }
    submit_histories(job, workers, &batch);

    if (!ok || originals.has_failed || copies.has_failed)
        end_search(job); /* It would take the remaining keys for hidden ones. */
    s3_listing_free(&originals);
    s3_listing_free(&copies);
}

/* MinIO lists the versions of some hidden keys if it is asked for that very key. */
static void submit_hidden_history(struct import_job *job, struct workers *workers,
                                  const struct import_page_entry *entry)
{
    struct key_history history = {.key = xstrdup(entry->key)};
    struct history_batch batch = {};
    bool is_listed = key_history_list(job, &job->source, entry->key, &history.originals);
    if (is_listed && history.originals.count) {
        add_history(job, workers, &batch, history);
        submit_histories(job, workers, &batch);
        return;
    }

    key_history_free(&history);
    if (is_listed) {
        job->left.hidden_keys++;
        submit(workers, import_object, entry);
    }
}

/* --- What stays behind, and hidden keys --- */

/* Counts the versions of one hidden key, or those of all listed keys if `key` is "". */
static void count_versions_of(struct import_job *job, struct workers *workers, const char *key)
{
    struct s3_listing listing = {
        .remote = &job->source, .bucket = job->bucket, .versions_prefix = key};
    const struct import_page_entry *entry = &listing.entry;
    bool has_entry = false;

    while (job->has_versions && !import_is_stopping(job->import) && s3_listing_next(&listing)) {
        if (*key && strcmp(entry->key, key) != 0)
            break;
        has_entry = true;

        /* Mark a deleted key as listed. Otherwise the search would report it as hidden, and its
         * versions would be counted twice. */
        if (job->search && !*key && entry->is_marker && entry->is_latest)
            key_search_add_listed(job->search, entry->key);

        if (!history_count(job, entry))
            continue;
        if (!job->has_checked_permissions && !check_permissions(job, entry->key))
            break;
        submit(workers, history_check_lock, entry);
    }

    if (listing.has_failed)
        history_fail(job);
    else if (*key && job->has_versions && !has_entry)
        job->left.hidden_keys++;
    s3_listing_free(&listing);
}

static void count_versions(struct import_job *job, struct workers *workers)
{
    output_transient("counting older versions");
    count_versions_of(job, workers, "");
}

struct hidden_pass {
    struct import_job *job;
    struct workers *workers;
};

static bool submit_hidden(void *arg, const char *key)
{
    const struct hidden_pass *pass = arg;
    struct import_job *job = pass->job;
    struct import_page_entry entry = {.size = SIZE_UNLISTED};
    entry.is_storable = snprintf(entry.key, sizeof entry.key, "%s", key) <= KEY_MAX;

    if (!job->has_checked_permissions && entry.is_storable && !check_permissions(job, key))
        return false;
    if (job->has_history && entry.is_storable) {
        submit_hidden_history(job, pass->workers, &entry);
    } else {
        submit(pass->workers, import_object, &entry);
        count_versions_of(job, pass->workers, key);
    }
    return !import_is_stopping(job->import);
}

static void copy_hidden_objects(struct import_job *job, struct workers *workers)
{
    struct import *import = job->import;
    struct hidden_pass pass = {job, workers};
    output_transient("searching MinIO's drives");

    if (job->search && !key_search_run(job->search) && !import_is_stopping(import)) {
        output_error("could not search /%s/ for hidden objects: %s", job->bucket, job->source.why);
        import->may_miss_objects = true;
    }

    bool has_finished;
    if (job->search)
        has_finished = key_search_visit(job->search, submit_hidden, &pass);
    else
        has_finished = drives_find_hidden(import->drives, job->bucket, submit_hidden, &pass);
    if (!has_finished)
        import->counts[COUNT_ERRORS] += !import_is_stopping(import);
}

/* --- Preparing --- */

/* Returns whether the source's bucket can be listed, and passes check_permissions(). */
static bool survey(struct import_job *job)
{
    struct s3_listing listing = {.remote = &job->source, .bucket = job->bucket};
    bool is_permitted = true;
    if (s3_listing_advance(job, &listing) && listing.entry.is_storable)
        is_permitted = check_permissions(job, listing.entry.key);

    s3_listing_free(&listing);
    job->import->has_read_source |= !listing.has_failed;
    return is_permitted && !listing.has_failed && !import_is_stopping(job->import);
}

/* Returns the size of all that may have to be copied, or 0 if no progress is shown. */
static uint64_t add_up_sizes(struct import_job *job)
{
    struct s3_listing listing = {.remote = &job->source,
                                 .bucket = job->bucket,
                                 .versions_prefix = job->has_history ? "" : NULL};
    uint64_t bytes = 0;
    output_transient("listing the source");
    while (output_is_terminal() && s3_listing_advance(job, &listing))
        bytes += listing.entry.size;

    s3_listing_free(&listing);
    return bytes;
}

/* MinIO has no ACLs, and AWS's buckets disable them by default. */
static bool may_have_acls(struct import_job *job)
{
    struct remote *source = &job->source;
    return !source->endpoint.is_minio &&
           !(remote_get(source, job->bucket, NULL, "ownershipControls=") &&
             strstr(buf_text(&source->body), "BucketOwnerEnforced"));
}

static void report_unfinished_uploads(struct import_job *job)
{
    struct remote *source = &job->source;
    if (remote_get(source, job->bucket, NULL, "uploads=&max-uploads=1&encoding-type=url") &&
        strstr(buf_text(&source->body), "<Upload>"))
        import_omit_as(job, OMITTED_DETAIL, "unfinished multipart uploads",
                       "their clients must start them again");
}

/* Returns whether larder's bucket, which is missing, may be created. */
static bool check_not_deleted(struct import_job *job)
{
    struct import *import = job->import;
    bool was_deleted = import->record.past != PAST_UNEXAMINED;
    if ((!was_deleted && !import->follows_unrecorded) || import->overwrites ||
        import->copies_deleted)
        return true;

    import_print(job, "kept", "",
                 was_deleted ? ": the bucket was deleted in larder"
                             : ": the bucket " MAY_BE_DELETED);
    import->counts[COUNT_KEPT]++;
    return false;
}

/* Sets `was_empty`, and returns whether larder's bucket could be listed. */
static bool probe_bucket(struct import_job *job)
{
    struct remote *larder = &job->larder;
    SCOPED_XML *root = NULL;
    job->was_empty = true;
    if (!remote_get(larder, job->bucket, NULL, "versions=&max-keys=1&encoding-type=url"))
        return false;

    job->was_empty = !xml_parse(&root, buf_text(&larder->body), larder->body.len) &&
                     !xml_child(root, "Version") && !xml_child(root, "DeleteMarker") &&
                     xml_has_text(root, "IsTruncated", "false");
    return true;
}

static bool create_bucket(struct import_job *job)
{
    struct import *import = job->import;
    const struct remote_request create = {.method = "PUT", .bucket = job->bucket};

    /* Any record describes a former bucket. Save the new one first, so that the next run still
     * brings the history if this one is killed before it has closed the bucket. */
    import->record = (struct import_record){.has_history = !import->is_current_only,
                                            .stored = import->record.stored};
    if (!import_save_record(job))
        return false;
    if (!import->is_dry_run && !remote_send(&job->larder, &create))
        return import_fail(job, "create", "", &job->larder);
    if (!history_close_bucket(job, true))
        return false;

    import->record.past = PAST_RECORDED;
    return true;
}

/* Creates larder's bucket if it is missing, and sets `was_empty` and `is_closed`. */
static bool prepare_bucket(struct import_job *job)
{
    const struct import_record *record = &job->import->record;
    if (probe_bucket(job))
        return history_close_bucket(job, job->was_empty && record->has_history &&
                                             record->past == PAST_UNEXAMINED);

    if (job->larder.http != 404)
        return import_fail(job, "create", "", &job->larder);
    return check_not_deleted(job) && create_bucket(job);
}

static void search_for_trace(struct import_job *job, struct workers *workers)
{
    struct s3_listing listing = {
        .remote = &job->larder, .bucket = job->bucket, .versions_prefix = ""};

    /* Each key costs two requests, which is too much for a large bucket that is unrelated. */
    const struct remote_request head = {.method = "HEAD", .bucket = job->bucket};
    bool is_unrelated = !remote_send(&job->source, &head) && job->source.http / 100 == 4;
    uint64_t remaining = is_unrelated ? TRACE_SAMPLE : UINT64_MAX;

    while (remaining && !job->import->has_found_trace && s3_listing_advance(job, &listing)) {
        if (!listing.entry.is_latest)
            continue;
        submit(workers, import_check_trace, &listing.entry);
        remaining--;
    }
    s3_listing_free(&listing);
}

/* Finds out, once for each bucket, whether an import has filled it without leaving a record.
 * Releases up to 1.7.0 did that. Returns false after an error. */
static bool examine_past(struct import_job *job)
{
    struct import *import = job->import;
    if (import->record.past != PAST_UNEXAMINED)
        return true;

    uint64_t errors = import->counts[COUNT_ERRORS];
    import->has_found_trace = false;
    if (!job->was_empty)
        run_pass(job, search_for_trace);
    if (import->counts[COUNT_ERRORS] != errors || import_is_stopping(import))
        return false;

    bool is_unrecorded = import->has_found_trace || import->follows_unrecorded;
    import->record.past = is_unrecorded ? PAST_UNRECORDED : PAST_RECORDED;
    import->record.has_own_objects = !job->was_empty && !import->has_found_trace;
    return true;
}

bool import_consult_record(struct import_job *job, const char *bucket)
{
    struct import *import = job->import;
    job->bucket = bucket;
    if (import_is_stopping(import))
        return false;
    if (!import_load_record(job)) {
        import->has_given_up = true;
        return false;
    }

    enum record_past past = import->record.past;
    import->follows_unrecorded |= past == PAST_UNRECORDED || past == PAST_JOURNALED;
    return past != PAST_UNEXAMINED;
}

void import_examine_bucket(struct import_job *job, const char *bucket)
{
    struct import *import = job->import;
    if (import->follows_unrecorded || import_consult_record(job, bucket) ||
        import_is_stopping(import))
        return;

    /* Skip a bucket whose policy refuses the listing, since its import may replace that policy. */
    bool ok = true;
    if (probe_bucket(job))
        ok = examine_past(job);
    else if (job->larder.http != 403 && job->larder.http != 404)
        ok = import_fail(job, "list", "", &job->larder);

    import->follows_unrecorded = import->record.past == PAST_UNRECORDED;
    if (!ok)
        import->has_given_up = true;
}

/* --- Comparing --- */

/* Warns if the search for hidden keys has not found this listed key. That happens if the drives
 * belong to another MinIO or lack a server pool, or if MinIO's search is faulty. */
static void check_drives(struct import_job *job, const char *key)
{
    struct import *import = job->import;
    const struct remote_request head = {.method = "HEAD", .bucket = job->bucket, .key = key};
    bool is_lacking = job->search
                          ? key_search_lacks(job->search, key)
                          : import->drives && !drives_have(import->drives, job->bucket, key);
    if (!is_lacking || import->may_miss_objects)
        return;

    if (!remote_send(&job->source, &head) && job->source.http == 404)
        return; /* It was deleted after it was listed. */

    import_print(job, "the source has", key,
                 import->drives ? ", but --minio-data does not" : ", but its search missed it");
    import->may_miss_objects = true;
}

/* Handles one key. An entry is NULL if that listing lacks the key. */
typedef void key_visitor(struct import_job *job, struct workers *workers,
                         const struct import_page_entry *original,
                         const struct import_page_entry *copy);

/* Walks both listings in key order. The workers examine each key on which they disagree, so a
 * source that sorts its keys differently costs requests, but causes no wrong result. */
static void walk_listings(struct import_job *job, struct workers *workers, key_visitor *visit)
{
    struct s3_listing originals = {.remote = &job->source, .bucket = job->bucket};
    struct s3_listing copies = {.remote = &job->larder, .bucket = job->bucket};
    const struct import_page_entry *original = &originals.entry, *copy = &copies.entry;

    bool has_original = s3_listing_advance(job, &originals);
    bool has_copy = s3_listing_advance(job, &copies);
    while ((has_original || has_copy) && !originals.has_failed && !copies.has_failed) {
        /* This is negative if only the source lists the key, and positive if only larder does. */
        int order =
            has_original && has_copy ? strcmp(original->key, copy->key) : has_copy - has_original;
        visit(job, workers, order <= 0 ? original : NULL, order >= 0 ? copy : NULL);

        if (order <= 0)
            has_original = s3_listing_advance(job, &originals);
        if (order >= 0)
            has_copy = s3_listing_advance(job, &copies);
    }

    s3_listing_free(&originals);
    s3_listing_free(&copies);
}

static bool are_same(const struct import_page_entry *original, const struct import_page_entry *copy)
{
    return original && copy && original->size == copy->size && !strcmp(original->etag, copy->etag);
}

static void compare_key(struct import_job *job, struct workers *workers,
                        const struct import_page_entry *original,
                        const struct import_page_entry *copy)
{
    if (!original)
        submit(workers, import_check_copy, copy);
    if (!original || !original->is_storable)
        return;

    if (!are_same(original, copy) && !job->import->is_dry_run)
        submit(workers, import_check_original, original);
    check_drives(job, original->key);
}

static void compare_listings(struct import_job *job, struct workers *workers)
{
    walk_listings(job, workers, compare_key);
}

static void check_ownership(struct import_job *job, struct workers *workers,
                            const struct import_page_entry *original,
                            const struct import_page_entry *copy)
{
    if (copy && !are_same(original, copy) && !job->import->has_found_own_object)
        submit(workers, import_check_ownership, copy);
}

static void search_for_own_object(struct import_job *job, struct workers *workers)
{
    walk_listings(job, workers, check_ownership);

    struct s3_listing listing = {
        .remote = &job->larder, .bucket = job->bucket, .versions_prefix = ""};
    while (!job->import->has_found_own_object && s3_listing_advance(job, &listing))
        if (listing.entry.is_latest && listing.entry.is_marker)
            submit(workers, import_check_ownership, &listing.entry);
    s3_listing_free(&listing);
}

bool import_find_own_objects(struct import_job *job)
{
    struct import *import = job->import;
    uint64_t errors = import->counts[COUNT_ERRORS];
    if (import->record.has_own_objects)
        return true;

    import->has_found_own_object = false;
    run_pass(job, search_for_own_object);
    import->record.has_own_objects = import->has_found_own_object;
    return import->counts[COUNT_ERRORS] == errors && !import_is_stopping(import);
}

/* Returns how many objects so far were written in larder, or exist only there. */
static uint64_t count_own_objects(const struct import *import)
{
    return import->counts[COUNT_KEPT] + import->counts[COUNT_ONLY_IN_LARDER];
}

/* Returns whether each key in larder's bucket is known to have only a current object. */
static bool lacks_history(struct import_job *job)
{
    struct s3_listing listing = {
        .remote = &job->larder, .bucket = job->bucket, .versions_prefix = ""};
    bool is_current = true;
    while (is_current && s3_listing_advance(job, &listing))
        is_current = listing.entry.is_latest && !listing.entry.is_marker;

    s3_listing_free(&listing);
    return is_current && !listing.has_failed;
}

/* Returns how many objects so far may not have arrived. */
static uint64_t count_doubts(const struct import *import)
{
    return import->counts[COUNT_ERRORS] + import->counts[COUNT_DIFFERENT];
}

/* Compares the listings, and notes whether larder's bucket has data of its own. `own_objects` is
 * the result of count_own_objects() before the bucket's import. */
static void compare_contents(struct import_job *job, uint64_t own_objects)
{
    struct import *import = job->import;
    uint64_t doubts = count_doubts(import);

    output_transient("comparing the listings");
    if (!(import->is_dry_run && job->was_empty))
        run_pass(job, compare_listings);
    end_search(job);
    job->has_only_imports = count_own_objects(import) == own_objects;
    import->record.has_own_objects |= import->has_found_own_object;

    /* The source's lifecycle rules would also delete what the comparison has not seen. */
    bool is_complete = count_doubts(import) == doubts;
    bool may_get_rules = !job->was_empty && !import->replaces_settings && !job->rules.larder;
    job->has_nothing_to_lose =
        may_get_rules && job->has_only_imports && is_complete && lacks_history(job);
}

/* Returns the number of errors so far that a later import may not have. */
static uint64_t count_transient_errors(const struct import *import)
{
    return import->counts[COUNT_ERRORS] - import->counts[COUNT_IMPOSSIBLE] +
           import->counts[COUNT_UNENCRYPTABLE];
}

/* Copies the listed and the hidden objects, and sets `is_incomplete`. */
static void copy_contents(struct import_job *job)
{
    struct import *import = job->import;
    uint64_t errors = count_transient_errors(import);
    if (job->source.endpoint.is_minio && !import->drives)
        job->search = key_search_new(&job->source, job->bucket);

    import->progress = progress_new_bytes(job->bucket, add_up_sizes(job));
    run_pass(job, job->has_history ? copy_histories : copy_objects);
    progress_free(import->progress);
    import->progress = NULL;
    import->counts[COUNT_ERRORS] += !journal_save(import->journal);

    if (job->has_versions && !job->has_history)
        run_pass(job, count_versions);
    if ((import->drives || job->search) && !import_is_stopping(import)) {
        run_pass(job, copy_hidden_objects);
        import->counts[COUNT_ERRORS] += !journal_save(import->journal);
    }
    import->may_miss_objects |= import->drives && !drives_are_enough(import->drives);

    bool has_tried_all = count_transient_errors(import) == errors && !import_is_stopping(import);
    job->is_incomplete =
        !has_tried_all && (job->has_history || job->is_closed) && !import->is_dry_run;

    /* Once the journal has all of the source's objects, any other object must be a new one. */
    if (has_tried_all && !import->may_miss_objects && import->record.past == PAST_UNRECORDED)
        import->record.past = PAST_JOURNALED;
}

static void copy_bucket(struct import_job *job)
{
    struct import *import = job->import;
    uint64_t own_objects = count_own_objects(import);
    job->was_empty = job->has_only_imports = false;
    job->has_checked_permissions = job->lacks_versioning = false;
    job->has_history = job->is_incomplete = false;
    import->has_found_own_object = false;
    buf_clear(&job->settings);
    history_begin(job);

    if (!survey(job) || !import_replace_denying_policy(job) || !prepare_bucket(job) ||
        !examine_past(job))
        return;
    if (!import_prepare_rules(job) || !import_settings(job, BEFORE_OBJECTS) ||
        !import_check_versioning(job) || !history_choose(job))
        return;

    /* Without a record, the next import would take this one's objects for an earlier release's. */
    if (!import_save_record(job))
        return;

    job->may_have_acls = may_have_acls(job);
    copy_contents(job);
    compare_contents(job, own_objects);

    history_end(job);
    report_unfinished_uploads(job);

    /* With --current-only, a setting that larder refuses does not keep the bucket closed. */
    bool has_settings = import_settings(job, AFTER_OBJECTS);
    if (!job->is_incomplete && !import_is_stopping(import) &&
        (has_settings || import->is_current_only))
        (void)history_open_bucket(job);
    buf_addf(&import->buckets, "  /%s/%s\n", job->bucket, buf_text(&job->settings));
    output_transient("");
}

void import_bucket(struct import_job *job, const char *bucket)
{
    struct import *import = job->import;
    job->bucket = bucket;
    if (import_is_stopping(import) || !import_load_record(job))
        return;

    import->journal = journal_load(import->client, bucket);
    if (!import->journal) {
        import->counts[COUNT_ERRORS]++;
        return;
    }

    job->is_closed = false;
    copy_bucket(job);
    if (job->is_closed && !import->is_dry_run)
        buf_addf(&import->closed_buckets, " /%s/", bucket);
    (void)import_save_record(job);

    journal_free(import->journal);
    import->journal = NULL;
    lifecycle_free(job->rules.source);
    lifecycle_free(job->rules.larder);
    job->rules = (struct import_rules){NULL, NULL};
}
