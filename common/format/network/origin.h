/*
 * These functions normalize web origins and domain names, so that different spellings compare
 * equal. They return NULL on success, and otherwise a constant string that gives the cause. The
 * normalized form is never longer than the input.
 */
#pragma once

enum { ORIGIN_SIZE = 320 };

/* Converts "SCHEME://HOST[:PORT][/]" to lower case, without a default port, a final dot or a final
 * slash. */
[[nodiscard]] const char *origin_normalize(const char *text, char origin[ORIGIN_SIZE]);

/* Converts "[http[s]://][*.]DOMAIN[.][:PORT][/]" to DOMAIN in lower case. */
[[nodiscard]] const char *origin_domain(const char *text, char domain[ORIGIN_SIZE]);

/* Returns whether an Origin header belongs to a web page that comes neither from the browser's own
 * machine nor from the host in the Host header. Either header may be NULL. */
[[nodiscard]] bool origin_is_foreign(const char *origin, const char *host);

/* Returns whether the Host header has a name that a stranger could own in the public DNS, unless
 * the Origin header shows that the page comes from another host. Either header may be NULL. */
[[nodiscard]] bool origin_may_be_rebound(const char *origin, const char *host);

/* Returns whether the Host header names the host in `url`, or one of its subdomains. `url` needs no
 * scheme, and may be NULL. */
[[nodiscard]] bool origin_is_within(const char *host, const char *url);
