#include "master/requests/cors.h"

#include <string.h>
#include <strings.h>

#include "common/http/http_request.h"
#include "master/config.h"

/* People copy an origin from the address bar, with a '/' at its end. */
const char *cors_origin(const struct config *config, const struct http_request *req)
{
    const char *origin = config->cors.count ? http_request_field(req, "Origin") : NULL;
    for (size_t i = 0; origin && i < config->cors.count; i++) {
        const char *allowed = config->cors.items[i];
        size_t len = strlen(origin);
        if (!strcmp(allowed, "*") ||
            (!strncasecmp(allowed, origin, len) && (!allowed[len] || !strcmp(allowed + len, "/"))))
            return origin;
    }
    return NULL;
}

bool cors_answer(const struct config *config, struct http_request *req)
{
    if (!config->cors.count)
        return false;
    const char *origin = cors_origin(config, req);
    const char *fields = http_request_field(req, "Access-Control-Request-Headers");
    http_reply_field(req, "Vary", "Origin");
    if (origin) {
        http_reply_field(req, "Access-Control-Allow-Origin", origin);
        http_reply_field(req, "Access-Control-Expose-Headers", "*");
    }
    if (http_request_method(req) != HTTP_OPTIONS)
        return false;
    if (!origin) {
        http_reply_status(req, ST_FORBIDDEN, "the page's origin is not among those of --cors");
        return true;
    }
    http_reply_field(req, "Access-Control-Allow-Methods", "GET, HEAD, PUT, POST, DELETE, UNLINK");
    if (fields)
        http_reply_field(req, "Access-Control-Allow-Headers", fields);
    http_reply_field(req, "Access-Control-Max-Age", "600");
    http_reply(req, 200, NULL, 0);
    return true;
}
