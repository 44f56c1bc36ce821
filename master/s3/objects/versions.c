/* Reads version IDs from S3 requests, and reports versions and delete markers in responses. */
#include "master/s3/objects/versions.h"

#include <strings.h>

#include "common/format/objects/modified_time.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/conditions.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/objects/stored.h"
#include "master/s3/allows.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/buckets/encryption.h"
#include "master/s3/dispatch.h"
#include "master/s3/importing.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"
#include "master/volumes/webdav_limits.h"

bool s3_check_version(struct s3 *s3)
{
    struct version_id id;
    if (!input_version(s3->req, "versionId", &id))
        s3_refuse(s3, S3_InvalidArgument, S3_INVALID_VERSION);
    else if (id.generation && s3->operation->start == s3_put_object)
        s3_refuse(s3, S3_InvalidArgument,
                  "A version cannot be overwritten. Leave out versionId to store a new one");
    else
        return true;
    return false;
}

struct version_id s3_version(const struct s3 *s3)
{
    struct version_id id;
    return input_version(s3->req, "versionId", &id) ? id : (struct version_id){VERSION_NONE, 0};
}

bool s3_is_versioned(const struct s3 *s3, const struct key *key)
{
    return bucket_settings_of(s3->worker->master, key->bytes, key->len)->versioning !=
           VERSIONING_NEVER;
}

void s3_find_version_eager(struct s3 *s3, struct stored *object,
                           void (*found)(void *arg, enum status st), void *arg)
{
    object->key = s3->key;
    object->version = s3_version(s3);
    object->find_marker = true;
    stored_find_eager(s3->worker, object, found, arg);
}

static void refuse_missing_version(struct s3 *s3, enum status st)
{
    s3_refuse(s3, st == ST_NOT_FOUND ? S3_NoSuchBucket : S3_NoSuchVersion, NULL);
}

/*
 * Refuses the read of a delete marker. As in S3, that is a 405 if the request names the marker's
 * version, and otherwise a 404.
 */
static void refuse_marker(struct s3 *s3, const struct stored *marker)
{
    char date[DATE_SIZE];
    http_reply_header(s3->req, "x-amz-delete-marker", "true");
    s3_version_header(s3, stored_version(marker));
    if (!marker->version.kind) {
        s3_refuse(s3, S3_NoSuchKey, NULL);
        return;
    }

    const char *lines = marker->meta.headers ? marker->meta.headers : "";
    date_format(
        meta_last_modified(&(struct meta){.time_ms = marker->meta.time_ms, .headers = lines}),
        date);
    s3_import_time_header(s3, lines);
    http_reply_header(s3->req, "Last-Modified", date);
    http_reply_header(s3->req, "Allow", "DELETE");
    s3_refuse(s3, S3_MethodNotAllowed, NULL);
}

void s3_fail_lookup(struct s3 *s3, const struct stored *object, enum status st)
{
    size_t len;
    const char *stamp = NULL;
    if (st == ST_NOT_FOUND && object->is_marker && object->meta.headers)
        stamp = stored_headers_find(object->meta.headers, IMPORT_STAMP, &len);
    if (stamp && s3_may_import(s3))
        http_reply_headerf(s3->req, IMPORT_STAMP, "%.*s", (int)len, stamp);

    if (st == ST_NOT_FOUND && object->is_marker)
        refuse_marker(s3, object);
    else if (st == ST_NOT_FOUND && object->version.kind)
        s3_find_bucket_eager(s3, &object->key, false, refuse_missing_version);
    else if (st == ST_UNAVAILABLE)
        s3_fail(s3, st, stored_why_unavailable(object));
    else
        s3_fail_reading(s3, &object->key, st);
}

void s3_version_header(const struct s3 *s3, struct version_id id)
{
    char text[VERSION_ID_TEXT];
    if (id.kind && (id.kind != VERSION_NULL || s3_is_versioned(s3, &s3->key)))
        http_reply_header(s3->req, "x-amz-version-id", version_id_text(id, text));
}

/*
 * S3 reports no ID for an object that is stored while versioning is suspended. After an early 200
 * (s3_may_take_long()), the headers have been sent already.
 */
void s3_changed_headers(const struct s3 *s3)
{
    if (s3->started)
        return;
    if (s3->changed.id.kind != VERSION_NULL || s3->head->method == HTTP_DELETE)
        s3_version_header(s3, s3->changed.id);
    if (s3->changed.is_marker)
        http_reply_header(s3->req, "x-amz-delete-marker", "true");
    if (s3->stores_data)
        s3_encryption_header(s3);
}

bool s3_bypasses_governance(const struct s3 *s3, const char *key, size_t len)
{
    const char *bypass = s3_header(s3, "x-amz-bypass-governance-retention");
    return bypass && !strcasecmp(bypass, "true") &&
           s3_allows(s3, ACTION_BypassGovernanceRetention, key, len);
}

/*
 * Stores the setting. The first time, all volumes must support versions. That is so even for
 * suspending, because such a bucket also gets delete markers.
 */
static void versioning_read(struct s3 *s3, const char *text)
{
    char why[VOLUMES_WHY];
    enum status st = ST_OK;
    if (!s3_is_versioned(s3, &s3->key))
        st = webdav_check_versions(s3->worker->master->volumes, why);

    if (st)
        s3_refuse(s3, st == ST_CONFLICT ? S3_InvalidBucketState : s3_error_of(st), why);
    else
        s3_change_settings(s3, &(struct settings_change){.text[SETTING_VERSIONING] = text}, 200);
}

void s3_put_versioning(struct s3 *s3)
{
    s3_read_setting(s3, SETTING_VERSIONING, versioning_read);
}
