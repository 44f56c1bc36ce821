/* Handles the requests about bucket settings that other shards send. The sending sides are
 * objects/settings_change.c and shards/settings_copies.c. */
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/http/server/http_request.h"
#include "common/http/server/http_text.h"
#include "common/protocol/routes.h"
#include "master/api/api.h"
#include "master/http/input.h"
#include "master/objects/settings_change.h"
#include "master/shards/settings_copies.h"

/* Responds with the result of a change. An error is sent as JSON, so that the other shard can pass
 * its code and message on. */
static void changed(void *req, enum status st, const struct setting_error *error)
{
    SCOPED_BUF text = {};
    if (!st) {
        http_reply(req, 204, NULL, 0);
        return;
    }

    const char *why = error->why[0] ? error->why : status_text(st);
    json_begin(&text);
    json_put_text(&text, "code", error->code);
    json_put_text(&text, "message", why);
    json_close_object(&text);
    json_break(&text);
    http_text_reply(req, status_http(st), HTTP_TEXT_JSON, &text);
}

/* What has been read from the members of the request's JSON object. */
struct members {
    struct settings_change change;
    bool unknown; /* A member is not a setting of this release. */
};

/* Reads one member. It is a setting's document, the mark of a conditional change, or "number",
 * which change_read() reads itself. Any other member makes the change invalid. */
static void read_member(void *arg, const char *name, const struct json *value)
{
    struct members *members = arg;
    for (enum setting i = 0; i < SETTING_COUNT; i++) {
        if (strcmp(name, setting_name(i)) != 0)
            continue;
        members->change.text[i] = json_text(value);
        if (members->change.text[i])
            return;
    }

    if (!strcmp(name, SETTINGS_CONDITIONAL))
        members->change.is_conditional = true;
    else
        members->unknown |= strcmp(name, "number") != 0;
}

/* Applies the change in a request's body. The bucket's name follows ROUTE_SETTINGS in the path. */
static void change_read(struct worker *worker, struct http_request *req, enum status st,
                        const struct buf *text, int)
{
    const struct http_head *head = http_request_head(req);
    size_t skip = strlen(ROUTE_SETTINGS);
    char bucket[KEY_BUCKET_MAX + 1] = "";
    long len = key_decode(bucket, KEY_BUCKET_MAX, head->path + skip, head->path_len - skip);

    SCOPED_JSON *json = st ? NULL : json_parse(buf_text(text), text->len, NULL);
    struct members members = {.change.clear = http_request_has(req, "clear")};
    uint64_t hops = 0;
    json_each(json, read_member, &members);

    bool names_bucket = len > 0 && strcspn(bucket, "/") == (size_t)len;
    if (!st && (!json || members.unknown || !names_bucket || !input_number(req, "hops", &hops)))
        st = ST_BAD_REQUEST;
    members.change.hops = (unsigned)hops;
    members.change.if_number = json_unsigned(json, "number");

    if (st)
        http_reply_status(req, st, NULL);
    else
        settings_change(worker, http_request_id(req), bucket, &members.change, changed, req);
}

/* The limit is generous, so that merely oversized settings get their usual error. */
void settings_rpc_change(struct worker *worker, struct http_request *req)
{
    input_body(worker, req, (size_t)4 * SETTINGS_BYTES_MAX, change_read, 0,
               "send the settings as JSON");
}

static void copies_read(struct worker *worker, struct http_request *req, enum status st,
                        const struct buf *text, int)
{
    if (st)
        http_reply_outcome(req, st);
    else
        settings_adopt(worker, buf_text(text), http_reply_outcome, req);
}

void settings_rpc_copies(struct worker *worker, struct http_request *req)
{
    input_body(worker, req, SETTINGS_COPIES_MAX, copies_read, 0, "send one copy per line");
}
