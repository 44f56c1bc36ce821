/*
 * A non-blocking host name resolver, with one cache for all event loops of the process.
 *
 * getaddrinfo() blocks while a name server is unresponsive, so it runs on separate threads. Callers
 * get the cached state immediately, and poll until the lookup has finished. A result is cached
 * however late it arrives, even if no caller is waiting for it any more.
 */
#pragma once

enum { HTTP_NAMES_HOST = 256, HTTP_NAMES_ADDRESSES = 512 };

enum http_name {
    HTTP_NAME_KNOWN,
    HTTP_NAME_PENDING, /* The lookup is in progress. */
    HTTP_NAME_FAILED   /* The lookup failed. The failure is cached for one second. */
};

/* Looks up `host` without blocking. With HTTP_NAME_KNOWN, `addresses` holds its numeric addresses,
 * separated by commas. With HTTP_NAME_FAILED, *error holds an EAI_ code. Any thread may call this
 * function. */
[[nodiscard]] enum http_name http_names_find(const char *host, char addresses[HTTP_NAMES_ADDRESSES],
                                             int *error);
/* Records that a request to `host` got no response, so that the host may have a new address. It is
 * looked up again in the background, at most once per second. */
void http_names_expire(const char *host);
/* Records that a connection to this address of `host` succeeded. http_names_find() lists it first
 * from then on, for as long as the host has it. */
void http_names_prefer(const char *host, const char *address);

/* Returns whether a lookup is in progress. A child that is forked now would inherit the lookup
 * without its thread, and could never resolve that name. */
bool http_names_are_resolving(void);
