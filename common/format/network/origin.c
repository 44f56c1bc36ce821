/*
 * This file normalizes the web origins and domain names that a master compares with those in
 * requests.
 */
#include "common/format/network/origin.h"

#include <ctype.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/format/network/address.h"

static void to_lower(char *text)
{
    for (; *text; text++)
        *text = (char)tolower((unsigned char)*text);
}

static bool is_web(const char *text)
{
    return !strncasecmp(text, "http://", 7) || !strncasecmp(text, "https://", 8);
}

/* Converts a host name to lower case, removes its final dot, and validates it. Returns NULL, or the
 * cause of the error. */
static const char *normalize_name(char *name)
{
    size_t len = strlen(name);
    if (len && name[len - 1] == '.')
        name[--len] = 0;
    to_lower(name);

    if (strchr(name, '*'))
        return "wildcards are not supported";
    if (name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_.")])
        return "a host name may contain only ASCII letters, digits, '-', '_' and '.' (write an "
               "international name in its xn-- form)";
    bool has_empty_part = !len || name[0] == '.' || name[len - 1] == '.' || strstr(name, "..");
    return has_empty_part ? "a part of the host name is empty" : NULL;
}

/* Normalizes an origin whose scheme is not HTTP or HTTPS. Apps and browser extensions have schemes
 * with their own rules, as in "app://." and "file://", so the host is not validated. */
static const char *copy_app_origin(const char *text, char origin[ORIGIN_SIZE])
{
    const char *host = strstr(text, "://");
    if (!host || host == text)
        return "it has no scheme";

    host += strlen("://");
    const char *end = host + strcspn(host, "/");
    if (end[strspn(end, "/")])
        return "it may not contain a path";
    if (strchr(text, '*'))
        return "wildcards are not supported";
    if (end - text >= ORIGIN_SIZE)
        return "it is too long";

    *(char *)mempcpy(origin, text, (size_t)(end - text)) = 0;
    to_lower(origin);
    return NULL;
}

const char *origin_normalize(const char *text, char origin[ORIGIN_SIZE])
{
    struct address address;
    if (!is_web(text))
        return copy_app_origin(text, origin);

    const char *why = address_parse(&address, text, strlen(text), ADDRESS_ANY_SCHEME);
    if (why)
        return why;

    bool ipv6 = strchr(address.host, ':') != NULL;
    if (!ipv6)
        why = normalize_name(address.host);
    if (why)
        return why;

    char port[16] = "";
    unsigned default_port = strcmp(address.scheme, "https") == 0 ? 443 : 80;
    if (address.port && address.port != default_port)
        (void)snprintf(port, sizeof port, ":%u", address.port);
    (void)snprintf(origin, ORIGIN_SIZE, ipv6 ? "%s://[%s]%s" : "%s://%s%s", address.scheme,
                   address.host, port);
    to_lower(origin);
    return NULL;
}

const char *origin_domain(const char *text, char domain[ORIGIN_SIZE])
{
    struct address address;
    const char *why = address_parse(&address, text, strlen(text), ADDRESS_ANY_SCHEME);
    if (why)
        return why;
    if (*address.scheme && strcmp(address.scheme, "http") != 0 &&
        strcmp(address.scheme, "https") != 0)
        return "the scheme must be http:// or https://";

    const char *name = address.host;
    if (!strncmp(name, "*.", 2))
        name += 2;
    else if (*name == '.')
        name++;
    (void)snprintf(domain, ORIGIN_SIZE, "%s", name);
    return normalize_name(domain);
}

/*
 * Parses the host of a URL or a Host header, and normalizes its name. Returns false if the text is
 * NULL or invalid.
 */
static bool read_host(struct address *address, const char *text)
{
    if (!text || address_parse(address, text, strlen(text), ADDRESS_ANY_SCHEME | ADDRESS_PATH))
        return false;

    bool ipv6 = strchr(address->host, ':') != NULL;
    if (ipv6)
        return true;
    return normalize_name(address->host) == NULL;
}

bool origin_is_foreign(const char *origin, const char *host)
{
    if (!origin)
        return false;
    /* Apps and extensions have their own schemes, but any page can make its origin "null". */
    if (!is_web(origin))
        return !strstr(origin, "://");

    struct address page, server;
    if (!read_host(&page, origin))
        return true;
    const char *top_level = strrchr(page.host, '.');
    if (address_is_loopback(page.host) || (top_level && !strcmp(top_level, ".localhost")))
        return false;
    return !read_host(&server, host) || strcasecmp(page.host, server.host) != 0;
}

static bool is_in_domain(const char *name, const char *domain)
{
    while (strcmp(name, domain) != 0) {
        const char *dot = strchr(name, '.');
        if (!dot)
            return false;
        name = dot + 1;
    }
    return true;
}

/*
 * Returns whether the name could be in the public DNS. An IP address, a name without a dot, and a
 * name in a private domain cannot.
 */
static bool is_public_name(const char *name)
{
    static const char *const private_domains[] = {"localhost", "localdomain", "local",
                                                  "internal",  "lan",         "home",
                                                  "corp",      "home.arpa",   "test"};
    for (size_t i = 0; i < countof(private_domains); i++)
        if (is_in_domain(name, private_domains[i]))
            return false;

    /* No top-level domain begins with a digit, so that is an IP address. */
    const char *last_dot = strrchr(name, '.');
    return last_dot && !isdigit((unsigned char)last_dot[1]);
}

bool origin_may_be_rebound(const char *origin, const char *host)
{
    /* A Host header that larder cannot parse may be such a name too, because browsers accept more
     * characters in a name than larder does. */
    struct address page, server;
    if (!read_host(&server, host))
        return host != NULL;

    bool names_page = origin && strstr(origin, "://");
    if (names_page && (!read_host(&page, origin) || strcmp(page.host, server.host) != 0))
        return false;
    return is_public_name(server.host);
}

bool origin_is_within(const char *host, const char *url)
{
    struct address given, known;
    if (!read_host(&given, host) || !read_host(&known, url))
        return false;

    /* A name without a dot never matches, because a machine's short name, such as "store", may also
     * be a top-level domain. */
    return strchr(known.host, '.') && is_in_domain(given.host, known.host);
}
