/*
 * Catches SIGINT and SIGTERM. The handler only sets a flag, which commands check at safe points.
 *
 * SA_RESETHAND lets a second signal of the same kind terminate a command that never checks the
 * flag. SA_RESTART is not set, so a blocking call fails with EINTR and its caller can check the
 * flag.
 */
#include "tools/larder/terminal/interrupt.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/eventfd.h>

#include "common/http/client/http_fetch.h"

/* These are lock-free, so a signal handler may use them. */
static atomic_bool seen;
static atomic_int event = -1;

static void on_signal(int)
{
    int saved = errno;
    atomic_store(&seen, true);
    if (event >= 0)
        (void)eventfd_write(event, 1);
    errno = saved;
}

static thread_local bool is_shielded;

bool interrupt_shield(bool shields)
{
    bool was_shielded = is_shielded;
    is_shielded = shields;
    return was_shielded;
}

bool interrupt_aborts_requests(void)
{
    return !is_shielded && interrupt_seen();
}

void interrupt_watch(void)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};
    (void)sigemptyset(&action.sa_mask);
    http_fetch_set_stop(interrupt_aborts_requests); /* The server may be unresponsive. */
    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
}

bool interrupt_seen(void)
{
    return atomic_load(&seen);
}

int interrupt_fd(void)
{
    if (event < 0)
        event = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (event >= 0 && interrupt_seen())
        (void)eventfd_write(event, 1);
    return event;
}

void interrupt_sleep(unsigned long long ms)
{
    /* The signal may be delivered to another thread, so without the event, the slices are short. */
    while (ms && !interrupt_seen()) {
        struct pollfd source = {.fd = event, .events = POLLIN};
        unsigned long long most = source.fd < 0 ? 50 : 1000, slice = ms < most ? ms : most;
        (void)poll(&source, 1, (int)slice);
        ms -= slice;
    }
}
