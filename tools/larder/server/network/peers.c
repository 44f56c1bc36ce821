/* Parses --machines, and finds this machine in it. */
#include "tools/larder/server/network/peers.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/format/network/address.h"
#include "tools/larder/terminal/output.h"

/* --- Parsing --- */

static bool parse_peer(struct peer *peer, const char *text, size_t len, unsigned port)
{
    char typed[ADDRESS_HOST_SIZE];
    struct address parsed = {.port = 0};

    (void)snprintf(typed, sizeof typed, "%.*s", (int)len, text);
    if (network_is_numeric(typed)) /* An IPv6 address without a port needs no brackets. */
        memcpy(parsed.host, typed, sizeof typed);
    else if (address_parse(&parsed, text, len, ADDRESS_ANY_SCHEME))
        parsed.host[0] = 0;

    size_t host_len = strlen(parsed.host);
    if (host_len && parsed.host[host_len - 1] == '.')
        parsed.host[--host_len] = 0;
    if (!network_is_valid_host(parsed.host) || address_is_wildcard(parsed.host)) {
        output_error("--machines: '%s' is not valid. Give each machine as HOST or HOST:PORT, "
                     "separated by commas",
                     options_redact(typed));
        return false;
    }

    for (size_t i = 0; i < host_len; i++)
        parsed.host[i] = (char)tolower((unsigned char)parsed.host[i]);
    network_copy_host(peer->host, parsed.host);
    peer->port = parsed.port ? parsed.port : port;
    (void)address_format(peer->address, sizeof peer->address, peer->host, peer->port);
    return true;
}

static int compare(const void *a, const void *b)
{
    return strcmp(((const struct peer *)a)->address, ((const struct peer *)b)->address);
}

static bool check_list(const struct peers *peers)
{
    for (size_t i = 1; i < peers->count; i++)
        if (compare(&peers->list[i - 1], &peers->list[i]) == 0) {
            output_error("--machines names %s twice", peers->list[i].address);
            return false;
        }
    return true;
}

bool peers_parse(struct peers *peers, const struct option_list *typed, unsigned port)
{
    static const char separators[] = "; \t";
    for (size_t i = 0; i < typed->count; i++)
        for (const char *at = typed->items[i];;) {
            at += strspn(at, separators);
            if (!*at)
                break;

            size_t len = strcspn(at, separators);
            if (peers->count == PEERS_MAX) {
                output_error("--machines: there are too many; the limit is %d", PEERS_MAX);
                return false;
            }

            if (!parse_peer(&peers->list[peers->count++], at, len, port))
                return false;
            at += len;
        }

    qsort(peers->list, peers->count, sizeof *peers->list, compare);
    return check_list(peers);
}

/* --- Finding this machine --- */

/* Returns whether the two names are equal up to their first dot, because either may have a domain
 * that the other lacks. */
static bool has_first_label(const char *host, const char *name)
{
    size_t len = strcspn(name, ".");
    return !network_is_numeric(host) && strcspn(host, ".") == len &&
           strncasecmp(host, name, len) == 0;
}

static bool is_local(const char *host, const char *)
{
    return network_has_address(host);
}

/* Returns the only peer with this port that matches, or NULL. */
static const struct peer *find_one(const struct peers *peers, unsigned port, const char *name,
                                   bool (*matches)(const char *host, const char *name))
{
    const struct peer *found = NULL;
    for (size_t i = 0; i < peers->count; i++) {
        if (peers->list[i].port != port || !matches(peers->list[i].host, name))
            continue;
        if (found)
            return NULL;
        found = &peers->list[i];
    }
    return found;
}

/* The host name comes before the addresses, because a new machine's name may not resolve yet. */
const struct peer *peers_find_self(const struct peers *peers, unsigned port, const char *advertise,
                                   const char *listen)
{
    char name[NETWORK_HOST_SIZE];
    network_host_name(name);

    const struct peer *self =
        find_one(peers, port, *advertise ? advertise : listen, address_hosts_equal);
    if (*advertise)
        return self;

    if (!self)
        self = find_one(peers, port, name, address_hosts_equal);
    if (!self)
        self = find_one(peers, port, name, has_first_label);
    if (!self)
        self = find_one(peers, port, name, is_local);
    return self;
}
