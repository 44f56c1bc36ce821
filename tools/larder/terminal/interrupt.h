/*
 * Lets long-running commands stop cleanly on SIGINT or SIGTERM. A command checks for a signal
 * between its steps. Sending the same signal again terminates the process immediately.
 */
#pragma once

/* Starts catching the signals, so that they no longer terminate the process. */
void interrupt_watch(void);

/* Returns whether a signal has arrived. Any thread may call this. */
bool interrupt_seen(void);

/* Sets whether this thread's requests continue after a signal, and returns the previous
 * setting. By default, a signal aborts the request in progress. */
bool interrupt_shield(bool shields);
/* Returns whether a signal has arrived, and this thread is not shielded. */
bool interrupt_aborts_requests(void);

/* Returns a descriptor that is readable once a signal has arrived, or -1. Do not close it. */
int interrupt_fd(void);

/* Sleeps for `ms` milliseconds, or until a signal arrives. */
void interrupt_sleep(unsigned long long ms);
