/*
 * These functions normalize web origins and domain names, so that different spellings compare
 * equal. They return NULL on success, and otherwise a constant string that gives the cause. The
 * normalized form is never longer than the input.
 */
#pragma once

#include "common/base/attr.h"

enum { ORIGIN_SIZE = 320 };

/* Converts "SCHEME://HOST[:PORT][/]" to lower case, without a default port, a final dot or a final
 * slash. */
const char *origin_normalize(const char *text, char origin[ORIGIN_SIZE]) MUST_CHECK;

/* Converts "[http[s]://][*.]DOMAIN[.][:PORT][/]" to DOMAIN in lower case. */
const char *origin_domain(const char *text, char domain[ORIGIN_SIZE]) MUST_CHECK;

/* Returns whether an Origin header belongs to a web page that comes neither from the browser's own
 * machine nor from the host in the Host header. Either header may be NULL. */
bool origin_is_foreign(const char *origin, const char *host) MUST_CHECK;

/* Returns whether the Host header has a name that a stranger could own in the public DNS, unless
 * the Origin header shows that the page comes from another host. Either header may be NULL. */
bool origin_may_be_rebound(const char *origin, const char *host) MUST_CHECK;

/* Returns whether the Host header names the host in `url`, or one of its subdomains. `url` needs no
 * scheme, and may be NULL. */
bool origin_is_within(const char *host, const char *url) MUST_CHECK;
