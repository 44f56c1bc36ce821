/*
 * Keeps a bucket's record in the tags of an empty internal object; see record.h. ROUTE_STORED
 * cannot replace an object, so records alternate between two keys. The newest record therefore
 * survives if the import is killed while it saves another.
 */
#include "tools/larder/import/record.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/output.h"

enum { SLOTS = 2, NUMBER_SIZE = 24, TAG_SIZE = 40, TIMEOUT_MS = 60 * 1000 };

static const char *const names[RECORD_FIELDS] = {
    [RECORD_NEWEST_MS] = "newest",    [RECORD_HIDDEN_MS] = "hidden", [RECORD_POLICY] = "policy",
    [RECORD_LIFECYCLE] = "lifecycle", [RECORD_NUMBER] = "number",
};

/* --- Rules --- */

void import_record_set(struct import_record *record, enum record_field field, uint64_t value)
{
    record->has_changed |= record->fields[field] != value;
    record->fields[field] = value;
}

bool import_record_covers(const struct import_record *record, uint64_t modified_ms, bool is_hidden)
{
    uint64_t newest_ms = record->fields[is_hidden ? RECORD_HIDDEN_MS : RECORD_NEWEST_MS];
    return modified_ms && modified_ms <= newest_ms;
}

bool import_record_differs(const struct import_record *record, enum record_field setting,
                           uint64_t digest)
{
    return record->fields[setting] && record->fields[setting] != digest;
}

/* --- Requests --- */

/* Returns whether the response is a success or, except for a PUT, a 404. */
static bool send_to_slot(struct client *client, const char *method, const char *bucket,
                         uint64_t slot, const char *const *headers)
{
    SCOPED_BUF path = BUF_INIT;
    buf_adds(&path, ROUTE_STORED KEY_INTERNAL "i/");
    key_encode(&path, bucket, strlen(bucket));
    buf_addf(&path, "/%" PRIu64, slot);

    bool is_put = headers != NULL;
    const struct http_call_spec spec = {.method = method,
                                        .headers = headers,
                                        .has_body = is_put,
                                        .body = "",
                                        .repeatable = !is_put,
                                        .timeout_ms = TIMEOUT_MS};
    enum status st;
    unsigned tries = 0;
    do
        st = buf_ok(&path) ? client_send(client, &spec, path.data) : ST_NO_MEMORY;
    while (client_should_retry(client, st, &tries));

    int http = st ? 0 : client_status(client);
    if (http == 200 || (http == 404 && !is_put))
        return true;

    SCOPED_BUF why = BUF_INIT;
    client_why(client, st, &why);
    output_error("could not %s the record of the imports into /%s/%s",
                 strcmp(method, "GET") ? "save" : "read", bucket, buf_text(&why));
    return false;
}

/* Reads the tags in the last response. A 404 gives an empty record. */
static struct import_record read_response(const struct client *client)
{
    struct import_record record = {0};
    size_t len;
    const char *body = client_body(client, &len);
    const char *tags = len ? stored_headers_find(body, PROPERTY_TAGS, &len) : NULL;

    for (size_t i = 0; tags && i < RECORD_FIELDS; i++) {
        char number[NUMBER_SIZE];
        if (key_query(tags, len, names[i], number, sizeof number) < 0 ||
            !decimal_parse(number, &record.fields[i]))
            record.fields[i] = 0;
    }
    return record;
}

bool import_record_load(struct import_record *record, struct client *client, const char *bucket)
{
    *record = (struct import_record){0};
    for (uint64_t slot = 0; slot < SLOTS; slot++) {
        if (!send_to_slot(client, "GET", bucket, slot, NULL))
            return false;

        struct import_record found = read_response(client);
        if (found.fields[RECORD_NUMBER] > record->fields[RECORD_NUMBER])
            *record = found;
    }
    return true;
}

bool import_record_save(struct import_record *record, struct client *client, const char *bucket)
{
    if (!record->has_changed)
        return true;

    struct import_record next = *record;
    next.fields[RECORD_NUMBER]++;
    next.has_changed = false;

    char tags[sizeof PROPERTY_TAGS + (size_t)RECORD_FIELDS * TAG_SIZE];
    char *end = stpcpy(tags, PROPERTY_TAGS ": ");
    for (size_t i = 0; i < RECORD_FIELDS; i++)
        end += snprintf(end, TAG_SIZE, "%s%s=%" PRIu64, i ? "&" : "", names[i], next.fields[i]);

    uint64_t slot = next.fields[RECORD_NUMBER] % SLOTS;
    if (!send_to_slot(client, "DELETE", bucket, slot, NULL))
        return false;
    if (!send_to_slot(client, "PUT", bucket, slot, (const char *const[]){tags, NULL}))
        return false;

    *record = next;
    return true;
}
