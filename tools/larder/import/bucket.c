/* Imports one bucket; see bucket.h. The main thread reads the listings, and hands each key to a
 * worker. */
#include "tools/larder/import/bucket.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/format/lifecycle/rules.h"
#include "common/format/network/url.h"
#include "common/format/xml.h"
#include "tools/larder/import/drives.h"
#include "tools/larder/import/history.h"
#include "tools/larder/import/job.h"
#include "tools/larder/import/journal.h"
#include "tools/larder/import/key_search.h"
#include "tools/larder/import/object.h"
#include "tools/larder/import/page.h"
#include "tools/larder/import/remote.h"
#include "tools/larder/import/settings.h"
#include "tools/larder/terminal/workers.h"

/* So many keys are searched for a trace of an import if the source lacks their bucket. */
enum { TRACE_SAMPLE = 1000 };

typedef void entry_handler(struct import_job *job, const struct import_page_entry *entry);

struct task {
    entry_handler *handle;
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
    task->handle(job, &task->entry);
    free(task);
}

static void submit(struct workers *workers, entry_handler *handle,
                   const struct import_page_entry *entry)
{
    const struct task task = {handle, *entry};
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

/* --- Listing --- */

/* Lists the current objects or the versions of a bucket, with one page in memory at a time. The
 * caller sets the first two or three members, and zeroes the rest. */
struct s3_listing {
    struct remote *remote; /* It may be used for other requests during the listing. */
    const char *bucket;
    const char *versions_prefix; /* If not NULL, the versions with this prefix are listed. */
    struct import_page page;
    struct import_page_entry entry;
    bool has_failed; /* The remote has the reason. */
};

static void add_versions_query(struct buf *query, const struct s3_listing *listing)
{
    const struct import_page *page = &listing->page;
    buf_adds(query, "?versions=&encoding-type=url");
    if (*listing->versions_prefix)
        url_put_text(query, "prefix", listing->versions_prefix);
    if (page->version_token && *page->version_token)
        url_put_text(query, "version-id-marker", page->version_token);

    /* An encoded token already has its escapes, but writes a space as '+'. */
    buf_adds(query, page->token ? "&key-marker=" : "");
    for (const char *at = page->token; at && *at; at++) {
        if (page->is_encoded && *at == '%')
            buf_addc(query, '%');
        else
            key_encode(query, page->is_encoded && *at == '+' ? " " : at, 1);
    }
}

static bool is_same_text(const char *a, const char *b)
{
    return !strcmp(a ? a : "", b ? b : "");
}

static bool fetch_page(struct s3_listing *listing)
{
    struct remote *remote = listing->remote;
    SCOPED_BUF query = {};
    struct import_page page = {};
    const char *token = listing->page.token;
    bool lists_versions = listing->versions_prefix != NULL;

    if (lists_versions)
        add_versions_query(&query, listing);
    else
        buf_adds(&query, "?list-type=2&encoding-type=url");
    if (token && !lists_versions)
        url_put_text(&query, "continuation-token", token);

    bool ok = remote_get(remote, listing->bucket, NULL, query.data + 1);
    if (ok && (!import_page_parse(&page, buf_text(&remote->body), remote->body.len) ||
               page.has_versions != lists_versions))
        ok = remote_reject(remote, lists_versions
                                       ? "its list of versions is invalid"
                                       : "its response is not a valid result of ListObjectsV2");

    if (ok && token && is_same_text(token, page.token) &&
        is_same_text(listing->page.version_token, page.version_token))
        ok = remote_reject(remote, "its listing does not advance");

    import_page_free(&listing->page);
    listing->page = page;
    return ok;
}

/* Reads the next `entry`. Returns false at the end, or after a failure. */
static bool s3_listing_next(struct s3_listing *listing)
{
    while (!listing->has_failed && !import_page_next(&listing->page, &listing->entry)) {
        if (listing->page.root && !listing->page.token)
            return false;
        listing->has_failed = !fetch_page(listing);
    }
    return !listing->has_failed;
}

static void s3_listing_free(struct s3_listing *listing)
{
    import_page_free(&listing->page);
}

/* Returns false at the end of the listing, and reports a failure. */
static bool advance(struct import_job *job, struct s3_listing *listing)
{
    if (import_is_stopping(job->import))
        return false;
    if (s3_listing_next(listing))
        return true;

    if (listing->has_failed)
        (void)import_fail(job, "list", "", listing->remote);
    return false;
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
    struct import *import = job->import;
    const struct import_page_entry *entries = (const void *)batch->data;
    size_t count = batch->len / sizeof *entries, announced = 0;
    uint64_t digests[NUMBER_LIST_MAX];
    SCOPED_BUF why = {};
    if (import_is_stopping(import))
        return;

    for (size_t i = 0; i < count; i++) {
        digests[announced] = import_digest_to_announce(import, &entries[i]);
        announced += digests[announced] != 0;
    }
    if (announced && !journal_announce(import->journal, digests, announced, &why)) {
        output_error("could not save the journal of the imports into /%s/%s", job->bucket,
                     buf_text(&why));
        import->counts[COUNT_ERRORS]++;
        import->has_given_up = true;
        return;
    }

    /* Submit the entries even if the import is stopping, because the workers withdraw them. */
    for (size_t i = 0; i < count; i++)
        submit(workers, import_object, &entries[i]);
    buf_clear(batch);
}

static void copy_objects(struct import_job *job, struct workers *workers)
{
    struct s3_listing listing = {.remote = &job->source, .bucket = job->bucket};
    SCOPED_BUF batch = {};
    while (advance(job, &listing)) {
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
        import_omit(job, "any tags of objects", why);

    if (!is_denied(job, key, "retention=") && !is_denied(job, key, "legal-hold="))
        return true;
    import_omit(job, "any locks of objects", why);
    if (!remote_get(&job->larder, job->bucket, NULL, "object-lock=") &&
        !remote_get(&job->source, job->bucket, NULL, "object-lock="))
        return true;

    (void)remote_reject(&job->source,
                        "its access key needs s3:GetObjectRetention and s3:GetObjectLegalHold");
    return import_fail(job, "import", "", &job->source);
}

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
    submit(pass->workers, import_object, &entry);
    count_versions_of(job, pass->workers, key);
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

/* Returns whether the source's bucket can be listed, and passes check_permissions(). On a terminal,
 * it also adds up the sizes. */
static bool survey(struct import_job *job, uint64_t *bytes)
{
    struct s3_listing listing = {.remote = &job->source, .bucket = job->bucket};
    bool has_entry = advance(job, &listing);
    bool is_shown = output_is_terminal(), is_permitted = true;
    if (has_entry && listing.entry.is_storable) {
        is_permitted = check_permissions(job, listing.entry.key);
        has_entry = is_permitted;
    }

    output_transient("listing the source");
    for (; has_entry && is_shown; has_entry = advance(job, &listing))
        *bytes += listing.entry.size;

    s3_listing_free(&listing);
    job->import->has_read_source |= !listing.has_failed;
    return is_permitted && !listing.has_failed && !import_is_stopping(job->import);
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

/* Creates larder's bucket if it is missing, and sets `was_empty`. */
static bool prepare_bucket(struct import_job *job)
{
    struct remote *larder = &job->larder;
    struct import_record *record = &job->import->record;
    const struct remote_request create = {.method = "PUT", .bucket = job->bucket};
    if (probe_bucket(job))
        return true;

    if (larder->http != 404)
        return import_fail(job, "create", "", larder);
    if (!check_not_deleted(job))
        return false;
    if (!job->import->is_dry_run && !remote_send(larder, &create))
        return import_fail(job, "create", "", larder);

    /* Any record describes a former bucket. */
    *record = (struct import_record){.past = PAST_RECORDED, .stored = record->stored};
    return true;
}

static void search_for_trace(struct import_job *job, struct workers *workers)
{
    struct s3_listing listing = {
        .remote = &job->larder, .bucket = job->bucket, .versions_prefix = ""};

    /* Each key costs two requests, which is too much for a large bucket that is unrelated. */
    const struct remote_request head = {.method = "HEAD", .bucket = job->bucket};
    bool is_unrelated = !remote_send(&job->source, &head) && job->source.http / 100 == 4;
    uint64_t remaining = is_unrelated ? TRACE_SAMPLE : UINT64_MAX;

    while (remaining && !job->import->has_found_trace && advance(job, &listing)) {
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

    bool has_original = advance(job, &originals);
    bool has_copy = advance(job, &copies);
    while ((has_original || has_copy) && !originals.has_failed && !copies.has_failed) {
        /* This is negative if only the source lists the key, and positive if only larder does. */
        int order =
            has_original && has_copy ? strcmp(original->key, copy->key) : has_copy - has_original;
        visit(job, workers, order <= 0 ? original : NULL, order >= 0 ? copy : NULL);

        if (order <= 0)
            has_original = advance(job, &originals);
        if (order >= 0)
            has_copy = advance(job, &copies);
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
    while (!job->import->has_found_own_object && advance(job, &listing))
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
    while (is_current && advance(job, &listing))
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
    return import->counts[COUNT_ERRORS] - import->counts[COUNT_IMPOSSIBLE];
}

/* Copies the listed and the hidden objects, whose sizes add up to about `bytes`. */
static void copy_contents(struct import_job *job, uint64_t bytes)
{
    struct import *import = job->import;
    uint64_t errors = count_transient_errors(import);
    if (job->source.endpoint.is_minio && !import->drives)
        job->search = key_search_new(&job->source, job->bucket);

    import->progress = progress_new_bytes(job->bucket, bytes);
    run_pass(job, copy_objects);
    progress_free(import->progress);
    import->progress = NULL;
    import->counts[COUNT_ERRORS] += !journal_save(import->journal);

    if (job->has_versions)
        run_pass(job, count_versions);
    if ((import->drives || job->search) && !import_is_stopping(import)) {
        run_pass(job, copy_hidden_objects);
        import->counts[COUNT_ERRORS] += !journal_save(import->journal);
    }
    import->may_miss_objects |= import->drives && !drives_are_enough(import->drives);

    /* Once the journal has all of the source's objects, any other object must be a new one. */
    bool has_seen_all = count_transient_errors(import) == errors && !import->may_miss_objects &&
                        !import_is_stopping(import);
    if (has_seen_all && import->record.past == PAST_UNRECORDED)
        import->record.past = PAST_JOURNALED;
}

static void copy_bucket(struct import_job *job)
{
    struct import *import = job->import;
    uint64_t bytes = 0, own_objects = count_own_objects(import);
    job->was_empty = job->has_only_imports = false;
    job->has_checked_permissions = job->lacks_versioning = false;
    import->has_found_own_object = false;
    buf_clear(&job->settings);
    history_begin(job);

    if (!survey(job, &bytes) || !import_replace_denying_policy(job) || !prepare_bucket(job) ||
        !examine_past(job))
        return;
    if (!import_prepare_rules(job) || !import_settings(job, BEFORE_OBJECTS) ||
        !import_check_versioning(job))
        return;

    /* Without a record, the next import would take this one's objects for an earlier release's. */
    if (!import_save_record(job))
        return;

    copy_contents(job, bytes);
    compare_contents(job, own_objects);

    history_end(job);
    (void)import_settings(job, AFTER_OBJECTS);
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

    copy_bucket(job);
    (void)import_save_record(job);

    journal_free(import->journal);
    import->journal = NULL;
    lifecycle_free(job->rules.source);
    lifecycle_free(job->rules.larder);
    job->rules = (struct import_rules){NULL, NULL};
}
