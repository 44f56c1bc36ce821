/* Parses and compares ranges of IP addresses; see network.h. */
#include "common/format/network/network.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool network_parse(const char *text, struct network *network)
{
    char address[INET6_ADDRSTRLEN + sizeof "::ffff:"];
    size_t len = strcspn(text, "/");
    bool is_v4 = !memchr(text, ':', len);
    unsigned long most = is_v4 ? 32 : 128, bits = most;
    if (len >= INET6_ADDRSTRLEN)
        return false;

    if (text[len]) {
        const char *digits = text + len + 1;
        if (!*digits || digits[strspn(digits, "0123456789")])
            return false;
        bits = strtoul(digits, NULL, 10);
        if (bits > most)
            return false;
    }

    (void)snprintf(address, sizeof address, "%s%.*s", is_v4 ? "::ffff:" : "", (int)len, text);
    network->bits = (unsigned)(128 - most + bits);
    return (!is_v4 || memchr(text, '.', len)) &&
           inet_pton(AF_INET6, address, &network->address) == 1;
}

bool network_contains(const struct network *network, const struct in6_addr *address)
{
    if (IN6_IS_ADDR_V4MAPPED(address) != IN6_IS_ADDR_V4MAPPED(&network->address))
        return false;
    for (unsigned bit = 0; bit < network->bits; bit++)
        if ((address->s6_addr[bit / 8] ^ network->address.s6_addr[bit / 8]) & 0x80 >> bit % 8)
            return false;
    return true;
}
