/* GetObject and HeadObject: S3's side of a relayed read (requests/relay.h). */
#include <string.h>
#include <strings.h>

#include "common/format/kept_fields.h"
#include "common/http/conditions.h"
#include "master/copies/stored.h"
#include "master/requests/input.h"
#include "master/requests/relay.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

/* Parameters that say what a field of the answer is to be. */
static const struct {
    const char *parameter, *field;
} overrides[] = {
    {"response-content-type", "Content-Type"},
    {"response-cache-control", "Cache-Control"},
    {"response-content-disposition", "Content-Disposition"},
    {"response-content-encoding", "Content-Encoding"},
    {"response-content-language", "Content-Language"},
    {"response-expires", "Expires"},
};
enum { OVERRIDES = sizeof overrides / sizeof overrides[0] };

/* A value that came whole is its own first part. Where the parts of another ended is not kept. */
static enum status narrow(void *arg, const struct stored *value, struct conditions *conditions)
{
    struct s3 *s3 = arg;
    uint64_t part = 1;
    size_t len;
    conditions->if_match = s3_quoted(conditions->if_match, s3->match);
    conditions->if_none_match = s3_quoted(conditions->if_none_match, s3->none_match);
    if (s3_has(s3, "partNumber") && kept_fields_find(value->meta.fields, KEPT_JOINED, &len))
        return ST_NOT_IMPLEMENTED;
    return input_number(s3->req, "partNumber", &part) && part == 1 ? ST_OK : ST_BAD_REQUEST;
}

static bool is_overridden(const struct s3 *s3, const char *field)
{
    for (size_t i = 0; i < OVERRIDES; i++)
        if (!strcmp(field, overrides[i].field))
            return s3_has(s3, overrides[i].parameter);
    return false;
}

static void describe(void *arg, const struct stored *value UNUSED, char *lines, int status)
{
    const struct s3 *s3 = arg;
    const char *mode = s3_field(s3, "x-amz-checksum-mode");
    bool checksum = status == 200 && mode && !strcasecmp(mode, "ENABLED");
    for (const char *name, *text; kept_fields_next(&lines, &name, &text);) {
        bool is_checksum = !strncmp(name, "x-amz-checksum-", strlen("x-amz-checksum-"));
        if (is_checksum ? checksum : strcmp(name, KEPT_JOINED) != 0 && !is_overridden(s3, name))
            http_reply_field(s3->req, name, text);
        if (is_checksum && checksum)
            http_reply_field(s3->req, "x-amz-checksum-type", "FULL_OBJECT");
    }
    for (size_t i = 0; s3->head->query_len && i < OVERRIDES; i++) {
        struct buf text = BUF_INIT;
        if (s3_text(s3, overrides[i].parameter, &text) && text.len)
            http_reply_field(s3->req, overrides[i].field, text.data);
        buf_free(&text);
    }
}

static void over(void *arg, enum status st)
{
    struct s3 *s3 = arg;
    if (!st)
        s3_free(s3);
    else if (st == ST_BAD_REQUEST)
        s3_refuse(s3, S3_InvalidPart, "the value came in one piece: it has part 1 only");
    else if (st == ST_NOT_IMPLEMENTED)
        s3_fail(s3, st, "the parts of a value are joined: ask for a Range, not a partNumber");
    else
        s3_fail_reading(s3, &s3->key, st);
}

void s3_get_object(struct s3 *s3)
{
    static const struct relay_door door = {narrow, describe, over};
    relay_start(s3->worker, s3->req, &s3->key, &door, s3);
}
