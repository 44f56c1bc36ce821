/*
 * Implements DeleteObject and DeleteObjects.
 *
 * Deleting a missing key or version succeeds, unless the request gives an ETag or a size for it.
 * That exception ensures that if two clients race with the same If-Match, only one succeeds.
 */
#include <string.h>
#include <strings.h>

#include "common/base/text.h"
#include "common/format/objects/size_tag.h"
#include "master/s3/allows.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/document.h"
#include "master/s3/logging.h"
#include "master/s3/minio.h"
#include "master/s3/objects/versions.h"
#include "master/s3/operations.h"
#include "master/s3/refusal.h"
#include "master/s3/removal.h"
#include "master/s3/s3.h"

enum {
    OBJECTS_MAX = 1000,
    /* The maximum size of the request body. It fits OBJECTS_MAX keys with every byte escaped. */
    BYTES_MAX = 8 * 1024 * 1024,
    /* An overlong key normally gets its own <Error> element, which repeats the key. A key that is
     * even longer than this limit fails the whole request instead. */
    NAME_MAX_ECHOED = 2 * KEY_MAX
};

void s3_deleted(void *s3, enum status st, const char *why, const char *)
{
    if (st && st != ST_NOT_FOUND)
        s3_fail(s3, st, why);
    else
        s3_respond(s3, 204);
}

static void object_deleted(void *arg, enum status st, const char *why, const char *)
{
    struct s3 *s3 = arg;
    if (st == ST_NOT_FOUND && s3_minio_purges(s3)) {
        s3_refuse(s3, S3_NotImplemented, S3_NO_PURGE);
        return;
    }
    if (st && (st != ST_NOT_FOUND || s3_header(s3, "If-Match"))) {
        s3_fail_writing(s3, st, st == ST_NOT_FOUND ? NULL : why);
        return;
    }

    if (st == ST_NOT_FOUND || s3->changed.was_absent)
        s3_log_as_absent(s3);
    s3_respond_to_change(s3, 204);
}

static void delete_object(void *arg, enum status, const char *, const char *)
{
    struct s3 *s3 = arg;
    s3->changed.id = s3_version(s3); /* The response names the version even if it is missing. */
    s3_edit(s3, &s3->key, NULL, object_deleted, s3);
}

/* Deletes an object. The bucket marker is normally written first, so that the bucket outlives its
 * last key. A conditional request skips that step, because it must change nothing if its condition
 * fails. */
void s3_delete_object(struct s3 *s3)
{
    if (s3_is_conditional(s3))
        delete_object(s3, ST_OK, NULL, NULL);
    else
        s3_keep_bucket_eager(s3, delete_object);
}

struct deleting {
    struct s3 *s3;
    struct removal removal;
    unsigned count;
    bool quiet;
    /* These members describe the <Object> element that is being parsed. */
    struct buf key, match, version;
    uint64_t size;
    bool has_version, has_size;
    enum s3_error error;
};

static void deleting_clear(void *state)
{
    struct deleting *deleting = state;
    buf_free(&deleting->removal.list);
    buf_free(&deleting->key);
    buf_free(&deleting->match);
    buf_free(&deleting->version);
}

static void add_error(struct s3 *s3, const char *key, const char *version, enum s3_error error,
                      const char *why)
{
    buf_adds(&s3->xml, "<Error>");
    s3_xml(s3, "Key", key + s3->bucket_len);
    if (*version)
        s3_xml(s3, "VersionId", version);
    s3_xml(s3, "Code", s3_errors[error].code);
    s3_xml_message(s3, error, why ? why : s3_errors[error].text);
    buf_adds(&s3->xml, "</Error>");
}

/* Only the null version can exist in a bucket without versioning. Other IDs are refused. */
static bool read_version(const struct deleting *deleting, struct version_id *id)
{
    return version_id_parse(id, buf_text(&deleting->version)) &&
           (id->kind == VERSION_NULL || s3_is_versioned(deleting->s3, &deleting->s3->key));
}

/*
 * Handles the end of an <Object>. It adds the key to the removal, or an <Error> to the response.
 * Returns false if the whole document must be refused as malformed.
 */
static bool add_object(struct deleting *deleting)
{
    struct s3 *s3 = deleting->s3;
    struct buf *key = &deleting->key;
    struct version_id id = {VERSION_NONE, 0};

    if (deleting->has_size && !size_tag_add(&deleting->match, deleting->size))
        deleting->error = S3_PreconditionFailed;
    if (key->len <= s3->bucket_len)
        return false;
    deleting->count++;
    if (deleting->count > OBJECTS_MAX)
        return false;

    /* An empty version counts as none, unless that would destroy the null version of a bucket whose
     * versioning is suspended. The client may have meant another version. */
    if (!deleting->version.len && s3_settings(s3)->versioning != VERSIONING_SUSPENDED)
        deleting->has_version = false;
    if (deleting->has_version && !read_version(deleting, &id))
        deleting->error = S3_NoSuchVersion;

    enum action action = deleting->has_version ? ACTION_DeleteObjectVersion : ACTION_DeleteObject;
    const char *why = NULL;
    if (!s3_allows(s3, action, key->data, key->len)) {
        deleting->error = S3_AccessDenied;
        why = s3_why_denied(s3, action, key->data, key->len);
    }

    if (deleting->error) {
        add_error(s3, key->data, buf_text(&deleting->version), deleting->error, why);
        if (deleting->error == S3_NoSuchVersion)
            id = (struct version_id){VERSION_NONE, 0};
        s3_log_deletion(s3, key->data, id, NULL, deleting->error, why);
    } else {
        removal_add_version(&deleting->removal, key->data, buf_text(&deleting->match), id,
                            s3_bypasses_governance(s3, key->data, key->len));
    }

    /* Prepare for the next <Object>. */
    buf_clear(key);
    buf_clear(&deleting->match);
    buf_clear(&deleting->version);
    deleting->has_version = deleting->has_size = false;
    deleting->error = S3_OK;
    return true;
}

static bool parse_element(void *state, const char *name, const char *text)
{
    struct deleting *deleting = state;
    struct s3 *s3 = deleting->s3;
    if (!strcmp(name, "Object"))
        return add_object(deleting);

    if (!strcmp(name, "Key")) {
        if (deleting->key.len || strlen(text) > NAME_MAX_ECHOED)
            return false;
        buf_addf(&deleting->key, "%s%s", s3->key.bytes, text);
    } else if (!strcmp(name, "ETag")) {
        if (deleting->match.len)
            return false;

        bool lacks_quotes = !strpbrk(text, "\"*,"); /* size_tag_add() needs them. */
        buf_addf(&deleting->match, lacks_quotes ? "\"%s\"" : "%s", text);

        /* The ETag must be short and have no line breaks, because it may be sent to another shard
         * in a header. */
        return strlen(text) < META_ETAG && !strpbrk(text, "\r\n");
    } else if (!strcmp(name, "VersionId")) {
        if (deleting->has_version || strlen(text) > NAME_MAX_ECHOED)
            return false;
        deleting->has_version = true;
        buf_adds(&deleting->version, text);
    } else if (!strcmp(name, "Size")) {
        if (deleting->has_size || !decimal_parse(text, &deleting->size))
            return false;
        deleting->has_size = true;
    } else if (!strcmp(name, "LastModifiedTime")) {
        deleting->error = S3_NotImplemented;
    } else if (!strcmp(name, "Quiet")) {
        deleting->quiet = !strcasecmp(text, "true");
    }
    return true;
}

static void each_deleted(void *arg, const char *key, enum status st, const char *why)
{
    const struct deleting *deleting = arg;
    struct s3 *s3 = deleting->s3;
    const struct version_result *result = &deleting->removal.result;
    char id[VERSION_ID_TEXT];
    (void)version_id_text(deleting->removal.version, id);
    s3_log_deletion(s3, key, deleting->removal.version, result, st ? s3_error_of(st) : S3_OK,
                    why ? why : s3_status_text(st));

    if (st) {
        add_error(s3, key, id, s3_error_of(st), why ? why : s3_status_text(st));
    } else if (!deleting->quiet) {
        buf_adds(&s3->xml, "<Deleted>");
        s3_xml(s3, "Key", key + s3->bucket_len);
        if (*id)
            s3_xml(s3, "VersionId", id);
        if (result->is_marker) {
            s3_xml(s3, "DeleteMarker", "true");
            s3_xml(s3, "DeleteMarkerVersionId", version_id_text(result->id, id));
        }
        buf_adds(&s3->xml, "</Deleted>");
    }
}

static void all_deleted(void *arg, enum status st)
{
    const struct deleting *deleting = arg;
    if (st)
        s3_fail(deleting->s3, st, NULL);
    else
        s3_respond(deleting->s3, 200);
}

static void start_removal(void *s3, enum status, const char *, const char *)
{
    struct deleting *deleting = ((struct s3 *)s3)->state;
    removal_start(&deleting->removal);
}

static void document_read(void *state)
{
    struct deleting *deleting = state;
    s3_may_take_long(deleting->s3);
    if (deleting->removal.list.len)
        s3_keep_bucket_eager(deleting->s3, start_removal);
    else
        removal_start(&deleting->removal);
}

void s3_delete_objects(struct s3 *s3)
{
    static const char *const elements[] = {"Object",      "Object/Key",
                                           "Object/ETag", "Object/VersionId",
                                           "Object/Size", "Object/LastModifiedTime",
                                           "Quiet",       NULL};
    static const struct s3_document document = {
        .root = "Delete",
        .expected = "the body must be a <Delete> with up to 1000 <Object>s, each with one <Key>, "
                    "and no elements that S3 does not define",
        .elements = elements,
        .bytes_max = BYTES_MAX,
        .checksums = true,
        .element = parse_element,
        .done = document_read};

    struct deleting *deleting = s3_state(s3, sizeof *deleting, deleting_clear);
    deleting->removal = (struct removal){.worker = s3->worker,
                                         .request = http_request_id(s3->req),
                                         .each = each_deleted,
                                         .done = all_deleted,
                                         .arg = deleting};

    s3_xml_begin(s3, "DeleteResult");
    s3_read_document(s3, &document);
}
