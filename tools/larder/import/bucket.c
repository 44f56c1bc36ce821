/* Imports one bucket; see bucket.h. The main thread reads the listings, and hands each key to a
 * worker. */
#include "tools/larder/import/bucket.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/loop.h"
#include "common/format/lifecycle/rules.h"
#include "common/format/network/url.h"
#include "common/format/xml.h"
#include "tools/larder/import/drives.h"
#include "tools/larder/import/history.h"
#include "tools/larder/import/job.h"
#include "tools/larder/import/key_search.h"
#include "tools/larder/import/object.h"
#include "tools/larder/import/page.h"
#include "tools/larder/import/remote.h"
#include "tools/larder/import/settings.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/workers.h"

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
    struct import_job *job = malloc(sizeof *job);
    if (!job)
        return NULL;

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

static void give_up(struct import_job *job)
{
    output_error("could not import /%s/: out of memory or threads. Use fewer --jobs", job->bucket);
    job->import->has_given_up = true;
}

static void submit(struct import_job *job, struct workers *workers, entry_handler *handle,
                   const struct import_page_entry *entry)
{
    const struct task task = {handle, *entry};
    if (workers_submit_copy(workers, &task, sizeof task))
        give_up(job);
}

static void run_pass(struct import_job *job,
                     void (*pass)(struct import_job *job, struct workers *workers))
{
    const struct workers_callbacks callbacks = {begin_worker, work, end_worker, job};
    struct workers *workers = workers_new(job->import->jobs, &callbacks);
    if (workers)
        pass(job, workers);
    else
        give_up(job);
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
    SCOPED_BUF query = BUF_INIT;
    struct import_page page = {0};
    const char *token = listing->page.token;
    bool lists_versions = listing->versions_prefix != NULL;

    if (lists_versions)
        add_versions_query(&query, listing);
    else
        buf_adds(&query, "?list-type=2&encoding-type=url");
    if (token && !lists_versions)
        url_put_text(&query, "continuation-token", token);

    bool ok;
    if (buf_ok(&query))
        ok = remote_get(remote, listing->bucket, NULL, query.data + 1);
    else
        ok = remote_reject(remote, status_text(ST_NO_MEMORY));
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

static void copy_objects(struct import_job *job, struct workers *workers)
{
    struct s3_listing listing = {.remote = &job->source, .bucket = job->bucket};
    while (advance(job, &listing)) {
        if (job->search)
            key_search_add_listed(job->search, listing.entry.key);
        submit(job, workers, import_object, &listing.entry);
    }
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
        submit(job, workers, history_check_lock, entry);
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
    submit(job, pass->workers, import_object, &entry);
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
    bool was_deleted = import->record.fields[RECORD_NEWEST_MS] != 0;
    if (was_deleted && !import->overwrites && !import->copies_deleted) {
        import_print(job, "kept", "", ": the bucket was deleted in larder");
        import->counts[COUNT_KEPT]++;
        return false;
    }

    /* The record describes the former bucket. */
    for (enum record_field field = 0; field < RECORD_NUMBER; field++)
        import_record_set(&import->record, field, 0);
    return true;
}

/* Creates larder's bucket if it is missing, and sets `was_empty`. */
static bool prepare_bucket(struct import_job *job)
{
    struct remote *larder = &job->larder;
    const struct remote_request create = {.method = "PUT", .bucket = job->bucket};
    if (remote_get(larder, job->bucket, NULL, "versions=&max-keys=1&encoding-type=url")) {
        SCOPED_XML *root = NULL;
        job->was_empty = !xml_parse(&root, buf_text(&larder->body), larder->body.len) &&
                         !xml_child(root, "Version") && !xml_child(root, "DeleteMarker") &&
                         xml_has_text(root, "IsTruncated", "false");
        return true;
    }

    job->was_empty = true;
    if (larder->http != 404)
        return import_fail(job, "create", "", larder);
    if (!check_not_deleted(job))
        return false;
    if (job->import->is_dry_run || remote_send(larder, &create))
        return true;
    return import_fail(job, "create", "", larder);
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

/* Walks both listings in key order, and has the workers examine each key on which they disagree. A
 * source that sorts its keys differently therefore costs requests, but causes no wrong result. */
static void compare_listings(struct import_job *job, struct workers *workers)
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
        bool is_same =
            !order && original->size == copy->size && !strcmp(original->etag, copy->etag);
        if (order > 0)
            submit(job, workers, import_check_copy, copy);
        else if (!is_same && original->is_storable && !job->import->is_dry_run)
            submit(job, workers, import_check_original, original);

        if (order <= 0) {
            if (original->is_storable)
                check_drives(job, original->key);
            has_original = advance(job, &originals);
        }
        if (order >= 0)
            has_copy = advance(job, &copies);
    }

    s3_listing_free(&originals);
    s3_listing_free(&copies);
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

/* Waits until the second of the newest object is over. Most stores report only whole seconds, and
 * the record must not cover an object that is written after the listings were compared. */
static void await_next_second(const struct import *import)
{
    uint64_t end_ms = (import->newest_ms / 1000 + 1) * 1000, now_ms = loop_wall_ms();
    if (!import->is_dry_run && now_ms < end_ms && end_ms - now_ms <= 1000)
        interrupt_sleep(end_ms - now_ms);
}

/* Returns how many objects so far may not have arrived. */
static uint64_t count_doubts(const struct import *import)
{
    return import->counts[COUNT_ERRORS] + import->counts[COUNT_DIFFERENT];
}

/* Returns how many of those objects a later import could still copy. */
static uint64_t count_missed(const struct import *import)
{
    return count_doubts(import) - import->counts[COUNT_IMPOSSIBLE];
}

/* Notes that the bucket's import has finished, so that a later one recognizes deletions. */
static void advance_record(struct import *import)
{
    import_record_set(&import->record, RECORD_NEWEST_MS, import->newest_ms);
    if (!import->may_miss_objects)
        import_record_set(&import->record, RECORD_HIDDEN_MS, import->newest_ms);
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

    /* The source's lifecycle rules would also delete what the comparison has not seen. */
    bool is_complete = count_doubts(import) == doubts;
    bool may_get_rules = !job->was_empty && !import->replaces_settings && !job->rules.larder;
    job->has_nothing_to_lose =
        may_get_rules && job->has_only_imports && is_complete && lacks_history(job);
}

static void copy_bucket(struct import_job *job)
{
    struct import *import = job->import;
    const char *bucket = job->bucket;
    uint64_t bytes = 0, own_objects = count_own_objects(import);
    job->has_only_imports = job->has_checked_permissions = job->lacks_versioning = false;
    buf_clear(&job->settings);
    history_begin(job);

    if (!survey(job, &bytes) || !import_replace_denying_policy(job) || !prepare_bucket(job) ||
        !import_prepare_rules(job) || !import_settings(job, BEFORE_OBJECTS) ||
        !import_check_versioning(job))
        return;

    if (job->source.endpoint.is_minio && !import->drives) {
        job->search = key_search_new(&job->source, bucket);
        if (!job->search)
            give_up(job);
    }

    /* A finished import leaves a time in the record, even if the bucket is empty. */
    uint64_t missed = count_missed(import), recorded_ms = import->record.fields[RECORD_NEWEST_MS];
    import->newest_ms = recorded_ms ? recorded_ms : 1;

    import->progress = progress_new_bytes(bucket, bytes);
    run_pass(job, copy_objects);
    progress_free(import->progress);
    import->progress = NULL;

    if (job->has_versions)
        run_pass(job, count_versions);
    if ((import->drives || job->search) && !import_is_stopping(import))
        run_pass(job, copy_hidden_objects);
    import->may_miss_objects |= import->drives && !drives_are_enough(import->drives);

    await_next_second(import);
    compare_contents(job, own_objects);
    if (count_missed(import) == missed && !import_is_stopping(import))
        advance_record(import);

    history_end(job);
    (void)import_settings(job, AFTER_OBJECTS);
    buf_addf(&import->buckets, "  /%s/%s\n", bucket, buf_text(&job->settings));
    output_transient("");
}

void import_bucket(struct import_job *job, const char *bucket)
{
    job->bucket = bucket;
    if (import_is_stopping(job->import) || !import_load_record(job))
        return;

    copy_bucket(job);
    import_save_record(job);

    lifecycle_free(job->rules.source);
    lifecycle_free(job->rules.larder);
    job->rules = (struct import_rules){NULL, NULL};
}
