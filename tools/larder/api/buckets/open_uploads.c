/* Pages through ListMultipartUploads, and adds up each upload's parts with ListParts. */
#include "tools/larder/api/buckets/open_uploads.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/format/iso_time.h"
#include "common/format/xml.h"
#include "tools/larder/api/buckets/bucket_route.h"
#include "tools/larder/api/client.h"

enum lookup { FOUND, ENDED, FAILED };

static const char *text_or_empty(const struct xml *parent, const char *name)
{
    const char *text = xml_text(parent, name);
    return text ? text : "";
}

/* Fetches one page of uploads or parts. */
static enum lookup get_page(struct client *client, const char *name, const struct buf *query,
                            struct xml **page, struct buf *why)
{
    enum status st = bucket_route_get(client, name, query->data, page);
    if (!st && client_status(client) == 200 && xml_child(*page, "IsTruncated"))
        return FOUND;

    bucket_route_why(client, st, *page, why);
    return xml_has_text(*page, "Code", "NoSuchUpload") ? ENDED : FAILED;
}

/* Advances the upload's time. Returns false if the text is not a time. */
static bool note_activity(struct open_upload *upload, const char *text)
{
    uint64_t ms;
    if (!iso_time_parse(text, &ms))
        return false;
    if (ms > upload->active_ms)
        upload->active_ms = ms;
    return true;
}

static enum lookup fail_as_malformed(struct buf *why)
{
    buf_clear(why);
    buf_adds(why, ": the master's listing is malformed");
    return FAILED;
}

static enum lookup add_up_parts(struct client *client, struct open_upload *upload, struct buf *why)
{
    for (uint64_t after = 0;;) {
        SCOPED_XML *page = NULL;
        SCOPED_BUF query = {};
        buf_addf(&query, "uploadId=%s&part-number-marker=%" PRIu64, upload->id, after);
        enum lookup result = get_page(client, upload->key.bytes + 1, &query, &page, why);
        if (result != FOUND)
            return result;

        upload->is_public = xml_has_text(page, "IsPublic", "true");
        for (const struct xml *part = xml_child(page, "Part"); part; part = xml_next(part)) {
            upload->parts++;
            upload->bytes += xml_number(part, "Size");
            if (!note_activity(upload, text_or_empty(part, "LastModified")))
                return fail_as_malformed(why);
        }

        if (!xml_has_text(page, "IsTruncated", "true"))
            return FOUND;
        after = xml_number(page, "NextPartNumberMarker");
    }
}

/* Fills in `upload` from its entry in the listing, and from its parts. */
static enum lookup describe(struct client *client, const char *bucket, const struct xml *entry,
                            struct open_upload *upload, struct buf *why)
{
    SCOPED_BUF path = {};
    buf_addf(&path, "/%s/%s", bucket, text_or_empty(entry, "Key"));
    upload->id = xml_text(entry, "UploadId");
    if (!upload->id || key_from_path(&upload->key, buf_text(&path), path.len))
        return fail_as_malformed(why);
    if (!note_activity(upload, text_or_empty(entry, "Initiated")))
        return fail_as_malformed(why);

    return add_up_parts(client, upload, why);
}

bool open_uploads_list(struct client *client, const char *bucket, const char *prefix,
                       open_upload_visitor *visit, void *arg, struct buf *why)
{
    SCOPED_BUF query = {};
    buf_adds(&query, "uploads&encoding-type=url&prefix=");
    key_encode(&query, prefix, strlen(prefix));
    const size_t without_markers = query.len;

    for (;;) {
        SCOPED_XML *page = NULL;
        if (get_page(client, bucket, &query, &page, why) != FOUND)
            return false;

        for (const struct xml *entry = xml_child(page, "Upload"); entry; entry = xml_next(entry)) {
            struct open_upload upload = {};
            enum lookup result = describe(client, bucket, entry, &upload, why);
            if (result == FAILED)
                return false;
            if (result == FOUND)
                visit(arg, &upload);
        }

        if (!xml_has_text(page, "IsTruncated", "true"))
            return true;
        buf_truncate(&query, without_markers);
        buf_addf(&query, "&key-marker=%s&upload-id-marker=%s", text_or_empty(page, "NextKeyMarker"),
                 text_or_empty(page, "NextUploadIdMarker"));
    }
}

bool open_uploads_abort(struct client *client, const struct open_upload *upload, struct buf *why)
{
    SCOPED_BUF query = {};
    buf_addf(&query, "uploadId=%s", upload->id);
    return bucket_route_change(client, "DELETE", upload->key.bytes + 1, query.data, NULL, why);
}
