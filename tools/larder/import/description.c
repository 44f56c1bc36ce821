/*
 * Reads and compares the descriptions of objects, and computes stamps; see description.h.
 *
 * A stamp is stored with the copy, and has two halves. The first is a digest of the original, and
 * shows whether that has changed since the import. The second is a digest of the source's URL and
 * of the copy's tags and lock, and shows whether the copy has changed.
 */
#include "tools/larder/import/description.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "common/base/hashes/crc.h"
#include "common/base/text.h"
#include "common/format/iso_time.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/objects/tags.h"
#include "common/format/xml.h"
#include "common/http/client/http_fetch.h"
#include "common/http/conditions.h"
#include "common/protocol/ciphertext.h"
#include "common/protocol/encryption_header.h"
#include "common/protocol/import_claim.h"
#include "tools/larder/import/kept_upload.h"

#define LOCK     "x-amz-object-lock-"
#define CHECKSUM "x-amz-checksum-"

enum { DIGEST_LENGTH = IMPORT_STAMP_LENGTH / 2 };

const char *const property_queries[PROPERTIES] = {
    [OF_RETENTION] = "retention=", [OF_HOLD] = "legal-hold=", [OF_TAGS] = "tagging="};

/* --- Reading --- */

static void collect_header(void *arg, const char *name, const char *value)
{
    struct description *object = arg;
    struct buf *lines = &object->headers;
    object->has_checksum |= !strncasecmp(name, CHECKSUM, strlen(CHECKSUM));
    if (!stored_headers_accepts(name) || stored_headers_is_internal(name) ||
        (!*value && !stored_headers_is_user_metadata(name)))
        return;

    for (; *name; name++)
        buf_addc(lines, (char)tolower((unsigned char)*name));
    buf_addf(lines, ": %s\n", value);
}

bool description_read_lock(struct description *object, struct remote *remote)
{
    char text[ISO_TIME_TEXT], value[RETENTION_TEXT];
    uint64_t until_ms;
    const char *mode = remote_header(remote, LOCK "mode");

    if (!strcasecmp(remote_header(remote, LOCK "legal-hold"), "ON")) {
        buf_adds(&object->properties[OF_HOLD], LOCK "legal-hold: ON\n");
        buf_adds(&object->values[OF_HOLD], "ON");
    }

    if (!*mode)
        return true;
    if (!iso_time_parse(remote_header(remote, LOCK "retain-until-date"), &until_ms))
        return remote_reject(remote, "the object's retention has no valid date");

    buf_addf(&object->properties[OF_RETENTION], LOCK "mode: %s\n" LOCK "retain-until-date: %s\n",
             mode, iso_time_text(until_ms, text));
    object->retention = (struct retention){retention_mode_of(mode), until_ms};
    buf_adds(&object->values[OF_RETENTION], retention_encode(&object->retention, value));
    object->is_retention_over = until_ms <= loop_wall_ms();
    return true;
}

static bool fetch_property(struct remote *remote, struct object_name name, enum property property)
{
    const struct remote_request request = {.method = "GET",
                                           .bucket = name.bucket,
                                           .key = name.key,
                                           .version = name.version,
                                           .query = property_queries[property]};
    return remote_send(remote, &request);
}

bool property_is_readable(struct remote *remote, struct object_name name, enum property property)
{
    if (fetch_property(remote, name, property))
        return true;
    if (remote->http == 403)
        return remote_reject(remote, "its access key may not read the object's tags or lock. Use "
                                     "an access key that may");

    /* Any other definite refusal means that the object has no such property. */
    return remote->http && !remote_failed_temporarily(remote);
}

bool description_is_locked(const struct description *object)
{
    return object->properties[OF_HOLD].len ||
           (object->properties[OF_RETENTION].len && !object->is_retention_over);
}

static bool read_headers(struct description *object, struct remote *remote)
{
    const char *type = remote_header(remote, "Content-Type");
    const char *encryption = remote_header(remote, ENCRYPTION_HEADER);
    const char *storage = remote_header(remote, "x-amz-storage-class");

    object->exists = true;
    (void)snprintf(object->version_id, sizeof object->version_id, "%s",
                   remote_header(remote, "x-amz-version-id"));
    etag_unquote(object->etag, remote_header(remote, "ETag"));
    (void)snprintf(object->modified, sizeof object->modified, "%s",
                   remote_header(remote, "Last-Modified"));
    time_t modified;
    if (date_parse(object->modified, &modified) && modified > 0)
        object->modified_ms = (uint64_t)modified * 1000;

    buf_addf(&object->headers, "content-type: %s\n", *type ? type : META_TYPE_DEFAULT);
    http_fetch_each_header(remote->fetcher, collect_header, object);

    object->is_encrypted = *encryption != '\0';
    object->has_opaque_etag =
        *encryption && (strcmp(encryption, "AES256") != 0 || strchr(object->etag, '-'));
    object->has_extras = (*storage && strcmp(storage, "STANDARD") != 0) ||
                         *remote_header(remote, "x-amz-website-redirect-location") ||
                         *remote_header(remote, "x-amz-missing-meta");

    if (!*object->etag || !decimal_parse(remote_header(remote, "Content-Length"), &object->size))
        return remote_reject(remote, "its response lacks the object's ETag or size");
    return description_read_lock(object, remote);
}

static bool read_tags(struct description *object, struct remote *remote)
{
    SCOPED_XML *root = NULL;
    struct buf *tags = &object->values[OF_TAGS];
    (void)xml_parse(&root, buf_text(&remote->body), remote->body.len);
    const struct xml *set = xml_child(root, "TagSet");
    const char *why = set ? NULL : "the object's tags are malformed";

    for (const struct xml *tag = xml_child(set, "Tag"); tag && !why; tag = xml_next(tag)) {
        const char *key = xml_text(tag, "Key"), *value = xml_text(tag, "Value");
        why = tags_add(tags, key ? key : "", value ? value : "", TAGS_PER_OBJECT);
    }

    if (tags->len)
        buf_addf(&object->properties[OF_TAGS], "x-amz-tagging: %s\n", tags->data);
    if (why)
        return remote_reject(remote, why);
    return true;
}

/* Returns whether the object in the last response may have tags. A missing count proves nothing
 * after a HEAD, because some stores other than MinIO and larder count tags only in the response to
 * a GET. */
static bool may_have_tags(const struct remote *remote, bool was_get)
{
    const char *count = remote_header(remote, "x-amz-tagging-count");
    if (*count)
        return strcmp(count, "0") != 0;
    return !was_get && remote->endpoint.is_source && !remote->endpoint.is_minio;
}

/*
 * Reads the object's tags. A definite refusal means that there are none, unless the last response
 * has counted some.
 */
static bool fetch_tags(struct description *object, struct remote *remote, struct object_name name)
{
    bool is_counted = *remote_header(remote, "x-amz-tagging-count") != '\0';
    if (fetch_property(remote, name, OF_TAGS))
        return read_tags(object, remote);
    return !is_counted && remote->http && !remote_failed_temporarily(remote);
}

/* Returns whether the store has responded with 400 because of SSE-C. Only the error's message shows
 * that, so a HEAD is repeated as a GET. */
static bool demands_key(struct remote *remote, struct remote_request request)
{
    request.method = "GET";
    if (!remote->error && remote_send(remote, &request))
        return false;
    const char *message = xml_text(remote->error, "Message");
    return remote->http == 400 && message && strcasestr(message, "encrypt");
}

static bool reject_encrypted(struct description *object, struct remote *remote)
{
    object->needs_key = true;
    return remote_reject(
        remote,
        "the object is encrypted with a client's key (SSE-C). Use an S3 client that has that key");
}

uint64_t description_origin(const struct remote *remote)
{
    return crc64nvme_update(0, remote->endpoint.url, strlen(remote->endpoint.url));
}

bool description_fetch(struct description *object, struct remote *remote, struct object_name name,
                       struct buf *body)
{
    const struct remote_request request = {
        .method = body ? "GET" : "HEAD",
        .bucket = name.bucket,
        .key = name.key,
        .version = name.version,
        .headers = remote->endpoint.is_source ? CHECKSUM "mode: ENABLED\n" : IMPORT_MARK_LINE};
    object->origin = description_origin(remote);

    bool exists = remote_send(remote, &request);
    const char *stamp = remote_header(remote, IMPORT_STAMP);
    if (strlen(stamp) == IMPORT_STAMP_LENGTH)
        memcpy(object->stamp, stamp, sizeof object->stamp);
    object->has_kept_time = kept_upload_has_time(remote);

    if (remote->http == 400) {
        if (demands_key(remote, request))
            return reject_encrypted(object, remote);
        return false;
    }
    if (!exists) {
        object->has_delete_marker = !strcmp(remote_header(remote, "x-amz-delete-marker"), "true");
        if (remote->http == 405 && name.version) /* The version is a delete marker. */
            return true;

        /* Accept MinIO's 404 only if it has a request ID, because a proxy may respond with 404
         * while the store behind it is down. */
        return remote->http == 404 &&
               (*remote_header(remote, "x-amz-request-id") || !remote->endpoint.is_minio);
    }

    /* An access key with the permission `ciphertext` gets the stored bytes instead of an error. */
    if (*remote_header(remote, STORED_USER_PREFIX CIPHERTEXT_LABEL))
        return reject_encrypted(object, remote);

    /* Swap the buffers, so that the caller gets the bytes without a copy. */
    if (body) {
        const struct buf spare = *body;
        *body = remote->body;
        remote->body = spare;
    }

    if (!read_headers(object, remote))
        return false;
    if (may_have_tags(remote, body != NULL))
        return fetch_tags(object, remote, name);
    return true;
}

void description_free(struct description *object)
{
    buf_free(&object->headers);
    for (enum property i = 0; i < PROPERTIES; i++) {
        buf_free(&object->properties[i]);
        buf_free(&object->values[i]);
    }
}

void description_refine_time(struct description *object, const struct import_page_entry *entry)
{
    if (entry->modified_ms / 1000 == object->modified_ms / 1000)
        object->modified_ms = entry->modified_ms;
}

/* --- Comparing --- */

/* Returns a digest that does not depend on the order of the lines. */
static uint64_t digest_lines(const struct buf *lines)
{
    uint64_t sum = 0;
    for (const char *at = buf_text(lines), *end; (end = strchr(at, '\n')); at = end + 1)
        sum += crc64nvme_update(0, at, (size_t)(end - at));
    return sum;
}

static uint64_t digest_properties(const struct description *object)
{
    uint64_t sum = 0;
    for (enum property i = 0; i < PROPERTIES; i++)
        sum += digest_lines(&object->properties[i]);
    return sum;
}

/* Returns the header lines that a copy gets for the property. An expired retention has none,
 * because it cannot be set. */
static const struct buf *in_force(const struct description *object, enum property property)
{
    static const struct buf none;
    return property == OF_RETENTION && object->is_retention_over ? &none
                                                                 : &object->properties[property];
}

static uint64_t digest_content(const struct description *object)
{
    return crc64nvme_update(object->size, object->etag, strlen(object->etag)) +
           digest_lines(&object->headers);
}

static uint64_t digest_all(const struct description *object)
{
    return digest_content(object) + digest_properties(object);
}

bool description_has_same_headers(const struct description *a, const struct description *b)
{
    return a->size == b->size && digest_lines(&a->headers) == digest_lines(&b->headers);
}

bool description_differs_in(const struct description *a, const struct description *b,
                            enum property property)
{
    return digest_lines(in_force(a, property)) != digest_lines(in_force(b, property));
}

static bool has_same_properties(const struct description *a, const struct description *b)
{
    for (enum property i = 0; i < PROPERTIES; i++)
        if (description_differs_in(a, b, i))
            return false;
    return true;
}

bool description_matches(const struct description *a, const struct description *b)
{
    return description_has_same_headers(a, b) && has_same_properties(a, b);
}

/* The time is not part of the stamp, because a copy without a kept time must not seem outdated. */
bool description_is_rewritten(const struct description *original, const struct description *copy)
{
    return copy->has_kept_time && original->modified_ms / 1000 > copy->modified_ms / 1000;
}

/* --- Stamps --- */

static void write_stamp(char stamp[IMPORT_STAMP_LENGTH + 1], uint64_t of_original, uint64_t of_copy)
{
    (void)snprintf(stamp, IMPORT_STAMP_LENGTH + 1, "%016" PRIx64 "%016" PRIx64, of_original,
                   of_copy);
}

void description_add_headers(struct buf *lines, const struct description *original,
                             const uint64_t *part_ends)
{
    char stamp[IMPORT_STAMP_LENGTH + 1];
    uint64_t of_copy = original->origin;
    buf_adds(lines, buf_text(&original->headers));
    for (enum property i = 0; i < PROPERTIES; i++) {
        buf_adds(lines, buf_text(in_force(original, i)));
        of_copy += digest_lines(in_force(original, i));
    }

    if (original->is_encrypted)
        buf_adds(lines, ENCRYPTION_HEADER ": AES256\n");

    write_stamp(stamp, digest_all(original), of_copy);
    kept_upload_claim(lines, stamp, original->modified_ms);
    if (part_ends)
        import_claim_add_parts(lines, original->etag, part_ends);
    buf_addc(lines, '\n');
}

/* While other properties still differ, the new stamp is computed as if the original had the copy's
 * properties. The copy then still counts as outdated, and a later run finishes the update. */
void description_adopt(struct description *copy, const struct description *original,
                       enum property property)
{
    buf_clear(&copy->properties[property]);
    buf_adds(&copy->properties[property], buf_text(in_force(original, property)));
    copy->is_retention_over &= property != OF_RETENTION;

    const struct description *stamped = has_same_properties(copy, original) ? original : copy;
    write_stamp(copy->stamp, digest_content(original) + digest_properties(stamped),
                original->origin + digest_properties(copy));
}

void stamp_for_marker(char stamp[IMPORT_STAMP_LENGTH + 1], const struct description *original)
{
    write_stamp(stamp, 0, original->origin);
}

static bool is_digest(const char *text, uint64_t digest)
{
    unsigned char bytes[sizeof digest];
    return hex_decode(bytes, text, sizeof bytes) &&
           big_endian_decode(bytes, sizeof bytes) == digest;
}

bool stamp_matches_original(const struct description *copy, const struct description *original)
{
    return is_digest(copy->stamp, digest_all(original));
}

/* Checks only the tags and the lock. Any other change replaces the object, which removes the
 * stamp. */
bool stamp_matches_copy(const struct description *copy, const struct description *original)
{
    return is_digest(copy->stamp + DIGEST_LENGTH, original->origin + digest_properties(copy));
}

bool description_has_same_bytes(const struct description *copy, const struct description *original)
{
    return !strcmp(copy->etag, original->etag) ||
           is_digest(copy->stamp, digest_content(original) + digest_properties(copy));
}
