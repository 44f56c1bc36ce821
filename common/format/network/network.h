/* A network is a range of IP addresses in CIDR notation. A single address is a network too. */
#pragma once

#include <netinet/in.h>

/* An IPv4 network is stored as a mapped one, so 10.0.0.0/8 is the same as ::ffff:10.0.0.0/104. */
struct network {
    struct in6_addr address;
    unsigned bits;
};

/* Parses "ADDRESS" or "ADDRESS/BITS". */
[[nodiscard]] bool network_parse(const char *text, struct network *network);
/* No IPv6 network, not even ::/0, contains an IPv4 address. */
[[nodiscard]] bool network_contains(const struct network *network, const struct in6_addr *address);
