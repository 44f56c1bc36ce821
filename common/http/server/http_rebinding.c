/* Recognizes a browser that uses a public name, by headers that a page cannot remove or forge. */
#include "common/http/server/http_rebinding.h"

#include <string.h>

#include "common/base/text.h"
#include "common/format/network/origin.h"
#include "common/format/network/scheme.h"
#include "common/http/server/http_request.h"

/*
 * Returns whether a browser has sent the request directly, over plain HTTP, and to a name other
 * than localhost.
 */
static bool is_from_browser_without_tls(const struct http_request *req)
{
    /*
     * A browser sends exactly this value. A proxy drops or rewrites the header, and decides for
     * itself which names it serves.
     */
    const char *connection = url_scheme_is_tls() ? NULL : http_request_header(req, "Connection");
    if (!connection || strcmp(connection, "keep-alive") != 0)
        return false;

    /*
     * This header rules such a browser out, because a browser sends it only over TLS or to
     * localhost. Node.js always sends it.
     */
    if (http_request_header(req, "Sec-Fetch-Mode"))
        return false;
    return http_request_header(req, "Origin") || http_request_header(req, "Accept-Language") ||
           text_after_prefix(http_request_header(req, "User-Agent"), "Mozilla/");
}

const char *http_rebinding_suspect(const struct http_request *req)
{
    if (!is_from_browser_without_tls(req))
        return NULL;

    /* Every change has an Origin header. A read from another machine must pass, because it looks
     * like any download under one of the server's aliases. */
    const char *origin = http_request_header(req, "Origin");
    if (!origin && !http_request_is_private(req))
        return NULL;

    const char *host = http_request_header(req, "Host");
    return origin_may_be_rebound(origin, host) ? host : NULL;
}
