/* Provides what the operations on an object's tags, lock and ACL share. */
#include "master/s3/objects/properties.h"

#include "common/format/iso_time.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/objects/tags.h"
#include "common/format/xml.h"
#include "master/context.h"
#include "master/objects/stored.h"
#include "master/objects/versions/sidecar.h"
#include "master/s3/acls.h"
#include "master/s3/allows.h"
#include "master/s3/document.h"
#include "master/s3/importing.h"
#include "master/s3/objects/versions.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"
#include "master/volumes/webdav_limits.h"

struct property_request {
    struct s3 *s3;
    struct stored object;
    void (*found)(struct s3 *s3, const struct stored *object);
    /* The remaining members describe a change. */
    struct buf value;
    struct sidecar_operation change;
    struct version_result result;
    int status;
};

static void request_clear(void *state)
{
    struct property_request *request = state;
    stored_free(&request->object);
    buf_free(&request->value);
}

static void looked_up(void *arg, enum status st)
{
    struct property_request *request = arg;
    if (st)
        s3_fail_lookup(request->s3, &request->object, st);
    else
        request->found(request->s3, &request->object);
}

void s3_find_properties_eager(struct s3 *s3,
                              void (*found)(struct s3 *s3, const struct stored *object))
{
    struct property_request *request = s3_state(s3, sizeof *request, request_clear);
    request->found = found;
    s3_find_version_eager(s3, &request->object, looked_up, request);
}

static void send_no_annotations(struct s3 *s3, const struct stored *)
{
    s3_xml_begin(s3, "ListObjectAnnotationsOutput");
    s3_xml(s3, "Annotations", "");
    s3_xml_number(s3, "AnnotationCount", 0);
    s3_respond(s3, 200);
}

/* No object has annotations, but clients list them in order to copy all of its properties. */
void s3_list_annotations(struct s3 *s3)
{
    s3_find_properties_eager(s3, send_no_annotations);
}

/* --- Changing a property --- */

static void changed(void *arg, enum status st, const char *why, const char *)
{
    struct property_request *request = arg;
    struct s3 *s3 = request->s3;
    if (st == ST_WRONG_SHARD) {
        s3_follow_key(s3, &s3->key);
    } else if (s3_check(s3, st, why)) {
        s3_version_header(s3, request->result.id);
        s3_respond(s3, request->status);
    }
}

/* A sidecar is stored like a version, so a store with a WebDAV volume cannot have its first. A
 * server that is down is no obstacle, because tags must keep working then. Returns false if the
 * request was refused. */
static bool check_sidecar_support(struct s3 *s3)
{
    struct master *master = s3->worker->master;
    char why[VOLUMES_WHY];
    if (index_has_versions(master->index) ||
        webdav_check_versions(master->volumes, why) != ST_CONFLICT)
        return true;
    s3_refuse(s3, S3_InvalidBucketState, why);
    return false;
}

static void submit_change(struct s3 *s3, const struct stored *object)
{
    struct property_request *request = s3->state;
    const struct edit_operation op = {.request_id = http_request_id(s3->req),
                                      .sidecar = &request->change,
                                      .version = object->version,
                                      .bypass_governance =
                                          s3_bypasses_governance(s3, s3->key.bytes, s3->key.len),
                                      .result = &request->result,
                                      .done = changed,
                                      .arg = request};
    request->result.id = stored_version(object);

    if (sidecar_lock_is_lost(object) && !s3_may(s3, RIGHT_ADMIN, &s3->key)) {
        s3_fail(s3, ST_UNAVAILABLE,
                "the version's tags, lock and ACL were lost, and only an admin can set them again");
        return;
    }

    /* Removing a property that the object does not have usually needs no edit. */
    size_t len;
    bool changes_nothing = !request->value.len && !request->change.import &&
                           !stored_headers_find(object->meta.headers, request->change.name, &len) &&
                           !sidecar_lock_is_lost(object) &&
                           !sidecar_has_failed_write(s3->worker->master, object);
    if (changes_nothing) {
        changed(request, ST_OK, NULL, NULL);
        return;
    }

    if (check_sidecar_support(s3))
        edit_submit(s3->worker, &s3->key, &sidecar_flow, &op);
}

void s3_change_property(struct s3 *s3, const char *name, const char *value, int status)
{
    struct buf copy = {};
    buf_adds(&copy, value); /* The value may belong to the state that is about to be replaced. */
    struct property_request *request = s3_state(s3, sizeof *request, request_clear);
    request->value = copy;
    request->change = (struct sidecar_operation){name, buf_text(&request->value),
                                                 s3_nonempty_header(s3, IMPORT_HEADER)};
    request->status = status;
    request->found = submit_change;

    if (request->change.import && !s3_may_import(s3))
        s3_fail(s3, ST_DENIED, NULL);
    else
        s3_find_version_eager(s3, &request->object, looked_up, request);
}

/* --- Reading a document --- */

struct property_document {
    struct s3 *s3;
    struct s3_document kind;
    void (*parsed)(struct s3 *s3, const struct xml *root);
};

static bool any_element(void *, const char *, const char *)
{
    return true;
}

static void document_read(void *state)
{
    const struct property_document *document = state;
    struct s3 *s3 = document->s3;
    SCOPED_XML *root = NULL;
    if (s3->document.len && xml_parse(&root, s3->document.data, s3->document.len))
        s3_refuse(s3, S3_MalformedXML, NULL);
    else
        document->parsed(s3, root);
}

static void read_property(struct s3 *s3, const char *root, bool may_be_empty,
                          void (*parsed)(struct s3 *s3, const struct xml *root))
{
    struct property_document *document = s3_state(s3, sizeof *document, NULL);
    document->parsed = parsed;
    document->kind = (struct s3_document){.root = root,
                                          .may_be_empty = may_be_empty,
                                          .checksums = true,
                                          .keep_body = true,
                                          .element = any_element,
                                          .done = document_read};
    s3_read_document(s3, &document->kind);
}

void s3_read_property(struct s3 *s3, const char *root,
                      void (*parsed)(struct s3 *s3, const struct xml *root))
{
    read_property(s3, root, false, parsed);
}

void s3_read_optional_property(struct s3 *s3, const char *root,
                               void (*parsed)(struct s3 *s3, const struct xml *root))
{
    read_property(s3, root, true, parsed);
}

/* --- Headers --- */

bool s3_collect_properties(struct s3 *s3, const struct stored *original, struct buf *lines,
                           struct buf *tags)
{
    return s3_collect_lock(s3, lines) && s3_collect_tags(s3, original, tags) &&
           s3_collect_acl(s3, lines);
}

void s3_property_headers(const struct s3 *s3, const char *lines)
{
    const struct key *key = &s3->key;
    struct object_lock lock;
    char until[ISO_TIME_TEXT];

    size_t tags = tags_count(lines);
    if (tags &&
        s3_allows(s3,
                  s3_version(s3).kind ? ACTION_GetObjectVersionTagging : ACTION_GetObjectTagging,
                  key->bytes, key->len))
        http_reply_headerf(s3->req, "x-amz-tagging-count", "%zu", tags);

    if (!object_lock_read(&lock, lines))
        return;
    if (lock.retention.mode && s3_allows(s3, ACTION_GetObjectRetention, key->bytes, key->len)) {
        http_reply_header(s3->req, S3_LOCK_MODE, retention_mode_name(lock.retention.mode));
        http_reply_header(s3->req, S3_LOCK_UNTIL, iso_time_text(lock.retention.until_ms, until));
    }
    if (lock.hold && s3_allows(s3, ACTION_GetObjectLegalHold, key->bytes, key->len))
        http_reply_header(s3->req, S3_LOCK_LEGAL_HOLD, lock.hold == LEGAL_HOLD_ON ? "ON" : "OFF");
}
