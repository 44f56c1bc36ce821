/*
 * Ends a command that changes the service when Ctrl-C, a hangup or SIGTERM arrives. While the
 * service depends on the command for its next start, the command *holds* those signals, and ends
 * only when it releases them.
 */
#pragma once

/* Installs the handlers, and ignores SIGPIPE. */
void signals_catch(void);
/* Sets a further line, with its newline, for the last message. The text is not copied. */
void signals_set_advice(const char *line);

void signals_hold(void);
/* Ends the process if a signal has arrived since signals_hold(). */
void signals_release(void);
