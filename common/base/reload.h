/*
 * This module asks a server to reload its files, and returns the result. The sender of an ordinary
 * SIGHUP cannot find out whether the server has accepted the new files, so `larder reload` queues a
 * SIGHUP that carries a number. The server sends the result to the abstract Unix socket that is
 * named after that number.
 */
#pragma once

#include <signal.h>
#include <sys/types.h>

struct buf;

/* Asks the server to reload, and waits for the result. Returns false, and appends the reason, if
 * the server has refused a file or has not confirmed the reload. */
[[nodiscard]] bool reload_request(pid_t server, struct buf *why);

/* Sends the result to the sender of a SIGHUP, if it is waiting for one. `failures` is empty after a
 * successful reload. This function does not block. */
void reload_respond(const siginfo_t *hangup, const struct buf *failures);
