/*
 * Protects a server without authentication from DNS rebinding. A site can point its own name at the
 * server's address, after which a browser lets the site's pages read and change everything there.
 * Only the Host header tells such a page from one of the operator's.
 */
#pragma once

struct http_request;

/* Returns the Host header if the request may come from such a page, and otherwise NULL. The caller
 * then refuses the request, unless its options name that host. */
[[nodiscard]] const char *http_rebinding_suspect(const struct http_request *req);
