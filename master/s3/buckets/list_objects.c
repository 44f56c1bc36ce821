/*
 * Implements ListObjects, ListObjectsV2, ListObjectVersions and ListMultipartUploads. Each reads
 * one page of the catalog (catalog.h), and they differ mainly in the names of their parameters and
 * XML elements.
 *
 * ListMultipartUploads lists upload markers, whose keys end with the upload ID (names.h).
 */
#include <string.h>
#include <strings.h>

#include "common/base/text.h"
#include "common/format/iso_time.h"
#include "common/format/objects/modified_time.h"
#include "master/http/input.h"
#include "master/objects/catalog.h"
#include "master/s3/allows.h"
#include "master/s3/names.h"
#include "master/s3/objects/ciphertext.h"
#include "master/s3/objects/versions.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

enum { ENTRIES_MAX = 1000 };
enum kind { V1, V2, VERSIONS, UPLOADS };

/* The names of the query parameters and XML elements for each kind of listing. */
static const struct format {
    enum action action;
    const char *marker_param, *token_param, *max_param;
    const char *root, *bucket, *marker_element, *max_element, *entry;
} formats[] = {
    [V1] = {ACTION_ListBucket, "marker", NULL, "max-keys", "ListBucketResult", "Name", "Marker",
            "MaxKeys", "<Contents>"},
    [V2] = {ACTION_ListBucket, "start-after", "continuation-token", "max-keys", "ListBucketResult",
            "Name", "StartAfter", "MaxKeys", "<Contents>"},
    [VERSIONS] = {ACTION_ListBucketVersions, "key-marker", "version-id-marker", "max-keys",
                  "ListVersionsResult", "Name", "KeyMarker", "MaxKeys", "<Version>"},
    [UPLOADS] = {ACTION_ListBucketMultipartUploads, "key-marker", "upload-id-marker", "max-uploads",
                 "ListMultipartUploadsResult", "Bucket", "KeyMarker", "MaxUploads", "<Upload>"},
};

struct list {
    struct s3 *s3;
    enum kind kind;
    struct catalog page;
    size_t name_offset; /* The offset of the object's name within a catalog key. */
    struct buf marker;
    struct buf token;      /* The value of the format's `token_param`. */
    struct stored version; /* The version that version-id-marker names. */
    uint64_t max_entries;
    bool url_encode, with_owners, shows_stored_times;
};

static void list_clear(void *state)
{
    struct list *list = state;
    catalog_free(&list->page);
    buf_free(&list->marker);
    buf_free(&list->token);
    stored_free(&list->version);
}

static void add_name(const struct list *list, const char *element,
                     const struct catalog_entry *entry)
{
    size_t tail = entry->kind == CATALOG_FOLDER ? 0 : list->page.tail;
    s3_xml_bytes(list->s3, element, entry->key + list->name_offset,
                 entry->len - list->name_offset - tail, list->url_encode);
}

/* In a bucket that has never had versioning, every object is a null version. */
static void add_version_id(const struct list *list, const char *element,
                           const struct catalog_entry *entry)
{
    char id[VERSION_ID_TEXT];
    s3_xml(list->s3, element, entry->version.kind ? version_id_text(entry->version, id) : "null");
}

/* A kept time has its milliseconds, as at the source. Otherwise rclone would take the object for a
 * changed one. */
static void add_last_modified(const struct list *list, const struct catalog_entry *entry)
{
    struct s3 *s3 = list->s3;
    char text[ISO_TIME_TEXT];
    if (entry->kept_ms && !list->shows_stored_times)
        s3_xml(s3, "LastModified", iso_time_text(entry->kept_ms, text));
    else
        s3_xml_time(s3, "LastModified", entry->time_ms);
}

static void add_entry(const struct list *list, const struct catalog_entry *entry)
{
    struct s3 *s3 = list->s3;
    const char *tag = entry->marker ? "<DeleteMarker>" : formats[list->kind].entry;
    buf_adds(&s3->xml, tag);
    add_name(list, "Key", entry);
    if (list->kind == VERSIONS) {
        add_version_id(list, "VersionId", entry);
        s3_xml(s3, "IsLatest", entry->latest || !list->page.versions ? "true" : "false");
    }

    if (list->kind == UPLOADS) {
        s3_xml(s3, "UploadId", entry->key + entry->len - UPLOAD_ID);
        s3_xml_time(s3, "Initiated", names_time(entry->key + entry->len - UPLOAD_ID));
        s3_xml_account(s3, "Initiator");
    } else {
        add_last_modified(list, entry);
    }

    if (list->kind != UPLOADS && !entry->marker) {
        s3_xml(s3, "ETag", entry->etag);
        /* Backup programs recognize a folder's marker only if its size is 0. */
        bool is_folder = !entry->size && entry->key[entry->len - 1] == '/';
        bool is_ciphertext = entry->encrypted_size && !entry->has_store_key && !is_folder &&
                             s3_sees_ciphertext(s3, entry->key, entry->len);
        s3_xml_number(s3, "Size", is_ciphertext ? entry->encrypted_size : entry->size);
    }
    if (entry->algorithm) {
        s3_xml(s3, "ChecksumAlgorithm", checksum_name(entry->algorithm));
        s3_xml(s3, "ChecksumType", checksum_type_name(entry->checksum_type));
    }

    if (list->with_owners)
        s3_xml_account(s3, "Owner");
    buf_adds(&s3->xml, entry->marker ? "</" : "<StorageClass>STANDARD</StorageClass></");
    buf_adds(&s3->xml, tag + 1);
}

/* Appends the elements that echo the request's parameters. V1 clients do not URL-decode the
 * top-level <Prefix>, so that element is encoded only if it would otherwise break the XML. */
static void add_request(const struct list *list)
{
    struct s3 *s3 = list->s3;
    const struct format *format = &formats[list->kind];
    const struct catalog *page = &list->page;
    s3_xml_bucket(s3, format->bucket);
    bool encodes_prefix = list->url_encode &&
                          (list->kind != V1 || s3_xml_forbids(page->prefix.data, page->prefix.len));
    s3_xml_bytes(s3, "Prefix", page->prefix.data + list->name_offset,
                 page->prefix.len - list->name_offset, encodes_prefix);

    if (list->kind != V2 || list->marker.len)
        s3_xml_bytes(s3, format->marker_element, buf_text(&list->marker), list->marker.len,
                     list->url_encode);
    if (list->kind == V2 && s3_has_parameter(s3, "continuation-token"))
        s3_xml(s3, "ContinuationToken", buf_text(&list->token));
    /* VERSIONS and UPLOADS have a second marker. */
    if (list->kind >= VERSIONS)
        s3_xml(s3, list->kind == UPLOADS ? "UploadIdMarker" : "VersionIdMarker",
               buf_text(&list->token));

    s3_xml_number(s3, format->max_element, list->max_entries);
    if (page->delimiter.len)
        s3_xml_bytes(s3, "Delimiter", page->delimiter.data, page->delimiter.len, list->url_encode);
    if (list->url_encode)
        s3_xml(s3, "EncodingType", "url");
}

/*
 * Appends the elements that the client needs to request the page after `last`. V1 has a NextMarker
 * only if there is a delimiter, or if `last` does not appear in the response. Its clients otherwise
 * continue after the last key.
 */
static void add_continuation(const struct list *list, const struct catalog_entry *last)
{
    struct s3 *s3 = list->s3;
    if (list->kind == V2) {
        buf_adds(&s3->xml, "<NextContinuationToken>");
        base64_add(&s3->xml, last->key + list->name_offset, last->len - list->name_offset);
        buf_adds(&s3->xml, "</NextContinuationToken>");
    } else if (list->kind != V1 || list->page.delimiter.len || last->kind == CATALOG_NAME) {
        add_name(list, list->kind == V1 ? "NextMarker" : "NextKeyMarker", last);
    }

    if (list->kind == VERSIONS && (last->kind != CATALOG_FOLDER || !list->page.versions))
        add_version_id(list, "NextVersionIdMarker", last);
    if (list->kind == UPLOADS && last->kind != CATALOG_FOLDER)
        s3_xml(s3, "NextUploadIdMarker", last->key + last->len - UPLOAD_ID);
}

static void send_page(void *arg, enum status st)
{
    const struct list *list = arg;
    struct s3 *s3 = list->s3;
    const struct catalog *page = &list->page;
    if (st) {
        s3_fail(s3, st, catalog_why(page));
        return;
    }

    const struct catalog_entry *end = page->entries + page->count;
    bool truncated = page->count && page->next.len;
    size_t count = 0;
    s3_xml_begin(s3, formats[list->kind].root);
    add_request(list);
    s3_xml(s3, "IsTruncated", truncated ? "true" : "false");
    if (truncated)
        add_continuation(list, end - 1);

    for (const struct catalog_entry *entry = page->entries; entry < end; entry++) {
        count += entry->kind != CATALOG_NAME;
        if (entry->kind == CATALOG_OBJECT)
            add_entry(list, entry);
    }

    for (const struct catalog_entry *entry = page->entries; entry < end; entry++)
        if (entry->kind == CATALOG_FOLDER) {
            buf_adds(&s3->xml, "<CommonPrefixes>");
            add_name(list, "Prefix", entry);
            buf_adds(&s3->xml, "</CommonPrefixes>");
        }

    if (list->kind == V2)
        s3_xml_number(s3, "KeyCount", count);
    s3_respond(s3, 200);
}

static bool parameter_is(const struct s3 *s3, const char *parameter, const char *word)
{
    char text[8];
    return key_query(s3->head->query, s3->head->query_len, parameter, text, sizeof text) >= 0 &&
           !strcasecmp(text, word);
}

/* Sets the page to start after the client's marker or token. Without either, the page starts after
 * the key "/BUCKET/", which is not an S3 object. Returns false if the token is invalid. */
static bool set_start(struct list *list)
{
    struct buf *start = &list->page.start;
    char name[KEY_MAX];

    buf_add(start, list->page.prefix.data, list->name_offset);
    if (list->kind == V2 && list->token.len) {
        long len = base64_decode(name, sizeof name, list->token.data, list->token.len);
        if (len < 0)
            return false;
        buf_add(start, name, (size_t)len);
    } else {
        buf_adds(start, buf_text(&list->marker));
    }

    if (list->page.versions && list->marker.len)
        return true; /* start_versions() continues. */
    if (list->kind == UPLOADS && list->marker.len)
        /* Without an upload-id-marker, skip all uploads of the key that key-marker names. Appending
         * "g" does that, because "g" sorts after every hexadecimal upload ID. */
        buf_addf(start, "\1%s", list->token.len ? list->token.data : "g");

    /* Move the start just past the marker. Appending a NUL gives the first key that sorts after
     * it. */
    if (list->page.versions)
        catalog_start_after(&list->page, 0);
    else
        buf_addc(start, 0);
    return true;
}

static bool parse_request(struct list *list)
{
    const struct s3 *s3 = list->s3;
    struct catalog *page = &list->page;
    list->max_entries = ENTRIES_MAX;
    list->url_encode = parameter_is(s3, "encoding-type", "url");
    list->shows_stored_times = s3_header(s3, HEADER_STORED_TIMES) != NULL;
    list->with_owners = list->kind != V2 || parameter_is(s3, "fetch-owner", "true");

    const struct format *format = &formats[list->kind];
    bool valid = s3_parameter(s3, "prefix", &page->prefix) &&
                 s3_parameter(s3, "delimiter", &page->delimiter) &&
                 s3_parameter(s3, format->marker_param, &list->marker) &&
                 (!format->token_param || s3_parameter(s3, format->token_param, &list->token)) &&
                 input_number(s3->req, format->max_param, &list->max_entries);
    if (valid)
        valid = set_start(list);

    page->limit = list->max_entries < ENTRIES_MAX ? (size_t)list->max_entries : ENTRIES_MAX;
    return valid;
}

/*
 * Continues a listing whose version-id-marker is "null". That ID does not tell where the version
 * sorts, so it was looked up. If it has been deleted, the listing repeats the key's versions rather
 * than miss one.
 */
static void null_version_found(void *arg, enum status st)
{
    struct list *list = arg;
    if (!st || list->version.is_marker)
        catalog_start_after(&list->page, list->version.rec.generation);
    else if (st != ST_NOT_FOUND && !s3_check(list->s3, st, NULL))
        return;
    catalog_start(&list->page, list->s3->worker, send_page, list);
}

/* Starts a listing of versions after its key-marker and version-id-marker. */
static void start_versions(struct list *list)
{
    struct catalog *page = &list->page;
    struct stored *last = &list->version;
    if (last->version.kind == VERSION_NULL &&
        !key_from_bytes(&last->key, page->start.data, page->start.len)) {
        stored_find_eager(list->s3->worker, last, null_version_found, list);
        return;
    }
    catalog_start_after(page, last->version.generation);
    catalog_start(page, list->s3->worker, send_page, list);
}

static void list_begin(struct s3 *s3, enum kind kind)
{
    struct list *list = s3_state(s3, sizeof *list, list_clear);

    struct catalog *page = &list->page;
    list->kind = kind;
    if (kind == UPLOADS) {
        *page = (struct catalog){.tail = UPLOAD_TAIL, .internal = true};
        buf_adds(&page->prefix, KEY_UPLOADS);
    }
    page->checksums = true;
    size_t internal_len = page->prefix.len;
    buf_adds(&page->prefix, s3->key.bytes);
    list->name_offset = page->prefix.len;

    /* Without versioning the ordinary listing is the same, and older shards can supply it too. */
    page->versions = kind == VERSIONS && s3_is_versioned(s3, &s3->key);

    if (!parse_request(list)) {
        s3_refuse(s3, S3_InvalidArgument, NULL);
    } else if (!s3_allows(s3, formats[kind].action, page->prefix.data + internal_len,
                          page->prefix.len - internal_len)) {
        s3_fail(s3, ST_DENIED, NULL);
    } else if (!list->url_encode && s3_has_parameter(s3, "encoding-type") &&
               !parameter_is(s3, "encoding-type", "")) {
        s3_refuse(s3, S3_InvalidArgument, "encoding-type must be url");
    } else if (kind == VERSIONS && list->token.len && !list->marker.len) {
        s3_refuse(s3, S3_InvalidArgument, "A version-id-marker needs a key-marker as well");
    } else if (kind == VERSIONS && list->token.len &&
               !version_id_parse(&list->version.version, list->token.data)) {
        s3_refuse(s3, S3_InvalidArgument, S3_INVALID_VERSION);
    } else if (page->versions && list->marker.len) {
        start_versions(list);
    } else {
        catalog_start(page, s3->worker, send_page, list);
    }
}

void s3_list_objects(struct s3 *s3)
{
    list_begin(s3, parameter_is(s3, "list-type", "2") ? V2 : V1);
}

void s3_list_versions(struct s3 *s3)
{
    list_begin(s3, VERSIONS);
}

void s3_list_uploads(struct s3 *s3)
{
    list_begin(s3, UPLOADS);
}
