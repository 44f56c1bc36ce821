/* Names, opens and checks the Unix sockets within a machine; see http_local.h. */
#include "common/http/http_local.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

/* The kernel doubles this, so that one write can pass a whole buffer of libcurl's. A Unix socket
 * has no receive buffer, so a stalled download holds no more than with TCP (http_sockets.c). */
enum { SEND_BUFFER = 208 * 1024 };

static const char *directory;

void http_local_use_directory(const char *path)
{
    directory = path;
}

/* Returns false, and sets errno, if the path is too long for a socket. */
static bool make_name(struct sockaddr_un *name, const char *address, unsigned number)
{
    name->sun_family = AF_UNIX;
    int len =
        snprintf(name->sun_path, sizeof name->sun_path, "%s/%s.%u", directory, address, number);
    errno = ENAMETOOLONG;
    return len > 0 && (size_t)len < sizeof name->sun_path;
}

static bool exists(struct sockaddr_un *name, const char *address, unsigned number)
{
    return make_name(name, address, number) && !access(name->sun_path, F_OK);
}

/* Returns whether only this user can write to the directory, and sets errno if not. Another user
 * could link a name to the wrong server's socket. This is checked for each connection, because the
 * directory may be removed and created again. */
static bool is_directory_private(void)
{
    struct stat info;
    if (lstat(directory, &info))
        return false;
    errno = EPERM;
    return S_ISDIR(info.st_mode) && info.st_uid == geteuid() &&
           !(info.st_mode & (S_IWGRP | S_IWOTH));
}

int http_local_listen(const char *address, unsigned number)
{
    struct sockaddr_un name = {};
    if (!is_directory_private())
        return -1;

    /* The first listener removes the sockets that an earlier process has left. */
    for (unsigned old = 0; !number && exists(&name, address, old); old++)
        (void)unlink(name.sun_path);
    if (!make_name(&name, address, number))
        return -1;
    (void)unlink(name.sun_path); /* The loop above stops at a gap in the numbers. */

    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return fd;
    if (!bind(fd, (struct sockaddr *)&name, sizeof name) && !listen(fd, SOMAXCONN))
        return fd;

    int saved = errno;
    (void)close(fd);
    errno = saved;
    return -1;
}

void http_local_unlink(int listener)
{
    struct sockaddr_un name = {};
    socklen_t len = sizeof name;
    if (!getsockname(listener, (struct sockaddr *)&name, &len) && is_directory_private())
        (void)unlink(name.sun_path);
}

bool http_local_find(struct sockaddr_un *first, const char *address)
{
    return directory && exists(first, address, 0);
}

bool http_local_choose(struct sockaddr_un *chosen, const char *address)
{
    unsigned count = 0, random = 0;
    if (!is_directory_private()) /* Another user could create any number of names. */
        return false;

    while (exists(chosen, address, count))
        count++;
    (void)!getrandom(&random, sizeof random, GRND_NONBLOCK);
    return count && make_name(chosen, address, random % count);
}

/* A client can send a whole request before the server accepts the connection, which a TLS handshake
 * would prevent. If that client has given up, its write must not be carried out (invariant 8 in
 * larder-design(7)). poll() reports that hangup although no events are requested. */
bool http_local_approve(int socket)
{
    const int size = SEND_BUFFER;
    struct pollfd hangup = {.fd = socket};
    struct ucred peer;
    socklen_t len = sizeof peer;

    (void)setsockopt(socket, SOL_SOCKET, SO_SNDBUF, &size, sizeof size);
    return !getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &len) && peer.uid == geteuid() &&
           poll(&hangup, 1, 0) == 0;
}
