/*
 * Watches libcurl's sockets on an event loop. The state of each socket is kept in a table that is
 * indexed by descriptor.
 */
#include "common/http/client/http_sockets.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "common/base/alloc.h"

/* The kernel doubles RECEIVE_BUFFER. It is the most that net.core.rmem_max allows by default. With
 * 128 KiB, libcurl's reads are short, and a relay needs a third more CPU time. At a round-trip time
 * of NEARBY_RTT_US, one connection can still receive about 600 MB per second. */
enum { RECEIVE_BUFFER = 208 * 1024, NEARBY_RTT_US = 500 };
enum { NO_PORT = 65536 }; /* Stands for the port of a Unix socket, and matches no real one. */

struct http_socket {
    struct http_sockets *sockets;
    int fd;
    /* The socket is from http_sockets_open(), so its watch may stay after it is released.
     * http_sockets_forget() removes the watch when the socket is closed. */
    bool ours;
    bool released;    /* libcurl does not need the socket's events at the moment. */
    int port;         /* The local port, or 0 if it has not been looked up yet. */
    const void *user; /* The transfer for which the socket was last watched, or NULL. */
    struct loop_watch *watch;
    bool readable, writable; /* The events that `watch` waits for. */
};

/* Returns the entry for a descriptor, and creates it if necessary. */
static struct http_socket *entry_for(struct http_sockets *sockets, int fd)
{
    size_t old_size = sockets->table_size, size = 2 * (size_t)fd + 1;
    if ((size_t)fd >= old_size) {
        sockets->table = xreallocarray(sockets->table, size, sizeof(struct http_socket *));
        memset(sockets->table + old_size, 0, (size - old_size) * sizeof(struct http_socket *));
        sockets->table_size = size;
    }

    if (!sockets->table[fd]) {
        sockets->table[fd] = xmalloc(sizeof(struct http_socket));
        *sockets->table[fd] = (struct http_socket){.sockets = sockets, .fd = fd};
    }
    return sockets->table[fd];
}

static void unwatch(struct http_socket *entry)
{
    loop_watch_free(entry->watch);
    entry->watch = NULL;
}

int http_sockets_open(struct http_sockets *sockets, int family, int type, int protocol)
{
    int fd = socket(family, type | SOCK_CLOEXEC, protocol);
    if (fd < 0)
        return -1;

    struct http_socket *entry = entry_for(sockets, fd);
    /* libcurl may have closed an earlier socket with this descriptor without its close callback. */
    http_sockets_forget(sockets, fd);
    entry->ours = true;
    entry->port = family == AF_UNIX ? NO_PORT : 0;
    sockets->open_count++;
    return fd;
}

void http_sockets_forget(struct http_sockets *sockets, int fd)
{
    struct http_socket *entry = sockets->table[fd];
    unwatch(entry);
    if (entry->ours)
        sockets->open_count--;
    entry->ours = false;
    entry->user = NULL;
}

static void socket_ready(void *arg, bool readable, bool writable)
{
    struct http_socket *entry = arg;
    if (entry->released)
        unwatch(entry);
    else
        entry->sockets->ready(entry->sockets->arg, entry->fd, readable, writable);
}

bool http_sockets_watch(struct http_sockets *sockets, int fd, bool readable, bool writable,
                        const void *user)
{
    struct http_socket *entry = entry_for(sockets, fd);
    entry->released = !readable && !writable;
    if (user || !entry->released)
        entry->user = user;
    if (entry->released) {
        if (!entry->ours)
            unwatch(entry);
        return true;
    }

    if (entry->watch && entry->readable == readable && entry->writable == writable)
        return true;

    unwatch(entry);
    entry->readable = readable;
    entry->writable = writable;
    entry->watch = loop_watch_new(sockets->loop, fd, readable, writable, socket_ready, entry);
    return entry->watch != NULL;
}

bool http_sockets_is_used_by(const struct http_sockets *sockets, int fd, const void *user)
{
    const struct http_socket *entry = (size_t)fd < sockets->table_size ? sockets->table[fd] : NULL;
    return entry && entry->ours && entry->user == user;
}

void http_sockets_limit_receive_buffer(int fd)
{
    const int size = RECEIVE_BUFFER;
    struct tcp_info info = {};
    socklen_t len = sizeof info;
    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
        info.tcpi_min_rtt <= NEARBY_RTT_US)
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof size);
}

/* Returns the socket's local port, which is looked up once and then remembered. */
static int port_of(struct http_socket *entry)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } local = {.v6 = {}};
    socklen_t len = sizeof local;
    if (!entry->port && getsockname(entry->fd, &local.any, &len) == 0)
        entry->port =
            ntohs(local.any.sa_family == AF_INET ? local.v4.sin_port : local.v6.sin6_port);
    return entry->port;
}

bool http_sockets_is_closed(int fd)
{
    struct pollfd closed = {.fd = fd, .events = POLLRDHUP};
    return poll(&closed, 1, 0) > 0;
}

bool http_sockets_is_stale(struct http_sockets *sockets, int local_port)
{
    for (size_t fd = 0; fd < sockets->table_size; fd++) {
        struct http_socket *entry = sockets->table[fd];
        if (entry && entry->ours && port_of(entry) == local_port &&
            http_sockets_is_closed(entry->fd))
            return true;
    }
    return false;
}

void http_sockets_free(struct http_sockets *sockets)
{
    for (size_t fd = 0; fd < sockets->table_size; fd++) {
        if (sockets->table[fd])
            unwatch(sockets->table[fd]);
        free(sockets->table[fd]);
    }
    free(sockets->table);
}
