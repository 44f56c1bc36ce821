/*
 * A notification that waits in the index (larder-files(5), 'Index'), and the JSON that its target
 * receives. The stored form is:
 *
 *     N1 EVENT MS SIZE ETAG VERSION RULE KEY
 *     sequencer=LEAST
 *     HEADERS
 *
 * Single spaces separate the fields, which may be empty. RULE and KEY are percent-encoded. HEADERS
 * are the object's Content-Type and user metadata, as in stored_headers.h. The second line is left
 * out if LEAST is 0, as it is in every new entry.
 */
#pragma once

#include <stdint.h>

struct buf;

/* No string is NULL. */
struct notification_entry {
    const char *event; /* such as "s3:ObjectCreated:Put" */
    uint64_t time_ms, size;
    const char *etag; /* without quotes; "" unless the event has created an object */
    const char *version, *rule;
    const char *key; /* "/BUCKET/NAME" */
    const char *headers;
    /* The sequencer is this or the entry's number, whichever is higher. */
    uint64_t least_sequencer;
};

/* Appends the stored form. It leaves out the headers that the JSON does not have. */
void notification_entry_encode(struct buf *out, const struct notification_entry *entry);
/* Decodes the stored form in place, so `entry` points into `text`. */
[[nodiscard]] bool notification_entry_decode(struct notification_entry *entry, char *text);
/* Appends the body of the POST. `number` is the entry's number in its queue. */
void notification_entry_json(struct buf *out, const struct notification_entry *entry,
                             uint64_t number);
