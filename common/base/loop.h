/*
 * An event loop runs the callbacks of timers, sockets and messages on one thread. In each
 * iteration, it waits for events, runs their callbacks, and then runs the calls deferred with
 * loop_later().
 *
 * While a loop is running, other threads may only post messages to it or call loop_stop(). While it
 * is not running, it belongs to the thread that created it.
 *
 * A callback must never block, because that would stall every connection on the loop. Hand blocking
 * work to a thread pool (pool.h), which posts the result back as a message.
 *
 * The callback rule applies to all of larder: a function that takes a completion callback never
 * calls it before returning. Even an immediate result goes through the loop, for example with
 * loop_post(). The caller can therefore keep using its state after the call, and callbacks do not
 * nest. The exceptions are functions on hot paths whose names end in `_eager`.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct event_base;
struct loop;
struct loop_timer;
struct loop_watch;

/* Creates a loop. Returns NULL if there are too few descriptors. */
[[nodiscard]] struct loop *loop_new(void);

/* Frees a loop that is not running, after its timers and watches have been freed. Pending messages
 * are first delivered on the calling thread, but any messages that their callbacks post are lost.
 * Accepts NULL. */
void loop_free(struct loop *loop);

/* Returns the loop's event_base, for code that uses libevent directly. The loop still owns it. */
struct event_base *loop_base(struct loop *loop);

/* Runs the loop until loop_stop() has been called and all messages have been delivered, including
 * any that are posted during delivery. loop_stop() also takes effect if it is called before
 * loop_run(). A stopped loop can be run again. */
void loop_run(struct loop *loop);
void loop_stop(struct loop *loop);
/* Makes loop_run() return after this iteration, without waiting for messages. Call it only from one
 * of the loop's callbacks. It is more reliable than loop_stop(), which has to wake the loop through
 * a descriptor. If epoll has refused to watch that descriptor, libevent reports no error and
 * loop_stop() has no effect. */
void loop_quit(struct loop *loop);

/* A message asks a loop to call fn(arg) on the loop's thread. Any thread may post one, and messages
 * are delivered in the order of posting. The caller provides the struct, so posting cannot fail.
 * The struct must remain valid until `fn` is called. */
struct loop_message {
    void (*fn)(void *arg);
    void *arg;
    struct loop_message *next; /* `next` and `loop` are private to loop.c. */
    struct loop *loop;
};
void loop_post(struct loop *loop, struct loop_message *message);

/*
 * A group collects messages and posts them together, so that each loop receives all of its messages
 * in one iteration. The responses that their callbacks produce can then be sent in one batch. If
 * the messages were posted one by one, a loop could wake up after the first and send that response
 * alone.
 *
 * A zeroed group is empty, and loop_group_post() empties it again.
 */
struct loop_group {
    struct loop_message *first, *last;
};
void loop_group_add(struct loop_group *group, struct loop *loop, struct loop_message *message);
void loop_group_post(struct loop_group *group);

/*
 * A deferred call runs fn(arg) once, at the end of the current iteration. If it is scheduled from
 * another deferred call, it runs in the next iteration, which then does not wait for events.
 * Scheduling a call that is already scheduled has no effect.
 *
 * The caller provides the struct and zeroes it before its first use. The struct must remain valid
 * until `fn` is called or the call is canceled. Only the loop's thread may use it.
 */
struct loop_later {
    void (*fn)(void *arg);
    void *arg;
    struct loop_later *next; /* `next` and `set` are managed by loop.c. */
    bool set;
};
void loop_later(struct loop *loop, struct loop_later *later);
/* Cancels a deferred call. It does nothing if the call is not scheduled. */
void loop_later_clear(struct loop *loop, struct loop_later *later);

/* Creates a timer that is not yet set. `fn` runs on the loop's thread, and may set the timer again
 * or free it. */
[[nodiscard]] struct loop_timer *loop_timer_new(struct loop *loop, void (*fn)(void *arg),
                                                void *arg);
/* Sets the timer to fire once after `ms` milliseconds, replacing any earlier setting. With 0, it
 * fires in the next iteration. libevent measures the delay from the start of the current iteration,
 * so slow work earlier in the iteration makes the timer fire that much sooner. */
void loop_timer_set(struct loop_timer *timer, uint64_t ms);
/* Cancels the timer, even if it is already due. It does nothing if the timer is not set. */
void loop_timer_clear(struct loop_timer *timer);
/* Cancels and frees the timer. Accepts NULL. */
void loop_timer_free(struct loop_timer *timer);

/*
 * Creates a watch that calls `fn` in every iteration in which `fd` is readable or writable, as
 * requested (level-triggered). An error or a hangup is reported as the requested readiness, so that
 * the next read or write detects it. Returns NULL if epoll refuses the descriptor.
 *
 * The watch does not own `fd`, and must be freed before `fd` is closed. It may be freed by `fn`.
 */
[[nodiscard]] struct loop_watch *loop_watch_new(struct loop *loop, int fd, bool readable,
                                                bool writable,
                                                void (*fn)(void *arg, bool readable, bool writable),
                                                void *arg);
/* Stops and frees the watch. Accepts NULL. */
void loop_watch_free(struct loop_watch *watch);

/* Returns the monotonic time in milliseconds, for deadlines. Only differences are meaningful. Any
 * thread may call this function and the two below. */
uint64_t loop_now_ms(void);
/* Works like loop_now_ms(), but is cheaper and lags by a few milliseconds at most. It suits long
 * timeouts that are renewed several times per request. */
uint64_t loop_coarse_ms(void);
/* Returns the milliseconds since 1970, for times that are stored or displayed. */
uint64_t loop_wall_ms(void);
