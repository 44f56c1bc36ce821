/*
 * These functions parse the addresses in options, environment variables and arguments.
 *
 * Hosts, ports and paths keep the spelling that the user typed. A volume's name is stored in the
 * index and hashed for placement, so libcurl's normalized form ("127.0.0.1" for "127.1", port 80
 * for "080") would name a different volume.
 *
 * The parsing functions return NULL on success. Otherwise, they return a constant string that gives
 * the cause, such as "the port is missing". That string never quotes the input, which may contain a
 * password.
 */
#pragma once

#include <stddef.h>

#include "common/format/placement/placement.h"

enum {
    ADDRESS_HOST_SIZE = 256,
    ADDRESS_URL_SIZE = 4096 /* Large enough for any valid address, even with a scheme added. */
};

/* Without flags, an address has the form "[SCHEME://]HOST[:PORT][/]". */
enum address_flags {
    ADDRESS_PATH = 1, /* Allows a path. */
    /* Allows any scheme. Without this flag, a scheme must be https if the process uses TLS, and
     * http otherwise. */
    ADDRESS_ANY_SCHEME = 2,
    ADDRESS_EXTRAS = 4,     /* Allows a user name, a password, a query and a fragment. */
    ADDRESS_STRICT_HOST = 8 /* Rejects hosts that the resolver accepts but libcurl does not. */
};

struct address {
    char scheme[16];              /* The lower-case scheme without "://", or "" if there is none. */
    char host[ADDRESS_HOST_SIZE]; /* The host, without the brackets of an IPv6 address. */
    unsigned port;                /* The port, or 0 if there is none. */
    const char *text;             /* Points into the parsed text, just after the scheme. */
    int authority_len;            /* The length of "[USER@]HOST[:PORT]" at `text`. */
    int len; /* The length of the address at `text`, including the path but not trailing slashes. */
};

/* Parses an address, ignoring spaces and tabs around it. `flags` is a combination of enum
 * address_flags. */
[[nodiscard]] const char *address_parse(struct address *address, const char *text, size_t len,
                                        unsigned flags);

/* Converts "[http[s]://]HOST:PORT[/PATH]" to a volume's name, which has no scheme and no trailing
 * slash. If the text has a scheme but no port, the name gets the scheme's default port. "https://"
 * is accepted only if the process uses TLS. */
[[nodiscard]] const char *address_volume_name(const char *text, size_t len,
                                              char name[VOLUME_NAME_MAX + 1]);

/* Parses "[HOST:]PORT" of a listening socket, and sets only `host` and `port`. This is not a URL:
 * the host may be empty, "*" or an IPv6 address without brackets, and the port may be 0. */
[[nodiscard]] const char *address_parse_listener(struct address *address, const char *text);

/* Removes surrounding spaces and brackets from the host in --listen, in place. */
void address_trim_host(char *host);

/* Returns whether two names of the form "HOST:PORT[/PATH]" are equal. The comparison ignores the
 * case of the host, and a dot at the end of the host. Names that differ only in those ways reach
 * the same server, but placement treats them as different volumes. */
[[nodiscard]] bool address_same(const char *a, const char *b);

/* Returns whether `host` is "localhost", "::1", or an address in 127.0.0.0/8 written as four
 * decimal numbers. `host` has no brackets and no port. No name is resolved, so the result is false
 * for any other name or spelling of the loopback interface. */
[[nodiscard]] bool address_is_loopback(const char *host);

/* Returns whether `host` is "0.0.0.0" or "::". A server that listens there accepts connections on
 * all addresses, but other machines cannot use it as the server's address. */
[[nodiscard]] bool address_is_wildcard(const char *host);

/* Returns the length of the host in "HOST:PORT[/PATH]". */
size_t address_host_length(const char *address);
/* Returns whether two such addresses have the same host, in any letter case. An empty host matches
 * nothing. */
[[nodiscard]] bool address_same_host(const char *a, const char *b);
/* Returns whether such an address has this host, in any letter case. If `host` is an IPv6 address,
 * its brackets are optional. */
[[nodiscard]] bool address_has_host(const char *address, const char *host);
/* Returns whether two hosts without ports are equal, in any letter case. */
[[nodiscard]] bool address_hosts_equal(const char *a, const char *b);

/* Writes "HOST:PORT", with brackets around an IPv6 address. Returns what snprintf() returns. */
int address_format(char *out, size_t size, const char *host, unsigned port);
