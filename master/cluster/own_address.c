/* Replaces a wildcard address, which would send every other machine to itself. */
#include "master/cluster/own_address.h"

#include <netdb.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/log.h"

/* Returns the address family if `listen` is a wildcard in any spelling, and otherwise AF_UNSPEC. */
static int wildcard_family(const char *listen)
{
    const struct addrinfo hints = {.ai_flags = AI_PASSIVE | AI_NUMERICHOST};
    struct addrinfo *list;
    if (getaddrinfo(listen, "0", &hints, &list))
        return AF_UNSPEC;
    const struct sockaddr_in *v4 = (const void *)list->ai_addr;
    const struct sockaddr_in6 *v6 = (const void *)list->ai_addr;
    int family = list->ai_family;
    bool is_wildcard = family == AF_INET ? v4->sin_addr.s_addr == htonl(INADDR_ANY)
                                         : IN6_IS_ADDR_UNSPECIFIED(&v6->sin6_addr);
    freeaddrinfo(list);
    return is_wildcard ? family : AF_UNSPEC;
}

/* Returns whether the name has an address of this machine, which are those that can be bound. */
static bool leads_here(const char *name, int family)
{
    const struct addrinfo hints = {.ai_family = family, .ai_socktype = SOCK_STREAM};
    struct addrinfo *list;
    if (getaddrinfo(name, "0", &hints, &list))
        return false;
    bool found = false;
    for (const struct addrinfo *info = list; info && !found; info = info->ai_next) {
        int fd = socket(info->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        found = fd >= 0 && bind(fd, info->ai_addr, info->ai_addrlen) == 0;
        if (fd >= 0)
            (void)close(fd);
    }
    freeaddrinfo(list);
    return found;
}

const char *own_address_choose(const char *listen, char name[ADDRESS_HOST_SIZE])
{
    int family = wildcard_family(listen);
    if (family == AF_UNSPEC)
        return listen;
    /* A socket on "::" also accepts IPv4. */
    if (!gethostname(name, ADDRESS_HOST_SIZE) &&
        leads_here(name, family == AF_INET ? AF_INET : AF_UNSPEC)) {
        log_event(LOG_INFO, "cluster",
                  "event=advertising host=%s advice=\"if clients and other masters do not know "
                  "this name, set --advertise\"",
                  name);
        return name;
    }
    log_event(LOG_WARN, "cluster",
              "event=advertising-loopback error=\"the host name does not resolve to this machine, "
              "so other machines cannot find this master\" advice=\"set --advertise\"");
    return family == AF_INET ? "127.0.0.1" : "::1";
}
