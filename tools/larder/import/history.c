/* Closes and opens a bucket that gets a history, and counts the older versions, delete markers and
 * locks of a bucket that does not. key_history.c copies the versions themselves. */
#include "tools/larder/import/history.h"

#include <inttypes.h>

#include "common/format/objects/import_stamp.h"
#include "common/protocol/import_history.h"
#include "tools/larder/import/description.h"

/* Returns false only if the source says that the bucket lacks the setting. */
static bool may_have(struct import_job *job, const char *query, const char *element)
{
    struct remote *source = &job->source;
    if (remote_get(source, job->bucket, NULL, query))
        return strstr(buf_text(&source->body), element) != NULL;
    return !remote_lacks_setting(source);
}

void history_begin(struct import_job *job)
{
    job->has_versions = may_have(job, "versioning=", "<Status>");
    job->has_locks = job->has_versions && may_have(job, "object-lock=", "<ObjectLockEnabled>");
    if (job->has_locks)
        buf_addf(&job->import->locked_buckets, "%s,", job->bucket);
    job->left = (struct left_behind){.locked_before = job->import->counts[COUNT_LOCKED]};
}

/* --- A bucket with a history --- */

bool history_close_bucket(struct import_job *job, bool is_new)
{
    struct import *import = job->import;
    struct remote *larder = &job->larder;
    bool wants_history = is_new && job->has_versions && !import->is_current_only;
    if (is_new && import->is_dry_run) {
        job->is_closed = wants_history;
        return true;
    }

    if (remote_get(larder, job->bucket, NULL, "policy=")) {
        /* The policy outlasts the record if the bucket returns from a backup. */
        job->is_closed = import_policy_closes(buf_text(&larder->body));
        import->record.has_history |= job->is_closed;
        return true;
    }
    if (!remote_lacks_setting(larder))
        return import_fail(job, "read larder's policy of", "", larder);
    if (!wants_history)
        return true;

    SCOPED_BUF policy = {};
    buf_adds(&policy, IMPORT_CLOSING_POLICY);
    const struct remote_request request = {
        .method = "PUT", .bucket = job->bucket, .query = "policy=", .body = &policy};
    job->is_closed = remote_send(larder, &request);
    return job->is_closed || import_fail(job, "close", "", larder);
}

bool history_choose(struct import_job *job)
{
    struct import *import = job->import;
    job->has_history = import->record.has_history && job->has_versions && !import->is_current_only;
    if (!job->has_history || import->is_dry_run)
        return true;

    /* Without versioning, each version would replace the previous one. */
    if (!remote_get(&job->larder, job->bucket, NULL, "versioning="))
        return import_fail(job, "read larder's versioning of", "", &job->larder);
    job->has_history = strstr(buf_text(&job->larder.body), "<Status>") != NULL;
    return true;
}

/* A policy that another import has set meanwhile must stay, because it may have a Deny. */
static bool remove_closing_policy(struct remote *larder, const char *bucket)
{
    if (!remote_get(larder, bucket, NULL, "policy="))
        return remote_lacks_setting(larder);

    const struct remote_request request = {
        .method = "DELETE", .bucket = bucket, .query = "policy=", .headers = IMPORT_MARK_LINE};
    return !import_policy_closes(buf_text(&larder->body)) || remote_send(larder, &request);
}

bool history_open_bucket(struct import_job *job)
{
    if (job->is_closed && !job->import->is_dry_run &&
        !remove_closing_policy(&job->larder, job->bucket))
        return import_fail(job, "open", "", &job->larder);

    job->is_closed = false;
    return true;
}

/* --- What stays behind --- */

bool history_count(struct import_job *job, const struct import_page_entry *entry)
{
    job->left.has_ids |= strcmp(entry->version, "null") != 0;
    job->left.markers += entry->is_marker;
    if (entry->is_marker || entry->is_latest)
        return false;

    job->left.versions++;
    job->left.bytes += entry->size;
    return job->has_locks;
}

void history_check_lock(struct import_job *job, const struct import_page_entry *entry)
{
    struct remote *source = &job->source;
    struct description version = {};
    const struct object_name name = {job->bucket, entry->key, entry->version};
    const struct remote_request request = {
        .method = "HEAD", .bucket = job->bucket, .key = entry->key, .version = entry->version};

    bool is_read = entry->is_storable;
    if (is_read)
        is_read = remote_send(source, &request);
    if (is_read)
        is_read = description_read_lock(&version, source);

    /* The source silently omits a lock that the access key may not read, so ask for it. */
    for (enum property i = OF_RETENTION; i <= OF_HOLD; i++)
        if (is_read && !description_is_locked(&version) && !version.properties[i].len)
            is_read = property_is_readable(source, name, i);

    /* A version whose lock cannot be read counts as locked, unless the version no longer exists. */
    bool is_gone = entry->is_storable && source->http == 404;
    if (!is_read && remote_failed_temporarily(source))
        (void)import_fail(job, "read the lock of an older version of", entry->key, source);
    else if (is_read ? description_is_locked(&version) : !is_gone)
        job->import->counts[COUNT_LOCKED]++;
    description_free(&version);
}

void history_fail(struct import_job *job)
{
    job->has_versions = false;
    if (remote_failed_temporarily(&job->source)) {
        (void)import_fail(job, "list the versions of", "", &job->source);
        return;
    }

    import_omit_as(job, OMITTED_DATA, "any older versions, which could not be counted",
                   job->source.why);
    job->import->counts[COUNT_UNLISTED_VAULTS] += job->has_locks;
}

static const char *why_left_behind(const struct import_job *job)
{
    if (job->import->is_current_only)
        return NULL;
    if (job->import->record.has_history)
        return "larder's bucket has no versioning";
    return "a bucket gets them only if an import has created it, without --current-only";
}

void history_end(struct import_job *job)
{
    const struct left_behind *left = &job->left;
    uint64_t locked = job->import->counts[COUNT_LOCKED] - left->locked_before;
    SCOPED_BUF text = {};

    if (left->versions) {
        buf_addf(&text, "%" PRIu64 " older version%s (", left->versions,
                 left->versions == 1 ? "" : "s");
        progress_bytes(&text, left->bytes);
        buf_addc(&text, ')');
    }
    if (locked)
        buf_addf(&text, ", %" PRIu64 " of them still locked", locked);
    if (left->markers)
        buf_addf(&text, "%s%" PRIu64 " delete marker%s", text.len ? ", and " : "", left->markers,
                 left->markers == 1 ? "" : "s");
    if (text.len)
        import_omit_as(job, OMITTED_DATA, buf_text(&text), why_left_behind(job));

    if (left->hidden_keys) {
        buf_clear(&text);
        buf_addf(&text, "any older versions of %" PRIu64 " hidden key%s", left->hidden_keys,
                 left->hidden_keys == 1 ? "" : "s");
        import_omit_as(job, OMITTED_DATA, buf_text(&text), "MinIO cannot list them");
        job->import->counts[COUNT_UNLISTED_VAULTS] += job->has_locks;
    }

    if (left->has_ids && !job->import->ids)
        import_omit_as(job, OMITTED_DETAIL, "the version IDs",
                       "programs that have noted them, such as DVC and Quilt, need the table from "
                       "--version-ids");
}
