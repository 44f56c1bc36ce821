/* Reads and restores the versions of one object; see versions.h. */
#include "tools/larder/api/versions.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/format/url.h"
#include "common/http/http_client.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/settings.h"

/* The master does not respond until a copy is complete, so the timeout grows with the size. */
enum { TIMEOUT_MS = 300 * 1000, BYTES_PER_MS = 1000 };

static const char no_version[] = ": there is no such version; see 'larder ls --versions'";
static const char is_marker[] = ": this version is a delete marker, which has no content";
static const char changed[] =
    ": another client has changed the object, and that change was kept. Check the object's "
    "versions, and try again";

const char *versions_query(struct version_id version, char query[VERSIONS_QUERY])
{
    char id[VERSION_ID_TEXT];
    (void)snprintf(query, VERSIONS_QUERY, "?relay&versionId=%s", version_id_text(version, id));
    return version.kind ? query : "";
}

bool versions_added_marker(const struct client *client)
{
    return client_header(client, "Larder-Delete-Marker") != NULL;
}

bool versions_find(struct client *client, const struct key *key, struct version_id version,
                   struct listed_object *object, struct buf *why)
{
    char query[VERSIONS_QUERY];
    enum status st = client_key_request(client, "HEAD", key, versions_query(version, query));
    int http = st ? 0 : client_status(client);
    /* A master that is too old for versions may describe the current object instead. */
    if (http == 200 && version.generation && !client_header(client, "Larder-Version"))
        http = 404;
    if (http == 404)
        buf_adds(why, versions_added_marker(client) ? is_marker : no_version);
    else if (http != 200)
        client_why(client, st, why);
    if (http != 200)
        return false;
    const char *size = client_header(client, "Content-Length");
    const char *md5 = client_header(client, "Content-MD5");
    object->size = size ? strtoull(size, NULL, 10) : 0;
    if (!md5 || md5_parse(md5, object->md5))
        object->md5[0] = 0;
    return true;
}

/* A key that continues another with the byte 1 may be listed before or among that key's versions.
 */
bool versions_is_past(size_t len, const struct key *listed)
{
    return listed->len > len && listed->bytes[len] != '\1';
}

/* --- Bringing a version back --- */

/* What versions_undo() knows about the version to bring back, and about the newer ones. */
struct plan {
    struct listed_object newest, wanted;
    bool below_object;  /* Whether one of the newer versions is an object. */
    struct buf markers; /* The newer delete markers, as an array of struct version_id. */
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

/* Reads the key's versions, from the newest down to the wanted one. Returns ST_NOT_FOUND if that
 * one does not exist. */
static enum status read_versions(const struct undo *undo, struct plan *plan)
{
    struct buf prefix = BUF_INIT;
    struct object_list list = {
        .client = undo->client, .prefix = &prefix, .quiet = true, .versions = true};
    struct listed_object *entry = &plan->wanted;
    buf_add(&prefix, undo->key->bytes, undo->key->len);
    enum status st = buf_ok(&prefix) ? ST_OK : ST_NO_MEMORY;
    while (!st && !(st = object_list_next(&list, entry))) {
        if (versions_is_past(undo->key->len, &entry->key))
            st = ST_NOT_FOUND;
        if (entry->key.len != undo->key->len)
            continue;
        bool first = !plan->newest.version.kind;
        if (first)
            plan->newest = *entry;
        if (undo->version.kind ? version_id_equal(entry->version, undo->version)
                               : !first && !entry->marker)
            break;
        if (entry->marker)
            buf_add(&plan->markers, &entry->version, sizeof entry->version);
        else
            plan->below_object = true;
    }
    object_list_free(&list);
    buf_free(&prefix);
    return buf_ok(&plan->markers) ? st : ST_NO_MEMORY;
}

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
    struct plan after = {0};
    enum status st = read_versions(undo, &after);
    buf_free(&after.markers);
    if (st && st != ST_NOT_FOUND)
        return fail(undo, st == ST_PEER && client_status(undo->client) ? ST_OK : st);
    return version_id_equal(after.newest.version, undo->version) ? UNDO_DONE
                                                                 : refuse(undo, changed);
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
    if (!plan->newest.marker) {
        if (!versions_find(undo->client, undo->key, plan->newest.version, &current, &undo->why))
            return UNDO_FAILED;
        const char *etag = client_header(undo->client, "ETag");
        if (!etag || (*plan->newest.md5 && strcmp(current.md5, plan->newest.md5) != 0))
            return refuse(undo, changed);
        (void)snprintf(condition, sizeof condition, "If-Match: %s", etag);
    }
    enum undo_result result = check_null_version(undo);
    if (result != UNDO_DONE)
        return result;
    uint64_t ms = TIMEOUT_MS + plan->wanted.size / BYTES_PER_MS;
    const char *headers[] = {condition, NULL};
    const struct http_call_spec spec = {.method = "PUT",
                                        .headers = headers,
                                        .has_body = true,
                                        .body = "",
                                        .timeout_ms = ms < INT_MAX ? (unsigned)ms : INT_MAX};
    struct buf path = BUF_INIT;
    key_encode(&path, undo->key->bytes, undo->key->len);
    url_put_text(&path, "versionId", version_id_text(undo->version, id));
    url_put_bytes(&path, "from", undo->key->bytes, undo->key->len);
    enum status st = buf_ok(&path) ? client_send(undo->client, &spec, path.data) : ST_NO_MEMORY;
    buf_free(&path);
    if (st || client_status(undo->client) != 201)
        return fail(undo, st);
    const char *created = client_header(undo->client, "Larder-Version");
    if (!created || !version_id_parse(&undo->copy, created))
        undo->copy = (struct version_id){VERSION_NULL, 0};
    return UNDO_DONE;
}

static enum undo_result plan_and_undo(struct undo *undo, struct plan *plan)
{
    enum status st = read_versions(undo, plan);
    if (st == ST_PEER && client_status(undo->client) == 200)
        return refuse(undo, ": the master is too old for versions. Upgrade it");
    if (st && st != ST_NOT_FOUND)
        return fail(undo, st == ST_PEER && client_status(undo->client) ? ST_OK : st);
    if (undo->newest.kind && !version_id_equal(undo->newest, plan->newest.version))
        return refuse(undo, changed);
    if (st && undo->version.kind)
        return refuse(undo, no_version);
    if (st)
        return refuse(undo, ": it has no earlier version. Check the key with 'larder ls "
                            "--versions'. A bucket keeps deleted and overwritten "
                            "objects only while its versioning is enabled");
    if (plan->wanted.marker)
        return refuse(undo, is_marker);
    undo->version = plan->wanted.version;
    return plan->below_object ? copy_version(undo, plan) : remove_markers(undo, plan);
}

enum undo_result versions_undo(struct undo *undo)
{
    struct plan plan = {0};
    enum undo_result result = plan_and_undo(undo, &plan);
    buf_free(&plan.markers);
    return result;
}
