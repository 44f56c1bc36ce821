/*
 * libevent with one thread a loop and no locks of its own. So everything of libevent is called on
 * the loop's thread, and other threads have one way in: the list of messages under `lock`, and the
 * eventfd that says that it is not empty. Even the stop goes that way, since event_base_loopbreak()
 * is not for other threads without libevent's locks.
 *
 * Invariant: where the list is not empty, the eventfd is readable, or whoever posted is about to
 * make it so. Only the post that finds the list empty writes, so a burst costs one system call.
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

#include "common/base/log.h"

struct loop {
    struct event_base *base;
    struct event *wake; /* the eventfd became readable: messages */
    int wake_fd;
    struct loop_later *later; /* in the order of setting; their owners' memory */
    struct loop_later **later_last;
    bool ended;                 /* loop_run() is to return */
    pthread_mutex_t lock;       /* guards what follows */
    struct loop_message *first; /* messages in the order of posting; their owners' memory */
    struct loop_message **last; /* where the next is hung */
    bool stopping;
};

struct loop_timer {
    struct event *event;
    void (*fn)(void *arg);
    void *arg;
};

struct loop_watch {
    struct event *event;
    void (*fn)(void *arg, bool readable, bool writable);
    void *arg;
};

/* Takes the whole list at once; messages that are posted meanwhile make the eventfd readable again.
 * So a message that posts itself does not keep timers and sockets waiting. */
static void deliver(struct loop *loop)
{
    (void)pthread_mutex_lock(&loop->lock);
    struct loop_message *message = loop->first;
    loop->first = NULL;
    loop->last = &loop->first;
    (void)pthread_mutex_unlock(&loop->lock);
    while (message) {
        /* The message may be gone as soon as its function runs. */
        struct loop_message *next = message->next;
        message->fn(message->arg);
        message = next;
    }
}

/* The eventfd is read before the list is taken: the other way round, a post in between would be
 * left in the list with nothing to wake us. It stops only where the list is empty; otherwise it is
 * woken once more. */
static void on_wake(evutil_socket_t fd, short what UNUSED, void *arg)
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

/* libevent ends the process where a new base gets no descriptors for its signals' pipe, and volumes
 * make loops while they run. So it is not asked while they are short. Where other threads take them
 * in between, its "fatal" comes back here, and what it had made by then is lost. */
static _Thread_local jmp_buf *fatal_jump;

static void on_fatal(int err UNUSED)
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

static bool has_descriptors(int fd)
{
    enum { NEEDED = 6 }; /* twice what a base takes */
    int fds[NEEDED];
    size_t count = 0;
    while (count < NEEDED && (fds[count] = fcntl(fd, F_DUPFD_CLOEXEC, 0)) >= 0)
        count++;
    for (size_t i = 0; i < count; i++)
        (void)close(fds[i]);
    return count == NEEDED;
}

/* One thread a loop needs no locks in libevent; the changelist saves epoll_ctl calls. With it
 * libevent takes a descriptor out of epoll after we have closed it: harmless, since the kernel did
 * so already, but where another thread has opened the same number again, ThreadSanitizer sees two
 * threads at one descriptor. So it does without. */
static struct event_base *new_base(void)
{
    struct event_config *config = event_config_new();
    if (!config)
        return NULL;
    (void)event_config_set_flag(config, EVENT_BASE_FLAG_NOLOCK);
#ifndef __SANITIZE_THREAD__
    (void)event_config_set_flag(config, EVENT_BASE_FLAG_EPOLL_USE_CHANGELIST);
#endif
    struct event_base *base = try_base(config);
    event_config_free(config);
    return base;
}

/* libevent's own way is to write to standard error, which may block. */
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
    struct loop *loop = calloc(1, sizeof *loop);
    if (!loop)
        return NULL;
    loop->last = &loop->first;
    loop->later_last = &loop->later;
    loop->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    loop->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    if (loop->wake_fd >= 0 && has_descriptors(loop->wake_fd))
        loop->base = new_base();
    if (loop->base)
        loop->wake = event_new(loop->base, loop->wake_fd, EV_READ | EV_PERSIST, on_wake, loop);
    if (loop->wake && event_add(loop->wake, NULL) == 0)
        return loop;
    loop_free(loop);
    return NULL;
}

/* Delivered and not dropped: a message may be all that knows of what it carries, as a job that
 * comes back from the pool. */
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

/* Takes the whole list at once: what is set meanwhile is for the next turn. Each is taken out
 * before it is called, since it may set itself again, or clear others. */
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

/* A turn is what libevent calls one round: it waits, then tells all that has happened. */
void loop_run(struct loop *loop)
{
    loop->ended = false;
    while (!loop->ended) {
        int failed = event_base_loop(loop->base, EVLOOP_ONCE | (loop->later ? EVLOOP_NONBLOCK : 0));
        if (failed < 0) /* epoll itself: it would fail again at once, without an end */
            break;
        run_later(loop);
    }
    (void)pthread_mutex_lock(&loop->lock);
    loop->stopping = false; /* it may be run again */
    (void)pthread_mutex_unlock(&loop->lock);
}

/* EAGAIN (a counter at its limit) needs no care: it is readable then. */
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

/* Any thread. The message is in the list before the eventfd is written, so the loop finds it when
 * it wakes. */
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
    *(group->first ? &group->last->next : &group->first) = message;
    group->last = message;
}

/* Each round posts the messages of one loop, in their order, and keeps the others. */
void loop_group_post(struct loop_group *group)
{
    while (group->first) {
        struct loop_message *first = group->first, *last = first, *next;
        struct loop_group others = {0};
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

/* What is cleared is nearly always the first: run_later() comes to it, and few are withdrawn. */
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

/* fn may free the timer. */
static void on_timer(evutil_socket_t fd UNUSED, short what UNUSED, void *arg)
{
    struct loop_timer *timer = arg;
    timer->fn(timer->arg);
}

struct loop_timer *loop_timer_new(struct loop *loop, void (*fn)(void *arg), void *arg)
{
    struct loop_timer *timer = malloc(sizeof *timer);
    if (!timer)
        return NULL;
    timer->fn = fn;
    timer->arg = arg;
    timer->event = event_new(loop->base, -1, 0, on_timer, timer);
    if (!timer->event) {
        free(timer);
        return NULL;
    }
    return timer;
}

void loop_timer_set(struct loop_timer *timer, uint64_t ms)
{
    struct timeval delay = {(time_t)(ms / 1000), (suseconds_t)(ms % 1000 * 1000)};
    (void)event_add(timer->event, &delay);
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

/* Nothing of the watch is touched after fn: it may be freed. */
static void on_watch(evutil_socket_t fd UNUSED, short what, void *arg)
{
    struct loop_watch *watch = arg;
    watch->fn(watch->arg, (what & EV_READ) != 0, (what & EV_WRITE) != 0);
}

/* One event with EV_PERSIST: it stays in epoll between calls. */
struct loop_watch *loop_watch_new(struct loop *loop, int fd, bool readable, bool writable,
                                  void (*fn)(void *arg, bool readable, bool writable), void *arg)
{
    struct loop_watch *watch = malloc(sizeof *watch);
    if (!watch)
        return NULL;
    watch->fn = fn;
    watch->arg = arg;
    int what = EV_PERSIST | (readable ? EV_READ : 0) | (writable ? EV_WRITE : 0);
    watch->event = event_new(loop->base, fd, (short)what, on_watch, watch);
    if (!watch->event || event_add(watch->event, NULL)) {
        loop_watch_free(watch);
        return NULL;
    }
    return watch;
}

void loop_watch_free(struct loop_watch *watch)
{
    if (!watch)
        return;
    if (watch->event)
        event_free(watch->event);
    free(watch);
}

/* Both clocks always exist; there is no failure to report. */
static uint64_t clock_ms(clockid_t clock)
{
    struct timespec now;
    (void)clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

uint64_t loop_now_ms(void)
{
    return clock_ms(CLOCK_MONOTONIC);
}

uint64_t loop_coarse_ms(void)
{
    return clock_ms(CLOCK_MONOTONIC_COARSE);
}

uint64_t loop_wall_ms(void)
{
    return clock_ms(CLOCK_REALTIME);
}
