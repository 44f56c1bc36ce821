/*
 * These helpers start threads and let them wait. The threads block all signals, so that the main
 * thread receives them. Timeouts use the monotonic clock.
 */
#pragma once

#include <pthread.h>

/* Starts run(arg) on a new thread with all signals blocked. Returns false on failure. */
[[nodiscard]] bool thread_start(pthread_t *thread, void *(*run)(void *arg), void *arg);

/* Initializes a condition variable for thread_wait(). The C library cannot fail to do that. */
void thread_condition_init(pthread_cond_t *condition);
/* Waits until the condition variable is signaled. Returns false if the deadline `until` has
 * passed. */
bool thread_wait(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *until);
/* Returns the deadline that is `ms` milliseconds from now, for thread_wait(). */
struct timespec thread_deadline(unsigned ms);

/* A background thread that can be woken and asked to stop. The thread and the code that started it
 * may both use the members directly. */
struct thread {
    /* Protects `stopping`, `woken` and any other state that is shared with the thread. */
    pthread_mutex_t lock;
    pthread_cond_t changed; /* Signaled when the protected state changes. */
    bool stopping;          /* The thread has been asked to stop. */
    bool woken;             /* thread_wake() was called since the last pause ended. */
    bool joined;            /* The thread has been joined. Only the code that stops it uses this. */
    pthread_t id;
};

/* Starts run(arg) on a zeroed `thread`. Returns false on failure, in which case there is nothing to
 * stop or release. */
[[nodiscard]] bool thread_spawn(struct thread *thread, void *(*run)(void *arg), void *arg);
/* Asks the thread to stop, and waits until it has exited. It is safe to call this twice. */
void thread_stop(struct thread *thread);
/* Returns whether the thread has been asked to stop. */
bool thread_is_stopping(struct thread *thread);
/* Sleeps for `ms` milliseconds, or until the thread is woken or asked to stop. Only the thread
 * itself calls this. Returns true if it should stop. */
bool thread_pause(struct thread *thread, unsigned ms);
/* Ends the thread's current pause. If the thread is not pausing, its next pause returns at once. */
void thread_wake(struct thread *thread);
/* Destroys the lock and the condition variable. Call it after thread_stop(). */
void thread_release(struct thread *thread);
