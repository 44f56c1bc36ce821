/* Sends S3's read requests to /admin/buckets; see bucket_route.h. */
#include "tools/larder/api/bucket_route.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/format/key.h"
#include "common/format/url.h"
#include "common/format/xml.h"
#include "common/http/http_client.h"
#include "tools/larder/api/client.h"

enum { TIMEOUT_MS = 10 * 1000 };

enum status bucket_route_get(struct client *client, const char *name, const char *query,
                             struct xml **root)
{
    const struct http_call_spec spec = {.method = "GET", .timeout_ms = TIMEOUT_MS};
    struct buf path = BUF_INIT;
    size_t len = 0;
    buf_adds(&path, "/admin/buckets/");
    key_encode(&path, name, strlen(name));
    url_put_flag(&path, query);
    enum status st = buf_ok(&path) ? client_send(client, &spec, path.data) : ST_NO_MEMORY;
    buf_free(&path);
    const char *body = st ? "" : client_body(client, &len);
    return xml_parse(root, body, len) == ST_NO_MEMORY ? ST_NO_MEMORY : st;
}

/* An older master either lacks the route, or refuses the operation on it. */
bool bucket_route_is_too_old(int http, const struct xml *root)
{
    return http == 501 || (http == 404 && !root);
}

void bucket_route_why(const struct client *client, enum status st, const struct xml *error,
                      struct buf *why)
{
    buf_clear(why);
    if (!st && bucket_route_is_too_old(client_status(client), error))
        buf_adds(why, ": the master is too old for bucket settings. Upgrade it");
    else if (xml_text(error, "Message"))
        buf_addf(why, ": %s", xml_text(error, "Message"));
    else
        client_why(client, st, why);
}
