/* Opens and closes a TCP connection on an event loop; see knock.h. */
#include "master/cluster/knock.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "common/http/client/http_names.h"

struct knock {
    struct loop *loop;
    int fd;
    struct loop_watch *watch;
    struct loop_timer *timeout;
    void (*done)(void *arg, bool accepted);
    void *arg;
};

void knock_cancel(struct knock *knock)
{
    if (!knock)
        return;
    loop_watch_free(knock->watch);
    loop_timer_free(knock->timeout);
    if (knock->fd >= 0)
        (void)close(knock->fd);
    free(knock);
}

static void finish(struct knock *knock, bool accepted)
{
    const struct knock ended = *knock;
    knock_cancel(knock);
    ended.done(ended.arg, accepted);
}

static void timed_out(void *arg)
{
    finish(arg, false);
}

static void closed(void *arg, bool readable UNUSED, bool writable UNUSED)
{
    struct knock *knock = arg;
    char byte;
    finish(knock, recv(knock->fd, &byte, 1, 0) >= 0);
}

/* Closes the sending side once connect() has ended. This also detects a refused connection, because
 * shutdown() then fails. */
static void connected(void *arg, bool readable UNUSED, bool writable UNUSED)
{
    struct knock *knock = arg;
    loop_watch_free(knock->watch);
    knock->watch = loop_watch_new(knock->loop, knock->fd, true, false, closed, knock);
    if (!knock->watch || shutdown(knock->fd, SHUT_WR))
        finish(knock, false);
}

/* Returns the address that the HTTP client would try first, or NULL. It never blocks. */
static struct addrinfo *find_target(const char *text)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
                                   .ai_socktype = SOCK_STREAM};
    struct addrinfo *target;
    struct address address;
    char port[12], numeric[HTTP_NAMES_ADDRESSES];
    int error;
    if (address_parse(&address, text, strlen(text), 0) || !address.port)
        return NULL;
    (void)snprintf(port, sizeof port, "%u", (unsigned)address.port);
    if (!getaddrinfo(address.host, port, &hints, &target))
        return target;
    if (http_names_find(address.host, numeric, &error) != HTTP_NAME_KNOWN)
        return NULL;
    numeric[strcspn(numeric, ",")] = 0;
    return getaddrinfo(numeric, port, &hints, &target) ? NULL : target;
}

static bool begin_connecting(struct knock *knock, const char *address)
{
    struct addrinfo *target = find_target(address);
    if (!target)
        return false;
    knock->fd = socket(target->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    bool ok = knock->fd >= 0 &&
              (!connect(knock->fd, target->ai_addr, target->ai_addrlen) || errno == EINPROGRESS);
    freeaddrinfo(target);
    return ok;
}

struct knock *knock_start(struct loop *loop, const char *address, unsigned timeout_ms,
                          void (*done)(void *arg, bool accepted), void *arg)
{
    struct knock *knock = malloc(sizeof *knock);
    if (!knock)
        return NULL;
    *knock = (struct knock){.loop = loop, .fd = -1, .done = done, .arg = arg};
    knock->timeout = loop_timer_new(loop, timed_out, knock);
    if (knock->timeout && begin_connecting(knock, address))
        knock->watch = loop_watch_new(loop, knock->fd, false, true, connected, knock);
    if (!knock->watch) {
        knock_cancel(knock);
        return NULL;
    }
    loop_timer_set(knock->timeout, timeout_ms);
    return knock;
}
