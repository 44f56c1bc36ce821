/*
 * Parses the addresses in options, environment variables and arguments with libcurl's URL API.
 *
 * Hosts, ports and paths keep the spelling that the user typed. A volume's name is stored in the
 * index and hashed for placement, so libcurl's normalized form ("127.0.0.1" for "127.1", port 80
 * for "080") would name a different volume.
 *
 * The functions that parse return NULL on success, and otherwise a constant clause that names the
 * cause, such as "the port is missing". The clause never quotes the text, which may contain a
 * password.
 */
#ifndef LARDER_COMMON_ADDRESS_H
#define LARDER_COMMON_ADDRESS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/attr.h"
#include "common/format/placement.h"

enum {
    ADDRESS_HOST_SIZE = 256,
    ADDRESS_URL_SIZE = 4096 /* fits every valid address, even if a scheme is added to it */
};

/* Without flags, an address has the form "[SCHEME://]HOST[:PORT][/]". */
enum address_flags {
    ADDRESS_PATH = 1,
    ADDRESS_ANY_SCHEME = 2, /* without this flag, a scheme must be that of url_scheme() */
    ADDRESS_EXTRAS = 4,     /* a user name and password, a query and a fragment */
    ADDRESS_STRICT_HOST = 8 /* refuses a host that the resolver accepts but libcurl does not */
};

struct address {
    char scheme[16];              /* in lower case and without "://"; empty if there is none */
    char host[ADDRESS_HOST_SIZE]; /* without the brackets of an IPv6 address */
    unsigned port;                /* 0 if there is none */
    const char *text;             /* points into the parsed text, after the scheme */
    int authority_len;            /* the length of "[USER@]HOST[:PORT]" at `text` */
    int len;                      /* the length with the path, but without trailing slashes */
};

/* The cause that is returned if libcurl cannot allocate memory. */
extern const char address_no_memory[];

/* Spaces and tabs around the address are ignored. */
const char *address_parse(struct address *address, const char *text, size_t len,
                          unsigned flags) MUST_CHECK;

/* Converts "[http[s]://]HOST:PORT[/PATH]" to a volume's name, which has no scheme and no trailing
 * slash. "https://" is accepted only if the process uses TLS. */
const char *address_volume_name(const char *text, size_t len,
                                char name[VOLUME_NAME_MAX + 1]) MUST_CHECK;

/* Parses "[HOST:]PORT" of a listening socket, and sets only `host` and `port`. This is not a URL:
 * the host may be empty, "*" or an IPv6 address without brackets, and the port may be 0. */
const char *address_parse_listener(struct address *address, const char *text) MUST_CHECK;

/* Removes surrounding spaces and brackets from the host in --listen, in place. */
void address_trim_host(char *host);

/* Returns whether two "HOST:PORT[/PATH]" differ at most in the letter case and the final dot of the
 * host name. Such names reach the same server, but are different names for placement. */
bool address_same(const char *a, const char *b) MUST_CHECK;

/* Writes "HOST:PORT", with brackets around an IPv6 address. Returns what snprintf() returns. */
int address_format(char *out, size_t size, const char *host, unsigned port);

#endif
