/* Encodes and decodes a notification, and writes its JSON; see notification_entry.h. */
#include "common/format/notification_entry.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "common/format/iso_time.h"
#include "common/format/objects/key.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/stored_headers.h"

#define TYPE_HEADER "Content-Type"
#define SEQUENCER   "sequencer="
#define NO_ADDRESS  "0.0.0.0" /* Typed parsers refuse an empty address. */

enum { HEX_DIGITS = 16 }; /* of a uint64_t */

/* --- The stored form --- */

static bool is_reported(const char *line)
{
    return !strncmp(line, TYPE_HEADER ":", strlen(TYPE_HEADER ":")) ||
           stored_headers_is_user_metadata(line);
}

void notification_entry_encode(struct buf *out, const struct notification_entry *entry)
{
    buf_addf(out, "N1 %s %" PRIu64 " %" PRIu64 " %s %s ", entry->event, entry->time_ms, entry->size,
             entry->etag, entry->version);
    key_encode(out, entry->rule, strlen(entry->rule));
    buf_addc(out, ' ');
    key_encode(out, entry->key, strlen(entry->key));
    buf_addc(out, '\n');

    if (entry->least_sequencer)
        buf_addf(out, SEQUENCER "%" PRIu64 "\n", entry->least_sequencer);
    for (const char *line = entry->headers, *end; (end = strchr(line, '\n')); line = end + 1)
        if (is_reported(line))
            buf_add(out, line, (size_t)(end + 1 - line));
}

bool notification_entry_decode(struct notification_entry *entry, char *text)
{
    enum { FORMAT, EVENT, TIME, SIZE, ETAG, VERSION, RULE, KEY, FIELDS };
    char *line = strsep(&text, "\n"), *fields[FIELDS];
    for (size_t i = 0; i < FIELDS; i++) {
        fields[i] = strsep(&line, " ");
        if (!fields[i])
            return false;
    }

    uint64_t least_sequencer = 0;
    if (text && !strncmp(text, SEQUENCER, strlen(SEQUENCER))) {
        const char *sequencer_line = strsep(&text, "\n");
        if (!decimal_parse(sequencer_line + strlen(SEQUENCER), &least_sequencer))
            return false;
    }

    *entry = (struct notification_entry){.event = fields[EVENT],
                                         .etag = fields[ETAG],
                                         .version = fields[VERSION],
                                         .rule = fields[RULE],
                                         .key = fields[KEY],
                                         .headers = text,
                                         .least_sequencer = least_sequencer};
    if (!text || line || strcmp(fields[FORMAT], "N1") != 0)
        return false;
    if (!decimal_parse(fields[TIME], &entry->time_ms) || !decimal_parse(fields[SIZE], &entry->size))
        return false;
    if (!key_decode_in_place(fields[RULE]) || !key_decode_in_place(fields[KEY]))
        return false;

    /* The key must have a bucket and a name. */
    return entry->key[0] == '/' && strchr(entry->key + 1, '/');
}

/* --- JSON --- */

/* S3 encodes the name as a form does, with '+' for a space. */
static void put_form_encoded(struct buf *out, const char *member, const char *name)
{
    SCOPED_BUF text = {};
    for (; *name; name++) {
        if (*name == ' ' || *name == '/')
            buf_adds(&text, *name == ' ' ? "+" : "%2F");
        else
            key_encode(&text, name, 1);
    }
    json_put_text(out, member, buf_text(&text));
}

static void capitalize_words(char *name)
{
    for (size_t i = 0; name[i]; i++) {
        bool starts_word = !i || name[i - 1] == '-';
        unsigned char c = (unsigned char)name[i];
        name[i] = (char)(starts_word ? toupper(c) : tolower(c));
    }
}

/* The names have MinIO's spelling: "content-type", but "X-Amz-Meta-Name". */
static void put_metadata(struct buf *out, const char *headers)
{
    SCOPED_BUF copy = {};
    const char *name, *value, *type = META_TYPE_DEFAULT;
    buf_adds(&copy, headers);

    json_open_object(out, "userMetadata");
    for (char *lines = copy.data; lines && stored_headers_next(&lines, &name, &value);) {
        if (!strcmp(name, TYPE_HEADER)) {
            type = value;
        } else {
            /* `name` points into `copy`, so this only makes the pointer writable. */
            capitalize_words(copy.data + (name - copy.data));
            json_put_text(out, name, value);
        }
    }

    json_put_text(out, "content-type", type);
    json_close_object(out);
    json_put_text(out, "contentType", type);
}

static void put_object(struct buf *out, const struct notification_entry *entry, const char *name,
                       const char *sequencer)
{
    json_open_object(out, "object");
    put_form_encoded(out, "key", name);
    if (*entry->etag) {
        json_put_uint(out, "size", entry->size);
        json_put_text(out, "eTag", entry->etag);
        put_metadata(out, entry->headers);
    }
    if (*entry->version)
        json_put_text(out, "versionId", entry->version);
    json_put_text(out, "sequencer", sequencer);
    json_close_object(out);
}

static void put_identity(struct buf *out, const char *member)
{
    json_open_object(out, member);
    json_put_text(out, "principalId", "");
    json_close_object(out);
}

/* Writes the members that describe the request. An entry has no such information, but typed parsers
 * require these members. Receivers may detect repeats by the request ID, so each event has its
 * own. */
static void put_request(struct buf *out, uint64_t time_ms, const char *sequencer)
{
    char id[2 * HEX_DIGITS + 1];
    (void)snprintf(id, sizeof id, "%" PRIX64 "%s", time_ms, sequencer);

    put_identity(out, "userIdentity");
    json_open_object(out, "requestParameters");
    json_put_text(out, "principalId", "");
    json_put_text(out, "region", "");
    json_put_text(out, "sourceIPAddress", NO_ADDRESS);
    json_close_object(out);

    json_open_object(out, "responseElements");
    json_put_text(out, "x-amz-request-id", id);
    json_put_text(out, "x-amz-id-2", "");
    json_put_text(out, "x-minio-deployment-id", "");
    json_put_text(out, "x-minio-origin-endpoint", "");
    json_close_object(out);

    json_open_object(out, "source");
    json_put_text(out, "host", NO_ADDRESS);
    json_put_text(out, "port", "");
    json_put_text(out, "userAgent", "");
    json_close_object(out);
}

static void put_bucket(struct buf *out, const char *name, size_t len)
{
    SCOPED_BUF arn = {};
    buf_adds(&arn, "arn:aws:s3:::");
    buf_add(&arn, name, len);

    json_open_object(out, "bucket");
    json_put_bytes(out, "name", name, len);
    put_identity(out, "ownerIdentity");
    json_put_text(out, "arn", buf_text(&arn));
    json_close_object(out);
}

void notification_entry_json(struct buf *out, const struct notification_entry *entry,
                             uint64_t number)
{
    const char *bucket = entry->key + 1;
    size_t bucket_len = strcspn(bucket, "/");
    char time[ISO_TIME_TEXT], sequencer[HEX_DIGITS + 1];
    (void)snprintf(sequencer, sizeof sequencer, "%016" PRIX64,
                   number > entry->least_sequencer ? number : entry->least_sequencer);

    json_begin(out);
    json_put_text(out, "EventName", entry->event);
    json_put_text(out, "Key", bucket);

    json_open_array(out, "Records");
    json_open_object(out, NULL);
    json_put_text(out, "eventVersion", "2.0");
    json_put_text(out, "eventSource", "minio:s3"); /* Receivers choose their parser by this. */
    json_put_text(out, "awsRegion", "");
    json_put_text(out, "eventTime", iso_time_text(entry->time_ms, time));
    json_put_text(out, "eventName", entry->event);
    put_request(out, entry->time_ms, sequencer);

    json_open_object(out, "s3");
    json_put_text(out, "s3SchemaVersion", "1.0");
    json_put_text(out, "configurationId", entry->rule);
    put_bucket(out, bucket, bucket_len);
    put_object(out, entry, bucket + bucket_len + 1, sequencer);
    json_close_object(out);

    json_close_object(out);
    json_close_array(out);
    json_close_object(out);
}
