/*
 * The log goes to standard error, with one line per event in the form `time level component
 * key=value …`.
 *
 * Never log the content of objects, tokens or secrets. Log each error only once, in the code that
 * detects it.
 */
#pragma once

#include <stdint.h>

#include "common/base/attr.h"

enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARN, LOG_ERROR };

/* Sets the lowest level that is logged, for all threads. The default is LOG_INFO. */
void log_set_level(enum log_level level);

/*
 * Logs one line. `component` is a single word, and `format` produces the `key=value` pairs:
 *
 *   log_event(LOG_WARN, "put", "volume=%s error=\"%s\"", name, why);
 *
 * Control characters are replaced with '?', and the line is truncated at 4 KiB. This function is
 * thread-safe and preserves errno. After log_start(), it never blocks on standard error.
 */
void log_event(enum log_level level, const char *component, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* Starts a thread that writes all further lines. A server calls this once, before it starts other
 * threads. If standard error is too slow, lines are dropped, and their number is logged later. When
 * the process exits or crashes, it waits up to a second for the queued lines to be written. */
void log_start(void);
/* Waits up to a second for the queued lines to be written. exit() does this automatically, but
 * _exit() does not. This function is async-signal-safe. */
void log_finish(void);

/* Asks the log thread to reopen standard error if it is a file, which logrotate may have renamed.
 * Servers call this on SIGHUP. It does not block. */
void log_reopen(void);

/* Returns the number of lines that have been lost since the process started. */
uint64_t log_lost(void);
