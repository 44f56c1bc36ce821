/*
 * This file implements both sides of `larder reload`: the command's request and the server's
 * response. reload.h describes the exchange.
 */
#include "common/base/reload.h"

#include <errno.h>
#include <poll.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/loop.h"

/* The kernel drops a SIGHUP while another one is pending, so the request is repeated. */
enum { REPEAT_MS = 2000, TIMEOUT_MS = 30000, RESULT_MAX = 4096 };

static const char success[] = "OK";

static socklen_t address_of(struct sockaddr_un *address, int number)
{
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    int len =
        snprintf(address->sun_path + 1, sizeof address->sun_path - 1, "larder-reload-%d", number);
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)len);
}

void reload_respond(const siginfo_t *hangup, const struct buf *failures)
{
    struct sockaddr_un address;
    if (hangup->si_code != SI_QUEUE)
        return;

    socklen_t len = address_of(&address, hangup->si_value.sival_int);
    const char *result = failures->len ? buf_text(failures) : success;

    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return; /* The sender repeats its request, and eventually reports a timeout. */
    (void)sendto(fd, result, strlen(result), MSG_NOSIGNAL, (struct sockaddr *)&address, len);
    (void)close(fd);
}

/* Receives a datagram, and returns true if it came from the server. The sender must be checked,
 * because any process can send to an abstract socket. */
static bool receive_result(int fd, pid_t server, char result[RESULT_MAX])
{
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(struct ucred))];
    } control;
    struct ucred sender;
    struct iovec text = {result, RESULT_MAX - 1};
    struct msghdr message = {.msg_iov = &text,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof control};

    ssize_t len = recvmsg(fd, &message, MSG_DONTWAIT);
    if (len < 0 || !CMSG_FIRSTHDR(&message) || control.header.cmsg_type != SCM_CREDENTIALS)
        return false;

    result[len] = 0;
    memcpy(&sender, CMSG_DATA(&control.header), sizeof sender);
    return sender.pid == server;
}

static bool signal_and_wait(int fd, pid_t server, int number, struct buf *why)
{
    char result[RESULT_MAX];
    uint64_t deadline = loop_now_ms() + TIMEOUT_MS;
    while (loop_now_ms() < deadline) {
        if (sigqueue(server, SIGHUP, (union sigval){.sival_int = number})) {
            buf_addf(why, "cannot send it a signal: %s%s", strerror(errno),
                     errno == EPERM ? ". Run this command as the server's user, or as root" : "");
            return false;
        }

        if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, REPEAT_MS) <= 0)
            continue;
        if (!receive_result(fd, server, result))
            continue;

        if (strcmp(result, success) == 0)
            return true;
        buf_adds(why, result);
        return false;
    }

    buf_addf(why,
             "it did not confirm the reload within %d seconds. It may still be starting, be an "
             "older version, or run in another network namespace; its log shows the result",
             TIMEOUT_MS / 1000);
    return false;
}

bool reload_request(pid_t server, struct buf *why)
{
    struct sockaddr_un address;
    const int on = 1;
    int number = 0;
    bool ok = getrandom(&number, sizeof number, 0) == sizeof number;
    socklen_t len = address_of(&address, number);

    int fd = -1;
    if (ok)
        fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    ok = fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_PASSCRED, &on, sizeof on) == 0 &&
         bind(fd, (struct sockaddr *)&address, len) == 0;

    if (ok)
        ok = signal_and_wait(fd, server, number, why);
    else
        buf_addf(why, "cannot create a socket for the result: %s", strerror(errno));

    if (fd >= 0)
        (void)close(fd);
    return ok;
}
