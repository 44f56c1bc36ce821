/*
 * This file implements the event loop with libevent. libevent's locking is turned off, so only the
 * loop's own thread may call libevent. Other threads reach the loop through a list of messages,
 * which a mutex protects, and an eventfd that wakes the loop. loop_stop() uses the eventfd too,
 * because event_base_loopbreak() is not thread-safe without libevent's locks.
 *
 * Only a post that finds the list empty writes to the eventfd, so a burst of messages costs one
 * system call. That is enough, because each wakeup delivers the whole list.
 */
#include "common/base/loop.h"

#include <errno.h>
#include <event2/event.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/nanoseconds.h"

struct loop {
    struct event_base *base;
    struct event *wake; /* Fires when `wake_fd`, the eventfd, is readable. */
    int wake_fd;
    unsigned clock_step_ms;   /* The resolution of the coarse clock. */
    struct loop_later *later; /* The deferred calls, oldest first. */
    struct loop_later **later_last;
    bool ended;                 /* loop_run() returns after the current iteration. */
    pthread_mutex_t lock;       /* Protects the members below. */
    struct loop_message *first; /* The posted messages, oldest first. */
    struct loop_message **last; /* The link at which the next message is appended. */
    bool stopping;
};

struct loop_timer {
    struct loop *loop;
    struct event *event;
    void (*fn)(void *arg);
    void *arg;
};

struct loop_watch {
    struct event *event;
    void (*fn)(void *arg, bool readable, bool writable);
    void *arg;
};

/* Delivers the messages that are in the list now. Messages that are posted meanwhile wake the loop
 * again, so a message that reposts itself cannot starve timers and sockets. */
static void deliver(struct loop *loop)
{
    (void)pthread_mutex_lock(&loop->lock);
    struct loop_message *message = loop->first;
    loop->first = NULL;
    loop->last = &loop->first;
    (void)pthread_mutex_unlock(&loop->lock);

    while (message) {
        /* The callback may free the message. */
        struct loop_message *next = message->next;
        message->fn(message->arg);
        message = next;
    }
}

/* Handles a wakeup. The eventfd must be read before the list is taken. In the opposite order, a
 * message that is posted in between would stay in the list without waking the loop. A stop takes
 * effect only once the list is empty. */
static void on_wake(evutil_socket_t fd, short, void *arg)
{
    struct loop *loop = arg;
    uint64_t count;
    while (read(fd, &count, sizeof count) < 0 && errno == EINTR)
        continue;
    deliver(loop);

    (void)pthread_mutex_lock(&loop->lock);
    bool stop = loop->stopping && !loop->first;
    (void)pthread_mutex_unlock(&loop->lock);
    loop->ended |= stop;
    if (stop)
        (void)event_base_loopbreak(loop->base);
}

/* libevent exits the process if a new event_base cannot get descriptors for its signal pipe. That
 * is not acceptable in a volume server, which creates loops while it is running. loop_new()
 * therefore checks first that descriptors are available. If another thread uses them up after the
 * check, libevent's fatal error handler jumps back to try_base(), and the partly built base is
 * leaked. */
static thread_local jmp_buf *fatal_jump;

static void on_fatal(int)
{
    if (fatal_jump)
        longjmp(*fatal_jump, 1);
    abort();
}

static struct event_base *try_base(const struct event_config *config)
{
    jmp_buf here;
    struct event_base *volatile base = NULL;
    fatal_jump = &here;
    if (!setjmp(here))
        base = event_base_new_with_config(config);
    fatal_jump = NULL;
    return base;
}

/* Returns whether enough descriptors are free for an event_base. It finds out by duplicating
 * `fd`. */
static bool has_descriptors(int fd)
{
    enum { NEEDED = 6 }; /* Twice as many as an event_base needs. */
    int fds[NEEDED];
    size_t count = 0;
    for (; count < NEEDED; count++) {
        fds[count] = fcntl(fd, F_DUPFD_CLOEXEC, 0);
        if (fds[count] < 0)
            break;
    }

    for (size_t i = 0; i < count; i++)
        (void)close(fds[i]);
    return count == NEEDED;
}

/* Creates an event_base without locks. libevent's changelist option saves calls of epoll_ctl() by
 * postponing them until the next wait. As a result, libevent may remove a descriptor from epoll
 * after the descriptor has been closed. That is harmless, because the kernel has already removed
 * it. However, ThreadSanitizer reports a race if another thread has reused the number, so
 * ThreadSanitizer builds do not use the option. */
static struct event_base *new_base(void)
{
    struct event_config *config = allocated(event_config_new());
    (void)event_config_set_flag(config, EVENT_BASE_FLAG_NOLOCK);
#ifndef __SANITIZE_THREAD__
    (void)event_config_set_flag(config, EVENT_BASE_FLAG_EPOLL_USE_CHANGELIST);
#endif

    struct event_base *base = try_base(config);
    event_config_free(config);
    return base;
}

/* Passes libevent's messages to the log. By default, libevent writes them to standard error, which
 * may block. */
static void on_libevent_log(int severity, const char *text)
{
    log_event(severity >= EVENT_LOG_WARN ? LOG_WARN : LOG_DEBUG, "libevent", "error=\"%s\"", text);
}

static void set_callbacks(void)
{
    event_set_log_callback(on_libevent_log);
    event_set_fatal_callback(on_fatal);
}

struct loop *loop_new(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, set_callbacks);

    struct loop *loop = xcalloc(1, sizeof *loop);
    loop->last = &loop->first;
    loop->later_last = &loop->later;

    struct timespec step = {};
    (void)clock_getres(CLOCK_MONOTONIC_COARSE, &step);
    loop->clock_step_ms = (unsigned)(step.tv_nsec / 1000000);

    loop->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    loop->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;

    if (loop->wake_fd >= 0 && has_descriptors(loop->wake_fd))
        loop->base = new_base();
    else if (errno == EMFILE || errno == ENFILE)
        log_event(LOG_ERROR, "loop",
                  "event=not_created why=\"too many open files; see 'ulimit -n'\"");
    if (loop->base)
        loop->wake =
            allocated(event_new(loop->base, loop->wake_fd, EV_READ | EV_PERSIST, on_wake, loop));
    if (loop->wake && event_add(loop->wake, NULL) == 0)
        return loop;

    loop_free(loop);
    return NULL;
}

/* Pending messages are delivered instead of dropped, because a message may hold the only reference
 * to its data, such as a finished job of a thread pool. */
void loop_free(struct loop *loop)
{
    if (!loop)
        return;

    deliver(loop);

    if (loop->wake)
        event_free(loop->wake);
    if (loop->base)
        event_base_free(loop->base);
    (void)pthread_mutex_destroy(&loop->lock);
    if (loop->wake_fd >= 0)
        (void)close(loop->wake_fd);
    free(loop);
}

struct event_base *loop_base(struct loop *loop)
{
    return loop->base;
}

/* Runs the deferred calls that are scheduled now. The sentinel `end` separates them from calls that
 * are scheduled meanwhile, which run in the next iteration. Each entry is unlinked before its
 * callback runs, because the callback may reschedule it or cancel other entries. */
static void run_later(struct loop *loop)
{
    struct loop_later end = {.fn = NULL};
    if (!loop->later)
        return;

    loop_later(loop, &end);
    for (;;) {
        struct loop_later *later = loop->later;
        loop_later_clear(loop, later);
        if (later == &end)
            return;
        later->fn(later->arg);
    }
}

/* Each call of event_base_loop() is one iteration. It does not wait if deferred calls are
 * pending. */
void loop_run(struct loop *loop)
{
    loop->ended = false;
    while (!loop->ended) {
        int failed = event_base_loop(loop->base, EVLOOP_ONCE | (loop->later ? EVLOOP_NONBLOCK : 0));
        if (failed < 0) /* epoll itself has failed, and retrying would spin forever. */
            break;
        run_later(loop);
    }

    SCOPED_LOCK(&loop->lock);
    loop->stopping = false; /* Allow the loop to be run again. */
}

/* Wakes the loop. EAGAIN can be ignored: it means that the eventfd's counter is at its maximum, so
 * the eventfd is already readable. */
static void wake(struct loop *loop)
{
    uint64_t one = 1;
    while (write(loop->wake_fd, &one, sizeof one) < 0 && errno == EINTR)
        continue;
}

void loop_quit(struct loop *loop)
{
    loop->ended = true;
}

void loop_stop(struct loop *loop)
{
    (void)pthread_mutex_lock(&loop->lock);
    loop->stopping = true;
    (void)pthread_mutex_unlock(&loop->lock);
    wake(loop);
}

/* Appends a chain of messages, from any thread. The eventfd is written afterwards, so that the loop
 * finds the messages when it wakes. */
static void post_list(struct loop *loop, struct loop_message *first, struct loop_message *last)
{
    last->next = NULL;
    (void)pthread_mutex_lock(&loop->lock);
    bool was_empty = !loop->first;
    *loop->last = first;
    loop->last = &last->next;
    (void)pthread_mutex_unlock(&loop->lock);
    if (was_empty)
        wake(loop);
}

void loop_post(struct loop *loop, struct loop_message *message)
{
    post_list(loop, message, message);
}

void loop_group_add(struct loop_group *group, struct loop *loop, struct loop_message *message)
{
    message->loop = loop;
    message->next = NULL;
    if (group->first)
        group->last->next = message;
    else
        group->first = message;
    group->last = message;
}

/* Each round posts all messages for one loop, in order, and leaves the others for the next
 * round. */
void loop_group_post(struct loop_group *group)
{
    while (group->first) {
        struct loop_message *first = group->first, *last = first, *next;
        struct loop_group others = {};
        for (struct loop_message *message = first->next; message; message = next) {
            next = message->next;
            if (message->loop == first->loop) {
                last->next = message;
                last = message;
            } else {
                loop_group_add(&others, message->loop, message);
            }
        }

        post_list(first->loop, first, last);
        *group = others;
    }
}

void loop_later(struct loop *loop, struct loop_later *later)
{
    if (later->set)
        return;
    later->set = true;
    later->next = NULL;
    *loop->later_last = later;
    loop->later_last = &later->next;
}

/* The search is nearly always short, because run_later() removes the first entry, and few entries
 * are canceled. */
void loop_later_clear(struct loop *loop, struct loop_later *later)
{
    if (!later->set)
        return;

    struct loop_later **at = &loop->later;
    while (*at != later)
        at = &(*at)->next;
    *at = later->next;
    if (!*at)
        loop->later_last = at;
    later->set = false;
}

/* The callback may free the timer. */
static void on_timer(evutil_socket_t, short, void *arg)
{
    struct loop_timer *timer = arg;
    timer->fn(timer->arg);
}

struct loop_timer *loop_timer_new(struct loop *loop, void (*fn)(void *arg), void *arg)
{
    struct loop_timer *timer = xmalloc(sizeof *timer);
    timer->loop = loop;
    timer->fn = fn;
    timer->arg = arg;
    timer->event = allocated(event_new(loop->base, -1, 0, on_timer, timer));
    return timer;
}

/* Rounds a long delay up to just under a multiple of the coarse clock's step, and returns it in
 * microseconds. libevent uses that clock, which advances every 1 to 10 ms. After any other delay,
 * the loop would wake before the clock shows the deadline, and then poll once per millisecond. */
static uint64_t rounded_delay_us(const struct loop *loop, uint64_t ms)
{
    enum { LONG_MS = 100, UNDER_US = 200 };
    uint64_t step = loop->clock_step_ms;
    if (ms < LONG_MS || step <= 1)
        return ms * 1000;
    return (ms + step - 1) / step * step * 1000 - UNDER_US;
}

void loop_timer_set(struct loop_timer *timer, uint64_t ms)
{
    uint64_t us = rounded_delay_us(timer->loop, ms);
    struct timeval delay = {(time_t)(us / 1000000), (suseconds_t)(us % 1000000)};
    if (event_add(timer->event, &delay)) /* libevent's heap of timers cannot grow. */
        out_of_memory();
}

void loop_timer_clear(struct loop_timer *timer)
{
    (void)event_del(timer->event);
}

void loop_timer_free(struct loop_timer *timer)
{
    if (!timer)
        return;
    event_free(timer->event);
    free(timer);
}

/* The callback may free the watch. */
static void on_watch(evutil_socket_t, short what, void *arg)
{
    struct loop_watch *watch = arg;
    watch->fn(watch->arg, (what & EV_READ) != 0, (what & EV_WRITE) != 0);
}

/* EV_PERSIST keeps the descriptor registered with epoll between callbacks. */
struct loop_watch *loop_watch_new(struct loop *loop, int fd, bool readable, bool writable,
                                  void (*fn)(void *arg, bool readable, bool writable), void *arg)
{
    struct loop_watch *watch = xmalloc(sizeof *watch);
    watch->fn = fn;
    watch->arg = arg;

    int what = EV_PERSIST | (readable ? EV_READ : 0) | (writable ? EV_WRITE : 0);
    watch->event = allocated(event_new(loop->base, fd, (short)what, on_watch, watch));
    if (event_add(watch->event, NULL)) {
        loop_watch_free(watch);
        return NULL;
    }
    return watch;
}

void loop_watch_free(struct loop_watch *watch)
{
    if (!watch)
        return;
    event_free(watch->event);
    free(watch);
}

uint64_t loop_now_ms(void)
{
    return nanoseconds_now(CLOCK_MONOTONIC) / 1000000;
}

uint64_t loop_coarse_ms(void)
{
    return nanoseconds_now(CLOCK_MONOTONIC_COARSE) / 1000000;
}

uint64_t loop_wall_ms(void)
{
    return nanoseconds_now(CLOCK_REALTIME) / 1000000;
}
