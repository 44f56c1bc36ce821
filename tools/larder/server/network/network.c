/* Examines this machine's addresses and ports with the socket API. */
#include "tools/larder/server/network/network.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fnmatch.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/options/options.h"
#include "common/format/network/address.h"
#include "tools/larder/terminal/output.h"

/* Returns the addresses of `host`, or NULL. The caller calls release(). */
static struct addrinfo *resolve(const char *host, unsigned port)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *list = NULL;
    char service[16];
    (void)snprintf(service, sizeof service, "%u", port);
    return getaddrinfo(host, service, &hints, &list) ? NULL : list;
}

static void release(struct addrinfo *list)
{
    if (list)
        freeaddrinfo(list);
}

static bool format(const struct sockaddr *address, char host[NETWORK_HOST_SIZE])
{
    socklen_t len =
        address->sa_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6);
    return getnameinfo(address, len, host, NETWORK_HOST_SIZE, NULL, 0, NI_NUMERICHOST) == 0;
}

static bool is_loopback(const struct sockaddr *address)
{
    char host[NETWORK_HOST_SIZE];
    return format(address, host) && address_is_loopback(host);
}

/* --- Kinds of hosts --- */

bool network_is_numeric(const char *host)
{
    struct in6_addr bytes;
    return inet_pton(AF_INET, host, &bytes) == 1 || inet_pton(AF_INET6, host, &bytes) == 1;
}

bool network_is_valid_host(const char *host)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_";
    size_t len = strlen(host);
    return len < NETWORK_HOST_SIZE &&
           (network_is_numeric(host) || (len && !host[strspn(host, allowed)]));
}

bool network_copy_host(char to[NETWORK_HOST_SIZE], const char *host)
{
    return snprintf(to, NETWORK_HOST_SIZE, "%.*s", NETWORK_HOST_SIZE - 1, host) > 0;
}

void network_numeric(const char *host, char address[NETWORK_HOST_SIZE])
{
    struct addrinfo *list = resolve(host, 0);
    if (!list || !format(list->ai_addr, address))
        network_copy_host(address, host);
    release(list);
}

bool network_is_loopback(const char *host)
{
    struct addrinfo *list = resolve(host, 0);
    bool loopback = list != NULL;
    for (const struct addrinfo *info = list; info; info = info->ai_next)
        loopback = loopback && is_loopback(info->ai_addr);
    release(list);
    return loopback;
}

bool network_is_numeric_loopback(const char *host)
{
    return network_is_numeric(host) && network_is_loopback(host);
}

/* --- Ports --- */

/* Like the servers, this tries each address of the host until one works. */
int network_check_port(const char *host, unsigned port)
{
    const int on = 1;
    struct addrinfo *list = resolve(host, port);
    int error = EADDRNOTAVAIL;

    for (const struct addrinfo *info = list; info && error && error != EADDRINUSE;
         info = info->ai_next) {
        int fd = socket(info->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        bool bound = fd >= 0 && !setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) &&
                     !bind(fd, info->ai_addr, info->ai_addrlen);
        error = bound ? 0 : errno;
        if (fd >= 0)
            (void)close(fd);
    }

    release(list);
    return error;
}

bool network_accepts(const char *host, unsigned port)
{
    const struct timeval limit = {.tv_sec = 1};
    struct addrinfo *list = resolve(host, port);
    bool accepts = false;

    for (const struct addrinfo *info = list; info && !accepts; info = info->ai_next) {
        int fd = socket(info->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd < 0)
            continue;
        accepts = !setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) &&
                  !connect(fd, info->ai_addr, info->ai_addrlen);
        (void)close(fd);
    }

    release(list);
    return accepts;
}

/* --- This machine's addresses --- */

/* Returns whether other machines could use this address. Link-local IPv6 addresses are left out,
 * because they work only together with the name of an interface. */
static bool is_external(const struct ifaddrs *entry)
{
    const struct sockaddr *address = entry->ifa_addr;
    if (!address || !(entry->ifa_flags & IFF_UP) ||
        (address->sa_family != AF_INET && address->sa_family != AF_INET6) || is_loopback(address))
        return false;

    return address->sa_family == AF_INET ||
           !IN6_IS_ADDR_LINKLOCAL(&((const struct sockaddr_in6 *)address)->sin6_addr);
}

static const unsigned char *bytes_of(const struct sockaddr *address)
{
    if (address->sa_family == AF_INET)
        return (const unsigned char *)&((const struct sockaddr_in *)address)->sin_addr;
    return ((const struct sockaddr_in6 *)address)->sin6_addr.s6_addr;
}

/* Compares the bits in `mask`, or all bits if it is NULL. */
static bool matches(const struct sockaddr *a, const struct sockaddr *b, const struct sockaddr *mask)
{
    if (!a || a->sa_family != b->sa_family)
        return false;
    size_t size = a->sa_family == AF_INET ? sizeof(struct in_addr) : sizeof(struct in6_addr);
    for (size_t i = 0; i < size; i++)
        if ((bytes_of(a)[i] ^ bytes_of(b)[i]) & (mask ? bytes_of(mask)[i] : 0xFF))
            return false;
    return true;
}

/* The address must be bindable, and an interface must have it. Neither check is enough alone. With
 * ip_nonlocal_bind, which load balancers often need, any address can be bound. An IPv6 address is
 * listed while it is still being checked for duplicates. */
bool network_has_address(const char *host)
{
    struct ifaddrs *list = NULL;
    if (network_check_port(host, 0) == EADDRNOTAVAIL)
        return false;

    struct addrinfo *wanted = resolve(host, 0);

    /* If the interfaces cannot be listed, the check above must suffice. */
    bool found = wanted && getifaddrs(&list) != 0;
    for (const struct addrinfo *info = wanted; info && !found; info = info->ai_next) {
        found = is_loopback(info->ai_addr);
        for (const struct ifaddrs *entry = list; entry && !found; entry = entry->ifa_next)
            found = matches(entry->ifa_addr, info->ai_addr, NULL);
    }

    if (list)
        freeifaddrs(list);
    release(wanted);
    return found;
}

bool network_address_near(const char *other, char host[NETWORK_HOST_SIZE])
{
    struct addrinfo *wanted = resolve(other, 0);
    struct ifaddrs *list = NULL;
    bool found = false;

    if (wanted && !getifaddrs(&list)) {
        for (const struct ifaddrs *entry = list; entry && !found; entry = entry->ifa_next)
            found = is_external(entry) &&
                    matches(entry->ifa_addr, wanted->ai_addr, entry->ifa_netmask) &&
                    format(entry->ifa_addr, host) && !network_check_port(host, 0);
        freeifaddrs(list);
    }

    release(wanted);
    return found;
}

/* Copies the name of the interface with the IPv4 default route, or "" if there is none. */
static void find_default_interface(char name[IF_NAMESIZE])
{
    char line[256], destination[9], mask[9];
    FILE *routes = fopen("/proc/net/route", "re");
    bool found = false;

    while (routes && !found && fgets(line, sizeof line, routes))
        found = sscanf(line, "%15s %8s %*s %*s %*s %*s %*s %8s", name, destination, mask) == 3 &&
                strcmp(destination, "00000000") == 0 && strcmp(mask, "00000000") == 0;

    if (!found)
        name[0] = 0;
    if (routes)
        (void)fclose(routes);
}

/* Returns whether the interface is a bridge for containers or virtual machines. Only its name
 * distinguishes that from a bridge to the LAN. The interface with the default route never
 * counts. */
static bool is_guest_bridge(const char *name, const char *default_interface)
{
    static const char *const patterns[] = {"docker*", "br-????????????", "podman*", "cni*",
                                           "virbr*",  "lx[cd]br*",       "incusbr*"};
    for (size_t i = 0; i < countof(patterns); i++)
        if (fnmatch(patterns[i], name, 0) == 0)
            return strcmp(name, default_interface) != 0;
    return false;
}

bool network_is_for_guests(const char *host)
{
    char preferred[IF_NAMESIZE], own[NETWORK_HOST_SIZE];
    struct ifaddrs *list = NULL;
    bool found = false;
    if (getifaddrs(&list))
        return false;

    find_default_interface(preferred);
    for (const struct ifaddrs *entry = list; entry && !found; entry = entry->ifa_next)
        found = is_external(entry) && is_guest_bridge(entry->ifa_name, preferred) &&
                format(entry->ifa_addr, own) && strcmp(own, host) == 0;

    freeifaddrs(list);
    return found;
}

/* Returns a higher number for an address that other machines are more likely to reach. */
static int rank_address(const struct ifaddrs *entry, const char *default_interface)
{
    if (is_guest_bridge(entry->ifa_name, default_interface))
        return 1;
    if (entry->ifa_addr->sa_family == AF_INET6)
        return 2;
    if (strcmp(entry->ifa_name, default_interface) == 0)
        return 5;
    return entry->ifa_flags & IFF_RUNNING ? 4 : 3;
}

void network_own_address(bool ipv6, char host[NETWORK_HOST_SIZE])
{
    char preferred[IF_NAMESIZE];
    struct ifaddrs *list = NULL;
    const struct ifaddrs *best = NULL;
    int best_rank = 0;

    find_default_interface(preferred);
    if (getifaddrs(&list))
        list = NULL;

    for (const struct ifaddrs *entry = list; entry; entry = entry->ifa_next) {
        if (!is_external(entry) || (entry->ifa_addr->sa_family == AF_INET6 && !ipv6))
            continue;
        int rank = rank_address(entry, preferred);
        if (rank > best_rank) {
            best = entry;
            best_rank = rank;
        }
    }

    if (!best || !format(best->ifa_addr, host))
        (void)snprintf(host, NETWORK_HOST_SIZE, "127.0.0.1");
    freeifaddrs(list);
}

/* Connecting a UDP socket makes the kernel choose a route, without sending a packet. */
bool network_address_towards(const char *peer, char host[NETWORK_HOST_SIZE])
{
    struct addrinfo *list = resolve(peer, 1);
    bool found = false;

    for (const struct addrinfo *info = list; info && !found; info = info->ai_next) {
        struct sockaddr_storage own = {};
        socklen_t len = sizeof own;
        int fd = socket(info->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
        if (fd < 0)
            continue;

        found = !connect(fd, info->ai_addr, info->ai_addrlen) &&
                !getsockname(fd, (struct sockaddr *)&own, &len) &&
                format((const struct sockaddr *)&own, host);
        (void)close(fd);
    }

    release(list);
    return found;
}

void network_host_name(char host[NETWORK_HOST_SIZE])
{
    if (gethostname(host, NETWORK_HOST_SIZE) || !network_is_valid_host(host))
        (void)snprintf(host, NETWORK_HOST_SIZE, "localhost");
}

void network_add_own_hosts(struct buf *out)
{
    char host[NETWORK_HOST_SIZE];
    struct ifaddrs *list = NULL;
    network_host_name(host);
    buf_addf(out, ",%s,localhost,127.0.0.1,::1", host);

    if (getifaddrs(&list))
        return;
    for (const struct ifaddrs *entry = list; entry; entry = entry->ifa_next)
        if (is_external(entry) && format(entry->ifa_addr, host))
            buf_addf(out, ",%s", host);
    freeifaddrs(list);
}

bool network_check_names(const struct option_list *names)
{
    for (size_t i = 0; i < names->count; i++) {
        address_trim_host(names->items[i]);
        if (!network_is_valid_host(names->items[i])) {
            output_error("--name: '%s' is not valid. Give a host name or IP address, without a "
                         "scheme or a port",
                         options_redact(names->items[i]));
            return false;
        }
    }
    return true;
}
