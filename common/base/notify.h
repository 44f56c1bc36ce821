/* Tells a service manager how the process is, as sd_notify(3) does. */
#ifndef LARDER_COMMON_NOTIFY_H
#define LARDER_COMMON_NOTIFY_H

/* Sends `state`, such as "READY=1", to NOTIFY_SOCKET, where that is set. It may block for some
 * seconds; a failure is logged. */
void notify_manager(const char *state);

#endif
