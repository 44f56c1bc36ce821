/*
 * Decides whether a browser must sandbox a relayed page, and detects requests that another
 * origin has forged. sandbox.h explains the threat.
 */
#include "master/http/sandbox.h"

#include <string.h>
#include <strings.h>

#include "common/http/server/http_request.h"
#include "common/http/server/http_sandbox.h"
#include "master/config.h"
#include "master/context.h"
#include "master/http/cors.h"

static bool has_password(const struct http_request *req)
{
    const char *authorization = http_request_header(req, "Authorization");
    return authorization && strncasecmp(authorization, "Basic", strlen("Basic")) == 0;
}

/* A sandboxed page has the origin "null", so it needs CORS permission even to load its own scripts,
 * fonts and data. This function grants that permission only to a request without an Authorization
 * header. The page can therefore read only objects that anonymous users may read. */
static void allow_public_read(const struct master *master, struct http_request *req)
{
    const char *origin = http_request_header(req, "Origin");
    if (!master->config->cors.count)
        http_reply_header(req, "Vary", "Origin");
    if (origin && !strcmp(origin, "null") && !cors_origin(master->config, req) &&
        !http_request_header(req, "Authorization"))
        http_reply_header(req, "Access-Control-Allow-Origin", origin);
}

void sandbox_response(const struct master *master, struct http_request *req, bool asks_for_password)
{
    /* An open store grants no public read, because any site could then read all its objects. */
    bool asks = master->credentials && asks_for_password && http_request_is_private(req);
    bool may_have_password = asks || (master->credentials && has_password(req));
    if (!master->credentials || may_have_password)
        http_sandbox_add_header(req);

    /* Another site must not load a private object as a script, with the remembered password. */
    if (may_have_password)
        http_reply_header(req, "X-Content-Type-Options", "nosniff");
    if (asks)
        allow_public_read(master, req);
}

bool sandbox_has_foreign_password(const struct master *master, const struct http_request *req)
{
    const char *origin = http_request_header(req, "Origin");
    const char *host = http_request_header(req, "Host");
    const char *site = http_request_header(req, "Sec-Fetch-Site");
    if (!origin || !has_password(req))
        return false;
    if (site && !strcmp(site, "same-origin"))
        return false;

    const char *authority = strstr(origin, "://");
    if (!authority)
        return true;
    return !cors_is_named(master->config, origin) && !(host && !strcasecmp(authority + 3, host));
}

/* Only POST is checked. For any other method that changes something, a browser first sends a CORS
 * preflight, and does not send the request unless cors_respond() allows it. */
bool sandbox_is_forged(const struct master *master, const struct http_request *req)
{
    return http_request_method(req) == HTTP_POST && sandbox_has_foreign_password(master, req);
}
