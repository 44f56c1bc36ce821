/* Sends S3's requests to /admin/buckets, where a master serves some of them on the native
 * API's port. These functions print nothing. */
#pragma once

#include "common/base/status.h"

struct buf;
struct client;
struct xml;

/* Sends a GET for `name`, which is "BUCKET" or "BUCKET/KEY". `query` has no '?'. Sets *root to the
 * body of the response if that is XML, or else to NULL. */
[[nodiscard]] enum status bucket_route_get(struct client *client, const char *name,
                                           const char *query, struct xml **root);
/* Sends a PUT or DELETE for `name`, with `document` as its body unless that is NULL. `query` may be
 * NULL. Returns whether the request succeeded, and otherwise sets `why` like bucket_route_why(). */
[[nodiscard]] bool bucket_route_change(struct client *client, const char *method, const char *name,
                                       const char *query, const struct buf *document,
                                       struct buf *why);
/* Return whether the response to a GET means that the setting is not configured, or that the access
 * key may not read it. */
[[nodiscard]] bool bucket_route_is_unset(int http, const struct xml *root);
[[nodiscard]] bool bucket_route_is_denied(int http, const struct xml *root);
/* Sets `why` to the reason why the last request failed, in the form that client_why() uses. */
void bucket_route_why(const struct client *client, enum status st, const struct xml *error,
                      struct buf *why);
