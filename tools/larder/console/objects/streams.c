/* This file streams downloads, previews and events from the master to the browser. */
#include <inttypes.h>
#include <string.h>

#include "common/base/text.h"
#include "common/http/client/http_client.h"
#include "common/http/conditions.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/objects/preview.h"
#include "tools/larder/console/visit.h"

/*
 * Passes a piece of the master's response on to the browser, and returns false to end the transfer.
 * The body is discarded unless the response has the status that the browser is to get.
 */
static bool forward_chunk(void *arg, const char *data, size_t len)
{
    struct visit *visit = arg;
    if (!visit_is_signed_in(visit))
        return false; /* A stream ends with its login. */

    visit->streaming = client_status(visit->session.client) == visit->request->status;
    if (!visit->streaming)
        return true;
    return web_send(visit->request, data, len);
}

/* Streams the master's response for visit->path to the browser, at the browser's pace. `count`
 * tracks the streams of this kind. `headers` are extra request headers, or NULL. */
static void stream(struct visit *visit, atomic_uint *count, const char *const *headers,
                   const char *doing)
{
    struct session *session = &visit->session;
    const struct http_call_spec spec = {.method = "GET",
                                        .headers = headers,
                                        .write = forward_chunk,
                                        .arg = visit,
                                        .stall_ms = STREAM_STALL_MS};
    if (!visit_begin_stream(visit, count))
        return;

    enum status st = client_send(session->client, &spec, visit->path.data);
    session->status = st ? 0 : client_status(session->client);
    if (!visit->streaming && session->status != visit->request->status) {
        client_why(session->client, st, &session->why);
        visit_fail(visit, doing);
    }
    atomic_fetch_sub(count, 1);
}

void route_events(struct visit *visit)
{
    visit->request->type = "text/event-stream";
    if (visit_parse_key(visit, "prefix", "?watch"))
        stream(visit, &visit->console->watches, NULL, "watch the objects");
}

/* --- Objects --- */

/* Sends a HEAD for the requested object, and sets *size and the response's ETag. On failure, it
 * renders an error page and returns false. */
static bool find_object(struct visit *visit, uint64_t *size)
{
    struct client *client = visit->session.client;
    struct version_id version;
    char query[VERSIONS_QUERY];
    if (!visit_parse_version(visit, "version", &version) ||
        !visit_parse_key(visit, "key", version.kind ? versions_query(version, query) : "?relay"))
        return false;

    bool found = store_request(&visit->session, "HEAD", visit->path.data, NULL);
    if (!found || !decimal_parse(client_header(client, "Content-Length"), size)) {
        visit_fail(visit, "read the object");
        return false;
    }

    if (client_header(client, "ETag"))
        buf_adds(&visit->request->etag, client_header(client, "ETag"));
    return true;
}

/* Evaluates the browser's conditions and range like conditions_status(). No date matches, because
 * two versions can be stored in the same second. */
static int choose_range(const struct visit *visit, uint64_t size, uint64_t *offset,
                        uint64_t *length)
{
    const struct web_request *request = visit->request;
    char shown[FIELD_SIZE];
    if (!request->etag.len)
        return 200;

    (void)visit_parameter(visit, "etag", shown, sizeof shown);
    if (*shown && strcmp(shown, request->etag.data) != 0)
        return 412;

    const struct conditions conditions = {
        .if_match = request->if_match.len ? request->if_match.data : NULL,
        .if_range = request->if_range.len ? request->if_range.data : NULL,
        .range = request->range.data};
    return conditions_status(&conditions, request->etag.data, -1, size, offset, length);
}

/* Sends the object that find_object() has found, or the requested range of it. The GET has
 * If-Match, so it returns the same version. The object's stored headers are not forwarded. */
static void send_object(struct visit *visit, uint64_t size)
{
    struct web_request *request = visit->request;
    uint64_t offset = 0, length = size;
    request->status = choose_range(visit, size, &offset, &length);
    if (request->status == 412) {
        visit_refuse(visit, 412, "The object was replaced",
                     "Reload its page, or download it again from the start.");
        return;
    }
    if (request->status == 416) {
        buf_addf(&request->content_range, "bytes */%" PRIu64, size);
        return;
    }

    const char *name = strrchr(visit->key, '/') + 1;
    request->length = (int64_t)length;
    buf_adds(&request->disposition, request->policy == WEB_PDF ? "inline" : "attachment");
    buf_adds(&request->disposition, *name ? "; filename*=UTF-8''" : "");
    key_encode(&request->disposition, name, strlen(name));

    SCOPED_BUF condition = {}, range = {};
    if (request->etag.len)
        buf_addf(&condition, "If-Match: %s", request->etag.data);
    if (request->status == 206) {
        uint64_t last = offset + length - 1;
        buf_addf(&range, "Range: bytes=%" PRIu64 "-%" PRIu64, offset, last);
        buf_addf(&request->content_range, "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64, offset, last,
                 size);
    }

    const char *const headers[] = {condition.data, range.data, NULL};
    stream(visit, &visit->console->downloads, headers, "read the object");
}

void route_download(struct visit *visit)
{
    uint64_t size;
    if (!find_object(visit, &size))
        return;

    visit->request->type = "application/octet-stream";
    send_object(visit, size);
}

/*
 * An <img>, <audio> or <video> element ignores that its source is an attachment and in a sandbox,
 * but each of the two keeps an SVG file's scripts from running if the user opens its URL.
 *
 * A PDF viewer works with neither. It has an origin of its own, however, and "nosniff" keeps the
 * browser from treating the content as anything else.
 */
void route_preview(struct visit *visit)
{
    uint64_t size;
    if (!find_object(visit, &size))
        return;

    const struct preview_format *format =
        preview_format(visit->key, client_header(visit->session.client, "Content-Type"));
    if (!format) {
        visit_refuse(visit, 415, "No preview",
                     "This object is not an image, a sound, a video or a PDF file.");
        return;
    }

    visit->request->type = format->type;
    visit->request->policy = format->kind == PREVIEW_PDF ? WEB_PDF : WEB_SANDBOX;
    send_object(visit, size);
}
