/* This module reports the state of the process to a service manager, as sd_notify(3) does. */
#pragma once

/* Sends `state`, such as "READY=1", to the socket in NOTIFY_SOCKET if that variable is set. It may
 * block for up to five seconds. A failure is logged. */
void notify_manager(const char *state);
