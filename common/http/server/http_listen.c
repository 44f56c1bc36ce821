/* Opens the listening socket of a server, and explains failures to the operator. */
#include "common/http/server/http_listen.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/http/server/http_unsent.h"

/* Sets the options of a listening socket, which the accepted sockets inherit at no cost. TCP
 * keepalive detects after two minutes that a client has lost power or its route, even if the
 * request has a longer timeout. http_unsent.h explains TCP_NOTSENT_LOWAT. */
static bool set_listen_options(int fd)
{
    const int on = 1, idle = 60, interval = 15, probes = 4, unsent = HTTP_UNSENT_DEFAULT;
    return setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) == 0 &&
           setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof unsent) == 0 &&
           setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) == 0 &&
           setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on) == 0 &&
           setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof idle) == 0 &&
           setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof interval) == 0 &&
           setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes) == 0;
}

/* Sets the options of a new socket and binds it, for open_socket(). Without SO_REUSEADDR, a
 * restarted server would have to wait until its old connections leave TIME_WAIT. */
static bool set_up_socket(int fd, const struct addrinfo *info, bool bind_only)
{
    const int on = 1;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0)
        return false;
    if (!bind_only && !set_listen_options(fd))
        return false;

    if (bind(fd, info->ai_addr, info->ai_addrlen) != 0)
        return false;
    if (bind_only)
        return true;
    return listen(fd, SOMAXCONN) == 0;
}

/* Returns a socket that is bound to the address, and that listens unless `bind_only` is set.
 * Returns -1 and sets errno on failure. */
static int open_socket(const struct addrinfo *info, bool bind_only)
{
    int fd = socket(info->ai_family, info->ai_socktype | SOCK_NONBLOCK | SOCK_CLOEXEC,
                    info->ai_protocol);
    if (fd < 0)
        return -1;
    if (set_up_socket(fd, info, bind_only))
        return fd;

    int saved = errno;
    (void)close(fd);
    errno = saved;
    return -1;
}

/* Returns whether nothing listens on the address, and sets errno if it returns false. With
 * SO_REUSEPORT, a second program would silently share the port and receive half of the connections,
 * so the test uses a socket without that option. */
static bool is_free(const struct addrinfo *info)
{
    int fd = open_socket(info, true);
    if (fd >= 0)
        (void)close(fd);
    return fd >= 0;
}

/* Returns the port of a socket, which the kernel has chosen if port 0 was requested. */
static uint16_t bound_port(int fd)
{
    struct sockaddr_in6 address = {};
    socklen_t len = sizeof address;
    (void)getsockname(fd, (struct sockaddr *)&address, &len);
    return ntohs(address.sin6_port); /* An IPv4 address has its port at the same offset. */
}

const char *http_listen_advice(int err)
{
    switch (err) {
    case EADDRINUSE:
        return "another program listens on this port; stop it ('ss -ltnp' shows which one it is), "
               "or choose another port";
    case EACCES:
        return "ports below 1024 need root or the capability CAP_NET_BIND_SERVICE; choose a higher "
               "port, or grant the capability";
    case EADDRNOTAVAIL:
        return "this machine does not have that address; choose one that 'ip address' shows, or "
               "0.0.0.0 for all of them";
    case EAFNOSUPPORT:
        return "IPv6 is disabled on this machine; choose an IPv4 address";
    case EMFILE:
    case ENFILE:
        return "raise the limit with 'ulimit -n', or with LimitNOFILE= under systemd";
    default:
        return "choose another address or port";
    }
}

static void log_failure(const char *address, uint16_t port, int code, int err)
{
    bool unresolved = code && code != EAI_SYSTEM;
    log_event(
        LOG_ERROR, "http", "address=%s port=%u error=\"cannot listen there: %s\" advice=\"%s\"",
        address, port, unresolved ? gai_strerror(code) : strerror(err),
        unresolved ? "use an IP address or a host name of this machine, without a scheme or a "
                     "port, or 0.0.0.0 for all addresses"
                   : http_listen_advice(err));
}

/* The addresses are tried in the order of getaddrinfo(), which puts the most promising one first
 * (RFC 6724). Only the last error is logged, because there is rarely more than one address. */
int http_listen(const char *address, uint16_t port, bool exclusive, uint16_t *bound)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
    struct addrinfo *list = NULL;
    char service[8];
    (void)snprintf(service, sizeof service, "%u", port);
    int code = getaddrinfo(address, service, &hints, &list);

    int fd = -1;
    for (struct addrinfo *info = list; !code && info && fd < 0; info = info->ai_next)
        if (!exclusive || is_free(info))
            fd = open_socket(info, false);
    if (fd < 0)
        log_failure(address, port, code, errno);

    if (list)
        freeaddrinfo(list);
    *bound = fd < 0 ? 0 : bound_port(fd);
    return fd;
}
