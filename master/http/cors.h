/*
 * Cross-origin resource sharing (CORS) lets web pages from the origins in --cors use the store from
 * a browser. The native API and S3 share this code.
 */
#pragma once

struct config;
struct http_request;

/* Returns the request's Origin header if --cors allows that origin, and NULL otherwise. */
const char *cors_origin(const struct config *config, const struct http_request *req);
/* Returns true if --cors lists the origin by name, and not only through "*". */
[[nodiscard]] bool cors_is_named(const struct config *config, const char *origin);
/* Lets a page read the response header `name`, if --cors lists the page's origin by name. This is
 * for headers whose names are not known in advance, such as user metadata.
 * "Access-Control-Expose-Headers: *" is not enough, because browsers do not treat it as a wildcard
 * if the page sends credentials. */
void cors_expose(const struct config *config, struct http_request *req, const char *name);
/* Adds the CORS headers to the future response. If the request is a preflight (OPTIONS), this also
 * responds to it and returns true. */
[[nodiscard]] bool cors_respond(const struct config *config, struct http_request *req);

#define CORS_FOREIGN_CHANGE                                                                        \
    "a web page of another site may not change a store that has no access keys. If the page is "   \
    "yours, allow its origin with --cors"
/* Returns whether a page of another site asks for a change. A browser sends a form without a
 * preflight, so a store without access keys must itself refuse it, unless CORS allows that site. */
[[nodiscard]] bool cors_is_foreign_change(const struct http_request *req);

#define CORS_UNKNOWN_HOST                                                                          \
    "a browser may not use this host name for a store that has no access keys, because it could "  \
    "belong to another site. Use localhost or an IP address, or allow the name with --name HOST"
/* Returns whether the request may result from DNS rebinding (http_rebinding.h), and no option names
 * its host. */
[[nodiscard]] bool cors_is_unknown_host(const struct config *config,
                                        const struct http_request *req);
