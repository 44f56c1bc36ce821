/*
 * Finds the client of a request that came through trusted proxies (--trusted-proxy).
 *
 * Each proxy appends the address of its own peer to X-Forwarded-For. The list is therefore read
 * from the right, and the client is the first address that is not a trusted proxy. The client may
 * have invented everything to the left of that.
 */
#pragma once

struct http_head;
struct http_request;

enum { HTTP_PROXIES_MAX = 256, HTTP_CLIENT_SIZE = 48 };

/* Makes all servers of this process trust "ADDRESS" or "ADDRESS/BITS". Call it before they start.
 * Returns NULL, or the reason for refusing the text. */
[[nodiscard]] const char *http_proxies_trust(const char *text);

/* Sets `client` to "IPV4" or "[IPV6]" if `peer` is a trusted proxy that names a client, and
 * otherwise to "". Returns false if that proxy has sent something other than an address. */
[[nodiscard]] bool http_proxies_find_client(const char *peer, const struct http_head *head,
                                            char client[HTTP_CLIENT_SIZE]);

/* Returns the last value of X-Forwarded-Proto if `peer` is a trusted proxy, and otherwise NULL. */
const char *http_proxies_find_scheme(const char *peer, const struct http_head *head);

/* Works like http_request_is_private(), but a trusted proxy may report the client's scheme. */
[[nodiscard]] bool http_request_has_private_client(const struct http_request *req);

/* Returns true if the client's address is unknown, so that http_request_peer() is the proxy's. */
[[nodiscard]] bool http_request_hides_client(const struct http_request *req);
