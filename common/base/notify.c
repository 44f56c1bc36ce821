/*
 * This file implements systemd's notification protocol, in which each state is one datagram to a
 * Unix socket.
 */
#include "common/base/notify.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/log.h"

/* Sends `state` to the socket `name`, which is a path, or '@' followed by an abstract name. Returns
 * 0 or an errno. */
static int send_state(const char *name, const char *state)
{
    const struct timeval limit = {.tv_sec = 5};
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t len = strlen(name);
    if (len >= sizeof to.sun_path)
        return ENAMETOOLONG;

    memcpy(to.sun_path, name, len + 1);
    if (*name == '@')
        to.sun_path[0] = 0;

    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return errno;

    int error = 0;
    if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) ||
        sendto(fd, state, strlen(state), MSG_NOSIGNAL, (const struct sockaddr *)&to,
               (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len)) < 0)
        error = errno;
    (void)close(fd);
    return error;
}

void notify_manager(const char *state)
{
    const char *name = getenv("NOTIFY_SOCKET");
    if (!name || !*name)
        return;

    int error = send_state(name, state);
    if (error)
        log_event(LOG_WARN, "notify",
                  "state=\"%s\" socket=\"%s\" error=\"%s\" advice=\"the service manager was not "
                  "notified; if there is no service manager, unset NOTIFY_SOCKET\"",
                  state, name, strerror(error));
}
