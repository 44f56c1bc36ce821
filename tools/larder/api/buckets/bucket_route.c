/* Sends S3's requests to /admin/buckets; see bucket_route.h. */
#include "tools/larder/api/buckets/bucket_route.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/text.h"
#include "common/format/network/url.h"
#include "common/format/objects/key.h"
#include "common/format/xml.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"

enum { READ_MS = 10 * 1000, CHANGE_MS = 60 * 1000 };

static enum status send_request(struct client *client, const struct http_call_spec *spec,
                                const char *name, const char *query, struct xml **root)
{
    SCOPED_BUF path = {};
    size_t len = 0;
    buf_adds(&path, ROUTE_BUCKETS "/");
    key_encode(&path, name, strlen(name));
    if (query)
        url_put_flag(&path, query);

    enum status st = client_send(client, spec, path.data);
    const char *body = st ? "" : client_body(client, &len);
    (void)xml_parse(root, body, len); /* *root is NULL if the body is not XML. */
    return st;
}

enum status bucket_route_get(struct client *client, const char *name, const char *query,
                             struct xml **root)
{
    const struct http_call_spec spec = {.method = "GET", .timeout_ms = READ_MS};
    return send_request(client, &spec, name, query, root);
}

/* Sends the document with a Content-MD5 header. The cluster secret signs that header, and so
 * protects the document too. */
bool bucket_route_change(struct client *client, const char *method, const char *name,
                         const char *query, const struct buf *document, struct buf *why)
{
    SCOPED_BUF header = {};
    SCOPED_XML *error = NULL;
    unsigned char digest[MD5_SIZE];
    const char *body = document ? buf_text(document) : "";
    size_t len = document ? document->len : 0;
    enum status st = md5_pair(body, len, NULL, 0, digest);
    buf_adds(&header, "Content-MD5: ");
    if (!st)
        base64_add(&header, digest, sizeof digest);

    const char *const headers[] = {header.data, NULL};
    const struct http_call_spec spec = {.method = method,
                                        .headers = document ? headers : NULL,
                                        .has_body = document != NULL,
                                        .body = body,
                                        .body_length = (int64_t)len,
                                        .timeout_ms = CHANGE_MS};

    if (!st)
        st = send_request(client, &spec, name, query, &error);

    /* A slow request gets its 200 early, and reports a failure in the body. */
    bool done = !st && client_status(client) / 100 == 2 && !xml_child(error, "Code");
    if (!done)
        bucket_route_why(client, st, error, why);
    return done;
}

/* S3 reports a missing setting either with a 404 of its own, or with an empty document. */
bool bucket_route_is_unset(int http, const struct xml *root)
{
    if (http == 404)
        return root && !xml_has_text(root, "Code", "NoSuchBucket");
    return http == 200 && root && !root->first;
}

bool bucket_route_is_denied(int http, const struct xml *root)
{
    return http == 403 && xml_has_text(root, "Code", "AccessDenied");
}

void bucket_route_why(const struct client *client, enum status st, const struct xml *error,
                      struct buf *why)
{
    buf_clear(why);
    if (xml_text(error, "Message"))
        buf_addf(why, ": %s", xml_text(error, "Message"));
    else
        client_why(client, st, why);
}
