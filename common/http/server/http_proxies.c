/* Reads X-Forwarded-For; see http_proxies.h. */
#include "common/http/server/http_proxies.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/format/network/network.h"
#include "common/http/http_head.h"

static struct network proxies[HTTP_PROXIES_MAX];
static size_t proxy_count;

const char *http_proxies_trust(const char *text)
{
    if (proxy_count == HTTP_PROXIES_MAX)
        return "at most 256 can be listed";
    if (!network_parse(text, &proxies[proxy_count]))
        return "it is neither an IP address nor a range";
    proxy_count++;
    return NULL;
}

static bool is_trusted(const struct in6_addr *address)
{
    for (size_t i = 0; i < proxy_count; i++)
        if (network_contains(&proxies[i], address))
            return true;
    return false;
}

/* Accepts "" and ":PORT". */
static bool is_optional_port(const char *text)
{
    return !*text || (*text == ':' && text[1] && !text[1 + strspn(text + 1, "0123456789")]);
}

/* Parses IPV4, IPV4:PORT, IPV6, [IPV6] or [IPV6]:PORT. */
static bool parse_hop(const char *text, size_t len, struct in6_addr *address)
{
    char copy[HTTP_CLIENT_SIZE + sizeof ":65535"];
    struct network network;
    if (len >= sizeof copy || memchr(text, '/', len))
        return false;

    memcpy(copy, text, len);
    copy[len] = 0;

    /* Cut off the port, and the brackets around an IPv6 address. */
    char *host = copy, *end = strchr(copy, ':');
    if (*copy == '[') {
        host++;
        end = strchr(host, ']');
        if (!end || !is_optional_port(end + 1))
            return false;
    } else if (end && !is_optional_port(end)) {
        end = NULL; /* The colon belongs to an IPv6 address. */
    }
    if (end)
        *end = 0;

    if (!network_parse(host, &network))
        return false;
    *address = network.address;
    return true;
}

static void format_client(const struct in6_addr *address, char client[HTTP_CLIENT_SIZE])
{
    char host[INET6_ADDRSTRLEN] = "";
    bool is_v4 = IN6_IS_ADDR_V4MAPPED(address);
    (void)inet_ntop(is_v4 ? AF_INET : AF_INET6, address->s6_addr + (is_v4 ? 12 : 0), host,
                    sizeof host);
    (void)snprintf(client, HTTP_CLIENT_SIZE, is_v4 ? "%s" : "[%s]", host);
}

/* Moves `hop` leftwards through one header for as long as it is a trusted proxy. An empty element
 * is malformed: skipping it would promote an address that the client has written. */
static bool follow_header(const char *value, struct in6_addr *hop)
{
    for (const char *end = value + strlen(value); is_trusted(hop);) {
        const char *comma = memrchr(value, ',', (size_t)(end - value));
        const char *start = comma ? comma + 1 : value;
        start += strspn(start, " \t");
        while (end > start && (end[-1] == ' ' || end[-1] == '\t'))
            end--;

        if (!parse_hop(start, (size_t)(end - start), hop))
            return false;
        if (!comma)
            break;
        end = comma;
    }
    return true;
}

const char *http_proxies_find_scheme(const char *peer, const struct http_head *head)
{
    struct in6_addr hop;
    if (!parse_hop(peer, strlen(peer), &hop) || !is_trusted(&hop))
        return NULL;

    for (size_t i = head->header_count; i-- > 0;)
        if (!strcasecmp(head->headers[i].name, "X-Forwarded-Proto")) {
            const char *value = head->headers[i].value, *comma = strrchr(value, ',');
            return comma ? comma + 1 + strspn(comma + 1, " \t") : value;
        }
    return NULL;
}

bool http_proxies_find_client(const char *peer, const struct http_head *head,
                              char client[HTTP_CLIENT_SIZE])
{
    struct in6_addr hop;
    bool is_forwarded = false;
    *client = 0;
    if (!proxy_count || !parse_hop(peer, strlen(peer), &hop) || !is_trusted(&hop))
        return true;

    for (size_t i = head->header_count; i-- > 0;) {
        if (strcasecmp(head->headers[i].name, "X-Forwarded-For") != 0)
            continue;
        if (!follow_header(head->headers[i].value, &hop))
            return false;
        is_forwarded = true;
    }
    if (is_forwarded)
        format_client(&hop, client);
    return true;
}
