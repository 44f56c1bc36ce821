/*
 * The sockets of one libcurl multi handle, watched on an event loop. Internal to the HTTP client.
 *
 * libcurl asks for a socket to be watched at the start of every request and released at its end.
 * The watch of a released socket stays in place until it fires, so that reusing a connection costs
 * no epoll_ctl() call.
 */
#pragma once

#include <stddef.h>

#include "common/base/loop.h"

/* The caller sets the first three members and zeroes the others. */
struct http_sockets {
    struct loop *loop;
    void (*ready)(void *arg, int fd, bool readable, bool writable);
    void *arg;
    unsigned open_count;        /* The number of open sockets from http_sockets_open(). */
    struct http_socket **table; /* Indexed by descriptor. */
    size_t table_size;
};

/* Works like socket(2). Call http_sockets_forget() before the socket is closed. */
[[nodiscard]] int http_sockets_open(struct http_sockets *sockets, int family, int type,
                                    int protocol);
/* Drops the watch of a socket that is about to be closed, or has been. Otherwise the watch would be
 * reused for the next socket with that descriptor and would never fire, because the kernel removes
 * a closed socket from epoll. Calling this only from libcurl's close callback is not enough,
 * because libcurl 7.88 skips that callback for a socket that is still connecting. */
void http_sockets_forget(struct http_sockets *sockets, int fd);

/* Sets the events for which `ready` is called; with neither, the socket is released, and keeps
 * its user if `user` is NULL. `fd` may also be a descriptor that libcurl opened itself. Returns
 * false if the kernel refuses the watch. */
[[nodiscard]] bool http_sockets_watch(struct http_sockets *sockets, int fd, bool readable,
                                      bool writable, const void *user);
/* Returns true if the socket is open and was last watched for `user`. */
bool http_sockets_is_used_by(const struct http_sockets *sockets, int fd, const void *user);

/* Limits the receive buffer of a socket for the rest of its life, if the server is nearby. The
 * kernel would otherwise let it grow to megabytes, and fill it while the caller accepts no data. A
 * distant server needs that much in flight, so its connections are not limited. */
void http_sockets_limit_receive_buffer(int fd);

/* Returns true if the server has closed this connection. */
[[nodiscard]] bool http_sockets_is_closed(int fd);
/* Returns true if the server has closed the idle connection that has this local port. */
[[nodiscard]] bool http_sockets_is_stale(struct http_sockets *sockets, int local_port);

/* Frees the table, after libcurl has closed its sockets. */
void http_sockets_free(struct http_sockets *sockets);
