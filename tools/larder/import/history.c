/* Counts the older versions, delete markers and locks that stay at the source; see history.h. */
#include "tools/larder/import/history.h"

#include <inttypes.h>

#include "common/format/network/url.h"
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

bool history_count(struct import_job *job, const struct import_page_entry *entry)
{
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
    SCOPED_BUF query = {};
    url_put_text(&query, "versionId", entry->version);
    const struct remote_request request = {
        .method = "HEAD", .bucket = job->bucket, .key = entry->key, .query = buf_text(&query) + 1};

    bool is_read = entry->is_storable;
    if (is_read)
        is_read = remote_send(source, &request);
    if (is_read)
        is_read = description_read_lock(&version, source);

    /* The source silently omits a lock that the access key may not read, so ask for it. */
    for (enum property i = OF_RETENTION; i <= OF_HOLD; i++)
        if (is_read && !description_is_locked(&version) && !version.properties[i].len)
            is_read = property_is_readable(source, job->bucket, entry->key, i, request.query);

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

    import_omit(job, "any older versions, which could not be counted", job->source.why);
    job->import->counts[COUNT_UNLISTED_VAULTS] += job->has_locks;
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
        import_omit(job, buf_text(&text), NULL);

    if (left->hidden_keys) {
        buf_clear(&text);
        buf_addf(&text, "any older versions of %" PRIu64 " hidden key%s", left->hidden_keys,
                 left->hidden_keys == 1 ? "" : "s");
        import_omit(job, buf_text(&text), "MinIO cannot list them");
        job->import->counts[COUNT_UNLISTED_VAULTS] += job->has_locks;
    }
}
