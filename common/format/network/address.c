/*
 * This file parses and compares the addresses of servers. libcurl decides whether an address is
 * valid, and extracts its scheme and port. libcurl cannot return the other parts as they were
 * typed, so this file finds their positions in the text.
 */
#include "common/format/network/address.h"

#include <arpa/inet.h>
#include <curl/urlapi.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/alloc.h"
#include "common/format/network/scheme.h"

enum { STORED_NAME = 16 }; /* A private flag for address_parse(): the text is a volume's name. */

static const char bad_host[] = "the host name contains an invalid character";
static const char bad_port[] = "the port must be a number from 1 to 65535";

/* Returns the length of the prefix that contains none of `stops`, like strcspn() with a length
 * limit. */
static size_t span(const char *text, size_t len, const char *stops)
{
    size_t i = 0;
    while (i < len && !strchr(stops, text[i]))
        i++;
    return i;
}

static const char *trim(const char *text, size_t *len)
{
    for (; *len && (*text == ' ' || *text == '\t'); --*len)
        text++;
    while (*len && (text[*len - 1] == ' ' || text[*len - 1] == '\t'))
        --*len;
    return text;
}

/* Copies the host without its brackets, and returns whether it had any. */
static bool copy_host(struct address *address, const char *host, size_t len)
{
    bool bracketed = len >= 2 && host[0] == '[' && host[len - 1] == ']';
    (void)snprintf(address->host, sizeof address->host, "%.*s", (int)len - 2 * bracketed,
                   host + bracketed);
    return bracketed;
}

/*
 * Replaces punctuation with underscores, so that libcurl accepts the host. Only the copy that is
 * passed to libcurl is changed. There are two reasons:
 *
 * - libcurl rejects some hosts that the resolver accepts and that existing stores may use, such as
 *   "[10.0.0.1]", or "a+b" from /etc/hosts.
 * - The index may already list a volume whose name is a mistyped IPv6 address. That name must still
 *   parse, or the volume could not be removed.
 */
static void hide_punctuation(char *host, size_t len)
{
    for (size_t i = 0; i < len; i++)
        if (strchr("!$&'()*+:;=[]^`{|}", host[i]))
            host[i] = '_';
}

/*
 * Lets libcurl validate the URL, and sets the address's scheme and port. The scheme stays "" unless
 * the user has typed one.
 */
static const char *parse_with_libcurl(struct address *address, const char *text, bool has_scheme)
{
    char *scheme = NULL, *port = NULL;
    CURLU *url = allocated(curl_url());
    CURLUcode code = curl_url_set(url, CURLUPART_URL, text, CURLU_NON_SUPPORT_SCHEME);
    if (!code && has_scheme)
        code = curl_url_get(url, CURLUPART_SCHEME, &scheme, 0);
    if (!code)
        code = curl_url_get(url, CURLUPART_PORT, &port, 0);

    (void)snprintf(address->scheme, sizeof address->scheme, "%s", scheme ? scheme : "");
    address->port = port ? (unsigned)strtoul(port, NULL, 10) : 0;
    curl_free(scheme);
    curl_free(port);
    curl_url_cleanup(url);

    switch (code) {
    case CURLUE_OK:
        return address->port ? NULL : bad_port;
    case CURLUE_NO_PORT:
        return NULL;
    case CURLUE_BAD_PORT_NUMBER:
        return bad_port;
    case CURLUE_BAD_HOSTNAME:
        return bad_host;
    case CURLUE_BAD_IPV6:
        return "the IPv6 address is not valid";
    case CURLUE_OUT_OF_MEMORY:
        out_of_memory();
    default:
        return "it is not a valid URL";
    }
}

/* Checks the host and the port. `scheme` is the length of "SCHEME://" at the start of `text`. */
static const char *parse_authority(struct address *address, const char *text, size_t scheme,
                                   unsigned flags)
{
    char url[ADDRESS_URL_SIZE];
    int url_len = snprintf(url, sizeof url, "%s%.*s", scheme ? "" : "http://",
                           (int)scheme + address->authority_len, text);
    char *host = url + url_len - address->authority_len;
    char *at_sign = strchr(host, '@');
    if (at_sign)
        host = at_sign + 1;
    /* libcurl 7.81 would take the rest of such a password for a part of the host's name. */
    if (strchr(host, '@'))
        return "it has more than one '@'";

    const char *colon = strrchr(host, ':');
    size_t len = colon && !strchr(colon, ']') ? (size_t)(colon - host) : strlen(host);
    if (len == 0 || len >= sizeof address->host)
        return len ? "the host name is too long" : "the host is missing";

    bool bracketed = copy_host(address, host, len);
    bool ipv6 = strchr(address->host, ':') != NULL;
    if (ipv6 && !bracketed)
        return "the host contains a colon (an IPv6 address must be in brackets)";

    bool has_empty_port = host[len] && !host[len + 1];
    if (has_empty_port && !(flags & ADDRESS_EXTRAS))
        return bad_port;

    /*
     * libcurl checks a host's punctuation only for an IPv6 address or with ADDRESS_STRICT_HOST, and
     * never in a volume's name.
     */
    bool is_strict = ipv6 || (flags & ADDRESS_STRICT_HOST);
    if ((flags & STORED_NAME) || !is_strict)
        hide_punctuation(host, len);
    if (memchr(host, ',', len)) /* libcurl 7.81 would take a list of hosts for one name. */
        return bad_host;

    return parse_with_libcurl(address, url, scheme != 0);
}

/*
 * Returns NULL if the scheme matches the process's use of TLS. A volume's name may have "http://"
 * even with TLS.
 */
static const char *check_scheme(const char *scheme, unsigned flags)
{
    if (!*scheme || (flags & ADDRESS_ANY_SCHEME))
        return NULL;
    if (strcmp(scheme, "https") == 0)
        return url_scheme_is_tls() ? NULL
                                   : "it uses https://, but TLS is off (a server needs --tls-cert)";
    if (strcmp(scheme, "http") != 0)
        return "the scheme must be http:// or https://";
    return url_scheme_is_tls() && !(flags & STORED_NAME) ? "it uses http://, but TLS is on" : NULL;
}

const char *address_parse(struct address *address, const char *text, size_t len, unsigned flags)
{
    text = trim(text, &len);
    if (len + sizeof "http://" > ADDRESS_URL_SIZE)
        return "it is too long";
    for (size_t i = 0; i < len; i++)
        if ((unsigned char)text[i] <= ' ' || text[i] == 0x7f)
            return "it contains a space or a control character";
    if (!(flags & ADDRESS_EXTRAS) && span(text, len, "@?#") < len)
        return "it may not contain a user name ('@'), a query ('?') or a fragment ('#')";

    /* Find the length of "SCHEME://", which is 0 if there is no scheme. */
    size_t slash = span(text, len, "/");
    bool has_scheme = slash && slash + 2 <= len && !memcmp(text + slash - 1, "://", 3);
    size_t scheme = has_scheme ? slash + 2 : 0;
    bool has_one_slash = !has_scheme && slash < len && slash && text[slash - 1] == ':';
    if (has_one_slash && strncasecmp(text, "http", 4) == 0)
        return "the scheme must be followed by '://'";

    while (len > scheme && text[len - 1] == '/')
        len--;
    address->text = text + scheme;
    address->len = (int)(len - scheme);
    address->authority_len = (int)span(address->text, len - scheme, "/?#");

    const char *why = parse_authority(address, text, scheme, flags);
    if (!why && address->len > address->authority_len && !(flags & ADDRESS_PATH))
        return "it may not contain a path";
    return why ? why : check_scheme(address->scheme, flags);
}

/* Volume names appear in lists, URLs and headers, so a name may not contain anything that has a
 * special meaning there. For example, "host:1/a", "host:1/%61" and "host:1/./a" would be three
 * names for one volume. Placement would treat them as different volumes, and two replicas of an
 * object could end up on one disk. */
const char *address_volume_name(const char *text, size_t len, char name[VOLUME_NAME_MAX + 1])
{
    struct address address;
    char path[VOLUME_NAME_MAX + 2];
    const char *why = address_parse(&address, text, len, ADDRESS_PATH | STORED_NAME);
    if (why)
        return why;

    if (!address.port && !*address.scheme)
        return "the port is missing";
    const char *default_port = "";
    if (!address.port)
        default_port = strcmp(address.scheme, "https") == 0 ? ":443" : ":80";
    const char *colon = memrchr(address.text, ':', (size_t)address.authority_len);
    if (address.port && address.text + address.authority_len - colon > (int)strlen(":65535"))
        return "the port has more than five digits";
    if (address.len + (int)strlen(default_port) > VOLUME_NAME_MAX)
        return "it is longer than 255 bytes";

    for (int i = 0; i < address.len; i++)
        if ((unsigned char)address.text[i] > 0x7f || strchr(",\"<>\\%", address.text[i]))
            return "it contains a comma, a double quote, a backslash, '<', '>', '%' or a non-ASCII "
                   "character";

    (void)snprintf(path, sizeof path, "%.*s/", address.len - address.authority_len,
                   address.text + address.authority_len);
    if (strstr(path, "//") || strstr(path, "/./") || strstr(path, "/../"))
        return "the path may not contain '//', '.' or '..'";

    (void)snprintf(name, VOLUME_NAME_MAX + 1, "%.*s%s%.*s", address.authority_len, address.text,
                   default_port, address.len - address.authority_len,
                   address.text + address.authority_len);
    return NULL;
}

const char *address_parse_listener(struct address *address, const char *text)
{
    size_t len = strlen(text);
    text = trim(text, &len);
    const char *colon = memrchr(text, ':', len);
    const char *port = colon ? colon + 1 : text;
    size_t digits = strspn(port, "0123456789");
    if (strchr(text, '/'))
        return "it may not contain a scheme or a path";

    (void)copy_host(address, text, colon ? (size_t)(colon - text) : 0);
    address->port = (unsigned)strtoul(port, NULL, 10);
    bool valid = digits && digits <= 5 && port + digits == text + len && address->port <= 65535;
    return valid ? NULL : "the port must be a number from 0 to 65535";
}

void address_trim_host(char *host)
{
    struct address address;
    size_t len = strlen(host);
    const char *start = trim(host, &len);
    (void)copy_host(&address, start, len);
    (void)stpcpy(host, address.host);
}

static bool hosts_equal(const char *a, size_t a_len, const char *b, size_t b_len)
{
    return a_len == b_len && strncasecmp(a, b, a_len) == 0;
}

bool address_hosts_equal(const char *a, const char *b)
{
    return hosts_equal(a, strlen(a), b, strlen(b));
}

/* Returns the length of the host without a final dot, and points `rest` at what follows it. */
static size_t host_length(const char *text, const char **rest)
{
    size_t len = strcspn(text, *text == '[' ? "]" : ":/");
    *rest = text + len;
    return len - (len > 1 && text[len - 1] == '.');
}

bool address_same(const char *a, const char *b)
{
    const char *rest_a, *rest_b;
    size_t len = host_length(a, &rest_a);
    return hosts_equal(a, len, b, host_length(b, &rest_b)) && strcmp(rest_a, rest_b) == 0;
}

bool address_is_loopback(const char *host)
{
    struct in_addr ipv4;
    if (inet_pton(AF_INET, host, &ipv4) == 1)
        return ntohl(ipv4.s_addr) >> 24 == IN_LOOPBACKNET;
    return strcmp(host, "::1") == 0 || strcasecmp(host, "localhost") == 0;
}

bool address_is_wildcard(const char *host)
{
    return strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

int address_format(char *out, size_t size, const char *host, unsigned port)
{
    return snprintf(out, size, strchr(host, ':') ? "[%s]:%u" : "%s:%u", host, port);
}

size_t address_host_length(const char *address)
{
    const char *colon = memrchr(address, ':', strcspn(address, "/"));
    return colon ? (size_t)(colon - address) : strcspn(address, "/");
}

bool address_same_host(const char *a, const char *b)
{
    size_t len = address_host_length(a);
    return len && hosts_equal(a, len, b, address_host_length(b));
}

bool address_has_host(const char *address, const char *host)
{
    struct address parsed;
    if (hosts_equal(address, address_host_length(address), host, strlen(host)))
        return true;
    return !address_parse(&parsed, address, strlen(address), ADDRESS_PATH) &&
           address_hosts_equal(parsed.host, host);
}
