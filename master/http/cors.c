/* Implements --cors: adds the CORS headers to responses, and responds to preflight requests. */
#include "master/http/cors.h"

#include <string.h>

#include "common/base/text.h"
#include "common/format/network/origin.h"
#include "common/http/server/http_rebinding.h"
#include "common/http/server/http_request.h"
#include "common/protocol/headers.h"
#include "master/config.h"

/* The response headers that a page may read. If a request has credentials, browsers do not treat
 * "*" as a wildcard, so each header is also listed by name. */
#define EXPOSED                                                                                    \
    "*, Accept-Ranges, Content-Disposition, Content-Encoding, Content-MD5, Content-Range, ETag, "  \
    "Location, Retry-After, " HEADER_REQUEST_ID ", " HEADER_SEQUENCE                               \
    ", x-amz-request-id, " HEADER_VERSION ", " HEADER_DELETE_MARKER                                \
    ", x-amz-version-id, x-amz-delete-marker, "                                                    \
    "x-amz-mp-parts-count, x-amz-checksum-type, x-amz-checksum-crc32, x-amz-checksum-crc32c, "     \
    "x-amz-checksum-crc64nvme, x-amz-checksum-sha1, x-amz-checksum-sha256, "                       \
    "x-amz-server-side-encryption-customer-algorithm, "                                            \
    "x-amz-server-side-encryption-customer-key-MD5"

bool cors_is_named(const struct config *config, const char *origin)
{
    char normal[ORIGIN_SIZE];

    /* origin_normalize() returns NULL on success. */
    return !origin_normalize(origin, normal) && options_list_has(&config->cors, normal);
}

const char *cors_origin(const struct config *config, const struct http_request *req)
{
    const char *origin = config->cors.count ? http_request_header(req, "Origin") : NULL;
    if (!origin)
        return NULL;

    bool is_allowed = options_list_has(&config->cors, "*") || cors_is_named(config, origin);
    return is_allowed ? origin : NULL;
}

void cors_expose(const struct config *config, struct http_request *req, const char *name)
{
    const char *origin = config->cors.count ? http_request_header(req, "Origin") : NULL;
    if (origin && cors_is_named(config, origin))
        http_reply_header(req, "Access-Control-Expose-Headers", name);
}

bool cors_respond(const struct config *config, struct http_request *req)
{
    if (!config->cors.count)
        return false;

    const char *origin = cors_origin(config, req);
    const char *headers = http_request_header(req, "Access-Control-Request-Headers");
    http_reply_header(req, "Vary", "Origin");
    if (origin) {
        http_reply_header(req, "Access-Control-Allow-Origin", origin);
        bool named = cors_is_named(config, origin);
        http_reply_header(req, "Access-Control-Expose-Headers", named ? EXPOSED : "*");
        /* Credentials are allowed only for an origin that --cors names. If "*" allowed them too,
         * any site could act with the credentials that a browser has remembered. */
        if (named)
            http_reply_header(req, "Access-Control-Allow-Credentials", "true");
    }

    /* The rest of this function responds to a preflight request. */
    if (http_request_method(req) != HTTP_OPTIONS)
        return false;
    if (!origin) {
        http_reply_status(req, ST_FORBIDDEN, "the page's origin is not allowed by --cors");
        return true;
    }

    http_reply_header(req, "Access-Control-Allow-Methods", "GET, HEAD, PUT, POST, DELETE, UNLINK");
    if (headers)
        http_reply_header(req, "Access-Control-Allow-Headers", headers);
    http_reply_header(req, "Access-Control-Max-Age", "600");
    http_reply(req, 200, NULL, 0);
    return true;
}

bool cors_is_foreign_change(const struct http_request *req)
{
    enum http_method method = http_request_method(req);
    if (method == HTTP_GET || method == HTTP_HEAD || method == HTTP_OPTIONS)
        return false;
    const char *origin = http_request_header(req, "Origin");
    if (!origin)
        return false;

    /* A page can add this header only after a preflight. A signature in a form or a URL does not
     * count, because a store without access keys cannot check it. */
    if (text_after_prefix(http_request_header(req, "Authorization"), "AWS"))
        return false;

    /* Ask the browser first, because a proxy may have replaced the Host header. */
    const char *site = http_request_header(req, "Sec-Fetch-Site");
    if (site && !strcmp(site, "same-origin"))
        return false;
    return origin_is_foreign(origin, http_request_header(req, "Host"));
}

bool cors_is_unknown_host(const struct config *config, const struct http_request *req)
{
    const char *host = http_rebinding_suspect(req);
    if (!host || options_list_has(&config->cors, "*"))
        return false;

    for (size_t i = 0; i < config->cors.count; i++)
        if (origin_is_within(host, config->cors.items[i]))
            return false;
    for (size_t i = 0; i < config->names.count; i++)
        if (origin_is_within(host, config->names.items[i]))
            return false;
    return !origin_is_within(host, config->listen) && !origin_is_within(host, config->advertise) &&
           !origin_is_within(host, config->s3_domain) && !origin_is_within(host, config->s3_url);
}
