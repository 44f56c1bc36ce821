/* Makes an earlier version of one object current again; see versions.h. A step that only reads or
 * checks returns UNDO_DONE if the undo may continue. */
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/hashes/md5.h"
#include "common/base/table.h"
#include "common/format/network/url.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/client/http_client.h"
#include "common/protocol/headers.h"
#include "tools/larder/api/buckets/settings.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/versions.h"

/* The master does not respond until a copy is complete, so the timeout grows with the size. The
 * size of an unlinked object is not known. */
enum { TIMEOUT_MS = 300 * 1000, BYTES_PER_MS = 1000, UNLINKED_TIMEOUT_MS = 6 * 3600 * 1000 };

static const char changed[] =
    ": another client has changed the object, and that change was kept. Check the object's "
    "versions, and try again";

/* What versions_undo() knows about the version to bring back, and about the newer ones. */
struct plan {
    struct listed_object newest, wanted;
    struct listed_object above; /* The newest object, if that is newer than the wanted version. */
    struct buf markers; /* The markers that are newer than every object, as struct version_id. */
};

static enum undo_result refuse(struct undo *undo, const char *why)
{
    buf_adds(&undo->why, why);
    return UNDO_REFUSED;
}

static enum undo_result fail(struct undo *undo, enum status st)
{
    if (!st && client_status(undo->client) == 412)
        return refuse(undo, changed);
    client_why(undo->client, st, &undo->why);
    return UNDO_FAILED;
}

static enum undo_result fail_to_list(struct undo *undo, enum status st)
{
    versions_why_unlisted(undo->client, st, &undo->why);
    return UNDO_FAILED;
}

/* --- Choosing the version --- */

/*
 * Returns whether this is the version to bring back. By default, that is the newest object that is
 * not current. In a folder, a current object is accepted too, so that it stays as it is.
 */
static bool is_wanted(const struct undo *undo, const struct listed_object *entry, bool is_newest)
{
    if (undo->version.kind)
        return version_id_equal(entry->version, undo->version);
    if (undo->at_ms)
        return entry->time_ms <= undo->at_ms;
    return !entry->marker && (!is_newest || undo->in_folder);
}

/* Reads the key's versions, from the newest down to the wanted one. Returns ST_NOT_FOUND if that
 * one does not exist. */
static enum status read_versions(const struct undo *undo, struct plan *plan)
{
    struct version_list list;
    struct listed_object *entry = &plan->wanted;
    enum status st;

    versions_begin(&list, undo->client, undo->key);
    list.objects.retry = undo->in_folder;
    while (!(st = versions_next(&list, entry))) {
        bool is_newest = !plan->newest.version.kind;
        if (is_newest)
            plan->newest = *entry;
        if (is_wanted(undo, entry, is_newest))
            break;

        if (plan->above.version.kind)
            continue;
        if (entry->marker)
            buf_add(&plan->markers, &entry->version, sizeof entry->version);
        else
            plan->above = *entry;
    }

    versions_end(&list);
    return st;
}

/* --- Recognizing the copy that an earlier restore has made --- */

/* The parts of a version that a copy keeps. `headers` is a sum of their hashes, so it does not
 * depend on their order. */
struct likeness {
    char md5[MD5_HEX + 1];
    uint64_t headers;
};

static void add_header(void *arg, const char *name, const char *value)
{
    if (strcasecmp(name, "Content-Type") != 0 &&
        (!stored_headers_accepts(name) || stored_headers_is_internal(name)))
        return;
    uint64_t *sum = arg;
    *sum += hash_bytes(hash_bytes(0, name, strlen(name)), value, strlen(value));
}

static bool add_to_md5(void *md5, const char *data, size_t len)
{
    md5_update(md5, data, len);
    return true;
}

/* Fills in `likeness`. A HEAD request is enough, unless the index lacks the object's MD5. */
static enum undo_result read_likeness(struct undo *undo, const struct listed_object *version,
                                      struct likeness *likeness)
{
    char query[VERSIONS_QUERY];
    unsigned char digest[MD5_SIZE];
    struct md5 *md5 = md5_new();
    const struct http_call_spec spec = {.method = *version->md5 ? "HEAD" : "GET",
                                        .write = add_to_md5,
                                        .arg = md5,
                                        .stall_ms = TIMEOUT_MS};

    enum status st = ST_INTERNAL;
    if (md5)
        st = client_key_send(undo->client, &spec, undo->key,
                             versions_query(version->version, query));
    if (!st)
        st = md5_finish(md5, digest);
    md5_free(md5);
    if (st || client_status(undo->client) != 200)
        return fail(undo, st);

    if (*version->md5)
        memcpy(likeness->md5, version->md5, sizeof likeness->md5);
    else
        md5_hex(digest, likeness->md5);
    client_each_header(undo->client, add_header, &likeness->headers);
    return UNDO_DONE;
}

/* Sets *same if the newest object has the content and the stored headers of the wanted one. */
static enum undo_result compare(struct undo *undo, const struct plan *plan, bool *same)
{
    const struct listed_object *a = &plan->above, *b = &plan->wanted;
    struct likeness above = {}, wanted = {};
    if (a->size != b->size || (*a->md5 && *b->md5 && strcmp(a->md5, b->md5) != 0))
        return UNDO_DONE;

    enum undo_result result = read_likeness(undo, a, &above);
    if (result == UNDO_DONE)
        result = read_likeness(undo, b, &wanted);
    *same =
        result == UNDO_DONE && above.headers == wanted.headers && !strcmp(above.md5, wanted.md5);
    return result;
}

/* --- Changing the key --- */

/* Removes the markers from the oldest to the newest, so that the key stays deleted until the last
 * request. A null marker may have been replaced by an object with the same ID. The condition keeps
 * that object from being deleted. Any other ID is never reused, so its DELETE may be repeated. */
static enum undo_result remove_markers(struct undo *undo, const struct plan *plan)
{
    const char *headers[] = {"If-None-Match: *", NULL};
    struct http_call_spec spec = {.method = "DELETE", .headers = headers, .timeout_ms = TIMEOUT_MS};
    char query[VERSIONS_QUERY], id[VERSION_ID_TEXT];
    struct version_id marker;

    for (size_t end = plan->markers.len; end; end -= sizeof marker) {
        memcpy(&marker, plan->markers.data + end - sizeof marker, sizeof marker);
        (void)snprintf(query, sizeof query, "?versionId=%s", version_id_text(marker, id));
        spec.repeatable = marker.kind != VERSION_NULL;
        enum status st = client_send_retrying(undo->client, &spec, undo->key, query);
        if (st || (client_status(undo->client) != 204 && client_status(undo->client) != 404))
            return fail(undo, st);
    }

    /* Check that the restored version is now the newest. */
    struct plan after = {};
    enum status st = read_versions(undo, &after);
    buf_free(&after.markers);
    if (st && st != ST_NOT_FOUND)
        return fail_to_list(undo, st);
    if (!version_id_equal(after.newest.version, undo->version))
        return refuse(undo, changed);
    return UNDO_DONE;
}

/* While versioning is suspended, a copy replaces the null version. That is acceptable only if the
 * null version has no data, or is itself the source of the copy. */
static enum undo_result check_null_version(struct undo *undo)
{
    if (undo->version.kind == VERSION_NULL)
        return UNDO_DONE;

    enum status st = client_key_request(undo->client, "HEAD", undo->key, "?relay&versionId=null");
    if (!st && client_status(undo->client) == 404)
        return UNDO_DONE;
    if (st || client_status(undo->client) != 200)
        return fail(undo, st);

    enum bucket_versioning state = settings_versioning(undo->client, undo->key->bytes);
    if (state == BUCKET_VERSIONED)
        return UNDO_DONE;
    return refuse(undo, state == BUCKET_SUSPENDED
                            ? ": versioning is suspended, so a copy would destroy the version "
                              "'null'. Enable versioning, or copy the version to another key"
                            : ": the bucket's versioning state cannot be read. If it is suspended, "
                              "a copy would destroy the version 'null'. Use an access key that may "
                              "read the whole bucket, or copy the version to another key");
}

/* Copies the version onto its key, on the condition that the key has not changed. The request is
 * not retried, because a copy whose response was lost would look like another client's change. */
static enum undo_result copy_version(struct undo *undo, const struct plan *plan)
{
    char condition[128] = "If-None-Match: *", id[VERSION_ID_TEXT];
    struct listed_object current;

    if (plan->wanted.encrypted_size) {
        buf_addf(&undo->why, ": %s", status_text(ST_NEEDS_KEY));
        return refuse(undo, ". Find the version's ID with 'larder ls --versions', and copy that "
                            "version onto the object with an S3 client");
    }

    if (!plan->newest.marker) {
        if (!versions_find(undo->client, undo->key, plan->newest.version, &current, &undo->why))
            return UNDO_FAILED;
        const char *etag = client_header(undo->client, "ETag");
        if (!etag || (*plan->newest.md5 && strcmp(current.md5, plan->newest.md5) != 0))
            return refuse(undo, changed);
        (void)snprintf(condition, sizeof condition, "If-Match: %s", etag);
    }

    enum undo_result result = check_null_version(undo);
    if (result != UNDO_DONE || undo->dry_run)
        return result;

    uint64_t ms = TIMEOUT_MS + plan->wanted.size / BYTES_PER_MS;
    const char *headers[] = {condition, NULL};
    const struct http_call_spec spec = {.method = "PUT",
                                        .headers = headers,
                                        .has_body = true,
                                        .body = "",
                                        .timeout_ms = ms < INT_MAX ? (unsigned)ms : INT_MAX};
    SCOPED_BUF path = {};
    key_encode(&path, undo->key->bytes, undo->key->len);
    url_put_text(&path, "versionId", version_id_text(undo->version, id));
    url_put_bytes(&path, "from", undo->key->bytes, undo->key->len);

    enum status st = client_send(undo->client, &spec, path.data);
    if (st || client_status(undo->client) != 201)
        return fail(undo, st);

    const char *created = client_header(undo->client, HEADER_VERSION);
    if (!created || !version_id_parse(&undo->copy, created))
        undo->copy = (struct version_id){VERSION_NULL, 0};
    return UNDO_DONE;
}

/* Copies the unlinked object onto its own key. The request may be retried, because a repeated one
 * finds no unlinked object, and so cannot replace another client's object. */
enum undo_result versions_undo_unlink(struct undo *undo)
{
    const struct http_call_spec spec = {
        .method = "PUT", .has_body = true, .body = "", .timeout_ms = UNLINKED_TIMEOUT_MS};
    undo->was_unlinked = true;
    if (undo->dry_run)
        return UNDO_DONE;

    SCOPED_BUF query = {};
    url_put_flag(&query, "unlinked");
    url_put_bytes(&query, "from", undo->key->bytes, undo->key->len);
    enum status st = client_send_retrying(undo->client, &spec, undo->key, query.data);

    int http = st ? 0 : client_status(undo->client);
    if (http == 404)
        return refuse(undo, changed);
    if (http != 201)
        return fail(undo, st);
    return UNDO_DONE;
}

/* Returns ST_OK if the key is unlinked, and ST_NOT_FOUND if it is not. */
static enum status find_unlinked(const struct undo *undo)
{
    struct version_list list;
    struct listed_object entry;
    versions_begin(&list, undo->client, undo->key);
    list.objects.unlinked = true;
    enum status st = versions_next(&list, &entry);
    versions_end(&list);
    return st;
}

/* Handles a key that has no object to go back to. */
static enum undo_result undo_without_version(struct undo *undo, const struct plan *plan)
{
    bool is_live = plan->newest.version.kind && !plan->newest.marker;
    if (undo->in_folder)
        return is_live ? UNDO_TOO_NEW : UNDO_NOTHING;

    if (!plan->newest.version.kind && !undo->at_ms) {
        enum status st = find_unlinked(undo);
        if (!st)
            return versions_undo_unlink(undo);
        if (st != ST_NOT_FOUND)
            return fail_to_list(undo, st);
    }

    buf_adds(&undo->why, undo->at_ms ? ": it has no version from that time. "
                                     : ": it has no earlier version. ");
    enum bucket_versioning state = settings_versioning(undo->client, undo->key->bytes);
    if (state != BUCKET_UNVERSIONED)
        buf_adds(&undo->why, "Check the key with 'larder ls --versions', or use -r for a folder");
    if (state != BUCKET_VERSIONED) {
        buf_adds(&undo->why, state == BUCKET_UNVERSIONED ? "" : ". ");
        versions_advise(undo->key->bytes, state, &undo->why);
    }
    return UNDO_REFUSED;
}

/*
 * Makes the wanted version's content current. Removing the delete markers is enough if the newest
 * object is the `same`: the wanted version itself, or with `at_ms`, an identical copy of it.
 */
static enum undo_result bring_back(struct undo *undo, const struct plan *plan)
{
    bool same = !plan->above.version.kind;
    if (undo->at_ms && !same) {
        enum undo_result result = compare(undo, plan, &same);
        if (result != UNDO_DONE)
            return result;
    }

    undo->size = plan->wanted.size;
    undo->version = same && plan->above.version.kind ? plan->above.version : plan->wanted.version;
    if (!same)
        return copy_version(undo, plan);

    if (!plan->markers.len && (undo->at_ms || undo->in_folder))
        return UNDO_NOTHING;
    if (undo->dry_run)
        return UNDO_DONE;
    return remove_markers(undo, plan);
}

static enum undo_result plan_and_undo(struct undo *undo, struct plan *plan)
{
    enum status st = read_versions(undo, plan);
    if (st && st != ST_NOT_FOUND)
        return fail_to_list(undo, st);
    if (undo->newest.kind && !version_id_equal(undo->newest, plan->newest.version))
        return refuse(undo, changed);

    if (!st && !plan->wanted.marker)
        return bring_back(undo, plan);
    if (undo->version.kind)
        return refuse(undo, st ? VERSIONS_NO_SUCH : VERSIONS_IS_MARKER);
    return undo_without_version(undo, plan);
}

enum undo_result versions_undo(struct undo *undo)
{
    struct plan plan = {};
    enum undo_result result = plan_and_undo(undo, &plan);
    buf_free(&plan.markers);
    return result;
}
