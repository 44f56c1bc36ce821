/* Builds the headers of a version's PUT, and the documents of its ACL and its tags. */
#include "tools/larder/offsite/restore/version_request.h"

#include <strings.h>

#include "common/access/stored_checksum.h"
#include "common/base/text.h"
#include "common/format/iso_time.h"
#include "common/format/objects/acl.h"
#include "common/format/objects/lost_label.h"
#include "common/format/objects/modified_time.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/tags.h"
#include "common/format/xml.h"
#include "common/http/http_head.h"
#include "common/protocol/ciphertext.h"
#include "common/protocol/import_claim.h"
#include "tools/larder/api/tagging_document.h"
#include "tools/larder/import/kept_upload.h"

enum {
    /* A request's head also has the key, the signature and the headers of the HTTP client. */
    HEADERS_SIZE_MAX = HTTP_HEAD_MAX - 1024,
    /* A retention that ends so soon could be over before the upload arrives. */
    RETENTION_MARGIN_MS = 60 * 1000
};

struct building {
    struct version_request *request;
    const struct version_entry *version;
    const struct version_order *order;
    const char *lines;
};

uint64_t version_client_time_ms(const struct version_entry *version, const char *lines)
{
    /* A listing shows a kept time in full, and any other time in whole seconds. */
    uint64_t kept_ms = kept_time_ms(lines);
    return kept_ms ? kept_ms : version->time_ms / 1000 * 1000;
}

static void add_element(struct buf *out, const char *name, const char *text)
{
    buf_addf(out, "<%s>", name);
    xml_add_text(out, text, strlen(text));
    buf_addf(out, "</%s>", name);
}

/* --- The object itself --- */

bool version_is_client_header(const char *name)
{
    if (!strcasecmp(name, "Content-Type"))
        return true;
    return http_is_token(name) && stored_headers_accepts(name) && !stored_headers_is_internal(name);
}

static void add_client_headers(const struct building *building)
{
    struct buf *out = &building->request->headers;
    SCOPED_BUF copy = {};
    buf_adds(&copy, building->lines);

    size_t len;
    const char *label = stored_headers_find(building->lines, STORED_ENCRYPTED, &len);
    bool is_ciphertext = label && !text_equals(label, len, LOST_LABEL);

    const char *name, *value;
    for (char *rest = copy.data; stored_headers_next(&rest, &name, &value);) {
        if (is_ciphertext && !strcmp(name, STORED_USER_PREFIX RCLONE_MD5_NAME))
            buf_addf(out, STORED_USER_PREFIX PLAIN_MD5_NAME ": %s\n", value);
        else if (version_is_client_header(name))
            buf_addf(out, "%s: %s\n", name, value);
        else if (is_ciphertext && !strcmp(name, STORED_ENCRYPTED))
            buf_addf(out, STORED_USER_PREFIX CIPHERTEXT_LABEL ": %s\n", value);
        else if (!strcmp(name, STORED_CHECKSUM) && *value == '~')
            buf_addf(out, STORED_USER_PREFIX CIPHERTEXT_DIGESTS ": %s\n", value);
    }
}

/* A composite checksum cannot be sent with one PUT, and that of an encrypted object is hidden. */
static void add_digests(const struct building *building)
{
    struct buf *out = &building->request->headers;
    if (building->order->is_salvaged)
        return;
    buf_addf(out, "Content-MD5: %s\n", building->version->md5);

    const struct checksum_value checksum = stored_checksum_of(building->lines).value;
    bool is_plain = *checksum.base64 && !checksum.parts && !building->version->encrypted_size;
    if (is_plain && building->order->place != PLACE_NATIVE)
        buf_addf(out, "%s: %s\n", checksum_header(checksum.algorithm), checksum.base64);
}

/* Appends " ETAG RUNS" from the stored "ETAG UPLOAD [RUNS]". */
static void add_claimed_etag(struct buf *out, const char *lines)
{
    size_t len;
    const char *joined = stored_headers_find(lines, STORED_MULTIPART, &len);
    if (!joined)
        return;

    const char *end = joined + len, *upload = memchr(joined, ' ', len);
    const char *runs = upload ? memchr(upload + 1, ' ', (size_t)(end - upload - 1)) : NULL;
    buf_addf(out, " %.*s", (int)((upload ? upload : end) - joined), joined);
    if (runs)
        buf_add(out, runs, (size_t)(end - runs));
    else
        buf_adds(out, " ?");
}

static void add_claim(const struct building *building)
{
    struct version_request *request = building->request;
    const struct version_order *order = building->order;
    if (order->claim == CLAIM_NOTHING)
        return;

    /* The store does not keep a time in the future. */
    uint64_t time_ms = version_client_time_ms(building->version, building->lines);
    if (order->claim == CLAIM_ALL && time_ms <= order->now_ms)
        request->claimed_ms = time_ms;

    kept_upload_claim(&request->headers, IMPORT_NO_STAMP, request->claimed_ms);
    if (!order->is_salvaged)
        add_claimed_etag(&request->headers, building->lines);
    buf_addc(&request->headers, '\n');
}

/* --- Its properties --- */

static bool add_lock(const struct building *building)
{
    struct version_request *request = building->request;
    struct object_lock lock;
    if (!object_lock_read(&lock, building->lines)) {
        request->drops_lock = true;
        return building->version->state == HEADERS_LOST;
    }

    bool is_retained = lock.retention.mode &&
                       lock.retention.until_ms > building->order->now_ms + RETENTION_MARGIN_MS;
    if (building->order->place != PLACE_LOCKED) {
        request->drops_lock = is_retained || lock.hold == LEGAL_HOLD_ON;
        return true;
    }

    char until[ISO_TIME_TEXT];
    if (is_retained)
        buf_addf(&request->headers,
                 "x-amz-object-lock-mode: %s\nx-amz-object-lock-retain-until-date: %s\n",
                 retention_mode_name(lock.retention.mode),
                 iso_time_text(lock.retention.until_ms, until));
    if (lock.hold)
        buf_addf(&request->headers, "x-amz-object-lock-legal-hold: %s\n",
                 lock.hold == LEGAL_HOLD_ON ? "ON" : "OFF");
    return true;
}

static void add_grant(struct buf *out, const struct acl_grant *grant)
{
    buf_addf(out,
             "<Grant><Grantee xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" "
             "xsi:type=\"%s\">",
             grant->grantee == ACL_ACCOUNT ? "CanonicalUser" : "Group");
    if (grant->grantee == ACL_ACCOUNT)
        add_element(out, "ID", grant->name);
    else
        add_element(out, "URI",
                    grant->grantee == ACL_GROUP_EVERYONE ? ACL_URI_EVERYONE
                                                         : ACL_URI_AUTHENTICATED);
    buf_adds(out, "</Grantee>");
    add_element(out, "Permission", acl_permission_name(grant->permission));
    buf_adds(out, "</Grant>");
}

static bool add_acl(const struct building *building)
{
    struct buf *out = &building->request->acl;
    struct acl acl;
    char owner[ACL_NAME_SIZE];
    acl.text = stored_headers_find(building->lines, PROPERTY_ACL, &acl.len);
    if (!acl.text)
        return true;
    if (!acl_is_valid(acl) || !acl_owner(acl, owner))
        return false;
    if (building->order->place < PLACE_CLOSED) {
        building->request->drops_acl = !acl_is_private(acl);
        return true;
    }

    buf_adds(out, "<AccessControlPolicy><Owner>");
    add_element(out, "ID", owner);
    buf_adds(out, "</Owner><AccessControlList>");
    struct acl_grant grant;
    for (size_t at = 0; acl_next(acl, &at, &grant);)
        add_grant(out, &grant);
    buf_adds(out, "</AccessControlList></AccessControlPolicy>");
    return true;
}

/* This comes last, because the tags go into a header only if they fit beside the others. */
static bool add_tags(const struct building *building)
{
    struct version_request *request = building->request;
    enum version_place place = building->order->place;
    size_t len;
    const char *tags = stored_headers_find(building->lines, PROPERTY_TAGS, &len);
    if (!tags || !len || text_equals(tags, len, TAGS_LOST))
        return true;

    /* The signature repeats the names of the other headers. */
    size_t size = 2 * request->headers.len + strlen(building->version->key) + len;
    if (place != PLACE_NATIVE && size <= HEADERS_SIZE_MAX)
        buf_addf(&request->headers, "x-amz-tagging: %.*s\n", (int)len, tags);
    else if (place >= PLACE_CLOSED)
        return tagging_document_add(&request->tagging, tags, len);
    else
        request->drops_tags = true;
    return true;
}

bool version_request_build(struct version_request *request, const struct version_entry *version,
                           const struct version_order *order)
{
    SCOPED_BUF lines = {};
    if (!version_entry_headers(version, &lines))
        return false;

    const struct building building = {request, version, order, buf_text(&lines)};
    add_digests(&building);
    add_claim(&building);
    add_client_headers(&building);
    return add_lock(&building) && add_acl(&building) && add_tags(&building);
}

void version_request_free(struct version_request *request)
{
    buf_free(&request->headers);
    buf_free(&request->acl);
    buf_free(&request->tagging);
}
