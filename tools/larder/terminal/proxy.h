/* Sets up the CLI's proxy, and provides advice for requests that fail because of a proxy. */
#pragma once

#include "common/http/client/http_client.h"

struct http_fetcher;

/* Sets up the proxy. Call this before any thread starts. `option` is the value of --proxy, or NULL
 * to use LARDER_PROXY. If the URL is not valid, it prints an error and returns false. */
[[nodiscard]] bool proxy_setup(const char *option);

bool proxy_is_used(void);

/* Returns whether the last response is the proxy's own error page. That is how an HTTP proxy
 * reports that it cannot reach a server, or is not allowed to. */
bool proxy_sent_error(const struct http_fetcher *fetcher);

/* Returns advice to append to an error message, or "" if there is none. There is advice if the
 * request failed at the proxy, or if a direct connection failed while http_proxy or a similar
 * variable is set. The advice starts with ". ", and never contains a password. */
const char *proxy_advice(enum http_fault fault);
