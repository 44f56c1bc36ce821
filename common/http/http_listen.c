#include "common/http/http_listen.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"

/* With SO_REUSEPORT a second program would get the port as well, and half of the connections. One
 * socket without it tells whether anybody listens. */
static bool is_free(const struct addrinfo *info)
{
    int fd = socket(info->ai_family, info->ai_socktype | SOCK_CLOEXEC, info->ai_protocol);
    if (fd < 0)
        return false;
    int on = 1;
    bool free_port = setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
                     bind(fd, info->ai_addr, info->ai_addrlen) == 0;
    int saved = errno;
    (void)close(fd);
    errno = saved;
    return free_port;
}

/* Who is gone without a word (no power, no route) is noticed after two minutes, also where a
 * request may stand still for longer. Accepted sockets inherit it. */
static bool watch_peers(int fd)
{
    const int on = 1, idle = 60, every = 15, times = 4;
    return setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on) == 0 &&
           setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof idle) == 0 &&
           setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &every, sizeof every) == 0 &&
           setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &times, sizeof times) == 0;
}

/* A socket that listens on one address; -1 with errno set. SO_REUSEADDR, because a restart would
 * otherwise wait for the old connections' TIME_WAIT to pass. */
static int open_socket(const struct addrinfo *info, bool exclusive)
{
    if (exclusive && !is_free(info))
        return -1;
    int fd = socket(info->ai_family, info->ai_socktype | SOCK_NONBLOCK | SOCK_CLOEXEC,
                    info->ai_protocol);
    if (fd < 0)
        return -1;
    /* Accepted sockets inherit TCP_NODELAY, so it costs them nothing. */
    int on = 1;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) ||
        setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) ||
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) || !watch_peers(fd) ||
        bind(fd, info->ai_addr, info->ai_addrlen) || listen(fd, SOMAXCONN)) {
        int saved = errno;
        (void)close(fd);
        errno = saved;
        return -1;
    }
    return fd;
}

/* The port that the kernel has chosen where 0 was asked for. */
static uint16_t bound_port(int fd)
{
    struct sockaddr_in6 address = {0};
    socklen_t len = sizeof address;
    (void)getsockname(fd, (struct sockaddr *)&address, &len);
    return ntohs(address.sin6_port); /* that of IPv4 is in the same place */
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

/* The addresses in the order of getaddrinfo(), which puts the one first that is likeliest to work
 * (RFC 6724). Only the error of the last is told; there is seldom more than one. */
int http_listen(const char *address, uint16_t port, bool exclusive, uint16_t *bound)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
    struct addrinfo *list = NULL;
    char service[8];
    (void)snprintf(service, sizeof service, "%u", port);
    int code = getaddrinfo(address, service, &hints, &list);
    int fd = -1;
    for (struct addrinfo *info = list; !code && info && fd < 0; info = info->ai_next)
        fd = open_socket(info, exclusive);
    if (fd < 0)
        log_failure(address, port, code, errno);
    if (list)
        freeaddrinfo(list);
    *bound = fd < 0 ? 0 : bound_port(fd);
    return fd;
}
